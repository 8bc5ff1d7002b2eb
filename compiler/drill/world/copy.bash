# shellcheck shell=bash
# copy_world FROM TO. A preflight record identifies the data by inode, so it is rewritten to match the copy.
copy_world() {
  local record folder run old sum copied
  cp -a -- "$1" "$2"
  find "$2/disk" -path '*/plan-recovery/seal' -printf '%P\n' | while IFS= read -r record; do
    folder="disk/${record%/*}"
    run=$(sed -n 's/^run //p' "$2/disk/${record}")
    old="${folder%/*}/etcd"
    if [[ -e "$1/${folder}/${run}/before/etcd" ]]; then old="${folder}/${run}/before/etcd"; fi
    sum=$(get_data_digest "$1/${old}")
    copied=$(get_data_digest "$2/${old}")
    sed -i "s/^data ${sum%% *} .*/data ${copied}/" "$2/disk/${record}"
  done
}
get_data_digest() { (find "$1/member" -type f -printf '%f %i %s %T@\n' 2>/dev/null || true) | sort | sha256sum; }
