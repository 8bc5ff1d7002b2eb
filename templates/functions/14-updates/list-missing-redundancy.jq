# Reads the removal record of $database, and prints what is left to do.
((.hosts | keys) - [$database[0].spec | .nodes, .services | .[]?.host_ids[]]) as $removed
| (.hosts | with_entries(select(.value.is_postponed)) | keys) as $postponed
| (($removed - $postponed - ($retired / "\n" | map(ltrimstr("plan-recovery/retired/"))))[]
    | "\(.) was removed: once it has joined again, run bash recover.sh here"),
  ($postponed[] | "\(.) is waiting for its replicas or services: run bash recover.sh here"),
  (select(.voters) | ($voters / "\n" - .voters - $removed)[]
    | "Patroni does not know etcd member \(.): run bash recover.sh here"),
  (.first_backups // [] | unique[] | select(IN($database[0].spec.nodes[].name))
    | "\(.) has no backup yet: run bash recover.sh here")
