# Turns a database's verification report into an entry for the recovery's event log.
{event: "database", database: .id, status,
  work: [.findings[] | (if .is_accepted then "accepted: " else "" end) + .text]}
