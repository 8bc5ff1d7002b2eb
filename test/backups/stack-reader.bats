#!/usr/bin/env bats
# The scripts read stack files as a real YAML parser does.
load case

setup() { source templates/functions/08-swarm/stack-reader.sh; }

teardown() { :; }

# Reads a stack file.
assert_read_like_yaml() {
  local file="${BATS_TEST_TMPDIR}/stack.yaml"
  cat >"${file}"
  # shellcheck disable=SC2094  # both only read it
  node --input-type=module -e '
    import { readFileSync } from "node:fs";
    import { parse } from "yaml";
    const print = (path, value) => {
      if (typeof value !== "object") console.log(`${path}\t${value}`);
      else for (const [key, item] of Object.entries(value ?? {})) print(Array.isArray(value) ? path : `${path}/${key}`, item);
    };
    print("", parse(readFileSync(0, "utf8"), { merge: true }));' <"${file}" \
    | grep -vE '^(/notes|$)' | sort | diff - <(read_stack_file "${file}" | sort)
}

@test "block style, with comments, quotes, anchors, merges and text blocks" {
  assert_read_like_yaml <<'YAML'
---
version: '3.8'
x-image: &image ghcr.io/pgedge/control-plane:v0.10.0 # pinned
x-common: &common
  image: *image
  env_file: common.env
  deploy: &deploy
    placement: {constraints: [node.id==abc, "node.role == manager"]}
notes: |
  image: not-a-key
services:
    host-1:
        env_file:
        - ./a.env
        - "b #1.env"
        <<: *common
# a comment in the first column
        environment:
            A: 'it''s'
            "B": http://example.com/#top

        volumes:
            - /data/my cp:/data:ro
            - type: bind
              source: ./tls
              target: /tls
            - {type: volume, source: cache,
               target: /cache}
    host-2: {<<: [*common], image: other}
YAML
}

@test "JSON, and Windows line endings" {
  assert_read_like_yaml <<<'{"services":{"host-1":{"image":"a:1","command":["say \"b\": c"],"read_only":true}}}'
  printf '%s\r\n' 'services:' '  host-1:' '    env_file: [a.env]' '    image: a:1' | assert_read_like_yaml
}

@test "variables get their defaults, and only the external objects in use are listed" {
  run read_stack_file <(printf '%s\n' 'a: ${X:-1}.${Y-2}${Z:+3}.$${W:-4}')
  assert_output $'/a\t1.2.${W:-4}'
  run list_stack_external_resources "$(read_stack_file <(printf '%s\n' \
    'services: {a: {secrets: [key, {source: old}, own], configs: [cfg], networks: [host, lan]}}' \
    'secrets: {key: {external: true}, old: {external: {name: older}}, unused: {external: true}, own: {file: x}}' \
    'configs: {cfg: {external: true, name: cfg-2}}' 'networks: {host: {external: true}, lan: {external: false}}'))"
  assert_output $'config cfg-2\nsecret key\nsecret older'
}
