#!/usr/bin/env bats
# Mistakes on the command line.
load ../scripts/case

# bats test_tags=quick
@test "unknown options, and missing or invalid values, are usage errors" {
  build_world "${three}"
  refused_with 64 'unknown option --force' "${prepare}" --force
  refused_with 64 '--incident needs a value' "${prepare}" --incident
  refused_with 64 'unknown option --approve' "${prepare}" --approve 1a2b3c4d
  refused_with 64 'invalid value for --incident: none' "${prepare}" --incident none
}

@test "--also takes host IDs, not patterns or paths" {
  local given
  world_before "${remove}"
  for given in '*' 'host-3 host-2' 'host-?' '../host-3'; do
    refused_with 64 'invalid value for --also' "${remove}" --also "${given}"
  done
}

# bats test_tags=exhaustive
@test "--also does not take a healthy host out of its databases" {
  world_before "${remove}"
  applied "${remove}" --also host-1,host-3
  assert_not_ran 'remove_host=host-[13]'
  assert_ran 'remove_host=host-2'
}
