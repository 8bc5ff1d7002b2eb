# File checks that rely on a program's exit status. Each function distinguishes a file that fails the check from a
# program that could not perform the check.

is_certificate() {
  local file="$1"
  if [[ ! -f "${file}" ]]; then return 1; fi
  is_successful '^1 .*(unable to load|could not (read|find)) certificate' openssl x509 -noout -in "${file}"
}

# Runs openssl and prints its output. An invalid or missing certificate or key is not a failure: its error is printed.
get_openssl_output() {
  local unreadable='unable to load|could not (read|find|open)|error loading file'
  get_output_allowing_failure "^[12] .*(${unreadable}|verification failed|does not match)" openssl "$@"
}

# Succeeds if a directory's files match the checksums on standard input. Further arguments are passed to sha256sum.
has_listed_checksums() {
  is_successful '^1 .*(did not match|properly formatted|no such file|is a directory|no file was verified)' verify_directory_checksums "$@"
}

# Discards sha256sum's list of file names, because the caller could mistake a word in a name for an error message.
verify_directory_checksums() (
  local directory="$1"
  cd -- "${directory}" && sha256sum --check --strict "${@:2}" >/dev/null
)

# For a directory that is not a mount point, mountpoint exits with 32 since util-linux 2.37, and with 1 before that.
is_mount_point() {
  local directory="$1"
  is_successful '^(1|32) .*(is not a mountpoint|no such file or directory)' mountpoint -- "${directory}"
}
