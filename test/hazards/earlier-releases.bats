#!/usr/bin/env bats
# Directories that earlier releases left in plan-recovery/: only an unfinished recovery is an obstacle.
load ../scripts/case

# create_old_run NAME HOURS creates a recovery directory of that age on host-1, and sets `folder`.
create_old_run() {
  folder="$(here plan-recovery)/$1"
  mkdir -p "${folder}/before/etcd" "${folder}/log"
  touch -d "-$2 hours" "${folder}"
}

@test "a host that an earlier release reattached can be the recovery host" {
  build_world "${three}"
  create_old_run acme-host-2-1 2000
  printf 'etcd generated.config.json\n' >"${folder}/cleared"
  touch -d '-2000 hours' "${folder}/cleared" "${folder}"
  allowed "${prepare}" "${fenced[@]}"
}

@test "a recovery that an earlier release took through phase 4 is finished" {
  build_world "${three}"
  create_old_run acme-host-1-1 300
  touch -d '-300 hours' "${folder}"/{restored,token-window,started,snapshot.db} "${folder}"
  allowed "${prepare}" "${fenced[@]}"
}

@test "a snapshot that an earlier release saved is no obstacle" {
  build_world "${three}"
  folder="$(here plan-recovery)/acme-host-1-1"
  mkdir -p "${folder}/log"
  touch "${folder}/snapshot.db"
  allowed "${prepare}" "${fenced[@]}"
}

# bats test_tags=quick
@test "a recovery that an earlier release left after phase 2 is named" {
  build_world "${three}"
  touch -d '-2 hours' "$(here etcd/member/snap/db)"
  create_old_run acme-host-1-1 1
  refused 78 'plan-recovery/acme-host-1-1 belongs to an unfinished recovery' "${prepare}"
}
