# Merges each instance's query results into the facts that verification has gathered about a database.
# Verification repeats its queries until replication and archiving have caught up with each primary. The
# field `first` keeps what they must reach: the primary's sync event, latest commits and WAL segment at the
# first attempt. With new targets for each attempt, a busy database might never catch up.
def merge_query_results: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
