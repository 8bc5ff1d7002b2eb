# Merges the query results of each instance into the facts that verification has gathered about a database.
# Verification may make several attempts. For each primary, the sync event, latest commits and WAL segment of the
# first attempt are saved as `first`, and later attempts keep testing against those. On a busy database,
# subscribers, replicas and the archiver would never catch up with targets that moved at each attempt.
def read_answers: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
