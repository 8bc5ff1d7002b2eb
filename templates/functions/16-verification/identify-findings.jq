# Selects the verification report of $database, and gives an `identity` to each finding that the operator can accept. A
# later finding with the same text must not count as accepted. So the identity also includes the saved warnings about
# missing rows ($notes), with their timestamps, or the --approve IDs for the rows that differ. A preview has not saved
# its new warnings, so those are taken from the report's actions.
select(.id == $database) | .verdict.choices as $choices
| [select($mode == "preview").actions[] | select(startswith("note "))] as $unsaved
| (.findings[] | select(.status | IN("repair", "at risk"))) |= (.identity =
    if .rule == "repair-note" then [$notes, $unsaved[]] | join("\n")
    elif .rule == "rows-differ" then [.text, $choices[]?] | join(" ")
    else .text end)
