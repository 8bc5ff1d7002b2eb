# Prints the number and location of each pgBackRest repository that all nodes of the database share.
# Repositories that this host does not use are skipped. Reads the output of list_backup_repositories.
[inputs | capture("^[^ ]+ (?<number>[0-9]+) (?<is_local>[a-z]+) (?<place>.*)")]
| group_by(.number)[]
| select(any(.is_local == "true") and (map(.place) | unique | length == 1))
| "\(.[0].number) \(.[0].place)"
