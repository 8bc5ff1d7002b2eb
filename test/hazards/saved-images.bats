#!/usr/bin/env bats
# save-images.sh and serve-images.sh, with a Docker that only records its calls. The Spock lab has a real one.
load ../scripts/case

control_plane='ghcr.io/pgedge/control-plane:v0.10.0'
postgres='hub.example:5000/postgres:18'

setup() {
  WORLD_INTACT=yes build_world "${three}"
  root="${WORLD}/disk/host-1"
  mkdir -p "${root}"/{usr/local/bin,'mnt/my disk',root/archive/blobs/sha256} "$(here plan-recovery)" "$(here manifests)"
  printf '%s\n' "${control_plane}@sha256:1d" "${postgres}" >"$(here plan-recovery/images)"
  echo '{}' >"$(here manifests/versions.json)"
  printf '127.0.0.1 localhost' >"${root}/etc/hosts"
  set_state names/ghcr.io 127.0.0.1
  set_state names/hub.example 127.0.0.1
  layer="blobs/sha256/$(echo layer | sha256sum | cut -d ' ' -f 1)"
  echo layer >"${root}/root/archive/${layer}"
  set_archived_images registry:2 "${control_plane}" "${postgres}"
  cat >"${root}/usr/local/bin/docker" <<'END'
#!/bin/bash
echo "$*" >>/root/calls
case "$1" in
  save) tar -cf "$3" -C /root/archive manifest.json blobs ;;
  ps) sed -n 's/^run --detach --name \([^ ]*\).*/\1/p' /root/calls | grep -E "$([[ "$5" == name=* ]] && echo "${5#name=}")" || true ;;
  pull) [[ ! -e /root/no-pull ]] ;;
esac
END
  # A port accepts connections once a registry has been started on it.
  cat >"${root}/usr/local/bin/timeout" <<'END'
#!/bin/bash
if [[ "$*" != */dev/tcp/* ]]; then exec /usr/bin/timeout "$@"; fi
grep -qs "REGISTRY_HTTP_ADDR=127.0.0.1:${*: -1} " /root/calls || { echo 'Connection refused' >&2 && exit 1; }
END
  chmod 755 "${root}"/usr/local/bin/*
}

set_archived_images() {
  jq -n --arg layer "${layer}" '[$ARGS.positional[] | {Config: $layer, RepoTags: [.], Layers: [$layer]}]' --args "$@" \
    >"${root}/root/archive/manifest.json"
}

save() { run on_machine host-1 "${GENERATED}/${three}/save-images.sh" --directory '/mnt/my disk' "$@"; }

serve() { run on_machine host-1 "${GENERATED}/${three}/serve-images.sh" --directory '/mnt/my disk' "$@"; }

# bats test_tags=hosts
@test "images are saved by their tags, served under their registries' names, and --remove undoes that" {
  save
  assert_ended 3
  assert_equal "$(ls "${root}/mnt/my disk")" ''
  save --apply
  assert_ended 0
  assert_file_contains "${root}/root/calls" "images.tar.new registry:2 ${control_plane} ${postgres}"

  rm -r "$(here manifests)"
  serve
  assert_ended 3
  for _ in once twice; do
    serve --apply
    assert_ended 0
  done
  assert [ -s "$(here manifests/versions.json)" ]
  assert_equal "$(cut -d ' ' -f 2 "${root}/etc/hosts" | xargs)" 'localhost ghcr.io hub.example'
  assert_file_contains "${root}/etc/docker/certs.d/hub.example:5000/hosts.toml" 'server = "http://hub.example:5000"'
  assert_equal "$(grep -c '^run ' "${root}/root/calls")" 2
  assert_file_contains "${root}/root/calls" "pull ${postgres}"

  serve --apply --remove
  assert_ended 0
  assert_equal "$(<"${root}/etc/hosts") $(find "${root}/etc/docker" -name hosts.toml)" '127.0.0.1 localhost '
  assert_file_contains "${root}/root/calls" 'rm --force --volumes plan-registry-5000'
}

@test "an archive without an image or a layer does not replace the earlier one" {
  save --apply
  cp -- "${root}/mnt/my disk/images.tar" "${WORLD}/tmp/earlier.tar"
  set_archived_images registry:2 "${postgres}"
  save --apply
  assert_refuses 78 "docker save has left out ${control_plane}"
  rm -- "${root}/root/archive/${layer}"
  save --apply
  assert_refuses 78 "layers are missing or damaged for registry:2, ${postgres}"
  cmp -- "${root}/mnt/my disk/images.tar" "${WORLD}/tmp/earlier.tar"
}

@test "a damaged archive is not loaded, and a pull that fails is not called served" {
  save --apply
  touch "${root}/root/no-pull"
  serve --apply
  assert_refuses 75 "Docker cannot pull ${control_plane}"
  rm -- "${root}/root/calls"
  sed -i 's/layer$/laYer/' "${root}/mnt/my disk/images.tar"
  serve --apply
  assert_refuses 78 'layers are missing or damaged'
  truncate --size 1500 "${root}/mnt/my disk/images.tar"
  serve --apply
  assert_refuses 78 'images.tar'
  assert [ ! -e "${root}/root/calls" ]
}

@test "a registry that cannot be redirected is named, and nothing is pointed at loopback for it" {
  local -a images=(pgedge/postgres:18 10.9.9.5:5000/postgres:18 host-2:5000/postgres:18)
  printf '%s\n' "${images[@]}" >"$(here plan-recovery/images)"
  set_archived_images registry:2 "${images[@]}"
  save --apply
  serve --apply
  assert_refuses 78 "cannot add an instance with ${images[*]} until"
  assert_file_contains "${root}/root/calls" 'load --input'
  assert_equal "$(<"${root}/etc/hosts")" '127.0.0.1 localhost'
  assert [ ! -e "${root}/etc/docker/certs.d" ]
}
