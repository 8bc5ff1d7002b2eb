#!/usr/bin/env bats
# Tools that are missing or have the wrong version.
load ../scripts/case

refuses_without() {
  build_world "${three}"
  uninstall "$1"
  refused 69 "$1 is not installed" "${prepare}"
}

for name in etcd etcdctl etcdutl docker jq curl openssl ip flock; do
  bats_test_function --description "phase 1 reports that ${name} is missing" -- refuses_without "${name}"
done

# bats test_tags=exhaustive
@test "etcd tools of versions 3.5 and 3.7 are refused" {
  local tool release
  build_world "${three}"
  for release in 3.5.16 3.7.0; do
    for tool in etcd etcdctl etcdutl; do
      rm -f -- "${WORLD}"/state/version-*
      set_state "version-${tool}" "${release}"
      refused 69 "${tool} 3.6 is required" "${prepare}"
    done
  done
}
