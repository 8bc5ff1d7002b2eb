# Reads the facts and the answers of each round. On a busy database nobody reaches a primary's newest sync event,
# commits or segment, so the `first` ones remain the targets of later attempts.
def read_answers: reduce (inputs | to_entries[]) as {$key, $value} (input; .instances[$key] += $value)
  | (.instances[] | select(.state.is_primary)) |=
    (.first.sync_event //= .sync_event | .first.commits //= .state.commits | .first.segment //= .segment);
