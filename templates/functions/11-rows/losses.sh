# A loss records which commits a node has missed from another node, the origin. Its times are commit times on the
# origin's clock, in seconds. There are two forms:
#   {node, origin, after, before}    the origin's commits between these two times
#   {node, origin, after, reached}   the origin's commits after this time, up to the latest that any node has reached

# Saves a loss in etcd until all nodes can be compared, because the replication positions that reveal it do not last.
record_loss() {
  local database="$1" loss="$2"
  local name
  name=$(jq -r '"\(.node)-\(.origin)-\(.after)-\(.before // "")"' <<<"${loss}")
  # Change: etcdctl put plan-recovery/losses/<database>/<loss>
  run etcdctl_timed put "plan-recovery/losses/${database}/${name}" <<<"${loss}"
}

get_losses() {
  local database="$1"
  get_keys_below "plan-recovery/losses/${database}/" | jq -c '[.[]]'
}

forget_losses() {
  local database="$1"
  local losses
  losses=$(get_losses "${database}")
  if [[ "${losses}" == '[]' ]]; then return 0; fi
  # When: a replica has been promoted
  # Change: etcdctl del --prefix plan-recovery/losses/<database>/
  run etcdctl_timed del --prefix "plan-recovery/losses/${database}/"
}

# Records a possible loss that no comparison of the nodes can reveal. Verification repeats this repair note until the
# operator deletes its file. The timestamp distinguishes the note from an identical earlier one, which a comparison has
# already covered.
add_repair_note() {
  local database="$1" note="$2"
  local time
  printf -v time ' (noted %(%F %T)T)' -1
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note//$'\n'/${time}$'\n'}${time}"
}
