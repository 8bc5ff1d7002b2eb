#!/usr/bin/env bats
# What outlives a recovery, and what does not: an open warning stays, but an acceptance and the verdict expire.
load ../scripts/case

set_key() { set_state "keys/$(get_state current)/${1//\//%}" "$2"; }

list_open_warnings() {
  cat -- "${WORLD}/state/keys/$(get_state current)"/plan-recovery%warnings%* | jq -r 'select(.accepted_in == "").text'
}

@test "an acceptance does not cover the next loss of a host, even if quorum holds" {
  world_after "${verify}"
  set_key /patroni/app:n1/config '{"pause":true}'
  undecided app
  recovered host-1 'The recovery is finished' --accept "$(get_acceptance_id)"
  lose_hosts host-3
  undecided app --retire host-3
  refute_output --partial 'accepted: '
  assert has_step host-1 quorum-intact 2
}

# bats test_tags=exhaustive
@test "no host calls the recovery finished during a new outage, or after a new warning" {
  world_after "${verify}"
  recovered host-2 'The recovery is finished'
  set_key plan-recovery/repairs/app/app-n1-host2 'app-n1-host2 had commits that its primary lacks'
  recovered host-2 'Log in to host-1'
  lose_hosts host-3
  recover host-2 --yes
  assert_ended 75
  assert_line --index -1 --partial 'The cluster is not healthy: host-3 '
}

# bats test_tags=exhaustive
@test "a warning that etcd lacks is copied there when its host rejoins, and does not depend on that host afterwards" {
  local warning='n1 may be missing rows (noted 2027-01-01 03:00:00)' file
  world_before "${reattach}"
  file=$(data_path host-2 plan-recovery/repairs/app)
  install -D /dev/stdin "${file}" <<<"${warning}"
  applied "${reattach}"
  rm -- "${file}"
  assert_equal "$(list_open_warnings)" "${warning}"
  recovered host-3 'Log in to host-1'
  undecided app
  assert_line --regexp 'app +REPAIR .* n1 may be missing rows'
}
