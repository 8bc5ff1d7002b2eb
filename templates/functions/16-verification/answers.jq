# Merges the query results of each instance into the facts that verification has gathered about a database.
# Verification may make several attempts. For each primary, the first attempt's sync event, latest commits and
# WAL segment are saved as `first`, and later attempts check whether those have arrived. If each attempt used new
# ones, the subscribers, replicas and archiver of a busy database might never be seen to catch up.
def read_answers: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
