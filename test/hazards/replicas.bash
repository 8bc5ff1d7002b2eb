# shellcheck shell=bash
# Starting points and assertions for a cluster whose node n1 has a primary and a replica.

# with_replica BUNDLE PRIMARY_HOST REPLICA_HOST builds a healthy cluster that has committed one row.
with_replica() {
  WORLD_INTACT=1 build_world "$1"
  in_world add_replica "$2" "$3"
  in_world write_to_clusters
}

lose_quorum() {
  in_world cause_incident
  in_world start_instances
}

# get_rows HOST [DIRECTORY]
get_rows() {
  # shellcheck disable=SC2086  # a pattern
  paste -sd ' ' "$(data_path "$1" instances/db-1)"/${2:-pgdata}/commits
}

# assert_primary HOST ROWS
assert_primary() {
  pass_time 1
  assert_equal "$(get_state primary)" "app-n1-${1//-/}"
  assert_equal "$(get_rows "$1")" "$2"
}

assert_held() {
  pass_time 60
  assert_equal "$(get_state primary)" ''
  assert [ -e "$(data_path host-1 plan-recovery/holds/app:n1)" ]
}
