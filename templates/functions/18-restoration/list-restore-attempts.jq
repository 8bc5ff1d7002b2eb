# Reads a database's old spec, and prints the variants of that spec to try in turn. Each attempt restores $node from the
# first repository in its variant. The Control Plane cannot create a node while any of the node's repositories is
# unavailable. The first variant therefore leaves out the repositories known to be unreachable, whose numbers start the
# lines of $unreachable, and each further variant keeps only one repository.
def without($lost):
  (.spec | ., .nodes[] | .backup_config.repositories | arrays) |= (
    map(select(IN(del(.id); $lost[] | del(.id)) | not)) as $kept | if $kept == [] then . else $kept end);

.spec.backup_config as $inherited
| (.spec.nodes[] | select(.name == $node) | (.backup_config // $inherited).repositories) as $all
| ($all - [$all[$unreachable | splits("\n") | select(. != "") | split(" ")[0] | tonumber - 1]]) as $reachable
| (if $reachable == [] then $all else $reachable end) as $usable
| without($all - ($usable, ($usable | select(length > 1) | .[1:][], .[0] | [.])))
