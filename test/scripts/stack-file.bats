#!/usr/bin/env bats
# The day after: deploying a stack file that pins replaced nodes would lose quorum again.
load case

finish='total-loss/node-1/8-verify.sh'
stack_file="${WORLD}/disk/node-1/root/control-plane.yaml"

# bats test_tags=exhaustive
@test "the verify script writes a corrected stack file next to the original, and warns until that is replaced" {
  local host
  world_after "${finish}"
  for host in node-{1..4}; do
    assert_file_contains "${stack_file}" "node.id==nd1x${host/-/}"
    assert_file_contains "${stack_file}.corrected" "node.id==$(get_state "host/${host}/node")"
  done
  already_done "${finish}"
  assert_line --regexp 'WARNING: .*/root/control-plane.yaml.corrected'
  mv -- "${stack_file}.corrected" "${stack_file}"
  already_done "${finish}"
  refute_line --regexp 'WARNING: .*(stack|yaml)'
}

# bats test_tags=exhaustive
@test "recover.sh names the corrected stack file and its deploy command once, in its summary" {
  world_after "${finish}"
  recovered node-1 'The recovery is finished'
  assert_line --regexp 'Reminder: .*Replace every copy of it with /root/control-plane.yaml.corrected'
  assert_line --regexp 'Reminder: .*Run on node-1: docker stack deploy .*yaml.corrected'
  assert_equal "$(grep -c 'yaml.corrected' <<<"${output}")" 2
}

# report_deploy IMAGE prints the deploy command for a stack file in which host-2 has that image.
report_deploy() {
  printf 'services:\n  host-2:\n    image: %s\n' "$1" >"${WORLD}/disk/host-1/root/my stack.yaml"
  run_function "${verify}" "report_deploy_command '/root/my stack.yaml'"
  assert_ended 0
}

@test "the deploy command can be pasted, and an image that it would change is named first" {
  local running='cp:v1@sha256:1d'
  WORLD_INTACT=yes build_world "${three}"
  set_state image "${running}"
  set_state service/control-plane_host-2/labels com.docker.stack.image=cp:v1
  report_deploy cp:v1
  assert_line --regexp 'Run on host-1: docker stack deploy --resolve-image never --compose-file /root/my\\ stack.yaml control-plane$'
  refute_output --partial 'before the next deploy'
  report_deploy cp:v2
  assert_line --partial "check the image of host-2: it runs ${running}, but /root/my stack.yaml has cp:v2"
  set_state service/control-plane_host-2/labels com.docker.stack.image=cp:v0 # upgraded with docker service update
  report_deploy cp:v1
  assert_line --regexp "image on host-2 .* Run there: docker tag ${running} cp:v1$"
  report_deploy "cp:\${VERSION}"
  assert_line --partial 'after exporting the variables that the file uses: docker stack deploy'
  refute_output --partial 'before the next deploy'
  run_function "${verify}" 'report_deploy_command /root/missing.yaml'
  assert_line --partial 'Run on a Swarm manager: docker stack deploy --resolve-image never --compose-file YOUR_STACK_FILE'
}

# bats test_tags=exhaustive
@test "constraints that cannot be corrected are listed for every moved service" {
  local host
  world_after "${finish}"
  sed -i 's/node.id==/node.labels.name==/' "${stack_file}"
  already_done "${finish}"
  for host in node-{1..4}; do
    assert_output --regexp "pin these services .* ${host} to node.id==$(get_state "host/${host}/node")"
  done
}

# Reads a stack file. The correction must turn old1 into new1 and old10 into new10, and change nothing else.
assert_corrected() {
  local file="${WORLD}/tmp/stack.yaml"
  build_world "${three}"
  cat >"${file}"
  run_function "${verify}" "get_corrected_stack '${file}' \$'host-1 new1\nhost-10 new10' >'${file}.corrected'"
  assert_ended 0
  sed 's/old1/new1/g' "${file}" | diff - "${file}.corrected"
}

@test "the correction keeps comments, quotes, anchors and other services" {
  assert_corrected <<'YAML'
---
x-common: &common
  image: control-plane
services:
    host-10:   # room B
        <<: *common
# a comment in the first column

        deploy:
            placement:
                constraints:
                - "node.id == old10"  # see docker node ls
                # - node.id==retired
                - node.role==manager
    'host-1': &first
        deploy:
            placement:
                constraints: [node.id!=spare, 'node.id==old1']
    monitoring:
        deploy: {placement: {constraints: [node.id==other]}}
YAML
}

@test "the correction ignores host names that are keys inside another service" {
  assert_corrected <<'YAML'
services:
  proxy:
    extra_hosts:
      host-1: 192.168.104.1
    deploy:
      placement:
        constraints:
          - node.id==other
  host-1: {deploy: {placement: {constraints: [node.id==old1]}}}
YAML
}

@test "the correction keeps Windows line endings" {
  printf '%s\r\n' services: '  host-1:' '' '    deploy:' '      placement:' '        constraints:' '          - node.id==old1' \
    >"${BATS_TEST_TMPDIR}/crlf"
  assert_corrected <"${BATS_TEST_TMPDIR}/crlf"
}

@test "the correction reads a stack file in JSON" {
  assert_corrected < <(jq -n '.services["host-1"].deploy.placement.constraints = ["node.id==old1"]
    | .services["host-10"].deploy.placement.constraints = ["node.id==old10"]')
}
