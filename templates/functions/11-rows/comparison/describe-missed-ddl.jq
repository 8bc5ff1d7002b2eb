# Reads a repair plan, and prints a warning for each node that has missed schema changes. Their statements are not
# shown, because they may contain rows or passwords.
.missed_ddl[]?
| if .origin then "\(.node) has missed schema changes of \(.origin), which spock.queue on the other nodes lists"
  else "\(.node) has discarded schema changes, which its spock.exception_log lists" end
  + " from \(.since). Check that it has each of them (see Schemas differ in databases.md)"
