# Edits the saved result of a database's last row comparison, because $nodes are opened to clients without their rows
# having been compared. The new finding keeps the database from being `ok`, and `is_total` makes the next verification
# compare all tables. `gaps` says that these nodes may lack commits, so that no repair proposes to copy their rows.
[$nodes | scan("\\S+")] as $unchecked
| .is_total = true
| .gaps += [$unchecked[] | {node: ., name: null, cause: "was opened unchecked"}]
| .findings |= (. + [$unchecked[] | "\(.) was opened unchecked: bash recover.sh compares its rows"] | unique)
