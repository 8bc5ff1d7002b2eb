# Reads the result of read_records, and prints seven fields for recover.sh: the waiting clients, the retired hosts, the
# databases to restore, the held nodes, whether the records of removals leave work for the re-add script, and the ID and
# the record of the latest recovery.
def has_registered: any(.[]; IN($registered / "\n" | .[]));
def has_work: .copied[0] or .closed[0] or .first_backups[0] or (.hosts | keys | has_registered)
  or (.voters and ($servers / " " - .voters | has_registered));

[([.quarantine[].host] - $servers / " " | unique), (.retired, .restore, .holds | keys),
  # The spec of a deleted database stays on record, in case it is to be restored after all.
  [if any(.removed[]; has_work) or .restore != {} then "yes" elif any(.removed[]; .deleted) then "maybe" else "no" end],
  [.recovery], [.incident]]
| map(join(" ")) | join(";")
