# Selects the report of $database, and gives an `identity` to each finding that the operator can accept. Two findings
# can have the same text, so the identity also has what tells them apart: the times of the repair $notes, or the IDs of
# the choices for the rows that differ. A preview has not saved its new notes, so they are not among the $notes yet.
select(.id == $database) | .verdict.choices as $choices
| [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
| (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
    if .rule == "repair-note" then [$notes, $unsaved[]] | join("\n")
    elif .rule == "rows-differ" then [.text, $choices[]?] | join(" ")
    else .text end)
