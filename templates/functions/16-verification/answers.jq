# Merges the query results of each instance into the facts that verification has gathered about a database.
# Verification may make several attempts to see that replication and archiving have caught up. A busy database
# might never catch up with a moving target. So the field `first` keeps the targets of the first attempt: each
# primary's sync event, latest commits and WAL segment.
def merge_query_results: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
