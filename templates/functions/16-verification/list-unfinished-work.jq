# Reads the removal record of $database, and prints what is left to do: the follow_ups, and the problems of closed nodes.
include "closing-rule";

def list_follow_ups:
  ((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
  | (.hosts | with_entries(select(.value.is_postponed)) | keys) as $postponed
  | (($removed - $postponed - ($retired | keys))[]
      | "\(.) was removed: once it has joined again, run bash recover.sh here"),
    ($postponed[] | "\(.) is waiting for its replicas or services: run bash recover.sh here"),
    (select(.voters) | ($voters / "\n" - .voters - $removed)[]
      | "Patroni does not know etcd member \(.): run bash recover.sh here"),
    (.first_backups // [] | unique[] | select(IN($database[0].spec.nodes[].name))
      | "\(.) has no backup yet: run bash recover.sh here");

# If somebody has closed a node again by sending an old spec, recover.sh has no record of that and needs --database.
def list_problems:
  . as $record | $database[0] | (if $record.closed[0] then "" else " --database \(.id)" end) as $option
  | list_closed_nodes($record)[]
  | "\(.) is closed to clients, because its rebuild is unfinished: run bash recover.sh\($option)";

{follow_ups: [list_follow_ups], problems: [list_problems]}
