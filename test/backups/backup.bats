#!/usr/bin/env bats
# What a backup holds, and when it counts as a success.
load case

@test "an archive holds everything that a restore needs, and ordinary tools can check it" {
  echo 'services: {}' >"${WORK}/site/stack.yaml"
  expect 3 'Save and verify a backup' before/backup.sh
  assert [ ! -e "${DATA}/plan-recovery" ]
  back_up
  assert_equal "$(stat -c %a "$(newest)") $(kept)" '600 1'
  cd "${BATS_TEST_TMPDIR}"
  tar -xf "$(newest)"
  jq -r '.files | to_entries[] | "\(.value)  \(.key)"' manifest.json | sha256sum --check
  assert_equal "$(jq -c '[.cluster, .host, .revision, .voters]' manifest.json)" '["acme","host-1",4,["host-1"]]'
  diff -r certificates "${DATA}/certificates"
  cmp generated.config.json "${DATA}/generated.config.json"
  cmp stack.yaml "${WORK}/site/stack.yaml"
  cmp {files,}"${WORK}/site/app.env"
  refute grep -q secret-1 "${DATA}/plan-recovery/log"
}

# bats test_tags=exhaustive
@test "on ext4, the snapshot becomes the archive without being copied" {
  local image="${BATS_TEST_TMPDIR}/disk"
  truncate -s 64M "${image}"
  mkfs.ext4 -q -b 4096 "${image}"
  mount_at "${BACKUPS}" -o loop "${image}"
  back_up
  refute grep -q 'run_tar_on_backup --create' "${DATA}/plan-recovery/log"
  cd "${BATS_TEST_TMPDIR}"
  tar -xf "$(newest)"
  jq -r '.files | to_entries[] | "\(.value)  \(.key)"' manifest.json | sha256sum --check - manifest.sha256
  rehearse
}

# bats test_tags=exhaustive
@test "years of backups do not fill the log, and the lines of recoveries stay" {
  local log="${DATA}/plan-recovery/log"
  line_of() { echo "2026-01-01 00:00:00+0000  $1@host-1  exit status 0"; }
  mkdir "${log%/*}"
  line_of restore >"${log}"
  yes "$(line_of snapshot)" | head -n 80000 >>"${log}"
  back_up
  assert_equal "$(head -n 1 "${log}")" "$(line_of restore)"
  assert [ "$(wc -l <"${log}")" -lt 1100 ]
  assert [ "$(wc -l <"${log}.1")" -gt 80000 ]
}

@test "without a stack file, the running services are exported, unless they use Swarm secrets" {
  back_up
  tar -xOf "$(newest)" stack.yaml | diff - "${FIXTURES}/stack.expected"
  edit_json "${WORK}/swarm/services.json" '.[0].Spec.TaskTemplate.ContainerSpec.Secrets = [{SecretName: "key"}]'
  back_up 1 'stack control-plane could not be exported'
}

# bats test_tags=exhaustive
@test "the export follows a service that was updated after its deploy, and so does the copy that a recovery has left" {
  mkdir -p "${DATA}/plan-recovery"
  cp "${FIXTURES}/stack.expected" "${DATA}/plan-recovery/stack.yaml"
  edit_json "${WORK}/swarm/services.json" '.[0].Spec.TaskTemplate.ContainerSpec |= (.Image = "hub:5000/cp:v0.11.0@sha256:45"
    | .Mounts += [{Type: "bind", Source: "/gate", Target: "/plan-recovery"}])'
  BUNDLE=encrypted back_up
  tar -xOf "$(newest)" stack.yaml | diff - <(sed 's,control-plane:v0.10.0,hub:5000/cp:v0.11.0,' "${FIXTURES}/stack.expected")
  tar -xOf "$(newest)" stack.yaml | diff - "${DATA}/plan-recovery/stack.yaml"
  diff "${FIXTURES}/stack.expected" "${DATA}/plan-recovery/stack.yaml.old"
}

# bats test_tags=exhaustive
@test "the export keeps the digest of a tag that names no version" {
  edit_json "${WORK}/swarm/services.json" '.[0].Spec.TaskTemplate.ContainerSpec.Image = "hub:5000/cp:latest@sha256:45"'
  back_up
  run tar -xOf "$(newest)" stack.yaml
  assert_line '    image: "hub:5000/cp:latest@sha256:45"'
}

# bats test_tags=exhaustive
@test "the container's configuration and TLS files are found through its mounts" {
  echo key >"${WORK}/site/my api.key"
  echo certificate >"${WORK}/site/api.crt"
  echo '{"http": {"server_cert": "/tls/api.crt"}}' >"${WORK}/site/config.json"
  edit_json "${WORK}/swarm/container.json" '.[0] |= (.Mounts += [{Source: "\($work)/site", Destination: "/tls"}]
    | .Args = ["run", "--config-path=/tls/config.json"] | .Config.Env = ["PGEDGE_HTTP__SERVER_KEY=/tls/my api.key"])'
  back_up
  tar -xf "$(newest)" -C "${BATS_TEST_TMPDIR}"
  diff -r {"${BATS_TEST_TMPDIR}/files",}"${WORK}/site"
  rehearse
}

@test "with systemd, it holds the configuration, the user's drop-ins and their TLS files" {
  local drop_ins=/etc/systemd/system/pgedge-control-plane.service.d
  overlay /etc
  wrap systemctl 'exit 1'
  mkdir -p "${drop_ins}"
  touch "${WORK}/site/api."{crt,key} "${drop_ins}/plan-start-guard.conf"
  echo "Environment=A=1 \"PGEDGE_HTTP__SERVER_KEY=${WORK}/site/api.key\"" >"${drop_ins}/tls.conf"
  printf 'EnvironmentFile=-%s\n' "${WORK}"/site/{app,optional}.env >"${drop_ins}/variables.conf"
  echo "{\"http\": {\"server_cert\": \"${WORK}/site/api.crt\"}}" >"${WORK}/site/config.json"
  BUNDLE=systemd back_up
  assert_equal "$(tar -tf "$(newest)" | sed -n 's,^files.*/,,p' | sort | xargs)" \
    'api.crt api.key app.env config.json tls.conf variables.conf'
  refute grep -qiE 'docker|swarm' "${WORK}"/systemd/before/{backup,rehearse,install-timer}.sh
  rm "${WORK}/site/config.json"
  BUNDLE=systemd back_up 1 'is incomplete'
}

@test "a damaged snapshot or archive is discarded before anything is pruned or copied" {
  back_up
  back_up
  wrap etcdctl 'real "$@" && if [[ "$*" == *"snapshot save"* ]]; then corrupt "${!#}" "known value"; fi'
  back_up 1 'the snapshot checksum does not match'
  BUNDLE=encrypted back_up 1 'the snapshot checksum does not match'
  wrap etcdctl 'real "$@"'
  wrap tar 'real "$@" && if [[ "$*" == --create*archive.tar* ]]; then corrupt plan-recovery/snapshots/.partial/*.tar "known value"; fi'
  back_up 1 'the archive differs'
  assert_equal "$(kept) $(ls "${WORK}/remote")" '1 2 '
  assert [ -f "$(newest)" ]
}

# bats test_tags=exhaustive
@test "a Swarm worker is backed up, and passes its rehearsal once it has a stack file" {
  echo worker >"${WORK}/swarm/role"
  back_up 0 'WARNING: this backup has no stack file'
  rehearse 78 "copy yours to ${WORK}/site/stack.yaml"
  echo 'services: {}' >"${WORK}/site/stack.yaml"
  back_up
  rehearse
}

@test "an incomplete backup is saved but fails, and never displaces the last complete one" {
  back_up
  echo down >"${WORK}/swarm/role"
  back_up 1 'could not be listed from its container'
  echo manager >"${WORK}/swarm/role"
  rm "${WORK}/site/app.env"
  back_up 1 "Missing: ${WORK}/site/app.env"
  set_clock '3 days'
  back_up 1 'is incomplete'
  assert_equal "$(kept) $(get_etcd_value backup complete)" '1 3 4 no'
  rehearse 1 'is incomplete'
}

@test "more configuration than a restore can read is refused" {
  head -c 9M /dev/urandom >"${WORK}/site/app.env"
  back_up 78 'a backup can contain at most 8192 KiB'
}

# bats test_tags=exhaustive
@test "a database at its quota is backed up, watch.sh reports the alarm, and triage's commands clear it" {
  stop_control_plane
  start_control_plane --quota-backend-bytes 1000000
  for _ in {1..50}; do
    run ctl put /big < <(head -c 200000 /dev/zero)
    if ((status != 0)); then break; fi
  done
  assert_output --partial 'database space exceeded'
  back_up
  rehearse
  expect 2 NOSPACE before/watch.sh
  run bash "${WORK}/local/triage.sh" --limit 10
  assert_output --partial 'etcd is out of space'
  env -i PATH=/usr/bin:/bin bash -c "$(sed -n '/^ *(cd /,/disarm)$/p' <<<"${output}")"
  ctl put /big < <(head -c 200000 /dev/zero)
}
