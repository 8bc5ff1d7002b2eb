# Lists everything that could prevent adding a node to a database: problems in its spec, on its hosts, or
# found by its instances. Reads the database, the API's list of hosts, and each instance's result of
# SQL_FIND_REBUILD_BLOCKERS. $survivors is the number of the database's other nodes. $offset is the Control
# Plane's UTC offset. $has_scripts is false if the Control Plane is older than 0.8. $cause says why there
# is no result, if there is none. $missing_services is the output of list_missing_service_packages.
include "closing-rule";
include "slot-names";

# Builds an entry for a problem that will make the copy of a node fail.
def blocking($text): {$text, is_blocking: true};
# Builds an entry for a problem that may make the copy of a node fail.
def risk($text): {$text, is_blocking: false};

input as {$id, $spec} | input as $hosts | [input[].result] as $results | [$results[] | objects] as $answers
| def find_name_blocker: select($survivors > 1 and ($accepts_any_name | not))
    | select($spec.database_name | is_valid_in_slot_name | not)
    | blocking("with the name \($spec.database_name), the Control Plane can add nodes only if a single node is left: "
      + "use a name of a-z, 0-9 and _, or replace the other node too with --rebuild \($id)=NODE");

  def find_version_blockers: ($spec | ., .nodes[] | .postgres_version | strings) as $version
    | $hosts[] | select(IN(.id; $spec.nodes[].host_ids[]) and .supported_pgedge_versions[0])
    | [.supported_pgedge_versions[]
      | select(.spock_version == $spec.spock_version).postgres_version] as $offered
    | select(IN($version; $offered[]) | not)
    | ($spec.spock_version | if . then "with Spock \(.)" else "without Spock" end) as $spock
    | blocking("\(.id) lacks PostgreSQL \($version) \($spock): install exactly that, and restart its Control Plane");

  def find_service_blockers: ($missing_services / "\n")[] | blocking("\(.): install that, and restart the Control Plane there");

  def find_hba_file_problem: [$spec | list_nodes_with_own_hba_file] | select(. != [])
    | {is_blocking: any(has_closing_rule), text: ("with hba_file in postgresql_conf, a new node cannot be closed to clients: "
      + "remove that setting, or stop the applications and add --writes-paused")};

  def find_old_control_plane_risk: select($has_scripts == false)
    | risk("before 0.8, the Control Plane copies only the roles in database_users, and restores no partitioned table or row filter: upgrade it");

  # Warns if Postgres and the Control Plane have different time zones. A new node is copied from one
  # surviving node, and then replicates from the others, starting at a timestamp. The Control Plane sends
  # that timestamp without a time zone, so Postgres would misread it.
  def find_time_zone_risk: select($survivors > 1) | $answers[].offset | select(. != null and . != $offset)
    | risk("the time zone of Postgres is \(.) and that of the Control Plane \($offset), so copying a node can stall for hours: "
      + "give all hosts one time zone, and run ALTER ROLE pgedge SET timezone to it on each node");

  def find_unchecked_schema_risk: select($survivors > 0 and $answers == [])
    | risk("its schema could not be checked, because \($cause)");

{blockers: ([find_name_blocker, find_version_blockers, find_service_blockers, find_hba_file_problem,
  find_old_control_plane_risk, find_time_zone_risk, find_unchecked_schema_risk, $answers[].blockers[]]
  | unique | sort_by(.is_blocking | not)),
  needs: ([$answers[].needs[], ($spec.services[]? | "\(.service_type) \(.version)")] | unique),
  is_unanswered: ($results != [] and $answers == [])}
