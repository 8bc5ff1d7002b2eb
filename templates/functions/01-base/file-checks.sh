# Checks files with programs such as openssl, and tells a bad file apart from a malfunction of the program.

# Runs openssl without the system's CAs. OpenSSL 3.0 would spend 60 ms on loading them, even to read one certificate.
call_openssl() { SSL_CERT_FILE=/dev/null openssl "$@"; }

is_certificate() {
  local file="$1"
  if [[ ! -f "${file}" ]]; then return 1; fi
  is_successful '^1 .*(unable to load|could not (read|find)) certificate' call_openssl x509 -noout -in "${file}"
}

# Runs openssl and prints its output, including errors. A bad or missing certificate or key still counts as success.
get_openssl_output() {
  local unreadable='unable to load|could not (read|find|open)|error loading file'
  get_output_allowing_failure "^[12] .*(${unreadable}|verification failed|does not match)" call_openssl "$@"
}

# Succeeds if a directory's files match the checksums on standard input. Further arguments are passed to sha256sum.
has_matching_checksums() {
  is_successful '^1 .*(did not match|properly formatted|no such file|is a directory|no file was verified)' verify_directory_checksums "$@"
}

# Runs sha256sum --check in a directory. Hides the file names, because a word in a name could look like an error.
verify_directory_checksums() (
  local directory="$1"
  cd -- "${directory}" && sha256sum --check --strict "${@:2}" >/dev/null
)

# Succeeds if a directory is a mount point. If it is not, `mountpoint` exits with 32 (1 before util-linux 2.37).
is_mount_point() {
  local directory="$1"
  is_successful '^(1|32) .*(is not a mountpoint|no such file or directory)' mountpoint -- "${directory}"
}
