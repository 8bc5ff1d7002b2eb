# Gives a backup repository a new id, so that a rebuilt node's backups go to a new path and the old backups
# stay. pgBackRest refuses to reuse a path for a different Postgres cluster. The path is normally
# BASE_PATH/databases/DATABASE/REPOSITORY_ID/NODE. If custom_options sets another path, the new id is
# appended to it.
def rename($id):
  .id = $id
  | (.custom_options | objects) |= with_entries(
    if .key | test("^(repo[0-9]+-)?path$") | not then .
    else .value |= (sub("(-rebuilt-[-0-9]+)?/*$"; "") | if . == "" then "/" else . end) + "-\($id)" end);

# Gives new backup repository ids to each node that an API request copies or restores. The ids contain the time
# ($now), so that a retry does not run into the pgBackRest stanza of a failed attempt.
def assign_new_repositories($now):
  .spec.backup_config as $inherited | has("id") as $is_creation
  | (.spec.nodes[] | select($is_creation or has("source_node"))) |= (
    (.backup_config // $inherited) as $config
    | if $config.repositories[0] | not then .
      else .backup_config = ($config
        | .repositories |= [to_entries[] | .key as $i | .value | rename("rebuilt-\($now)-\($i + 1)")]) end);
