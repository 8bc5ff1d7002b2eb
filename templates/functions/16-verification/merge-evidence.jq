# Reads psql's output, in which "answer INSTANCE SUBJECT HAS_FAILED" follows each result, and prints the evidence.
# A later answer replaces an earlier one. The first sync event and the first commits of a primary are kept as targets,
# because on a busy database the others never reach the newest.
["", inputs] as $lines
| reduce (range($lines | length) | select($lines[.] | startswith("answer "))) as $i ({};
  ($lines[$i] / " ") as [$word, $id, $subject, $has_failed]
  | .[$id][$subject] = [select($has_failed == "false") | $lines[$i - 1] | fromjson?][0]
  | .[$id] |= (.first_sync_event //= .sync_event
    | .first_commits //= (if .state.is_primary then .state.commits else null end)))
