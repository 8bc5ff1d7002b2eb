# Prints the number and the location of each pgBackRest repository that this host uses, if all nodes of the database use
# the same location. Reads the output of list_backup_repositories.
[inputs | capture("^[^ ]+ (?<number>[0-9]+) (?<is_local>[a-z]+) (?<place>.*)")]
| group_by(.number)[]
| select(any(.is_local == "true") and (map(.place) | unique | length == 1))
| "\(.[0].number) \(.[0].place)"
