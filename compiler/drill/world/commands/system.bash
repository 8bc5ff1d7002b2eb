# shellcheck shell=bash
# Simulates the commands for the machine's name, packages and files. File commands run the real programs, but each call
# is recorded in the journal.

is_mutation() {
  local argument
  if [[ "${COMMAND} ${1:-}" == 'ss --kill' ]]; then return 0; fi
  [[ "${COMMAND}" =~ ^(mv|cp|ln|rm|rmdir|mkdir|chmod|chown|chattr|chcon|tee|touch|rsync)$ ]] || return 1
  # A script's scratch files under /dev are in memory, so writing them does not count as a change.
  if [[ "${*: -1}" == /dev/* && "${COMMAND}" != mv && "${COMMAND}" != rm ]]; then return 1; fi
  for argument in "$@"; do
    if [[ "${argument}" != -* && "${argument}" != /dev/* ]]; then return 0; fi
  done
  return 1
}

respond() {
  case "${COMMAND}" in
    chattr) ;;
    stat | dpkg-query) "fake_${COMMAND//-/_}" "$@" ;;
    rsync) fake_rsync "${@: -2}" ;;
    rclone) if [[ "$1" == copy ]]; then fake_rsync "${@: -2}"; else printf '{"Features":{"IsLocal":false}}\n'; fi ;;
    ss) if [[ "$*" == *':7946' ]]; then echo 'LISTEN 0 4096 *:7946 *:*'; fi ;;
    flock) fake_flock "$@" ;;
    hostname) printf '%s\n' "${WORLD_HOST}" ;;
    touch) if [[ " $*" =~ \ (-r|--reference) ]]; then exec touch "$@"; else exec touch -d "@${CLOCK}" "$@"; fi ;;
    mv | rm)
      guard_data "$@"
      exec "${COMMAND}" "$@"
      ;;
    *) exec "${COMMAND}" "$@" ;;
  esac
}

# Simulates flock. A running etcd member keeps its database file locked.
fake_flock() {
  if [[ "$1" == --timeout ]]; then exec flock --timeout 0.3 "${@:3}"; fi
  load cluster
  if runs_etcd "${WORLD_HOST}"; then exit 3; fi
  exec flock "$@"
}

fake_stat() {
  local free
  take free free
  if [[ -z "${free}" || "$*" != *'%a %S'* ]]; then exec stat "$@"; fi
  printf '%s 1024\n' "${free}"
}

# Simulates rsync. Every remote destination is mapped to the simulation's directory off-host/.
fake_rsync() {
  mkdir -p "${WORLD}/off-host"
  if [[ "$1" == *:* ]]; then cp -- "${WORLD}/off-host/${1##*/}" "$2"; else cp -- "$1" "${WORLD}/off-host/"; fi
}

fake_dpkg_query() {
  local version
  take version "host/${WORLD_HOST}/package"
  if [[ -n "${version}" ]]; then printf 'installed pgedge-control-plane %s\n' "${version}"; fi
  if ! is "host/${WORLD_HOST}/postgres" missing; then
    printf 'installed pgedge-%s 1.0-1\n' patroni pgbackrest postgresql-17 postgresql-17-spock50
  fi
}

# Records a safety violation if a script moves data that a process is using, or deletes something it did not create.
guard_data() {
  local path data file directory
  take data "host/${WORLD_HOST}/data"
  for path in "$@"; do
    if [[ "${path}" == -* ]]; then continue; fi
    if [[ "${path}" != /* ]]; then path="${PWD}/${path}"; fi
    if [[ "${path}" != "${data}/"* || "${path}/" == "${data}/plan-recovery/"* ]]; then continue; fi
    if [[ "${COMMAND}" == rm ]]; then violation "rm ${path}"; fi
    [[ "${path#"${data}/"}" =~ ^(etcd|certificates|generated.config.json)$ ]] || continue
    is "host/${WORLD_HOST}/cp" off || violation "${COMMAND} ${path} while the Control Plane of ${WORLD_HOST} runs"
    for file in "${WORLD}"/processes/*; do
      load cluster
      IFS= read -r directory <"${file}"
      if is_alive "${file##*/}" && [[ "${directory}" == "${path}" ]]; then violation "${COMMAND} ${path} while etcd uses it"; fi
    done
  done
}
