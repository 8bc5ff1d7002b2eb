# Reads the planned actions for one database, and prints their title and a numbered list. A ! marks what cannot be
# undone.
.title, (.actions | to_entries[]
  | "\(.key + 1). \(if .value.is_irreversible then "! " else "" end)\(.value.text)", "   \(.value.details[]?)")
