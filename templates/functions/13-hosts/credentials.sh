# The Control Plane does not fsync the credentials that it writes when a host joins or is reattached. Linux may keep
# them in the page cache for 30 s, by which time the host is already a voting member of etcd. A power failure would then
# leave a member that cannot start, and in a cluster of two members that loses quorum.

# Sets the synchronous-write attribute on the credentials, so that they reach the disk as soon as the Control Plane
# writes them, even if no script is running on this host then. New files in certificates/ inherit the attribute.
# generated.config.json must exist to get the attribute, so an empty placeholder is created. The Control Plane treats
# the placeholder like a missing file, and overwrites it in place, which keeps the attribute.
make_credentials_synchronous() {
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

# Tells the operator of a client host to run sync after the join. A client host is joined by a script on the recovery
# host, which cannot flush the client's disk. A server needs no advice, because it runs its own script, which does.
advise_flushing_credentials() {
  if is_one_of "${HOST}" "${SERVERS[@]}"; then return 0; fi
  warn "chattr +S does not work in ${DATA_DIR}. As soon as ${HOST} has joined, run sync here, or a power cut may empty its credentials"
}

# Flushes the credentials to disk, because not every file system supports the synchronous-write attribute.
flush_credentials() { run flush_to_disk generated.config.json certificates/* certificates .; }
