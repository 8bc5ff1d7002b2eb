# Prints the verification report of $database, with an `identity` for each finding that the operator can accept. The
# identity is the rule's name plus the affected objects, so an acceptance survives a change of wording. Warnings about
# missing rows are instead identified by their saved lines ($notes), which have timestamps. If $mode is `preview`, the
# new warnings have not been saved, so they are taken from the report's to-do list, `actions`.
select(.id == $database)
| [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
| (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
    if .rule == "repair-note" then [$notes, $unsaved[]] | join("\n") else [.rule, .about[]] | tojson end)
