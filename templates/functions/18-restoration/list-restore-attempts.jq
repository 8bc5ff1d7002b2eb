# Prints the specs to try, one after another, when restoring the node $node. Each is the database's old spec
# with some of its backup repositories, because one unavailable repository would make the restore fail.
# The first spec leaves out the repositories in $unreachable. Each further spec keeps only one repository.
# An attempt restores from the first repository in its spec. Each line of $unreachable starts with the
# number of a repository that is known to be unreachable.
def without($lost):
  (.spec | ., .nodes[] | .backup_config.repositories | arrays) |= (
    map(select(IN(del(.id); $lost[] | del(.id)) | not)) as $kept | if $kept == [] then . else $kept end);

.spec.backup_config as $inherited
| (.spec.nodes[] | select(.name == $node) | (.backup_config // $inherited).repositories) as $all
| ($all - [$all[$unreachable | splits("\n") | select(. != "") | split(" ")[0] | tonumber - 1]]) as $reachable
| (if $reachable == [] then $all else $reachable end) as $usable
| without($all - ($usable, ($usable | select(length > 1) | .[1:][], .[0] | [.])))
