#!/usr/bin/env bats
# The recipe of the alert about etcd's quota. It is here because these tests have an etcd that requires a login.
load case

@test "the manual's command defragments etcd" {
  recipe=$(sed -n '/^## etcd alarms and quota/,$ { /^```sh$/,/^```$/ { /```/!p } }' templates/manual/monitoring.md)
  PATH="${ETCD_TOOLS}:${PATH}" run bash -ec "${recipe/\/data\/pgedge\/control-plane/${DATA@Q}}"
  assert_success
  assert_output --partial 'Finished defragmenting'
}
