# Checks that a backup destination is on another machine. With a mistyped target, or a share that is not mounted, the
# copies would silently go to a directory on this host's own disk.

# Prints the server of the network file system that contains a path, or fails if the path is on a local disk.
get_file_server() {
  local path="$1"
  local directory mount type source
  directory=$(realpath --canonicalize-missing -- "${path}") || abort
  directory=$(get_nearest_existing_directory "${directory}") || abort
  mount=$(findmnt --noheadings --raw --output FSTYPE,SOURCE --target "${directory}" | tail -n 1) || abort
  read -r type source <<<"${mount}"
  if [[ ! "${type}" =~ ^(nfs4?|cifs|smb3|ceph|glusterfs|lustre|gpfs|beegfs|afs|9p|virtiofs|fuse|fuse\..+)$ ]]; then
    return 1
  fi
  get_host_from_remote_path "${source}"
}

# Prints the host in a URL, in [USER@]HOST:PATH or in //HOST/SHARE.
get_host_from_remote_path() {
  local location="$1"
  location="${location#*//}"
  location="${location%%/*}"
  location="${location#*@}"
  if [[ "${location}" =~ ^\[(.*)\] ]]; then echo "${BASH_REMATCH[1]}"; else echo "${location%%:*}"; fi
}

# Prints why a backup destination for rsync or rclone is not on another machine. Prints nothing if the destination is
# fine.
get_backup_target_problem() {
  local program="$1" target="$2" proxy="$3"
  local directory='' address=''
  if [[ ! "${target}" =~ ^[^/]*: ]]; then
    directory="${target}"
  elif [[ "${program}" == 'rclone' ]]; then # a remote can be a local directory too
    if ! directory=$(get_local_root_of_remote "${target}" "${proxy}"); then
      warn "could not check that ${target} is on another machine"
      return 0
    fi
  elif [[ "${target}" != rsync://* ]]; then # an rsync:// URL on this host may be a tunnel to another
    address=$(get_host_from_remote_path "${target}") || return
  fi
  if [[ -n "${address}" ]] && is_own_address "${address}"; then
    echo "${address} is this host"
  elif [[ -z "${directory}" ]]; then
    return
  elif ! is_file_system_responding "${directory}"; then
    echo "the file system of ${directory} does not respond"
  elif ! get_file_server "${directory}" >/dev/null; then
    echo "${directory} is a directory on this host's own disk"
  fi
}

# If an rclone remote is really a directory on this host, prints that directory. Otherwise prints nothing.
get_local_root_of_remote() {
  local target="$1" proxy="$2"
  call_rclone 60 "${proxy}" backend features "${target}" --quiet | jq -r 'select(.Features.IsLocal) | .Root'
}

# Exits unless each destination for backups is on another machine, and rsync or rclone is installed for it.
require_off_host_target() {
  local program="$1" target="$2"
  local problem credentials_reminder
  require_commands "${program}"
  problem=$(get_backup_target_problem "$@")
  if [[ -n "${problem}" ]]; then
    die 78 "before.${program} is not an off-host target: ${problem}" \
      'mount the share, or correct the inventory and compile again: a remote target has a colon, as in HOST:PATH'
  fi
  credentials_reminder=$(describe_backup_target_login "${program}" "${target}")
  if [[ -n "${credentials_reminder}" ]]; then info "${credentials_reminder}"; fi
}

# Prints a reminder that rsync or rclone logs in to the backup target with root's credentials, not the operator's.
describe_backup_target_login() {
  local program="$1" target="$2"
  local login="${target%%:*}"
  if [[ ! "${target}" =~ ^[^/]*: ]]; then
    return 0
  elif [[ "${program}" == 'rclone' ]]; then
    echo "rclone reaches ${target} with root's configuration (/root/.config/rclone/rclone.conf)"
  elif [[ "${target}" != rsync://* && "${target}" != "${login}"::* ]] || [[ "${login}" == *'['* ]]; then
    echo "rsync logs in to ${target} with root's SSH key and known hosts (/root/.ssh), without an agent or a passphrase"
  fi
}

# Runs rclone with root's configuration, a time limit and a proxy. Passes the remaining arguments on to rclone.
# Changes for its caller: whatever the arguments ask for.
call_rclone() {
  local seconds="$1" proxy="$2"
  HOME=/root http_proxy="${proxy}" https_proxy="${proxy}" with_timeout "${seconds}" rclone "${@:3}"
}
