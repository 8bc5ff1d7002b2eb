# Reads the lines of list_repositories. Prints the number and the place of each repository that this host uses, and that
# is in the same place for all nodes.
[inputs | capture("^[^ ]+ (?<number>[0-9]+) (?<is_local>[a-z]+) (?<place>.*)")]
| group_by(.number)[]
| select(any(.is_local == "true") and (map(.place) | unique | length == 1))
| "\(.[0].number) \(.[0].place)"
