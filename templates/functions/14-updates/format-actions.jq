# Reads the plan for a database, and prints its title and its numbered actions. A ! marks what cannot be undone.
.title, (.actions | to_entries[]
  | "\(.key + 1). \(if .value.is_irreversible then "! " else "" end)\(.value.text)", "   \(.value.details[]?)")
