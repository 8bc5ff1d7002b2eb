# Keeps track of missed commits. A `loss` is a JSON object that says which commits of the node `origin` never arrived on
# `node`. Its other fields are commit times on the origin's clock, in seconds. It has one of two forms:
#   {node, origin, after, before}    the commits between `after` and `before`
#   {node, origin, after, reached}   the commits between `after` and the highest `reached` of any loss from that origin

# Records in etcd that a node has missed a range of another node's commits. This must be saved now: rows are compared
# only once all nodes are up, and by then the replication positions no longer show what was missed.
record_missed_commits() {
  local database="$1" loss="$2"
  local name
  name=$(jq -r '"\(.node)-\(.origin)-\(.after)-\(.before // "")"' <<<"${loss}")
  # Change: etcdctl put plan-recovery/losses/<database>/<loss>
  run etcdctl_timed put "plan-recovery/losses/${database}/${name}" <<<"${loss}"
}

get_recorded_missed_commits() {
  local database="$1"
  get_keys_below "plan-recovery/losses/${database}/" | jq -c '[.[]]'
}

delete_missed_commit_records() {
  local database="$1"
  local losses
  losses=$(get_recorded_missed_commits "${database}")
  if [[ "${losses}" == '[]' ]]; then return 0; fi
  # When: a replica has been promoted
  # Change: etcdctl del --prefix plan-recovery/losses/<database>/
  run etcdctl_timed del --prefix "plan-recovery/losses/${database}/"
}

# Records in etcd that a promotion has been checked for skipped commits, so that verification need not compare all
# tables. `timeline` identifies the promotion as DATABASE:NODE/CHECKSUM. The checksum is taken of the timeline history
# file that Postgres wrote at the promotion.
record_checked_timeline() {
  local timeline="$1"
  # Change: etcdctl put plan-recovery/timelines/<node>/<timeline>
  run etcdctl_timed put "plan-recovery/timelines/${timeline}" <<<checked
}
