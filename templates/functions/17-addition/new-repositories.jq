# pgBackRest keeps a node's backups in BASE_PATH/databases/DATABASE/REPOSITORY_ID/NODE, and refuses to share
# that place with another Postgres cluster. So a rebuilt node gets a new repository id, and the old backups stay
# where they are. A path in custom_options replaces the one that contains the id, so it needs the new name too.
def rename($id):
  .id = $id
  | (.custom_options | objects) |= with_entries(
    if .key | test("^(repo[0-9]+-)?path$") | not then .
    else .value |= (sub("(-rebuilt-[-0-9]+)?/*$"; "") | if . == "" then "/" else . end) + "-\($id)" end);

# Gives each node of a request that is copied or restored its own backup settings. A failed attempt leaves its
# stanza behind, so the repositories are named after $now.
def assign_new_repositories($now):
  .spec.backup_config as $inherited | has("id") as $is_creation
  | (.spec.nodes[] | select($is_creation or has("source_node"))) |= (
    (.backup_config // $inherited) as $config
    | if $config.repositories[0] | not then .
      else .backup_config = ($config
        | .repositories |= [to_entries[] | .key as $i | .value | rename("rebuilt-\($now)-\($i + 1)")]) end);
