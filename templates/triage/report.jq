# Formats triage's JSON report for the terminal: the state of quorum, the findings from worst to best, the table
# of database nodes in $table, and the next command.

# Warns that a recovery may already have begun on another server. The sign is a server that is up while its
# etcd is not listening, which is how phase 1 leaves it.
def warn_of_begun_recovery:
  .host as $host | [.hosts | to_entries[] | select(.key != $host and .value.etcd == "closed" and .value.api != "409").key]
  | select(. != []) | "First, a recovery may have begun on \(join(", ")). There, run: bash recover.sh --status";

# Tells the operator which command to run next. Used only if quorum is lost.
def next_command:
  .host as $host
  | if .data.state == "client" or any(.hosts | del(.[$host])[]; .etcd | IN(null, "silent") | not) then
      "Next: on every server that is up, run: bash triage.sh --json >~/evidence-HOST.json",
      "Then copy the files to one host and run: bash triage.sh --compare ~/evidence-*.json"
    elif .data.state == "absent" then
      "Next: recover on a server that still has its data. If there is none: bash recover.sh --from "
        + ([.snapshots[] | select(.ca != null)] | max_by(.revision)
          | if . == null then "FILE" else (.path | @sh) + if .kind == "encrypted" then " --identity KEYFILE" else "" end end)
    else "Next: no other server is reachable, so recover on this one: bash recover.sh" end;

.verdict.words,
(({problem: "ERROR  ", unknown: "UNKNOWN", note: "NOTE   ", ok: "OK     "} | to_entries[]) as $level
  | .findings[] | select(.level == $level.key)
  | "\($level.value)  \(.what)", "         Fix: \(.remedy | values)", "           \(.commands[]?)"),
($table | select(. != "")),
(select(.verdict.state == "lost") | warn_of_begun_recovery, next_command)
