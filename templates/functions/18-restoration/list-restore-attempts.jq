# Reads a database's old spec, and prints the revisions of it to try. Each restores $node from its first repository.
# A node cannot be created while one of its repositories is lost. So the first revision leaves out those whose numbers
# start the lines of $unreachable, and the others keep only one repository each.
def without($lost):
  (.spec | ., .nodes[] | .backup_config.repositories | arrays) |= (
    map(select(IN(del(.id); $lost[] | del(.id)) | not)) as $kept | if $kept == [] then . else $kept end);

.spec.backup_config as $inherited
| (.spec.nodes[] | select(.name == $node) | (.backup_config // $inherited).repositories) as $all
| ($all - [$all[$unreachable | splits("\n") | select(. != "") | split(" ")[0] | tonumber - 1]]) as $reachable
| (if $reachable == [] then $all else $reachable end) as $usable
| without($all - ($usable, ($usable | select(length > 1) | .[1:][], .[0] | [.])))
