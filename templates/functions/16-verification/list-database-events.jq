# Turns the report of a database into its event for the log.
{event: "database", database: .id, status,
  work: [.findings[] | (if .is_accepted then "accepted: " else "" end) + .text]}
