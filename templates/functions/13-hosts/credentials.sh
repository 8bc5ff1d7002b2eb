# Protects the credentials of a joining or reattached host against a power failure. The Control Plane does not fsync
# them, so Linux may keep them only in memory for 30 s. By then the host is a voting member of etcd. A power failure
# would leave a member that cannot start, and a cluster of two members would lose quorum.

# Sets the synchronous-write attribute on the credentials, so that they reach the disk as soon as the Control Plane
# writes them, even if no script is running on this host then. New files in certificates/ inherit the attribute.
# generated.config.json must exist to get the attribute, so an empty placeholder is created. The Control Plane treats
# the placeholder like a missing file, and overwrites it in place, which keeps the attribute.
enable_sync_writes_for_credentials() {
  local owner="${OWNER/#reference/--reference=.}"
  # When: the host has no certificates
  if [[ ! -e certificates ]]; then
    run mkdir -- certificates
    # Change: chown ... certificates (an empty directory, for the Control Plane to fill)
    run chown "${owner}" -- certificates
  fi
  # When: the host has no generated.config.json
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

# Tells the operator to run sync on a client host once it has joined. The script that adds a client host runs on the
# recovery host, and so cannot flush the client's disk. A server's join script runs locally and flushes the disk itself.
advise_flushing_credentials() {
  if is_one_of "${HOST}" "${SERVERS[@]}"; then return 0; fi
  warn "chattr +S does not work in ${DATA_DIR}. As soon as ${HOST} has joined, run sync here, or a power cut may empty its credentials"
}

# Flushes the credentials to disk, because not every file system supports the synchronous-write attribute.
flush_credentials() { run flush_to_disk generated.config.json certificates/* certificates .; }
