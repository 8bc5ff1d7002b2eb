# Merges an array of answers. A later answer replaces an earlier one. The first sync event and the first commits of a
# primary are kept as targets, because on a busy database the others never reach the newest.
reduce (.[] | to_entries[]) as {$key, $value} ({}; .[$key] += $value
  | .[$key].first_sync_event //= $value.sync_event
  | .[$key].first_commits //= (if $value.state.is_primary then $value.state.commits else null end))
