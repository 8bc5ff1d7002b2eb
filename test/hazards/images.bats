#!/usr/bin/env bats
# Swarm has pulled the Control Plane's image by its digest, so the hosts lack the tag that the stack file uses.
load ../scripts/case

tag='ghcr.io/pgedge/control-plane:v1.0.0'

pull_by_digest() {
  local host
  set_state image "${tag}@sha256:1d"
  set_state registry no
  for host in "$@"; do set_state "host/${host}/no-image" tag; done
}

assert_tagged() { assert_ran "^M $1 docker tag ${tag}@sha256:1d ${tag}"; }

# bats test_tags=exhaustive
@test "a recovery tags the image on the recovery host and on a returning one" {
  build_world "${three}"
  pull_by_digest host-1 host-2
  recovered host-1 'Log in to host-2' "${fenced[@]}"
  assert_tagged host-1
  recovered host-2 'Log in to host-3'
  assert_tagged host-2
}

# bats test_tags=exhaustive
@test "a backup tags the image, but moves no tag, and makes no latest of a bare digest" {
  local save="${three}/before/backup.sh@host-1"
  WORLD_INTACT=yes build_world "${three}"
  pull_by_digest host-1
  applied "${save}"
  assert_tagged host-1
  clear_journal
  set_state host/host-1/no-image moved-tag
  applied "${save}"
  assert_line --partial "Unless you are upgrading, run: docker tag ${tag}@sha256:1d ${tag}"
  set_state host/host-1/no-image tag
  set_state image hub:5000/cp@sha256:1d
  applied "${save}"
  assert_not_ran 'docker tag'
}

@test "set-up.sh tags the image on a client host, which runs no script in a recovery" {
  WORLD_INTACT=yes build_world guide-rejoin
  pull_by_digest host-4
  run on_machine host-4 "${GENERATED}/guide-rejoin/set-up.sh"
  assert_ended 0
  assert_not_ran 'docker tag'
  run on_machine host-4 "${GENERATED}/guide-rejoin/set-up.sh" --apply
  assert_ended 0
  assert_tagged host-4
  assert_sound
}

# bats test_tags=exhaustive
@test "a survivor that has the stack file's image by its digest creates a new Swarm without a registry" {
  local create='total-loss/node-1/1-prepare.sh'
  world_before "${create}"
  sed -i "/^  node-1:/a\\    image: ${tag}" "${WORLD}/disk/node-1/root/control-plane.yaml"
  pull_by_digest node-1
  refused 69 "the image ${tag} is not on this machine" "${create}"
  set_state host/node-1/ended-container c0ffee0
  applied "${create}" "${OPTIONS_FOR[@]}"
  assert_order "docker tag ${tag}@sha256:1d ${tag}" 'docker stack deploy'
  assert_not_ran 'docker pull'
}

@test "a stack file with a digest that docker load has not restored is not answered with docker load alone" {
  local create='total-loss/node-1/1-prepare.sh'
  world_before "${create}"
  sed -i "/^  node-1:/a\\    image: ${tag}@sha256:1d" "${WORLD}/disk/node-1/root/control-plane.yaml"
  set_state host/node-1/no-image digest
  refused 69 'is not on this machine' "${create}"
  assert_fix 'name the same version by its tag in the stack file'
}

@test "a host tags its image before it joins a new Swarm" {
  local join_new='total-loss/node-2/6-reattach.sh'
  world_before "${join_new}"
  pull_by_digest node-2
  set_state host/node-2/ended-container c0ffee0
  options_for "${join_new}"
  applied "${join_new}" "${OPTIONS_FOR[@]}"
  assert_order "docker tag ${tag}@sha256:1d ${tag}" 'swarm/join'
}
