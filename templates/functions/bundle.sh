# Reads the command line, enters this script's directory, verifies the files in it, and sets HOST.
start_in_bundle() {
  parse_options "$@"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${SELF##*/} $*"; fi
  cd -- "${SELF%/*}/"
  if [[ -f SHA256SUMS ]] && ! sha256sum --check --quiet --strict --ignore-missing SHA256SUMS >&2; then
    die 78 'files in this bundle have been changed or are incomplete' 'copy the reviewed bundle again'
  fi
  use_bundled_tools
  require_commands jq curl ip
  find_host
}
