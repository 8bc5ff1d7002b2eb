#!/usr/bin/env bats
# Control Plane 0.6, which can neither reattach a host nor remove one from a database.
load ../scripts/case

@test "0.6: a host that has databases is not removed" {
  export WORLD_GENERATION=0.6
  world_for guide-rejoin host-1/5-remove.sh:host-2
  refused 78 'requires Control Plane 0.7' guide-rejoin/host-1/5-remove.sh:host-2
}

# bats test_tags=exhaustive
@test "0.6: a host is not reattached" {
  export WORLD_GENERATION=0.6
  world_before "${reattach}"
  refused 78 'older than 0.7' "${reattach}"
}

# bats test_tags=exhaustive
@test "0.6: a cluster without databases is recovered completely" {
  local script
  export WORLD_GENERATION=0.6 WORLD_VARIANT='no database'
  build_world guide-rejoin
  for script in $(jq -r '.scripts[] | select(.when == "always").path' "${plan}"); do
    apply_script "${script}"
    assert_sound
  done
  assert_equal "$(members_now | cut -d '|' -f 1,2,5 | sort)" $'started|host-1|false\nstarted|host-2|false\nstarted|host-3|false'
}

# bats test_tags=exhaustive
@test "0.6: a survivor whose old etcd is still running is removed and joined" {
  export WORLD_GENERATION=0.6 WORLD_VARIANT='no database'
  world_for "${five}" eu-2/6-reattach.sh
  refused 78 'older than 0.7' "${five}/eu-2/6-reattach.sh"
  assert_fix 'recover.sh --replace eu-2'
  # Its Docker has not yet learned that the service was scaled down.
  set_state host/eu-2/cp stuck
  in_world event 20 container-gone eu-2
  applied "${five}/eu-1/5-remove.sh:eu-2"
  assert_line --regexp 'Waiting for .*eu-2'
  applied "${five}/eu-2/6-join.sh"
  assert_equal "$(members_now | cut -d '|' -f 1,2,5 | sort)" $'started|eu-1|false\nstarted|eu-2|false'
}
