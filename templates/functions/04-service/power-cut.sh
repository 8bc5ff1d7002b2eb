# After a power cut, a wrong clock or a read-only disk can look like damaged data or a broken cluster. These checks
# report the real cause first.

# Exits unless the current time is within a certificate's validity period. Skips a certificate that cannot be read.
require_clock_in_cert_validity() {
  local certificate="$1" fix="$2"
  local dates first last now
  if ! is_certificate "${certificate}"; then return 0; fi
  dates=$(call_openssl x509 -noout -dates -in "${certificate}" | cut -d = -f 2)
  first=$(date -d "${dates%$'\n'*}" +%s)
  last=$(date -d "${dates#*$'\n'}" +%s)
  now=$(date +%s)
  if ((now >= first && now <= last)); then return 0; fi
  now=$(date -u '+%b %e %T %Y GMT')
  die 78 "the clock says ${now}, but ${certificate} is valid from ${dates/$'\n'/ to }" "${fix}"
}

require_writable_directory() {
  local directory="$1"
  if [[ -d "${directory}" && ! -w "${directory}" ]]; then
    die 78 "${directory} is read-only" \
      "check its file system (findmnt -T ${directory@Q}, dmesg), and remount it read-write or reboot; then run this script again"
  fi
}

# Exits unless this shell's limit on virtual memory (ulimit -v) is high enough for etcd, which maps about 10 GB.
require_enough_virtual_memory() {
  local limit
  limit=$(ulimit -v)
  if [[ "${limit}" != 'unlimited' ]] && ((limit < 16 * 1024 * 1024)); then
    die 78 "this shell limits memory to ${limit} KiB of address space, which is too little for etcd" \
      'run ulimit -v unlimited as root, then run this script again in that shell'
  fi
}
