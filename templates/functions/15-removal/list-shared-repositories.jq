# Reads the output of list_repositories. Prints the number and the location of each backup repository that this host
# uses, and that has the same location for all nodes.
[inputs | capture("^[^ ]+ (?<number>[0-9]+) (?<is_local>[a-z]+) (?<place>.*)")]
| group_by(.number)[]
| select(any(.is_local == "true") and (map(.place) | unique | length == 1))
| "\(.[0].number) \(.[0].place)"
