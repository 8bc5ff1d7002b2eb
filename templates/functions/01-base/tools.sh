# Puts the tools that ship in the bundle first in PATH, after verifying their checksums, and sets BUNDLED_TOOLS_DIR.
# Trusted: it puts only the reviewed tools in PATH.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_bundled_tool_checksums "${folder}/tools" "${architecture}" "${expected}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Verifies the checksums of the bundled tools. Skips the check if a parent script, such as recover.sh, has made it and
# no tool has changed since. Hashing takes about a second, which would prolong the outage in each of phases 2 to 4.
require_bundled_tool_checksums() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(get_file_attributes '%p %D %i %s %C@' "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  found=$(cd -- "${folder}" && get_output_allowing_failure '^1 .*(no such file|is a directory)' sha256sum -- "${architecture}"/*)
  if [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  require_executable_tools "${BUNDLED_TOOLS_DIR}"
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

# Exits if this machine does not allow the bundled tools to be executed.
require_executable_tools() {
  local directory="$1"
  local unusable name error status
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
  # Try to run each tool, because a security policy such as fapolicyd's can block even an executable file.
  for name in 'age' 'etcd' 'etcdctl' 'etcdutl' 'jq'; do
    if [[ ! -e "${directory}/${name}" ]]; then continue; fi
    status=0
    error=$(print_version "${directory}/${name}" 2>&1) || status=$?
    if ((status == 126)); then
      die 69 "cannot execute ${directory}/${name}: ${error}" \
        "allow the bundled tools in this host's execution policy (fapolicyd, SELinux), or remove the bundle's tools/ to use this host's tools"
    fi
  done
}

print_version() {
  local program="$1"
  if [[ "${program}" == *etcd[cu]tl ]]; then command "${program}" version; else command "${program}" --version; fi
}

# Exits unless the programs that the script calls are installed.
require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then
      die 69 "${name} is not installed" "install it in one of these directories: ${PATH}"
    fi
  done
}

# Exits unless etcd's tools are installed in version 3.6. The Control Plane cannot read data that etcd 3.7 has opened.
require_etcd_tools() {
  local name version
  local fix='install etcd 3.6 from https://github.com/etcd-io/etcd/releases in /usr/local/bin'
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "${fix}"; fi
    version=$(print_version "${name}" 2>&1) \
      || die 69 "could not read the version of ${name} (status $?): ${version}" \
        "correct the cause and run this script again, or else ${fix}"
    if [[ "${version,,}" != "${name} version: 3.6."* ]]; then
      die 69 "${name} 3.6 is required, found: ${version%%$'\n'*}" "${fix}"
    fi
  done
}

# Exits if a tool is older than the given version. The other arguments are a command that prints the tool's version. If
# that command prints no version, the check passes.
require_minimum_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! is_successful '^1 .*disorder' sort -V -c <<<"${minimum}"$'\n'"${version}"; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of these directories: ${PATH}"
  fi
}

# Runs a command such as `jq --version`, and prints the version number in its output, or nothing.
get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# Exits if jq, openssl or find is unsuitable. GNU's and uutils' find work, but BusyBox's and toybox's lack options.
require_base_tools() {
  require_minimum_version 1.6 jq --version
  require_minimum_version 1.1 openssl version
  if ! has_support_for_options find / -maxdepth 0 -printf ''; then
    die 69 'the find command lacks options that this script needs' 'install coreutils (GNU or uutils) and findutils'
  fi
}

# Tests whether a program supports the given options, by running it with them. Fails if it reports a usage error.
has_support_for_options() { is_successful '^[12] .*(unrecognized|unknown|invalid option|bad arg|usage)' "$@"; }

# Exits unless GNU tar 1.29 or later is installed.
require_gnu_tar() {
  local version
  require_commands tar
  version=$(get_output_allowing_failure '^[12] .*(unrecognized|unknown|usage)' tar --version)
  if [[ "${version}" != *'GNU tar'* ]]; then
    die 69 "GNU tar is required, found: ${version%%$'\n'*}" "install it in one of these directories: ${PATH}"
  fi
  require_minimum_version 1.29 tar --version
}

# Exits if a standard program, such as flock or gzip, is BusyBox's version, which lacks options that the scripts use.
# This check runs first, because BusyBox's errors would otherwise look like a lock conflict or a damaged file.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}
