# Records that $nodes are opened to clients without a comparison of their rows. Reads and edits the saved result of the
# database's last row comparison:
#   findings   gets an entry that keeps the database from being `ok`
#   is_total   makes the next verification compare all tables
#   gaps       says that these nodes may lack commits, so that no repair proposes to copy rows from them
[$nodes | scan("\\S+")] as $unchecked
| .is_total = true
| .gaps += [$unchecked[] | {node: ., name: null, cause: "was opened unchecked"}]
| .findings |= (. + [$unchecked[] | "\(.) was opened unchecked: bash recover.sh compares its rows"] | unique)
