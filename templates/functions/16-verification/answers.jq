# Merges the query results of each instance into the facts that verification has gathered about a database.
# Verification may make several attempts. The field `first` keeps each primary's sync event, latest commits and
# WAL segment from the first attempt. Later attempts check whether those have been replicated or archived. With a
# new target in each attempt, a busy database might never be seen to catch up.
def read_answers: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
