# The Control Plane never syncs the credentials that it writes when a host joins or is reattached. Linux may keep them in
# memory for 30 s, while etcd has long made the host a voting member. A power cut would then leave a member that cannot
# start, and one such member of two costs quorum.

# Makes the kernel write the credentials to disk before each write returns, which also works when no script is running
# on this host. New files inherit that attribute from certificates/. The Control Plane reads a missing
# generated.config.json and the placeholder alike, and overwrites the placeholder in place.
make_credentials_synchronous() {
  local owner="${OWNER/#reference/--reference=.}"
  if [[ ! -e certificates ]]; then
    run mkdir -- certificates
    # Change: chown ... certificates (an empty directory, for the Control Plane to fill)
    run chown "${owner}" -- certificates
  fi
  if [[ ! -e generated.config.json ]]; then
    # Change: write ./generated.config.json (a placeholder, for the Control Plane to fill)
    run write_file ./generated.config.json <<<'{}'
    # Change: chown ... generated.config.json
    run chown "${owner}" -- generated.config.json
  fi
  # Change: chattr -R +S certificates generated.config.json (so that a power cut cannot leave them empty)
  if ! type -P 'chattr' >/dev/null || ! run chattr -R +S certificates generated.config.json; then
    advise_flushing_credentials
  fi
}

# A server's own script flushes its credentials, but a client host is joined by a script on the recovery host.
advise_flushing_credentials() {
  if is_one_of "${HOST}" "${SERVERS[@]}"; then return 0; fi
  warn "chattr +S does not work in ${DATA_DIR}. As soon as ${HOST} has joined, run sync here, or a power cut may empty its credentials"
}

# Not every file system supports the attribute above.
flush_credentials() { run sync -- generated.config.json certificates/* certificates .; }
