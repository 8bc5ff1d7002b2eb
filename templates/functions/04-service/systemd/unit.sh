# Wraps the real systemctl, so that every call has a time limit.
systemctl() { with_timeout 60 systemctl "$@"; }

get_unit_property() {
  local name="$1"
  systemctl show --property="${name}" --value "${SERVICE}"
}

# Writes standard input to a drop-in file of the Control Plane's unit. The file is under /etc, to survive a reboot.
write_drop_in() {
  local name="$1"
  local path="/etc/systemd/system/${SERVICE}.d/${name}"
  run install -d -m 755 -- "${path%/*}"
  # Change: write /etc/systemd/system/${SERVICE}.d/${name}
  run write_file "${path}"
  run chmod 644 -- "${path}"
  run flush_to_disk /etc/systemd/system
}

remove_drop_in() {
  local name="$1"
  local path="/etc/systemd/system/${SERVICE}.d/${name}"
  if [[ -e "${path}" ]]; then
    # Change: rm /etc/systemd/system/${SERVICE}.d/${name}
    run rm -- "${path}"
    run flush_to_disk "${path%/*}"
  fi
}
