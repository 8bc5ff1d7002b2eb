#!/usr/bin/env bats
# The Control Plane does not sync its credentials, so a power cut soon after a join can leave them empty.
load ../scripts/case

# host-2 and host-3 are destroyed, and a new machine has joined as host-2.
world_with_new_server() {
  build_world "$1"
  recovered host-1 'Log in to host-2' "${fenced[@]}" --replace host-2,host-3
  replace_machine host-2
  clear_journal
  join_new_machine host-2 'Log in to host-3'
}

join_new_machine() {
  if [[ "${bundle}" == systemd ]]; then recovered "$@"; else recovered "$@" --swarm-token-file /root/manager-token; fi
}

lose_unsynced_credentials() {
  switch_off "$1"
  truncate -s 0 -- "$(data_path "$1" generated.config.json)" "$(data_path "$1" certificates)"/*
  switch_on "$1"
}

# comes_back_after_losing_quorum BUNDLE
comes_back_after_losing_quorum() {
  world_with_new_server "$1"
  lose_unsynced_credentials host-2
  recover host-2 --yes
  assert_ended 75
  assert_output --partial 'are empty or incomplete (generated.config.json, ca.crt, etcd-user.crt'
  assert_line --regexp 'Log in to host-1 .* bash recover.sh --remove-running host-2 --replace host-2$'
  recovered host-1 'Log in to host-2' --remove-running host-2 --replace host-2 --fenced host-2,host-3
  join_new_machine host-2 'Log in to host-3'
  assert_voters host-1 host-2
}

# bats test_tags=exhaustive
@test "the second voter has lost its credentials, and the same machine joins again" {
  comes_back_after_losing_quorum "${three}"
}

# bats test_tags=exhaustive
@test "the same on systemd" { comes_back_after_losing_quorum systemd; }

# bats test_tags=exhaustive
@test "a joining server's credentials are made synchronous before the join" {
  world_with_new_server "${three}"
  assert_regex "$(changes | tr '\n' ' ')" 'chattr -R \+S certificates generated.config.json.*/v1/cluster/join '
}

@test "so are those of a returning server, and a file system without that attribute does not stop it" {
  world_before "${reattach}"
  fault 'chattr *' fail '1 chattr: Operation not supported while setting flags on certificates'
  applied "${reattach}"
  assert_ran 'chattr -R .S'
  refute_output --partial chattr
}

@test "a returning server with a key that is cut off is told so, and is not called a new machine" {
  world_before "${reattach}"
  truncate -s 60 -- "$(data_path host-2 certificates/etcd-user.key)"
  refused 78 'are empty or incomplete (etcd-user.key)' "${reattach}"
  recovered host-2 'bash recover.sh --remove-running host-2 --replace host-2'
  refute_output --partial 'If this is a new machine'
}

@test "a configuration that is filled with zeros counts as damaged" {
  world_before "${reattach}"
  head -c 100 /dev/zero >"$(data_path host-2 generated.config.json)"
  recovered host-2 'bash recover.sh --remove-running host-2 --replace host-2'
  assert_output --partial 'are empty or incomplete (generated.config.json)'
}

# bats test_tags=exhaustive
@test "an empty ca.crt alone is copied from another host, and costs no node" {
  world_before "${reattach}"
  : >"$(data_path host-2 certificates/ca.crt)"
  recover host-2 --yes
  assert_refuses 78 'certificates/ca.crt is empty or incomplete'
  assert_fix 'copy certificates/ca.crt from another host'
  refute_output --partial 'recover.sh --re'
  cp -- "$(here certificates/ca.crt)" "$(data_path host-2 certificates/ca.crt)"
  recovered host-2 'Log in to host-3'
  assert_voters host-1 host-2
}
