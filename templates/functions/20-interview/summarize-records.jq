# Reads the result of read_records, and prints five fields for recover.sh: the waiting clients, the retired hosts, the
# databases to restore, the held nodes, and whether the records of removals leave work for the re-add script. To any other
# than the recovery host, only whole nodes matter.
def has_registered: any(.[]; IN($registered / "\n" | .[]));
def has_work: .deleted or .copied[0] or .closed[0] or .first_backups[0] or (.hosts | keys | has_registered)
  or (.voters and ($servers / " " - .voters | has_registered));
def lacks_node: .hosts | keys as $removed | any(.[].nodes[]?.host_ids; . - $removed == [] and has_registered);

[([.quarantine[].host] - $servers / " " | unique), (.retired, .restore, .holds | keys),
  [if any(.removed[]; if $host == $recovery_host then has_work else lacks_node end) then "yes" else "no" end]]
| map(join(" ")) | join(";")
