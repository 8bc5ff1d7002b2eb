# Reads a request and a removal record. Prints the record's lists of nodes as they are once the request has been sent.
input.spec.nodes as $nodes | ($nodes | map(select(.source_node))) as $new | input
| def earlier: (. // []) - [$new[].name] | map(select(IN($nodes[].name)));
{
  copied: ((.copied | earlier) + [$new[].name]),
  closed: ((.closed | earlier) + [$nodes[] | select(IN(.pg_hba_conf[]?; $rule)).name] | unique),
  first_backups: ((.first_backups | earlier) + [$new[] | select(.backup_config.repositories[0]).name])
}
