# Edits the saved result of a database's row comparison (see build-verdict.jq) for the $nodes that open without one.
# The finding keeps the database from being ok, and makes the next verification compare all tables. The gaps keep that
# comparison from proposing the rows of one of these nodes as the right ones.
[$nodes | scan("\\S+")] as $unchecked
| .is_total = true
| .gaps += [$unchecked[] | {node: ., name: null, cause: "was opened unchecked"}]
| .findings |= (. + [$unchecked[] | "\(.) was opened unchecked: bash recover.sh compares its rows"] | unique)
