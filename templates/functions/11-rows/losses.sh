# A loss says which commits a node has missed. Its times are those of the origin's clock, in seconds:
#   {node, origin, after, before}    those of the origin between two times
#   {node, origin, after, reached}   those after a time, up to the furthest that any node has reached

# The evidence for a loss does not last, so it waits in etcd until all nodes can be compared.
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

# For what no comparison can show. Verification repeats the note until the operator deletes its file. Its time tells it from
# an earlier note with the same words, which a comparison has covered.
add_repair_note() {
  local database="$1" note="$2"
  local time
  printf -v time ' (noted %(%F %T)T)' -1
  run mkdir -p -- plan-recovery/repairs
  run tee -a -- "plan-recovery/repairs/${database}" <<<"${note//$'\n'/${time}$'\n'}${time}"
}
