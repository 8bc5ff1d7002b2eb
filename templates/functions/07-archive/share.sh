# Backups may be on a network share, which the same outage may have made unreachable.

# Fails if the file system of a path does not answer within 3 s. Any other access to it could then block forever. The
# path need not exist. This asks for the file system's statistics, which unlike a file's attributes are never cached.
is_file_system_responding() {
  local path="$1"
  local status=0 timed_out=124
  with_timeout 3 stat -f -- "${path}" || status="$?"
  ((status != timed_out))
} >/dev/null 2>&1

require_responding_file_system() {
  local path="$1" fix="$2"
  if ! is_file_system_responding "${path}"; then die 75 "the file system of ${path} does not respond" "${fix}"; fi
}
