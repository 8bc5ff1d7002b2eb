# shellcheck shell=bash
# copy_world FROM TO copies a simulated cluster. Phase 1 identifies the etcd data by inode, so its line in the record
# of steps is rewritten to match the copy. Earlier releases kept that digest in the file `seal`.
copy_world() {
  local record folder run old sum copied
  cp -a -- "$1" "$2"
  find "$2/disk" \( -path '*/plan-recovery/seal' -o -name steps \) -printf '%P\n' | while IFS= read -r record; do
    folder="disk/${record%/plan-recovery/*}"
    run="disk/${record%/*}"
    if [[ "${record}" == */seal ]]; then run+="/$(sed -n 's/^run //p' "$2/disk/${record}")"; fi
    old="${folder}/etcd"
    if [[ -e "$1/${run}/before/etcd" ]]; then old="${run}/before/etcd"; fi
    sum=$(get_data_digest "$1/${old}")
    copied=$(get_data_digest "$2/${old}")
    sed -i "s/${sum%% *}/${copied%% *}/" "$2/disk/${record}"
  done
}
get_data_digest() { (find "$1/member" -type f -printf '%f %i %s %T@\n' 2>/dev/null || true) | sort | sha256sum; }
