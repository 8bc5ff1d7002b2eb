#!/usr/bin/env bats
# Backups and rehearsals around a recovery. test/backups covers the rest, with a real etcd.
load case

save="${three}/before/backup.sh@host-1"
rehearse="${three}/before/rehearse.sh@host-1"

@test "a rehearsal changes neither the data nor the Swarm" {
  WORLD_INTACT=yes build_world "${three}"
  data_tree host-1 >"${BATS_TEST_TMPDIR}/tree"
  applied "${rehearse}"
  assert_file_contains "$(here plan-recovery/rehearsal)" 'result passed'
  data_tree host-1 | diff "${BATS_TEST_TMPDIR}/tree" -
  assert_not_ran '^M host-1 docker'
}

# Prints a field of host-1's report.
get_report_field() { sed -n "s/^$1: *//p" "$(here plan-recovery/rehearsal-report.txt)"; }

# bats test_tags=exhaustive
@test "recipe: a report for an auditor" {
  local section field
  WORLD_INTACT=yes build_world "${three}"
  section=$(sed -n '/^## A report for an auditor/,/^## Could/p' "${BATS_TEST_DIRNAME}/../../templates/manual/backups.md")
  {
    echo "set -e; HOME=/root; sudo() { \"\$@\"; }; cd '${GENERATED}/${three}'"
    sed -n '/^```sh$/,/^```$/{/```/!p}' <<<"${section}"
  } >"${WORLD}/disk/host-1/root/recipe.sh"
  run on_machine host-1 /root/recipe.sh
  assert_ended 0

  run cat "${WORLD}/disk/host-1/root/rehearsal-report.txt"
  for field in $(grep '^| `' <<<"${section}" | cut -d '|' -f 2 | tr -d '`,' | sed 's/Not checked/Not/'); do
    assert_line --regexp "^${field}\\b"
  done
  assert_line 'Result:   PASSED'
  assert_line "Ended:    $(date -u -d "@$(sed -n 's/^time //p' "$(here plan-recovery/rehearsal)")" '+%F %T') UTC"
  assert_line 'Cluster:  acme'
  assert_line 'Host:     host-1'
  assert_line "Bundle:   $(sha256sum <"${GENERATED}/${three}/SHA256SUMS" | head -c 64)"
  assert_line "Backup:   $(sed -n 's/^file //p' "$(here plan-recovery/backup)")"
  assert_line 'Revision: 4321'
  assert_line '- An off-host copy: this bundle sends none.'
}

# bats test_tags=exhaustive
@test "a dry run keeps the report, and a failure replaces it" {
  WORLD_INTACT=yes build_world "${three}"
  applied "${rehearse}"
  run_script "${rehearse}"
  assert_ended 3
  assert_equal "$(get_report_field Result)" PASSED
  set_state free 100000
  run_script "${rehearse}" --apply
  assert_equal "$(get_report_field Result)" FAILED
  assert_regex "$(get_report_field Reason)" 'MiB are needed'
}

# bats test_tags=exhaustive
@test "the timers' copy of watch.sh exports the digest of the bundle that was installed" {
  WORLD_INTACT=yes build_world "${three}"
  mkdir -p "${WORLD}/run/host-1/systemd/system" "${WORLD}/disk/host-1/etc/systemd/system"
  applied "${three}/before/install-timer.sh@host-1"
  run on_machine host-1 /usr/local/lib/plan-acme-host-1/before/watch.sh --metrics
  assert_line --partial "digest=\"$(sha256sum <"${GENERATED}/${three}/SHA256SUMS" | head -c 12)\"} 1"
  assert_line --regexp '^plan_etcd_cluster_info.*voters="host-1,host-2,host-3"'

  cp -r -- "${GENERATED}/${three}" "${WORLD}/disk/host-1/root/bundle"
  rm -- "${WORLD}/disk/host-1/root/bundle/SHA256SUMS"
  run on_machine host-1 /root/bundle/before/install-timer.sh --apply
  assert_ended 0
  run on_machine host-1 /usr/local/lib/plan-acme-host-1/before/watch.sh --metrics
  assert_line --partial 'digest="unknown"} 1'
}

# bats test_tags=exhaustive
@test "a backup from before the last recovery fails the rehearsal" {
  WORLD_INTACT=yes build_world "${three}"
  applied "${save}"
  sed -i 's/^revision=4321/revision=1000004325/' "$(here etcd/member/snap/db)"
  run_script "${rehearse}" --apply
  assert_refuses 78 'is out of date: 1000000004 writes'
  sed -i 's/^revision=1000004325/revision=4000/' "$(here etcd/member/snap/db)"
  run_script "${rehearse}" --apply
  assert_refuses 78 'has revision 4321, but the cluster is at 4000'
}

@test "a full disk stops a backup and a rehearsal before they start" {
  WORLD_INTACT=yes build_world "${three}"
  set_state free 100000
  refused 78 'MiB are needed' "${save}"
  refused 78 'MiB are needed' "${rehearse}"
}

@test "a backup with an invalid certificate names the file, instead of blaming etcd" {
  WORLD_INTACT=yes build_world "${three}"
  printf '%s\n' '-----BEGIN CERTIFICATE-----' 'AAAA' '-----END CERTIFICATE-----' >"$(here certificates/ca.crt)"
  fault 'curl */health*' fail '77 '
  refused 78 'ca.crt is not valid' "${save}"
}

@test "backups stop without quorum, and resume after an abandoned recovery" {
  world_for "${three}" host-1/2-restore.sh
  refused 75 'has no leader, or does not answer' "${save}"
  applied "${undo}"
  for host in host-1 host-2 host-3; do
    set_state "host/${host}/power" on
    set_state "host/${host}/cp" intact
    set_state "host/${host}/container" "c0ffee-${host}"
    set_state "service/control-plane_${host}/scale" 1
  done
  applied "${save}"
  assert_output --partial 'Saved: '
}

@test "the restored cluster is backed up while the other hosts are still away" {
  world_for "${three}" host-2/6-reattach.sh
  applied "${save}"
  assert_file_contains "$(here plan-recovery/backup)" 'revision 1000'
}

# bats test_tags=exhaustive
@test "a backup holds the version manifest, and the rehearsal lists the images that no backup holds" {
  WORLD_INTACT=yes build_world "${three}"
  mkdir "$(here manifests)"
  echo '{"images": {"postgres": [{"postgres_version": "16.1", "image": "pg:16"},
    {"postgres_version": "18.9", "image": "pg:18", "default": true}]}}' >"$(here manifests/cache.json)"
  applied "${rehearse}"
  assert_line --partial 'also needs a copy of /data/pgedge/control-plane/manifests'
  assert_equal "$(<"$(here plan-recovery/images)")" "$(get_state image)"$'\nghcr.io/pgedge/pg:18\npgedge-postgres:18.4'
  run tar -tf "$(here plan-recovery/snapshots)"/*.tar
  assert_line files/data/pgedge/control-plane/manifests/cache.json
}

# bats test_tags=exhaustive
@test "a site that has never downloaded a manifest gets the built-in default image" {
  local default='ghcr.io/pgedge/pgedge-postgres:18.7-spock5.0.15-standard-1'
  WORLD_INTACT=yes build_world "${three}"
  set_state image hub:5000/cp:v1.0.0@sha256:1d
  applied "${rehearse}"
  assert_equal "$(<"$(here plan-recovery/images)")" "${default}"$'\nhub:5000/cp:v1.0.0@sha256:1d\npgedge-postgres:18.4'

  set_state image hub:5000/cp@sha256:1d
  fault 'docker cp*' answer 'another program'
  applied "${rehearse}"
  assert_line --partial 'WARNING: the list of images may be incomplete'
  assert_line --partial 'give the image a version tag in the stack file'
}

@test "manifest_path and image_repository_host in the configuration file decide the images, not an old download" {
  local container='{"Args": ["run", "-c", "/etc/cp/config.json"], "Mounts": [{"Source": "/root", "Destination": "/etc/cp"}]}'
  WORLD_INTACT=yes build_world "${three}"
  mkdir "$(here manifests)"
  echo '{"images": {"postgres": [{"image": "pg:old", "default": true}]}}' >"$(here manifests/cache.json)"
  echo '{"images": {"postgres": [{"image": "pg:own", "default": true}]}}' >"${WORLD}/disk/host-1/root/versions.json"
  echo '{"docker_swarm": {"manifest_path": "/etc/cp/versions.json", "image_repository_host": "hub:5000"}}' \
    >"${WORLD}/disk/host-1/root/config.json"
  run_function "${rehearse}" "get_latest_container() { echo '${container}'; }; mkdir -p '/${data}/plan-recovery'
    cd '/${data}'; load_docker_info; report_images_for_new_machine"
  assert_ended 0
  assert_line --regexp 'needs these images .* hub:5000/pg:own pgedge-postgres:18.4$'
  assert_line --partial 'also needs a copy of /root/versions.json'
  refute_output --partial pg:old
}
