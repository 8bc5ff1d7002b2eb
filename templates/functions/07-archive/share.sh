# Detects a network share that hangs. Backups may be on such a share, and the outage may have taken it down too.

# Fails if the file system of a path does not answer within 3 s. Check this before using a path on a share, where an
# access could block forever. The path need not exist. The test reads the file system's statistics, because those are
# never cached.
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
