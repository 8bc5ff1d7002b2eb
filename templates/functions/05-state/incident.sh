# The etcd key plan-recovery/incident tells every host how far the recovery has come. It has one of these values:
#   open HOST=ACTION...               the hosts have not been verified since the restore or the last removal. ACTION is
#                                     the operator's decision to replace or retire that host: see decisions.sh
#   checked                           the hosts have passed verification, but the databases have not yet
#   verified HOST... repair:DATABASE  verification has finished with these hosts in the cluster. Each database that is
#                                     listed with `repair:` needs a repair, or has a risk that nobody has accepted

get_recovery_status_from_etcd() { etcdctl_timed get --print-value-only plan-recovery/incident; }

save_recovery_status_to_etcd() {
  local record="$1"
  # Change: etcdctl put plan-recovery/incident ...
  run etcdctl_timed put plan-recovery/incident "${record}"
}

# Succeeds if the cluster has been verified, and no restore or change of hosts has happened since. The argument is the
# value of the etcd key plan-recovery/incident.
is_cluster_verified() {
  local record="$1"
  has_same_items "${record%% repair:*}" "verified ${REGISTERED_HOSTS//$'\n'/ }"
}

# Succeeds if losing the given hosts (separated by commas) begins a new incident, because the previous one has ended with
# a verification that these hosts have passed. `record` is the value of the etcd key plan-recovery/incident.
is_new_incident() {
  local record="$1" lost="$2"
  local host
  is_cluster_verified "${record}" || return
  for host in ${lost//,/ }; do
    if is_registered "${host}"; then return 0; fi
  done
  return 1
}

# Prints the databases for which the last verification has asked the operator to decide something, separated by commas.
# The argument is the value of the etcd key plan-recovery/incident.
get_databases_awaiting_decision() {
  local record="$1"
  if [[ "${record}" == *' repair:'* ]]; then
    record="${record#* repair:}"
    echo "${record// repair:/, }"
  fi
}
