# shellcheck shell=bash
# The machine's names, addresses, clock, packages and files. File commands are the real ones, but are journalled.

is_mutation() {
  local argument
  [[ "${COMMAND}" =~ ^(mv|cp|ln|rm|rmdir|mkdir|chmod|chown|chcon|touch|rsync)$ ]] || return 1
  # What a script keeps in memory is not part of the world.
  if [[ "${*: -1}" == /dev/* && "${COMMAND}" != mv && "${COMMAND}" != rm ]]; then return 1; fi
  for argument in "$@"; do
    if [[ "${argument}" != -* && "${argument}" != /dev/* ]]; then return 0; fi
  done
  return 1
}

respond() {
  case "${COMMAND}" in
    ip | getent | connect | openssl | df | date | dpkg-query) "fake_${COMMAND//-/_}" "$@" ;;
    rsync) ;;
    flock) exec flock --timeout 0.3 "${@:3}" ;;
    hostname) printf '%s\n' "${WORLD_HOST}" ;;
    touch) if [[ " $*" =~ \ (-r|--reference) ]]; then exec touch "$@"; else exec touch -d "@${CLOCK}" "$@"; fi ;;
    mv | rm)
      guard_data "$@"
      exec "${COMMAND}" "$@"
      ;;
    *) exec "${COMMAND}" "$@" ;;
  esac
}

fake_df() {
  local free
  take free free
  if [[ -z "${free}" ]]; then exec df "$@"; fi
  printf 'Avail\n%s\n' "${free}"
}

fake_date() {
  if [[ " $*" =~ \ (-u?d|-r|--date|--reference) ]]; then exec date "$@"; fi
  exec date -d "@${CLOCK}" "$@"
}

fake_dpkg_query() {
  if ! is "host/${WORLD_HOST}/postgres" missing; then
    printf 'installed pgedge-%s 1.0-1\n' patroni pgbackrest postgresql-17 postgresql-17-spock50
  fi
}

# Stands in for bash's /dev/tcp. The address is in the command, or in its last two arguments.
fake_connect() {
  load cluster
  if [[ "$*" =~ /dev/tcp/([0-9a-z.:-]+)/([0-9]+) ]]; then
    connect "${BASH_REMATCH[1]}:${BASH_REMATCH[2]}"
  else
    connect "${*: -2:1}:${*: -1}"
  fi
  case "${LISTENER}" in
    unreachable) return 124 ;;
    closed)
      printf 'bash: connect: Connection refused\n' >&2
      return 1
      ;;
    *) ;;
  esac
}

fake_getent() {
  local database="$1" name="${*: -1}" address
  if [[ "${database}" != ahosts ]]; then exec getent "$@"; fi
  take address "names/${name}" "${name}"
  [[ "${address}" =~ ^[0-9.]+$|: ]] || return 2
  printf '%s STREAM %s\n%s DGRAM\n%s RAW\n' "${address}" "${name}" "${address}" "${address}"
}

# A public address is translated on the way, so the machine does not have it.
fake_ip() {
  local address family
  local -a own=(127.0.0.1)
  while IFS= read -r address; do
    take address "names/${address}" "${address}"
    is "host/${WORLD_HOST}/public-address" "${address}" || own+=("${address}")
  done <"${STATE_DIR}/host/${WORLD_HOST}/addresses"
  take address "host/${WORLD_HOST}/swarm-address"
  if [[ -n "${address}" ]]; then own+=("${address}"); fi
  case "$*" in
    -o*' address' | -o*' address show')
      for address in "${own[@]}"; do
        if [[ "${address}" == *:* ]]; then family=inet6; else family=inet; fi
        printf '2: eth0    %s %s/24 scope global eth0\n' "${family}" "${address}"
      done
      ;;
    -o*' route get '*)
      if [[ " ${own[*]} " == *" $4 "* ]]; then
        printf 'local %s dev lo src %s uid 0 \\    cache <local> \n' "$4" "$4"
      else
        printf '%s dev eth0 src %s uid 0 \\    cache \n' "$4" "${own[-1]}"
      fi
      ;;
    *) unsupported "$*" ;;
  esac
}

# Fakes the certificates of Swarm nodes, and the random part of a recovery id. That part changes only when another
# cluster has started, so that an interrupted run can be compared with an uninterrupted one.
fake_openssl() {
  local node swarm number
  if [[ "$1" == rand ]]; then
    take number cluster-changes 0
    printf '5eed%08x\n' "${number}"
  elif [[ "$*" =~ ^s_client.*\ -connect\ ([^ ]+) ]]; then
    load cluster
    connect "${BASH_REMATCH[1]}"
    if [[ "${LISTENER}" != swarm ]]; then
      printf 'connect:errno=111\n' >&2
      return 1
    fi
    take swarm "host/${AT}/swarm-id"
    take node "host/${AT}/node"
    printf 'certificate of node %s in Swarm %s\n' "${node}" "${swarm}"
  elif read -r _ _ _ node _ _ swarm && [[ -n "${swarm}" ]]; then
    printf 'subject=\n'
    printf '    %-25s = %s\n' organizationName "${swarm}" organizationalUnitName swarm-manager commonName "${node}"
  else
    printf 'Could not read certificate\n' >&2
    return 1
  fi
}

# A script must not move data that a process uses, nor delete anything that it has not created.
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
