# Selects the verification report of $database, and gives an `identity` to each finding that the operator can accept.
# That is its rule and the values that it is about, and never its wording. The saved warnings about missing rows ($notes)
# are identified by their stored lines, which have timestamps. A preview has not saved its new warnings, so those are
# taken from the report's actions.
select(.id == $database)
| [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
| (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
    if .rule == "repair-note" then [$notes, $unsaved[]] | join("\n") else [.rule, .about[]] | tojson end)
