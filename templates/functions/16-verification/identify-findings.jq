# Prints the verification report of $database, adding an `identity` to each finding that the operator can
# accept. The identity is the rule's name plus the affected objects, so an acceptance survives rewording.
# For warnings about missing rows, the identity is instead the saved lines ($notes) that are still open. A
# preview ($mode) has not saved its new warnings, so those come from `actions`, the report's to-do list.
select(.id == $database)
| [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
| ($notes / "\n" - [.accepted_notes[]?] | join("\n")) as $open
| (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
    if .rule == "repair-note" then [$open, $unsaved[]] | join("\n") else [.rule, .about[]] | tojson end)
