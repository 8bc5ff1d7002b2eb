# Prints variants of a database's old spec with different backup repositories. The restore of $node tries each in turn.
# The Control Plane cannot create a node while any of its repositories is unavailable. So the first variant leaves out
# the repositories that are known to be unreachable. Each further variant keeps only one repository. Each line of
# $unreachable starts with the number of a repository.
def without($lost):
  (.spec | ., .nodes[] | .backup_config.repositories | arrays) |= (
    map(select(IN(del(.id); $lost[] | del(.id)) | not)) as $kept | if $kept == [] then . else $kept end);

.spec.backup_config as $inherited
| (.spec.nodes[] | select(.name == $node) | (.backup_config // $inherited).repositories) as $all
| ($all - [$all[$unreachable | splits("\n") | select(. != "") | split(" ")[0] | tonumber - 1]]) as $reachable
| (if $reachable == [] then $all else $reachable end) as $usable
| without($all - ($usable, ($usable | select(length > 1) | .[1:][], .[0] | [.])))
