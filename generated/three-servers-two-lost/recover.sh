#!/usr/bin/env bash
awk '/\r$/ { exit } /^main "\$@"$/ { whole = 1 } END { exit !whole }' "$0" || # stops a cut-off, CRLF or piped copy
  { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
# recover.sh: run this host's part of the recovery
#
# Cluster acme. Run as root on any host, starting with host-1, the recovery host.
# It dry-runs this host's next script, shows the effects, applies that script once you confirm, and says where to
# continue.
# Before each script, it names the part of the review documents to read, such as Promotion. On a terminal, the routine
# steps go only to the log, unless you add --verbose.
# Its only direct change is to save your decisions about lost hosts (etcdctl put plan-recovery/incident), which it logs.
# It runs in strict mode (set -euo pipefail, at the end of this file).
#
# On a terminal it needs no options: it asks which hosts are off, what will happen to them, and for a backup and its key.
#
# Situations, each with a command that skips those questions:
#   quorum is lost, and a server has its data   bash recover.sh --fenced HOST,HOST
#   the same, and all lost hosts died at once   bash recover.sh --fenced HOST,HOST --no-partition
#   somebody has to approve the plan first      bash recover.sh --save-plan FILE
#   no server has usable data                   bash recover.sh --from FILE
#   a host has lost its disk for good           bash recover.sh --replace HOST
#   only one server's etcd data is bad          bash recover.sh --reattach HOST
#   this machine has a new address              bash recover.sh --host HOST --address ADDRESS
#   how far has the recovery come?              bash recover.sh --status
#
# Options for every run:
#   --yes   apply without asking
#   --status   say what is done, what is left and what is next; check the databases once every host is back
#   --json   like --status, and print the result as JSON
#   --verbose   also print every step and command
#   --wait-factor FACTOR   multiply every time limit, for a slow disk or network
#   --incident N   act only on recovery number N
#   --recovery-host HOST   the server that restores quorum, if this script cannot find that out
#   --session DIRECTORY   for remote.sh: where its consent and the result are kept
#
# Restoring quorum:
#   --fenced HOST,HOST   confirm that these servers are off, and will stay off until phase 4 has finished
#   --from FILE   restore this backup instead of this host's data, losing every change made since; give the path of etcd/ to force the use of this host's data
#   --identity FILE   the age private key for an encrypted backup
#   --allow-upgrade   accept a Control Plane of a newer release than the backup or the cluster, which upgrades the data irreversibly
#   --no-partition   confirm that the absent servers did not keep running without this host, so nodes with replicas need not wait for them
#   --hold-promotions   compare the instances of every node before any is promoted, even if a partition is ruled out
#   --also HOST,HOST   other hosts that are permanently lost
#   --save-plan FILE   save the restore plan instead of applying it, so that it can be approved
#   --plan FILE   apply exactly this restore plan, which has to be less than an hour old
#
# Replacing hosts, even if the cluster has kept its quorum:
#   --replace HOST,HOST   on the recovery host: remove hosts whose disks are lost for good, for new machines to take their names. This cannot be undone
#   --retire HOST,HOST   like --replace, for hosts that no machine will replace
#   --return HOST,HOST   on the recovery host: withdraw an earlier replace or retire of hosts that have not been removed yet
#   --reattach HOST,HOST   on the recovery host: drop the etcd membership of servers that are intact except for their etcd data
#   --join HOST,HOST   on the recovery host: join client hosts that have set their old credentials aside
#   --swarm-token-file FILE   the join token, if this machine is not in the recovery host's Swarm; - to paste it
#
# New addresses:
#   --host HOST   which host this is, if it has moved or several run on this machine
#   --address ADDRESS   this machine's IP address, if it is not the one in the inventory
#   --moved HOST=ADDRESS,...   the new IP addresses of other hosts
#
# Databases:
#   --remove-running HOST,HOST   drop the instances of these lost hosts even though their old machines are running
#   --approve ID,ID   approve these choices of a repair plan
#   --source-of-truth DB=NODE,...   for every table whose rows differ for no known reason, approve this node's version
#   --no-repair   compare rows and report the differences, but change no rows
#   --compare-for N   stop comparing a database after this many seconds (default: 600); the next run continues the comparison
#   --accept-divergence DB,DB   remove the lost nodes of these databases without first repairing the rows of the surviving nodes
#   --rebuild DB=NODE,...   dump this node to a file, drop it, and copy it again from the most complete node
#   --data-lost DB,DB   the data of these databases on the recovery host is lost: drop those instances, and copy them again
#   --restore-database DB,DB   if none of their nodes has survived, restore these databases from their backups
#   --delete-database DB,DB   delete these databases if none of their nodes has survived
#   --cancel-task DB,DB   cancel a stuck operation of these databases, and update them even if a node has no primary
#   --connect-as USER   the database user for any supporting service whose spec names no user
#   --parallel N   update this many databases at a time, instead of 4
#   --writes-paused   applications have stopped writing, so do not close the new nodes
#   --skip-verification DB,DB   list these databases as NOT VERIFIED, without querying their instances; their closed nodes stay closed
#   --open-node DB=NODE,...   open these new nodes to clients as they are, without completing or verifying them
#   --database DB,DB   add hosts to these databases only
#   --source-node NODE   copy or restore this node, instead of the one that the script would choose
#   --accept ID,ID   accept that a database needs repair or is at risk; the table of databases shows the ID
#   --compare DB,DB   compare all tables of these databases, even if no node has missed anything
#   --promote NAME,NAME   promote these databases without waiting for absent instances, or promote these instances
#
# Exit status:
#   0      nothing is left to do on this host
#   3      changes are pending, or a database needs a repair or is at risk
#   64     usage error
#   other  the exit status of the script that has failed
#
# Contents. Search for a heading to go there.
#   ---- main         the loop that observes, decides and acts. Start here
#   ---- decide       the state document, from which the table in jq_print_next_step chooses the next step
#   ---- run          how a script is started
#   ---- confirm      what is shown and asked before a change. A short review can stop after this
#   ---- restore plan  how the plan that the operator has confirmed reaches phase 1
#   ---- observe      how this host and the cluster are read
#   ---- decisions    which lost hosts the operator has decided to replace or retire
#   ---- ask          the questions on a terminal
#   ---- session      how remote.sh gets one confirmation for the whole recovery, and the result of each run
#   ---- set-up       how a new server gets its backups and monitoring
#   ---- report       the summary, and where to continue
#   ---- status       the output of --status
#   #### Core         the changes, guards and rules of the usual path, in the order in which they run
#   #### Rarer core   the same for an unusual incident or a failure. A review can stop here
#   #### Read-only    observing, waiting and printing. plan compile has checked that it writes only working files

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" PLAN_SCRATCH="${PLAN_SCRATCH:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    PLAN_HEARTBEAT_FD="${PLAN_HEARTBEAT_FD:-}" PLAN_TERMINAL_RELAY="${PLAN_TERMINAL_RELAY:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

# ---- values
readonly CLUSTER='acme'
readonly RUN_DIGEST='06c4b23ddce6'
readonly PLAN_FAMILY='4e87e8d7'
readonly -a RECOVERY_HOSTS=('host-1')
readonly OTHER_BUNDLE_ADVICE='with its bundle (to compile one, declare it "alive" and set recovery.host to it)'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_API='180'
readonly -a API_TLS=()
readonly -a BUNDLED_TOOLS=()
readonly -a HOSTS=('host-1' 'host-2' 'host-3')
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
readonly DESTROYED_HOSTS=''
readonly PLANNED_RETIREMENTS=''
declare -A ADDRESSES_OF=(
  ['host-1']='192.168.104.1'
  ['host-2']='192.168.104.2'
  ['host-3']='192.168.104.3'
)
declare -A API_URL_OF=(
  ['host-1']='http://192.168.104.1:3000'
  ['host-2']='http://192.168.104.2:3000'
  ['host-3']='http://192.168.104.3:3000'
)
declare -A CLIENT_URL_OF=(
  ['host-1']='https://192.168.104.1:2379'
  ['host-2']='https://192.168.104.2:2379'
  ['host-3']='https://192.168.104.3:2379'
)
declare -A PEER_URL_OF=(
  ['host-1']='https://192.168.104.1:2380'
  ['host-2']='https://192.168.104.2:2380'
  ['host-3']='https://192.168.104.3:2380'
)
readonly -A SERVICE_OF=(
  ['host-1']='control-plane_host-1'
  ['host-2']='control-plane_host-2'
  ['host-3']='control-plane_host-3'
)
readonly -A DATA_DIR_OF=(
  ['host-1']='/data/pgedge/control-plane'
  ['host-2']='/data/pgedge/control-plane'
  ['host-3']='/data/pgedge/control-plane'
)
readonly -A MACHINE_ID_OF=()
readonly -A OPTION_SYNTAX=(
  ['--yes']=''
  ['--status']=''
  ['--json']=''
  ['--verbose']=''
  ['--wait-factor']='FACTOR'
  ['--incident']='N'
  ['--recovery-host']='HOST'
  ['--session']='DIRECTORY'
  ['--fenced']='HOST,HOST'
  ['--from']='FILE'
  ['--identity']='FILE'
  ['--allow-upgrade']=''
  ['--no-partition']=''
  ['--hold-promotions']=''
  ['--also']='HOST,HOST'
  ['--save-plan']='FILE'
  ['--plan']='FILE'
  ['--replace']='HOST,HOST'
  ['--retire']='HOST,HOST'
  ['--return']='HOST,HOST'
  ['--reattach']='HOST,HOST'
  ['--join']='HOST,HOST'
  ['--swarm-token-file']='FILE'
  ['--host']='HOST'
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--remove-running']='HOST,HOST'
  ['--approve']='ID,ID'
  ['--source-of-truth']='DB=NODE,...'
  ['--no-repair']=''
  ['--compare-for']='N'
  ['--accept-divergence']='DB,DB'
  ['--rebuild']='DB=NODE,...'
  ['--data-lost']='DB,DB'
  ['--restore-database']='DB,DB'
  ['--delete-database']='DB,DB'
  ['--cancel-task']='DB,DB'
  ['--connect-as']='USER'
  ['--parallel']='N'
  ['--writes-paused']=''
  ['--skip-verification']='DB,DB'
  ['--open-node']='DB=NODE,...'
  ['--database']='DB,DB'
  ['--source-node']='NODE'
  ['--accept']='ID,ID'
  ['--compare']='DB,DB'
  ['--promote']='NAME,NAME'
)
readonly -a PLAN_FLAGS=('--from' '--allow-upgrade' '--no-partition' '--hold-promotions' '--also' '--retire')
readonly -a STEPS=( # ROLE TARGET WHEN, in order. TARGET - is the recovery host. Steps that name it are skipped
  'prepare - always'
  'restore - always'
  'rewrite - always'
  'start - always'
  'reattach host-2 always'
  'reattach host-3 always'
  'remove host-2 if-needed'
  'remove host-3 if-needed'
  'join host-2 if-needed'
  'join host-3 if-needed'
  're-add - if-needed'
  'verify - always'
)

readonly -A JOB_OF=( # for each role: its script, where it runs (recovery host or target host), and its flags
  ['prepare']='HOST/1-prepare.sh recovery-host --fenced --from --identity --allow-upgrade --no-partition --hold-promotions --also --retire --save-plan --plan'
  ['restore']='HOST/2-restore.sh recovery-host --changes'
  ['rewrite']='HOST/3-rewrite.sh recovery-host --changes'
  ['start']='HOST/4-start.sh recovery-host --also --hold-promotions --force-new-cluster --changes'
  ['reattach']='HOST/6-reattach.sh target --swarm-token-file --recovery-host'
  ['remove']='HOST/5-remove.sh recovery-host --target --also --retire --reattach --remove-running --quorum-intact --approve --source-of-truth --no-repair --compare-for --ask --skip-rows --accept-divergence --rebuild --data-lost --restore-database --delete-database --cancel-task --connect-as --parallel'
  ['join']='HOST/6-join.sh target --swarm-token-file --allow-upgrade --recovery-host'
  ['client-swarm']='HOST/7-enter-swarm.sh target --swarm-token-file --recovery-host'
  ['client-clear']='HOST/7-clear.sh target --swarm-token-file --recovery-host'
  ['client-join']='HOST/7-join-client.sh recovery-host --target --allow-upgrade'
  ['clients']='HOST/7-start-clients.sh recovery-host'
  ['re-add']='databases/re-add.sh recovery-host --target --accept-divergence --rebuild --data-lost --restore-database --delete-database --all --writes-paused --skip-verification --open-node --approve --source-of-truth --no-repair --compare-for --ask --skip-rows --database --source-node --cancel-task --connect-as --parallel --no-verification --host'
  ['verify']='HOST/8-verify.sh recovery-host --approve --accept --source-of-truth --no-repair --compare-for --ask --skip-rows --compare --skip-verification'
)

# ---- main: the loop that observes, decides and acts.

# Observes the cluster, then repeatedly decides on the next step and carries it out. The cluster is observed again after
# every change. The loop ends when a step calls `finish`, which exits.
main() {
  initialize_from_bundle "$@"
  choose_recovery_host_and_scripts
  open_summary_file
  forget_cluster_state
  if [[ ! -f "${CALLER_DIR}/recover.sh" ]] && ! is_in_session; then
    info "To paste the commands that follow, first run: cd ${PWD@Q}"
  fi
  trap 'finish_after_interrupt 130' INT
  trap 'finish_after_interrupt 143' TERM
  require_valid_plan_options
  load_local_etcd_login
  REQUESTS=$(list_given_options --replace --retire --reattach --join --database --compare --approve --accept --promote --rebuild)
  observe_cluster
  if may_control_plane_be_starting && wait_for_local_control_plane; then observe_cluster; fi
  send_session_to_recovery_host
  load_saved_host_decisions
  load_decisions_from_before_second_loss
  if is_status_only; then PLAN_GUIDED='status'; elif is_interactive; then ask_about_incident; fi
  cache_piped_private_key
  require_valid_host_options
  update_lost_host_decisions
  delete_withdrawn_host_decisions
  OPTIONS[--all]='yes' OPTIONS['--no-verification']='yes'
  if is_status_only; then OPTIONS['--skip-rows']='yes'; elif [[ -z "${OPTIONS[--yes]:-}" ]]; then OPTIONS[--ask]='yes'; fi
  observe_this_host
  observe_old_cluster
  report_old_cluster
  save_doubt_about_fenced_hosts
  if is_status_only; then report_progress; fi
  warn_of_late_partition_options
  # Run any pending promotions now, unless phase 4 has to come first. It does if --plan is applying a saved restore plan.
  # Phase 4 also comes first if the Swarm has lost its leader again.
  if [[ "${NEEDS_FORCE_NEW_CLUSTER}" == 'no' && -z "${OPTIONS[--plan]:-}" ]]; then run_pending_promotions; fi
  stop_if_other_bundle_is_needed
  while true; do
    decide
    confirm_changed_decisions
    act
  done
}

# Chooses the recovery host, and fills SCRIPTS with the recovery's scripts, in order. Each entry has the form "PATH ROLE
# HOST TARGET WHEN". ROLE is the kind of script, HOST is where it runs, and TARGET is the host it acts on. WHEN is
# `always` or `if-needed`.
choose_recovery_host_and_scripts() {
  local found='' step role target when path place host
  select_recovery_host "${found}"
  SCRIPTS=()
  for step in "${STEPS[@]}"; do
    read -r role target when <<<"${step}"
    if [[ "${target}" == "${RECOVERY_HOST}" ]]; then continue; fi
    if [[ "${target}" == '-' ]]; then target="${RECOVERY_HOST}"; fi
    read -r path place _ <<<"${JOB_OF["${role}"]}"
    if [[ "${place}" == 'target' ]]; then host="${target}"; else host="${RECOVERY_HOST}"; fi
    SCRIPTS+=("${path/HOST/${host}} ${role} ${host} ${target} ${when}")
  done
}

require_valid_host_options() {
  local named host requests
  requests=$(list_given_options --accept --approve --compare --rebuild)
  if [[ "${HOST}" != "${RECOVERY_HOST}" && -n "${requests}" ]]; then
    die 64 "${requests%%$'\n'*} works only on the recovery host" "run this command on ${RECOVERY_HOST}"
  fi
  named="${OPTIONS[--replace]:-},${OPTIONS[--retire]:-},${OPTIONS[--return]:-},${OPTIONS[--join]:-},${OPTIONS[--reattach]:-}"
  if [[ "${HOST}" != "${RECOVERY_HOST}" && -n "${named//,/}${OPTIONS[--from]:-}" ]]; then
    die 64 '--from, --replace, --retire, --return, --reattach and --join work only on the recovery host' \
      "run this command on ${RECOVERY_HOST}"
  fi
  for host in ${named//,/ }; do
    if [[ "${host}" == "${HOST}" ]] || ! is_one_of "${host}" "${HOSTS[@]}"; then
      die 64 "${host} is not one of the other hosts" "the hosts are: ${HOSTS[*]}. This one is ${HOST}"
    elif is_listed "${host}" "${OPTIONS[--reattach]:-}" && ! can_reattach "${host}"; then
      die 64 "${host} cannot be reattached: it is destroyed, a client host, or has no script for that" "use --replace ${host}"
    elif is_listed "${host}" "${OPTIONS[--return]:-}" \
      && is_listed "${host}" "${OPTIONS[--also]:-},${DESTROYED_HOSTS}"; then
      die 64 "--return names ${host}, but that host is declared lost, with --also or in the inventory" 'leave one of them out'
    elif is_listed "${host}" "${OPTIONS[--return]:-}" && is_removal_requested "${host}"; then
      die 64 "--return names ${host}, but so does --replace or --retire" 'leave one of them out'
    fi
  done
}

# Makes the held nodes wait for their fenced hosts, if the old cluster is running or --hold-promotions is given. This
# needs no confirmation, and must not wait for one: the operator may power the old cluster off instead of answering.
save_doubt_about_fenced_hosts() {
  local LOG_FILE="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" LOG_NAME="recover@${HOST}"
  if is_status_only || [[ -z "${HELD_SCOPES}" ]]; then return 0; fi
  # Rarely: the old cluster is running, or --hold-promotions is given late
  if [[ -n "${OLD_CLUSTER_HOSTS}${OPTIONS['--hold-promotions']:-}" ]]; then make_holds_wait_for_fenced_hosts; fi
}

# Warns if --hold-promotions or --no-partition is given too late. Once the recovery is announced, no primary is held any
# more. Once phase 4 has begun, no hold is loosened.
warn_of_late_partition_options() {
  if [[ -z "${FINISHED_PHASES}" ]]; then return; fi
  if [[ -n "${OPTIONS['--hold-promotions']:-}" && "${IS_ANNOUNCED}" == 'yes' ]] && is_restored_data_current; then
    warn '--hold-promotions has no effect on a node that has a primary, because quorum has already been restored without that option. If an instance returns with newer commits, see Rows that were set aside in no-primary.md'
  elif [[ -n "${OPTIONS['--no-partition']:-}" && -n "${HELD_SCOPES}" ]] && ! is_restored_data_current; then
    warn '--no-partition has no effect once quorum has been restored. To promote a node without waiting for its absent instances, use --promote'
  fi
}

# Succeeds if the bundle has a reattach script for the host, and no option asks to remove the host.
can_reattach() {
  local host="$1"
  local row
  row=$(find_script_row "${host}" reattach) || abort
  [[ -n "${row}" ]] && ! is_removal_requested "${host}"
}

# Opens two temporary files. Descriptor 8 collects the scripts' reports, as lines of JSON. Descriptor 7 holds the restore
# plan. Both files are unlinked at once, so that nothing is left behind.
open_summary_file() {
  local summary plan
  summary=$(mktemp /dev/shm/plan.XXXXXXXX)
  exec 8>>"${summary}"
  rm -- "${summary}"
  plan=$(mktemp /dev/shm/plan.XXXXXXXX)
  exec 7>>"${plan}"
  rm -- "${plan}"
  export PLAN_GUIDED='yes'
}

# Keeps the backup's private key in memory if it does not come from a regular file. A pipe can be read only once, but
# both the dry run and --apply need the key, so start_script passes it to each of them.
cache_piped_private_key() {
  local identity="${OPTIONS[--identity]:-}"
  if [[ -z "${identity}" || -f "${identity}" || -n "${IDENTITY}" ]]; then return; fi
  IDENTITY=$(read_age_private_key "${identity}")
  OPTIONS[--identity]='/dev/fd/9'
}

# ---- decide: these functions put the observations into one document, from which jq_print_next_step chooses.

# Chooses the next step, and stores it in ACTION. If the step has a script, sets ROW to "PATH ROLE HOST TARGET".
# jq_print_next_step explains the other variables. The optional argument says what has just failed: `databases` or
# `promotion`.
decide() {
  local failure="${1:-}"
  local step skipped path
  step=$(get_state "${failure}" | jq_print_next_step -r)
  IFS=';' read -r ACTION ROW IS_PENDING POSITION IS_BLOCKED skipped LEFT <<<"${step}"
  for path in ${skipped}; do FINISHED+=("${path}"); done
}

# Prints the state document: all that this run knows about the incident, the hosts, the database nodes and itself.
get_state() {
  local failure="${1:-}"
  local hosts scripts options undecided flag credentials='none' is_verified=false may_lack_instances=false
  local -a given=()
  hosts=$(describe_hosts)
  printf -v scripts '%s\n' "${SCRIPTS[@]}"
  for flag in "${!OPTIONS[@]}"; do given+=("${flag}=${OPTIONS["${flag}"]}"); done
  options=$(format_json_object "${given[@]}")
  undecided=$(get_databases_awaiting_decision "${INCIDENT}")
  if [[ "${HAS_CREDENTIALS}" == 'yes' ]]; then credentials='intact'; fi
  if [[ -n "${CREDENTIAL_DAMAGE}" ]]; then credentials='damaged'; fi
  if is_cluster_verified "${INCIDENT}"; then is_verified=true; fi
  if is_cluster_up && may_need_instances_re_added; then may_lack_instances=true; fi
  jq_build_state -nc --arg host "${HOST}" --arg recovery_host "${RECOVERY_HOST}" --arg servers "${SERVERS[*]}" \
    --arg is_announced "${IS_ANNOUNCED}" --arg incident "${INCIDENT}" --arg undecided "${undecided}" \
    --argjson is_verified "${is_verified}" --argjson may_lack_instances "${may_lack_instances}" \
    --arg is_api_down "${IS_API_DOWN}" --arg is_etcd_unread "${IS_ETCD_UNREAD}" --arg held "${HELD_SCOPES}" \
    --arg voters "${JOINED_HOSTS}" --arg absent_voters "${ABSENT_VOTERS}" --arg down "${DOWN_HOSTS}" \
    --arg old_cluster "${OLD_CLUSTER_HOSTS}" --arg cleared "${CLIENTS_WITHOUT_OLD_DATA}" \
    --arg without_timers "${SERVERS_TO_SET_UP}" --arg credentials "${credentials}" \
    --arg is_join_unfinished "${IS_JOIN_UNFINISHED}" --arg finished_phases "${FINISHED_PHASES}" \
    --arg needs_new_cluster "${NEEDS_FORCE_NEW_CLUSTER}" --argjson options "${options}" --arg requests "${REQUESTS}" \
    --argjson position "${POSITION}" --arg last_applied "${LAST_APPLIED}" --arg is_set_up_tried "${IS_SET_UP_TRIED}" \
    --arg unfinished_databases "${UNFINISHED_DATABASES}" --arg postponed "${POSTPONED}" --arg failure "${failure}" \
    --arg is_verified_here "${IS_VERIFIED_HERE}" --rawfile hosts /dev/fd/4 --rawfile scripts /dev/fd/5 \
    4<<<"${hosts}" 5<<<"${scripts}" <<<"${RECORDS:-null} ${NODES}"
}

# Prints a line ID MEMBERSHIP DECISION CONFIRMATION for each host of the inventory, and for any other that the API lists.
describe_hosts() {
  local host
  for host in "${HOSTS[@]}"; do describe_host "${host}"; done
  for host in ${REGISTERED_HOSTS}; do
    if [[ -z "${DATA_DIR_OF["${host}"]:-}" ]]; then describe_host "${host}"; fi
  done
}

describe_host() {
  local host="$1" membership='absent' decision='-' is_confirmed='no'
  if ! is_cluster_up; then
    membership='unknown'
  elif is_removed "${host}"; then
    membership='removed'
  elif is_back_in_cluster "${host}"; then
    membership='member'
  fi
  if is_lost_for_good "${host}"; then decision="${LOST_HOST_ACTION_OF["${host}"]}"; fi
  if is_removal_confirmed "${host}"; then is_confirmed='yes'; fi
  echo "${host} ${membership} ${decision} ${is_confirmed}"
}

# Prints the entry in SCRIPTS that acts on the given host and has the given role. Prints nothing if there is none.
find_script_row() {
  local host="$1" wanted="$2"
  local row role subject
  for row in "${SCRIPTS[@]}"; do
    read -r _ role _ subject _ <<<"${row}"
    if [[ "${subject} ${role}" == "${host} ${wanted}" ]]; then echo "${row}"; fi
  done
}

is_restore_phase() {
  local role="$1"
  is_one_of "${role}" prepare restore rewrite start
}

is_cluster_up() { [[ -n "${REGISTERED_HOSTS}" ]]; }

is_server() { is_one_of "$1" "${SERVERS[@]}"; }

# Succeeds if a host is back in the cluster: a server must be a voting member, and a client host must be reachable
# according to the API.
is_back_in_cluster() {
  local host="$1"
  is_registered "${host}" || return
  if is_server "${host}"; then
    is_listed "${host}" "${JOINED_HOSTS}"
  elif is_listed "${host}" "${DOWN_HOSTS}"; then
    return 1
  fi
}

is_host_up() { is_back_in_cluster "$1" && ! is_listed "$1" "${DOWN_HOSTS}"; }

# Succeeds if the operator has declared a host permanently lost, by deciding to replace or retire it. A host that has
# come back no longer counts, unless this run names it with --replace or --retire. That exception lets the removal
# script run, and explain why it will not remove a running host.
is_lost_for_good() {
  local host="$1"
  [[ -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]] \
    && { is_host_still_missing "${host}" || is_removal_requested "${host}"; }
}

# Succeeds if a host has neither come back nor been removed.
is_host_still_missing() { [[ "$1" != "${HOST}" ]] && ! is_removed "$1" && ! is_host_up "$1"; }

is_removed() {
  local host="$1"
  is_cluster_up && ! is_registered "${host}"
}

# Succeeds if this machine is a replacement for a host that the cluster still lists: the machine has that host's name,
# but not that host's credentials.
is_replacement_machine() {
  local host="$1"
  [[ "${host}" == "${HOST}" && "${HAS_CREDENTIALS}" == 'no' ]] && is_registered "${HOST}"
}

# Succeeds if --replace or --retire names the host, or if the inventory declares it destroyed.
is_removal_confirmed() { is_removal_requested "$1" || is_listed "$1" "${DESTROYED_HOSTS}"; }

is_removal_requested() { is_listed "$1" "${OPTIONS[--replace]:-},${OPTIONS[--retire]:-}"; }

# ---- run: these functions run the scripts.

# Carries out ACTION, the next step that the function `decide` has chosen. Most actions end the run.
act() {
  case "${ACTION}" in
    run) run_script_row "${ROW}" ;;
    set-up) set_up_this_server ;;
    not-set-up) finish 3 here "The recovery is not finished, because ${HOST} is not set up. Follow the advice above, then run recover.sh again." ;;
    hand-over) continue_on_other_host "${ROW}" ;;
    join-first) refer_to_replacement_despite_databases 3 ;;
    wait) finish_with_quorum_intact ;;
    idle) finish 78 stopped 'Quorum is intact, and no recovery is in progress.' ;;
    unread)
      if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then info "If etcd still cannot be read next time, run bash recover.sh --status on ${RECOVERY_HOST}"; fi
      finish 75 stopped "Could not read from etcd what has been decided about the lost hosts, so the next step is not known. Run recover.sh again."
      ;;
    inconclusive)
      finish 75 stopped 'Could not tell which steps are left, because the cluster does not answer. Run recover.sh again.'
      ;;
    no-primary) finish_without_primary ;;
    postponed)
      if [[ -n "${REMEDY}" ]]; then finish 3 here "Next: ${REMEDY}" "${POSTPONED}"; fi
      finish 3 here "The databases lack instances: ${POSTPONED} stopped. Follow its advice above." "${POSTPONED}"
      ;;
    other-databases)
      finish 3 here 'Other databases may still lack instances. To continue, run recover.sh without --database.'
      ;;
    unrestored) finish 3 here 'The recovery is not finished. Follow the warnings above, then run recover.sh again.' ;;
    finished) finish_with_recovery_result ;;
    *) die 69 "unknown action ${ACTION}" 'copy the reviewed bundle again' ;;
  esac
}

# Ends the run because a database node's promotion is on hold. The promote script has already printed the commands that
# can give the node a primary.
finish_without_primary() {
  local scope script='databases/promote.sh'
  for scope in ${HELD_SCOPES}; do
    if is_in_summary diverged node="${scope}"; then
      finish 3 here "Next: choose the primary of ${scope}, with one of the commands above. See partition.md" "${script}"
    fi
  done
  finish 3 here "Next: give ${HELD_SCOPES// /, } a primary, as the warning above says. See no-primary.md" "${script}"
}

# Runs the script of the next step, and then any promotions that the script has made possible.
run_script_row() {
  local row="$1"
  local script role flags
  read -r script role _ TARGET <<<"${row}"
  read -r _ _ flags <<<"${JOB_OF["${role}"]}"
  if [[ "${role}" == 're-add' ]]; then
    run_re_add_script "${script}" "${flags}"
  else
    run_script "${script}" "${role}" "${flags}"
  fi
  if [[ "${script}" != "${POSTPONED}" ]]; then FINISHED+=("${script}"); fi
  # If the cluster seemed to be down, check again. Its API may only have been too busy to answer.
  if ! is_cluster_up && ! is_one_of "${role}" prepare restore rewrite; then observe_cluster; fi
  if [[ "${LAST_APPLIED}" != "${script}" ]]; then return; fi
  # Run the promote script again if it may now be able to promote more. There are two such cases:
  # - Phase 4 or the reattach script has just run it, but did not pass on decisions such as --promote.
  # - Client hosts have just started. One of them may have an instance that a held node is waiting for.
  if [[ "${role}" == 'clients' ]] || [[ "${role}" == 'start' && -n "${OPTIONS[--promote]:-}" ]] \
    || [[ "${role}" == 'reattach' && -n "${OPTIONS[--promote]:-}${LOST_HOST_ACTION_OF[*]}" ]]; then
    run_pending_promotions
  fi
}

# Runs the promote script if it has something to do. It is needed for a held database node, and for an instance on this
# host that is waiting to rejoin its node or has been dropped.
run_pending_promotions() {
  local work
  # Warn if etcdctl is missing on a client host. This may be the only step there that needs etcdctl, so no other script
  # would report it.
  if ! is_server "${HOST}" && ! type -P 'etcdctl' >/dev/null; then
    warn 'could not tell whether a database instance here is waiting to rejoin. Install etcdctl 3.6, and run recover.sh again'
  fi
  if [[ -z "${RECORDS}" ]] || ! has_joined "${HOST}" "${API_URL_OF["${HOST}"]}"; then return 0; fi
  work=$(list_local_pending_promotions)
  if [[ -z "${work}${OPTIONS[--promote]:-}" ]]; then return; fi
  run_script databases/promote.sh promote '--host --recovery-host --promote --also --hold-promotions'
  if is_rolled_back; then finish 0 finished 'The rollback is finished.'; fi
}

run_re_add_script() {
  local script="$1" flags="$2"
  run_script "${script}" re-add "${flags}"
  # Run the re-add script a second time after it has deleted databases. It stops after a deletion, so that its next dry
  # run can show how those databases will be restored.
  if [[ -z "${POSTPONED}" && -n "${OPTIONS['--delete-database']:-}${OPTIONS['--restore-database']:-}" ]]; then
    run_script "${script}" re-add "${flags}"
  fi
}

# Dry-runs a script, asks the operator to confirm its effects, and applies it. Skips the dry run and the question with
# --yes, and for the phases that were confirmed together with an earlier phase.
run_script() {
  local script="$1" role="$2" flags="$3"
  local applying nodes_before="${NODES}" observed_before="${OBSERVED_AT}" status=0
  require_scripts_to_finish "${script}" "${role}"
  if [[ -n "${OPTIONS[--plan]:-}${OPTIONS['--save-plan']:-}" ]] && ! is_restore_phase "${role}"; then
    finish 3 here "A restore plan covers only phases 1 to 4. Next: ${script}, here on ${HOST}, run: bash recover.sh" "${script}"
  elif [[ -n "${OPTIONS[--plan]:-}" && "${role} ${NEEDS_FORCE_NEW_CLUSTER}" == 'start yes' ]]; then
    finish 3 here "The Swarm has lost its leader again, which the saved plan does not cover. Next, here on ${HOST}, run: bash recover.sh" "${script}"
  fi
  if [[ -n "${OPTIONS[--plan]:-}" && "${role}" == 'prepare' ]]; then flags='--plan --fenced --identity'; fi

  if ! may_apply_without_asking "${role}"; then
    if [[ "${role}" == 'prepare' ]]; then : >/dev/fd/7; fi # the dry run saves a new restore plan there
    remember_summary_position
    if is_status_only && [[ -z "${OPTIONS[--verbose]:-}" ]]; then
      dry_run_script_quietly "${script}" "${role}" "${flags}" || status=$?
    else
      dry_run_script "${script}" "${flags}" || status=$?
    fi
    if ((status == 0)) || is_failure_tolerated "${role}" "${status}"; then return; fi
    if ((status != 3)); then
      handle_script_failure "${status}" "${script}" "${role}" "${flags}"
      return
    fi
    if [[ "${role}" == 'prepare' ]] && ! is_status_only; then present_restore_plan; fi
    confirm_script "${script}" "${role}"
    status=0
  fi

  if is_restore_phase "${role}" || [[ "${role}" == 'remove' ]]; then save_changed_decisions; fi
  # Without quorum, only the Patronis on this host can tell the post-mortem which nodes had stopped accepting writes.
  if [[ "${role}" == 'prepare' ]]; then
    observed_before=$(get_uptime)
    nodes_before=$(list_local_nodes "${DATA_DIR_OF["${HOST}"]}")
  fi
  remember_summary_position
  # Change: bash <script> --apply (see the header of that script)
  start_script "${script}" "${flags}" --apply || status=$?
  applying=$(list_reports applying)
  if ! is_one_of "${role}" prepare restore rewrite; then
    load_local_etcd_login
    observe_cluster
    if [[ -n "${OLD_CLUSTER_HOSTS}" ]]; then observe_old_cluster; fi
  fi
  if [[ -n "${applying}" ]]; then
    if [[ -z "${LAST_APPLIED}" ]]; then record_node_states "${nodes_before}" "${observed_before}"; fi
    record_node_states "${NODES}" "${OBSERVED_AT}"
  fi
  # A database that could not drop a lost host is left to the re-add script. The host itself has been removed.
  if [[ "${role}" == 'remove' ]] && ((status == 1 || status == 75)); then
    UNFINISHED_DATABASES=$(read_reports left-for-later .databases)
    if [[ -n "${UNFINISHED_DATABASES}" ]]; then status=0; fi
  fi
  if ((status != 0)) && ! is_failure_tolerated "${role}" "${status}"; then
    handle_script_failure "${status}" "${script}" "${role}" "${flags}"
  fi
  # With --plan, phase 1 has just stored the restore plan's decisions about lost hosts. Load them for the later steps.
  if [[ "${role}" == 'prepare' && -n "${OPTIONS[--plan]:-}" ]]; then load_saved_host_decisions; fi
  if [[ -z "${applying}" || "${role}" == 'promote' ]]; then return; fi
  LAST_APPLIED="${script}"
  if ((status == 0)); then record_completed_step "${role}" "${TARGET}"; fi
}

# Exits unless a script is complete, and so are those that have to follow it. Databases may be down from phase 1 until
# phase 4 has promoted their primaries, and a returning host's instances stay stopped until the promote script has run.
require_scripts_to_finish() {
  local script="$1" role="$2"
  local needed=("${script}")
  if [[ "${role}" == 'prepare' ]]; then needed+=(check.sh "${HOST}"/{2-restore,3-rewrite,4-start}.sh); fi
  if is_one_of "${role}" prepare reattach; then needed+=(databases/promote.sh); fi
  for script in "${needed[@]}"; do
    if ! is_complete_script "${script}"; then
      die 78 "${script} is missing or incomplete" "copy the reviewed bundle again, from ${CLUSTER}-all.tar.gz or this host's own archive"
    fi
  done
}

# Starts a script, and passes on those of the operator's options that the script accepts.
# Changes for its caller: with --apply, whatever the script declares.
start_script() {
  local script="$1" flags="$2" arguments=("${@:3}")
  local given
  local -a accepted passed=()
  read -ra accepted <<<"--address --moved --incident --verbose --wait-factor ${flags}"
  given=$(list_passed_options "${script}" "${arguments[0]:-}" "${accepted[@]}") || abort
  if [[ -n "${given}" ]]; then mapfile -t passed <<<"${given}"; fi
  bash "${script}" "${arguments[@]}" "${passed[@]}" >&2 9<<<"${IDENTITY}"
}

# Trusted: without --apply, a script makes only the few changes that its header lists for a dry run.
dry_run_script() { start_script "$1" "$2" </dev/null; }

# Trusted: with --changes, a script only prints a list.
list_changes_of_script() { start_script "$1" '' --changes </dev/null; }

# Prints the options to pass to a script, one word per line. The value of --also is every host to be replaced or
# retired, and the value of --retire is every host to be retired. Both include the decisions of earlier runs, because a
# database has to drop all of its lost hosts in one update.
list_passed_options() {
  local script="$1" mode="$2"
  local flag hosts
  for flag in "${@:3}"; do
    hosts=''
    case "${flag}" in
      --host) hosts="${HOST}" ;;
      --recovery-host) hosts="${RECOVERY_HOST}" ;;
      --target) hosts="${TARGET}" ;;
      --moved) hosts=$(list_moves_for_script "${script}") || abort ;;
      --also) hosts=$(list_hosts_by_decision replace retire) || abort ;;
      --retire) hosts=$(list_hosts_by_decision retire) || abort ;;
      --plan) list_plan_options "${mode}" ;;
      --save-plan) ;;
      --force-new-cluster) if [[ "${NEEDS_FORCE_NEW_CLUSTER}" == 'yes' ]]; then echo "${flag}"; fi ;;
      *) list_given_options "${flag}" ;;
    esac
    if [[ -n "${hosts}" ]]; then printf '%s\n' "${flag}" "${hosts}"; fi
  done
}

# Prints the HOST=ADDRESS pairs to pass to a script in --moved. For a script in a client host's folder, leaves out the
# other client hosts, because that script does not know them.
list_moves_for_script() {
  local script="$1" moves="${OPTIONS[--moved]:-}"
  local move
  if is_server "${HOST}" || [[ "${script}" != "${HOST}"/[1-8]-* ]]; then echo "${moves}" && return; fi
  for move in ${moves//,/ }; do
    if is_one_of "${move%%=*}" "${HOST}" "${SERVERS[@]}"; then echo "${move}"; fi
  done | paste -sd ,
}

# Notes where the summary file ends now, so that list_reports prints only the reports of the next script.
remember_summary_position() { SUMMARY_START=$(wc -l </dev/fd/8); }

# Prints the reports of one kind, such as `effect`, that the most recent script has added to the summary file.
list_reports() {
  local kind="$1"
  sed -n "$((SUMMARY_START + 1)),\$ {/^{\"kind\":\"${kind}\"/p;}" /dev/fd/8
}

# Prints each of those reports as a line of text, through a jq filter. A line that a full disk has cut short is skipped.
read_reports() {
  local kind="$1" filter="${2:-.text}"
  local reports
  reports=$(list_reports "${kind}") || return
  if [[ -n "${reports}" ]]; then jq -Rr "fromjson? | ${filter}" <<<"${reports}"; fi
}

# Logs the state of each database node for the post-mortem. The second argument is the uptime at which it was observed.
record_node_states() {
  local nodes="$1" observed_at="$2"
  local now events LOG_FILE="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" LOG_NAME="recover@${HOST}"
  if [[ "${nodes}" == '[]' ]]; then return 0; fi
  now=$(get_uptime)
  events=$(jq -c --arg age "$((now - observed_at))" \
    '.[] | select(.state != "unknown")
      | {event: "node", node, state: (if .is_dropped then "dropped" else .state end), $age}' <<<"${nodes}")
  if [[ -n "${events}" ]]; then record_events "${events}"; fi
}

# Succeeds if the recovery should continue although a script has failed. There are two such cases:
#   The promote script has left a node without a primary. A later step may bring back the missing instance.
#   A new server's timers could not be installed. See set_up_this_server.
is_failure_tolerated() {
  local role="$1" status="$2"
  if has_requested_option --confirm; then return 1; fi
  if [[ "${role}" == 'install-timer' ]] && ! is_one_of "${status}" 3 130 137 143; then return 0; fi
  [[ "${role}" == 'promote' && "${status}" == 75 && -z "${OPTIONS[--promote]:-}" ]] && ! is_rolled_back
}

# Handles a failed script. If the script lacks an input, asks the operator for it and retries. If the re-add script has
# refused to run, or an update keeps failing, carries on, so that the other databases are still verified and backups
# resume. After any other failure, ends the run with advice.
handle_script_failure() {
  local status="$1" script="$2" role="$3" flags="$4"
  local stuck unread
  if ((status == 130 || status == 143)); then finish_after_interrupt "${status}"; fi
  if ((status == 137)); then report_error "${script} was killed, and could not finish" 'run recover.sh again'; fi
  if has_requested_option --from || has_requested_option --identity || has_requested_option --confirm; then
    ask_for_backup
    run_script "${script}" "${role}" "${flags}"
    return
  fi
  if [[ "${role}:${status}" == 'prepare:78' && -z "${FINISHED_PHASES}" ]] && wait_for_local_control_plane; then
    resume_earlier_recovery
    if [[ -n "${FINISHED_PHASES}" ]]; then return; fi
  fi
  stuck=$(list_reports stuck)
  if [[ "${role}" == 're-add' ]] && [[ "${status}" == 78 || -n "${stuck}" ]]; then
    POSTPONED="${script}"
    return
  fi
  # While the incident is open, verification has failed on the hosts, and not on a database.
  if [[ "${role}" == 're-add' || ("${role}" == 'verify' && "${INCIDENT}" != open*) ]] && ((status == 1 || status == 75)); then
    refer_to_unreplaced_server "${status}"
  fi
  if [[ -n "${REMEDY}" ]]; then finish "${status}" stopped "Next: ${REMEDY}" "${script}"; fi
  if [[ "${role}" == 'prepare' && -n "${OPTIONS[--plan]:-}" ]]; then
    finish "${status}" stopped 'The saved plan has not been applied. Follow the advice above.' "${script}"
  fi
  if [[ "${role}" == 'promote' ]] && ((status == 75)) && ! is_status_only; then refer_to_host_of_held_node; fi
  if [[ -n "${POSTPONED}" ]]; then info "First follow the advice of ${POSTPONED}, further up."; fi
  unread=$(list_reports unread)
  if ((status == 1 || status == 75)) && [[ -z "${unread}" ]]; then suggest_fix_for_repeated_failure "${role}"; fi
  finish "${status}" stopped "${script} stopped. Follow its advice, then run recover.sh again." "${script}" "${HOST}"
}

# Tells the operator to bring back a server that is still down. Called when --promote has failed to give a database node
# a primary. All of the node's instances may be unreachable, so one of their hosts may have to return first.
refer_to_host_of_held_node() {
  decide promotion
  if [[ "${ACTION}" == 'hand-over' ]]; then continue_on_other_host "${ROW}" 75; fi
}

# Tells the operator to continue on a server that still has to be replaced, if there is one. Called after a database
# update or verification has failed. etcd needs its voting members back, so the server must join despite that failure.
refer_to_unreplaced_server() {
  local status="$1"
  decide databases
  if [[ "${ACTION}" == 'join-first' ]]; then refer_to_replacement_despite_databases "${status}"; fi
}

refer_to_replacement_despite_databases() {
  local status="$1"
  info 'The remaining servers should join without waiting for the databases, because etcd is short of voting members'
  continue_on_other_host "${ROW}" "${status}"
}

# Continues the earlier recovery instead of beginning a new one, if the restored cluster has quorum again. Called after
# phase 1 has refused to run. One cause of a refusal is that quorum has just returned, as after a server's reboot.
resume_earlier_recovery() {
  observe_cluster
  observe_this_host
  if ! is_listed prepare "${FINISHED_PHASES}"; then return 0; fi
  info 'The restored cluster has quorum again, so the earlier recovery continues'
  load_saved_host_decisions
  update_lost_host_decisions
  delete_withdrawn_host_decisions
}

# ---- confirm: these functions show what a script would do, and ask whether to apply it.

# Succeeds if a script may be applied without asking the operator. One confirmation covers phases 1 to 4, because
# databases may be down until phase 4, and a prompt between two phases would prolong the outage.
# Decides: whether the operator is asked.
may_apply_without_asking() {
  local role="$1"
  if is_status_only; then return 1; fi
  [[ -n "${OPTIONS[--yes]:-}" ]] || { [[ -n "${LAST_APPLIED}" ]] && is_one_of "${role}" restore rewrite start; }
}

# Shows the effects that the script's dry run has reported, and returns once the script may be applied. Exits if
# the operator declines.
# Decides: whether the operator has confirmed a script.
confirm_script() {
  local script="$1" role="$2"
  if is_status_only; then finish_with_next_step_here "${script}"; fi
  if [[ -n "${OPTIONS['--save-plan']:-}" && "${IS_PLAN_SHOWN}" == 'yes' ]]; then finish_with_saved_plan; fi
  if [[ -n "${OPTIONS['--save-plan']:-}" ]]; then finish 3 here "Next: ${script}, here on ${HOST}, run: bash recover.sh" "${script}"; fi
  if [[ ! -t 0 ]]; then die 64 "cannot ask whether to apply ${script}" 'run recover.sh in a terminal, or add --yes'; fi
  # A removal or a promotion is applied without a prompt if its effects are already confirmed. That happens when:
  #   - several hosts are removed, because the prompt for the first removal has named them all
  #   - another host has made the promotion, so the promote script only has to clean up
  if must_confirm_whole_recovery "${role}"; then
    confirm_whole_recovery "${script}" "${role}"
  elif is_covered_by_consent "${role}"; then
    debug "The effects of ${script} were confirmed with the whole recovery"
  elif ! is_one_of "${role}" remove promote || has_unconfirmed_effects "${role}"; then
    if is_one_of "${role}" prepare remove && ! is_in_session; then show_equivalent_command "${TYPED_OPTIONS[@]}"; fi
    show_effects false
    if ! is_safe_without_prompt "${role}"; then ask_to_apply "${script}" "${role}"; fi
  fi
  list_reports effect | jq -c '{kind: "confirmed", subject, effect}' >&8
  add_to_summary confirmed script="${script##*/}"
}

# Succeeds if the script interrupts no client and loses no data. Such a script is applied without a prompt, because
# needless prompts teach the operator to confirm without reading.
# Decides: whether the operator is asked.
is_safe_without_prompt() {
  local role="$1"
  local irreversible kinds
  irreversible=$(read_reports irreversible) || abort
  kinds=$(read_reports effect .effect) || abort
  [[ -z "${irreversible}" ]] \
    && { is_one_of "${role}" clients install-timer || [[ "${role} ${kinds}" == 'verify verified' ]]; }
}

# Succeeds if the script's dry run has reported an effect that the operator still has to confirm.
has_unconfirmed_effects() {
  local role="$1"
  local effects subject effect
  effects=$(read_reports effect '"\(.subject) \(.effect)"') || abort
  if [[ "${role}" == 'promote' ]]; then
    [[ -n "${effects}" ]]
    return
  fi
  while read -r subject effect; do
    if ! is_in_summary confirmed subject="${subject}" effect="${effect}"; then return 0; fi
  done <<<"${effects}"
  return 1
}

# Prints "What happens": the effects that the last dry run has reported. A long list is shortened unless `all` is true.
show_effects() {
  local all="$1"
  local irreversible
  printf '\nWhat happens:\n'
  read_reports effect '"\(.subject) \(.effect) \(.text)"' | jq_format_effects -Rnr --argjson all "${all}"
  irreversible=$(read_reports irreversible | tail -n 1)
  if [[ -n "${irreversible}" ]]; then printf '\nCannot be undone: %s\n' "${irreversible}"; else echo; fi
} >&3

# Returns if the operator confirms the script, and exits otherwise. To confirm a removal, the operator has to type the
# names of the hosts, in any order. That way, a `yes` typed out of habit cannot drop a database node.
ask_to_apply() {
  local script="$1" role="$2" question="${3:-}"
  local hosts typed stopping='Stopping is safe'
  hosts=$(read_reports removal .hosts)
  if [[ -z "${question}" ]]; then question=$(get_confirmation_question "${role}" "${hosts}"); fi
  if is_restoring_etcd; then stopping="Postgres on ${HOST} may stay down until quorum is restored"; fi
  echo "Type show to see every node and command, or no to stop here. ${stopping}." >&3
  while read -rt 3600 -p "${question}? Type ${hosts:-yes}: " typed; do
    if has_same_items "${typed}" "${hosts:-yes}"; then
      return
    elif [[ "${typed}" == 'show' ]]; then
      read_reports detail >&3
      if [[ "${role}" == 'prepare' ]]; then show_changes_of_phases_2_to_4; fi
      show_effects true
    elif is_answer_no "${typed}"; then
      break
    elif [[ -n "${hosts}" ]]; then
      echo 'To confirm, type the name of every host. Otherwise type show or no.' >&3
    else
      echo 'Type yes in full, or show, or no.' >&3
    fi
  done
  finish 3 here "${script} was not applied. To continue, or to answer differently, run recover.sh again."
}

get_confirmation_question() {
  local role="$1" hosts="$2"
  local effects
  case "${role}" in
    prepare | restore | rewrite | start) echo "Restore quorum on ${HOST}" ;;
    remove)
      if [[ "${hosts}" == *,* ]]; then hosts="${hosts%,*} and ${hosts##*,}"; fi
      if [[ -n "${hosts}" ]]; then echo "Remove ${hosts//,/, }"; else echo 'Continue the removal'; fi
      ;;
    promote)
      effects=$(read_reports effect .effect)
      case "${effects}" in
        *promotes:*) echo 'Promote, and give up any commits that only the other instances have' ;;
        *promotes-most-advanced*) echo 'Promote the most advanced instances' ;;
        *) echo 'Bring these database instances back' ;;
      esac
      ;;
    re-add) echo 'Update the databases' ;;
    verify) echo 'Verify the cluster' ;;
    decision) echo 'Save this decision' ;;
    clients | client-join) echo 'Bring the client hosts into the cluster' ;;
    *) echo "Bring ${HOST} into the cluster" ;;
  esac
}

# Prints every change that phases 2 to 4 could make. A dry run would be more precise, but needs phase 1 to be done.
show_changes_of_phases_2_to_4() {
  local row script role
  echo 'Phases 2 to 4 follow without a pause:'
  for row in "${SCRIPTS[@]}"; do
    read -r script role _ <<<"${row}"
    if is_one_of "${role}" restore rewrite start; then PLAN_GUIDED='' list_changes_of_script "${script}"; fi
  done
  echo '  If a database node is held, databases/promote.sh then promotes its most advanced instance.'
} >&3

# ---- restore plan: these functions show the restore plan to the operator, and pass exactly that plan to phase 1.

# Exits unless --save-plan and --plan are used correctly. Both work only on the recovery host. --plan also rules out the
# options that make decisions, such as --replace, because a saved restore plan already contains every decision.
require_valid_plan_options() {
  local given
  if [[ -z "${OPTIONS['--save-plan']:-}${OPTIONS[--plan]:-}" ]]; then return 0; fi
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then
    die 78 "a restore plan is for the recovery host, and this is ${HOST}" "run this command on ${RECOVERY_HOST}"
  elif is_status_only || [[ -n "${OPTIONS['--save-plan']:-}" && -n "${OPTIONS[--plan]:-}${OPTIONS[--yes]:-}" ]]; then
    die 64 '--save-plan does not go with --plan or --yes, and neither goes with --status' 'leave one of them out'
  fi
  require_writable_plan_file
  given=$(list_given_options "${PLAN_FLAGS[@]}" --replace --return --reattach --promote)
  if [[ -n "${OPTIONS[--plan]:-}" && -n "${given}" ]]; then
    die 64 "${given%%$'\n'*} cannot change a saved plan" 'leave it out, or save a new plan with it'
  fi
}

# Prints the option that tells phase 1 where its restore plan is, one word per line.
#   A dry run gets --save-plan, and writes the plan to file descriptor 7 for the operator to confirm.
#   The run with --apply gets --plan, and reads the same plan back.
#   With --yes there is no dry run, so phase 1 gets no option. It makes a plan and applies it at once.
list_plan_options() {
  local mode="$1"
  if [[ -n "${OPTIONS[--plan]:-}" ]]; then
    list_given_options --plan
  elif [[ "${mode}" == '--apply' && "${IS_PLAN_SHOWN}" == 'yes' ]]; then
    printf '%s\n' --plan /dev/fd/7
  elif [[ "${mode}" != '--apply' ]] && ! is_status_only; then
    printf '%s\n' --save-plan /dev/fd/7
  fi
}

# After the dry run of phase 1, asks the operator about fencing and a network partition where necessary. Then adds the
# restore plan's effects to the summary file, from which the confirmation prompt shows them.
present_restore_plan() {
  local plan="${OPTIONS[--plan]:-/dev/fd/7}" subject effect text irreversible
  if [[ -z "${OPTIONS['--save-plan']:-}" ]]; then ask_about_fencing; fi
  if [[ -z "${OPTIONS[--plan]:-}" ]] && is_interactive && is_true .asksAboutPartition "${plan}"; then
    ask_about_partition
    add_partition_answer_to_plan
  fi
  list_restore_effects "${plan}" | while read -r subject effect text; do
    add_to_summary effect subject="${subject}" effect="${effect}" text="${text}"
  done
  irreversible=$(describe_irreversible_restore_effects "${plan}")
  add_to_summary irreversible text="${irreversible}"
  IS_PLAN_SHOWN='yes'
}

# Updates the restore plan with the operator's answer about a network partition, without observing the cluster again.
add_partition_answer_to_plan() {
  local flag='--hold-promotions' plan
  if [[ -n "${OPTIONS['--no-partition']:-}" ]]; then flag='--no-partition'; fi
  plan=$(jq --arg flag "${flag}" '.facts | .options[$flag] = "yes"' /dev/fd/7 | derive_restore_plan)
  printf '%s\n' "${plan}" >/dev/fd/7
}

# Ends a run with --save-plan: saves the restore plan, and prints the command that applies it.
finish_with_saved_plan() {
  local fenced given command
  local -a words=(--yes --plan "${OPTIONS['--save-plan']}")
  show_effects true
  (umask 077 && save_restore_plan /dev/fd/7)
  fenced=$(jq -r '.fence | join(",")' /dev/fd/7)
  if [[ -n "${fenced}" ]]; then words+=(--fenced "${fenced}"); fi
  if [[ -n "${IDENTITY}" ]]; then OPTIONS[--identity]='-'; fi
  given=$(list_given_options --identity --host --address --moved --recovery-host --incident)
  if [[ -n "${given}" ]]; then mapfile -t -O "${#words[@]}" words <<<"${given}"; fi
  command=$(quote_words "${words[@]}")
  finish 3 here "Saved the plan. To apply it within an hour, run: bash recover.sh ${command}"
}

# ---- observe: these functions read this host and the cluster, and change nothing.

# Finds out how far the recovery has come on this host. If the restored cluster is up, sets FINISHED_PHASES to the names
# of the finished phases, so that their dry runs can be skipped.
# Turns on the option --quorum-intact if a host is being replaced in a cluster that has kept its quorum.
# Sets NEEDS_FORCE_NEW_CLUSTER if the Swarm has lost its leader since phase 4 began.
observe_this_host() {
  FINISHED_PHASES='' NEEDS_FORCE_NEW_CLUSTER='no'
  observe_unfinished_join
  if [[ "${HOST}" != "${RECOVERY_HOST}" || ! -d "${DATA_DIR_OF["${HOST}"]}" ]]; then return; fi
  RUN_DIR=$(locate_recovery_directory select_latest_recovery_dir)
  if may_have_kept_quorum && is_cluster_up; then
    OPTIONS['--quorum-intact']='yes'
    return
  fi
  RUN_DIR=$(locate_recovery_directory select_current_recovery_dir)
  if is_recovery_in_state started finished && is_cluster_up; then
    FINISHED_PHASES='prepare restore rewrite'
    if needs_force_new_cluster; then NEEDS_FORCE_NEW_CLUSTER='yes'; fi
    if [[ "${NEEDS_FORCE_NEW_CLUSTER}" == 'no' ]] && has_finished_phase_4; then FINISHED_PHASES+=' start'; fi
    if has_recorded_step clients; then FINISHED_PHASES+=' clients'; fi
  elif [[ -z "${OPTIONS[--from]:-}${OPTIONS[--incident]:-}" ]] && is_phase_4_interrupted && needs_force_new_cluster; then
    NEEDS_FORCE_NEW_CLUSTER='yes'
  fi
}

# Sets IS_JOIN_UNFINISHED if this machine has joined as a new server, but the join script has not finished. This reads
# the record of steps. The cluster cannot tell such a machine from a server that has returned with its disk.
observe_unfinished_join() {
  local RUN_DIR
  IS_JOIN_UNFINISHED='no'
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]] || ! is_listed "${HOST}" "${JOINED_HOSTS}"; then return; fi
  RUN_DIR=$(locate_recovery_directory select_latest_recovery_dir)
  if has_recorded_step joining && is_recovery_in_state cleared && has_joined "${HOST}" "${API_URL_OF["${HOST}"]}"; then
    IS_JOIN_UNFINISHED='yes'
  fi
}

# Prints the absolute path of a recovery's state directory on this host. The argument is the select_* function that
# chooses the recovery.
locate_recovery_directory() (
  local select="$1"
  if [[ ! -d "${DATA_DIR_OF["${HOST}"]}" ]]; then echo /nonexistent && return; fi
  cd -- "${DATA_DIR_OF["${HOST}"]}" || return
  "${select}"
  echo "${PWD}/${RUN_DIR}"
)

# Succeeds if the cluster may never have lost quorum, and the operator only wants to replace, retire or reattach a host.
may_have_kept_quorum() {
  local lost="${OPTIONS[--replace]:-},${OPTIONS[--retire]:-},${OPTIONS[--reattach]:-}"
  if [[ -n "${OPTIONS[--fenced]:-}${OPTIONS[--from]:-}" ]]; then return 1; fi
  if is_recovery_in_state quorum-intact; then return 0; fi
  [[ -n "${lost//,/}" ]] \
    && { is_recovery_in_state none || is_recovery_abandoned || is_new_incident "${INCIDENT}" "${lost}"; }
}

# Loads this host's etcd credentials, if it has any. This is repeated after a script has run, because the script may
# have created or removed them.
load_local_etcd_login() {
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  load_credentials "${DATA_DIR_OF["${HOST}"]}" || true
}

# Reads the state of the cluster into these variables, which get_state puts into the state document:
#   REGISTERED_HOSTS   the hosts that the API lists; empty if the cluster does not answer
#   DOWN_HOSTS         the registered hosts whose state in the API is unreachable or unknown
#   JOINED_HOSTS       the servers that are voting members
#   ABSENT_VOTERS      the voting members that are down and only need to be started; used only in interactive runs
#   CLIENTS_WITHOUT_OLD_DATA  the removed client hosts whose new machines are ready to join
#   SERVERS_TO_SET_UP  the new servers that lack the backups and monitoring that the old ones had
#   HAS_CREDENTIALS    yes or no: whether this machine has intact credentials
#   CREDENTIAL_DAMAGE  what is wrong with its credentials, if it has damaged ones
#   HELD_SCOPES        the database nodes whose promotion is blocked by a hold
#   NODES              the state of each database node, as JSON
#   IS_API_DOWN        yes if the API is known to be down, as opposed to a request that merely failed
#   IS_ANNOUNCED       yes or no: whether etcd has a record of a recovery with this bundle
#   INCIDENT           how far that recovery has come, as saved in etcd: see get_recovery_status_from_etcd
#   OTHER_BUNDLE_RECOVERY  the ID of an unfinished recovery that the recovery host has begun with another bundle
#   RECORDS            the recovery's keys in etcd (see read_etcd_database_state); empty on a host that cannot log in
#   IS_ETCD_UNREAD     yes if this host has credentials, but etcd did not answer or rejected them
observe_cluster() {
  forget_cluster_state
  OBSERVED_AT=$(get_uptime)
  CREDENTIAL_DAMAGE=$(describe_damaged_credentials "${DATA_DIR_OF["${HOST}"]}")
  if has_generated_config "${DATA_DIR_OF["${HOST}"]}" && [[ -z "${CREDENTIAL_DAMAGE}" ]]; then HAS_CREDENTIALS='yes'; fi
  if is_api_down; then return 0; fi
  IS_API_DOWN='no'
  read_host_records || { is_http_or_network_error || abort && return 0; }
  DOWN_HOSTS=$(awk '$2 == "unreachable" || $2 == "unknown" { print $1 }' <<<"${HOST_STATES}")
  JOINED_HOSTS=$(list_joined_hosts)
  CLIENTS_WITHOUT_OLD_DATA=$(list_clients_ready_to_join)
  if is_status_only && [[ -z "${OPTIONS[--json]:-}" ]]; then ABSENT_VOTERS=$(list_absent_voters "${DOWN_HOSTS}"); fi
  if [[ -n "${ETCDCTL_USER}" && -z "${CREDENTIAL_DAMAGE}" ]] && is_registered "${HOST}"; then
    RECORDS=$(read_etcd_database_state 2>/dev/null 3>&2) || { has_exit_status 75 || abort && IS_ETCD_UNREAD='yes'; }
  fi
  if [[ -n "${RECORDS}" ]]; then observe_records; fi
}

forget_cluster_state() {
  REGISTERED_HOSTS='' DOWN_HOSTS='' JOINED_HOSTS='' CLIENTS_WITHOUT_OLD_DATA='' SERVERS_TO_SET_UP='' SET_UP_STATE=''
  HAS_CREDENTIALS='no' CREDENTIAL_DAMAGE='' HELD_SCOPES='' NODES='[]' IS_API_DOWN='yes' IS_ANNOUNCED='no' INCIDENT=''
  OTHER_BUNDLE_RECOVERY='' RECORDS='' IS_ETCD_UNREAD='no'
}

# Sets those variables of observe_cluster that come from RECORDS.
observe_records() {
  local summary patroni_hosts recovery_id incident set_up host suspects='' silent
  summary=$(jq_summarize_records -r <<<"${RECORDS}")
  IFS=';' read -r HELD_SCOPES patroni_hosts recovery_id incident set_up <<<"${summary}"
  if is_recovery_of_this_bundle "${recovery_id}"; then IS_ANNOUNCED='yes' INCIDENT="${incident}"; fi
  if [[ "${recovery_id}" == "${CLUSTER}-${RECOVERY_HOST}"-* && "${incident}" =~ ^(open|checked) ]] \
    && is_recovery_of_other_bundle "${recovery_id}"; then
    OTHER_BUNDLE_RECOVERY="${recovery_id}"
  fi
  observe_missing_timers "${set_up}"
  # Postgres keeps running while the Control Plane of its host is down, so only that machine's silence shows an outage.
  for host in ${DOWN_HOSTS}; do
    if is_listed "${host}" "${patroni_hosts}" && is_one_of "${host}" "${HOSTS[@]}"; then suspects+=" ${host}"; fi
  done
  silent=$(list_unresponsive_hosts "${suspects}")
  NODES=$(list_nodes "${RECORDS}" "${silent}")
}

# Brings NODES up to date for the table at the end of a run, which may have waited for the operator or for a dry run.
observe_nodes_for_table() {
  local now
  now=$(get_uptime)
  if ((now - OBSERVED_AT > 10)); then observe_cluster; fi
  if [[ -z "${RECORDS}" ]]; then NODES=$(list_local_nodes "${DATA_DIR_OF["${HOST}"]}"); fi
}

# Succeeds if the recovery host's API is down. To find out quickly, this asks etcd whether it has a leader. A request to
# the API itself would hang without quorum, and every delay keeps the databases read-only for longer.
is_api_down() {
  local state
  if ! is_listening "${RECOVERY_API}" 1.3; then return 0; fi
  state=$(probe_etcd_has_leader "${RECOVERY_ETCD}") || abort
  if [[ "${state}:${HOST}" == "silent:${RECOVERY_HOST}" ]]; then state=$(probe_api "${RECOVERY_API}" 2) || abort; fi
  is_one_of "${state}" no uninitialized || [[ "${state}:${HOST}" == "silent:${RECOVERY_HOST}" ]]
}

# Succeeds if this host's Control Plane may still be starting: the cluster does not answer, or this host is a voting
# member whose own API is not listening yet.
may_control_plane_be_starting() {
  ! is_cluster_up || { is_listed "${HOST}" "${JOINED_HOSTS}" && ! is_listening "${API_URL_OF["${HOST}"]}" 0.3; }
}

# Detects split brain: sets OLD_CLUSTER_HOSTS to the servers that are still running the cluster from before the restore.
observe_old_cluster() {
  local found unknown
  if [[ "${IS_ANNOUNCED}" != 'yes' ]]; then return 0; fi
  found=$(probe_old_cluster "${JOINED_HOSTS}" 0.3)
  OLD_CLUSTER_HOSTS=''
  if [[ -z "${found}" ]]; then return 0; fi
  OLD_CLUSTER_HOSTS=$(select_servers_in_state serving <<<"${found}")
  unknown=$(select_servers_in_state unknown <<<"${found}")
  if [[ -n "${unknown}" ]]; then
    warn "could not tell whether the old cluster is running on ${unknown// /, }. Run bash recover.sh on those hosts now, or power them off"
  fi
}

# Prints the servers that are voting members. If this machine cannot query etcd, for example because it is new, it
# relies on what the API reports about each server.
list_joined_hosts() {
  local host
  if retry_once get_known_voters "${PEER_URL_OF["${RECOVERY_HOST}"]}" 2>/dev/null; then return; fi
  for host in "${SERVERS[@]}"; do
    if has_joined "${host}" "${API_URL_OF["${host}"]}"; then echo "${host}"; fi
  done
}

list_clients_ready_to_join() {
  local host
  for host in "${HOSTS[@]}"; do
    if is_server "${host}" || is_registered "${host}"; then continue; fi
    if has_replacement_swarm_node "${host}"; then echo "${host}" && continue; fi
    probe_api "${API_URL_OF["${host}"]}" 1 | sed -n "s/^uninitialized\$/${host}/p"
  done
}

# Prints the servers that only need to be started: those that are down, but are still voting members. If any registered
# server has lost its membership, prints nothing, because that server needs a script to rejoin.
list_absent_voters() {
  local lost="$1"
  local host absent=''
  for host in "${SERVERS[@]}"; do
    if ! is_registered "${host}"; then continue; fi
    if ! is_listed "${host}" "${JOINED_HOSTS}"; then return 0; fi
    if is_listed "${host}" "${lost}"; then absent+="${absent:+, }${host}"; fi
  done
  echo "${absent}"
}

# Succeeds if the re-add script may have work that etcd does not list. That script gives replaced hosts their database
# instances back. Examples of unlisted work are the recovery host's own lost instances, and a request such as --rebuild.
may_need_instances_re_added() {
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then return 1; fi
  [[ -z "${RECORDS}" || -n "${OPTIONS['--writes-paused']:-}${OPTIONS[--database]:-}${OPTIONS[--rebuild]:-}" ]] \
    || [[ -n "${OPTIONS['--data-lost']:-}" ]] || has_any_address_changed \
    || has_ever_recorded_step from-backup
}

# Succeeds if any recovery on this host has recorded the given step.
has_ever_recorded_step() {
  local name="$1"
  local RUN_DIR
  for RUN_DIR in "${DATA_DIR_OF["${HOST}"]}"/plan-recovery/*-[0-9]*; do
    if has_recorded_step "${name}"; then return 0; fi
  done
  return 1
}

# Prints the work that the promote script has on this host: promotions, and dropped instances to set aside.
list_local_pending_promotions() (
  cd -- "${DATA_DIR_OF["${HOST}"]}" || return
  list_pending_promotions "${RECORDS}"
  list_pending_instance_cleanup "${RECORDS}"
)

# Succeeds if this host was the recovery host of its latest recovery, and a rollback of that recovery has begun or
# finished.
is_rolled_back() {
  local directory leader state
  directory=$(get_current_recovery_dir "${DATA_DIR_OF["${HOST}"]}/plan-recovery") || abort
  leader=$(get_host_of_recovery "${directory##*/}") || abort
  state=$(get_recovery_state "${directory}") || abort
  [[ "${leader}" == "${HOST}" ]] && is_one_of "${state}" rolling-back rolled-back
}

# ---- decisions: these functions maintain LOST_HOST_ACTION_OF, which maps each lost host to `replace` or `retire`.

# Loads the operator's saved decisions to replace or retire lost hosts. Discards the decisions about hosts that have
# since come back or been removed.
load_saved_host_decisions() {
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then RUN_DIR=$(locate_recovery_directory select_current_recovery_dir); fi
  load_lost_host_decisions "${INCIDENT}"
  drop_outdated_host_decisions
}

# Loads the decisions of an unfinished recovery whose cluster has lost quorum again, because that is still one incident.
# etcd accepts no login without quorum, so check.sh reads them from a copy of the data. If it cannot, every host is
# expected to return, which loses nothing.
load_decisions_from_before_second_loss() {
  local directory state plan record
  if [[ "${HOST}" != "${RECOVERY_HOST}" || -n "${OPTIONS[--from]:-}${OPTIONS[--plan]:-}" ]]; then return 0; fi
  if is_cluster_up || is_restoring_etcd; then return 0; fi
  directory=$(get_current_recovery_dir "${DATA_DIR_OF["${HOST}"]}/plan-recovery")
  state=$(get_recovery_state "${directory:-/nonexistent}")
  if ! is_one_of "${state}" started rejoined quorum-intact; then return 0; fi
  # Rarely: quorum is lost again
  plan=$(PLAN_GUIDED='' bash check.sh --json --host "${HOST}" </dev/null 2>/dev/null) || has_exit_status 3 || return 0
  record=$(jq -r 'select(.source == "own").facts.databases.incident | values' <<<"${plan}")
  load_lost_host_decisions "${record}"
  drop_outdated_host_decisions
}

# Forgets, in memory only, the decision to replace or retire any host that has come back or been removed.
drop_outdated_host_decisions() {
  local host
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do
    if ! is_host_still_missing "${host}"; then unset 'LOST_HOST_ACTION_OF[${host}]'; fi
  done
}

# Prints the saved decisions to replace or retire hosts that are still missing. Ignores this run's unsaved changes.
get_saved_host_decisions() (
  load_lost_host_decisions "${INCIDENT}"
  drop_outdated_host_decisions || return
  format_lost_host_decisions
)

# Prints the current decision (replace or retire) about each host that is still missing, even if it is not saved yet.
get_current_host_decisions() (
  drop_outdated_host_decisions || return
  format_lost_host_decisions
)

# Applies --replace, --retire, --return and --reattach to the decisions about lost hosts. The options may also have been
# set by the operator's answers to prompts. An option changes only the decisions about the hosts that it names.
update_lost_host_decisions() {
  local host
  for host in "${HOSTS[@]}"; do
    if is_listed "${host}" "${OPTIONS[--replace]:-}"; then LOST_HOST_ACTION_OF["${host}"]='replace'; fi
    if is_listed "${host}" "${OPTIONS[--return]:-},${OPTIONS[--reattach]:-}"; then unset 'LOST_HOST_ACTION_OF[${host}]'; fi
    if is_listed "${host}" "${OPTIONS[--return]:-}" && is_removed "${host}"; then
      warn "--return has no effect on ${host}, because it has already been removed. It can only join as a new host"
    fi
  done
  add_lost_hosts_from_options
}

# Deletes the saved decision to replace or retire a host, if the host is back or the operator now expects it to return.
# No confirmation is needed, because waiting for a host loses nothing.
# Call this before the next script runs. That script could end the run with the old decision still saved. It could also
# act on the old decision, and promote an instance without waiting for the host.
# Any host may delete a decision, because a client host can come back without running a script of its own. If the
# decision about that client host stayed, its next reboot would make it count as permanently lost.
delete_withdrawn_host_decisions() {
  local withdrawn host LOG_FILE="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" LOG_NAME="recover@${HOST}"
  if is_status_only; then return 0; fi
  if [[ -n "${OPTIONS[--return]:-}" && "${IS_ETCD_UNREAD}" == 'yes' ]]; then
    finish 75 stopped 'Could not save --return, because etcd does not answer. Run the same command again.'
  fi
  withdrawn=$(list_withdrawn_decisions)
  if [[ -z "${withdrawn}" ]]; then return 0; fi
  for host in ${withdrawn}; do
    (forget_lost_host_decision "${host}")
    unset 'LOST_HOST_ACTION_OF[${host}]'
    info "${host} is no longer to be replaced or retired"
  done
  if [[ "${INCIDENT}" == open* ]]; then
    INCIDENT=$(get_recovery_status_from_etcd) || die_timed_out 'could not read the saved decisions about the lost hosts' 'run recover.sh again'
  fi
}

# Prints the hosts that were to be replaced or retired, but are back or are now expected to return.
list_withdrawn_decisions() (
  local host
  load_lost_host_decisions "${INCIDENT}"
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do
    if is_removed "${host}" || is_removal_requested "${host}"; then continue; fi
    if is_host_up "${host}" || is_listed "${host}" "${OPTIONS[--return]:-},${OPTIONS[--reattach]:-}"; then
      echo "${host}"
    fi
  done
)

# Prints the lost hosts whose decision is one of the arguments (`replace` or `retire`), separated by commas.
list_hosts_by_decision() {
  local host
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do
    if is_one_of "${LOST_HOST_ACTION_OF["${host}"]}" "$@"; then echo "${host}"; fi
  done | sort -V | paste -sd ,
}

# Prints the --retire and --replace options with which the operator confirms the removal of hosts. The options name
# each host that has been declared permanently lost, and has not been removed yet.
get_removal_options() (
  local host decision hosts
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do
    if ! is_lost_for_good "${host}" || is_removed "${host}"; then unset 'LOST_HOST_ACTION_OF[${host}]'; fi
  done
  for decision in retire replace; do
    hosts=$(list_hosts_by_decision "${decision}")
    if [[ -n "${hosts}" ]]; then printf ' --%s %s' "${decision}" "${hosts}"; fi
  done
)

# If the decision about a lost host has changed, asks the operator to confirm the change, and saves it.
# Does nothing if the next script is one of phases 1 to 4, or a removal. Those scripts name the lost hosts in their own
# confirmation prompt, and run_script saves the decisions after that prompt.
confirm_changed_decisions() {
  local role saved host
  read -r _ role _ <<<"${ROW}"
  if is_restore_phase "${role}" || [[ "${ACTION} ${role}" == 'run remove' ]] || ! has_unsaved_decisions; then return; fi
  saved=$(get_saved_host_decisions)
  remember_summary_position
  for host in "${HOSTS[@]}"; do
    if ! is_host_still_missing "${host}"; then
      continue
    elif [[ -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then
      add_to_summary effect subject="${host}" effect=given-up text='is no longer waited for. Removing it is a later decision'
    elif is_listed "${host}" "${saved//=/ }"; then
      add_to_summary effect subject="${host}" effect=expected text='is expected to return after all'
    fi
  done
  if ! may_apply_without_asking decision; then confirm_script 'The decision' decision; fi
  save_changed_decisions
}

# Succeeds if this run has changed a decision about a lost host, and has yet to save it. Fails on any host but the
# recovery host, and while no recovery is in progress, because no decision is saved then.
has_unsaved_decisions() {
  local saved current
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]] || is_status_only; then return 1; fi
  [[ "${INCIDENT}" == open* ]] || is_restoring_etcd || return
  saved=$(get_saved_host_decisions) || abort
  current=$(get_current_host_decisions) || abort
  [[ "${saved}" != "${current}" ]]
}

save_changed_decisions() {
  if ! has_unsaved_decisions; then return 0; fi
  local LOG_FILE="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" LOG_NAME="recover@${HOST}"
  (
    drop_outdated_host_decisions
    save_lost_host_decisions
  )
  if [[ "${INCIDENT}" == open* ]]; then INCIDENT="open $(get_current_host_decisions)"; fi
}

# Logs and runs a command that changes something, as the other scripts do.
run() {
  debug "run: $*"
  "$@" >/dev/null || die_timed_out 'could not save the decision about the lost hosts' 'run recover.sh again'
}

# ---- ask: these functions ask the operator for the facts that a script cannot observe.

# Succeeds if recover.sh should ask the operator what has happened to the lost hosts. That needs a terminal. The
# questions are skipped for --status, when an option or a saved restore plan already has the answers, and when the run
# only goes on with a recovery that the operator has just seen.
will_ask_about_hosts() {
  local given
  given=$(list_given_options --replace --retire --return --reattach --join --status --plan) || abort
  if ! is_in_session; then given+="${OPTIONS[--fenced]:-}"; fi # remote.sh fences servers before any question
  if is_cluster_up && { has_consent || [[ -n "${OPTIONS[--promote]:-}" ]]; }; then return 1; fi
  is_interactive && [[ -z "${given}" ]]
}

# Asks the operator about the lost hosts, and sets the options that correspond to the answers. Further questions may
# follow after the dry run of phase 1.
ask_about_incident() {
  local host lost reattachable=''
  PLAN_GUIDED='interview'
  if ! will_ask_about_hosts; then return; fi
  if is_cluster_up; then
    lost=$(list_hosts_that_are_down | omit_stopped_hosts)
    ABSENT_VOTERS=$(list_absent_voters "${lost}")
    if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then return; fi
    if [[ -n "${ABSENT_VOTERS}" ]]; then info "Quorum is intact without ${ABSENT_VOTERS}, and the API is up."; fi
    for host in ${lost}; do
      if can_reattach "${host}" && is_listed "${host}" "${JOINED_HOSTS}"; then reattachable+=" ${host}"; fi
    done
    ask_about_lost_hosts "${lost}" "${reattachable}" "${ABSENT_VOTERS}"
  elif [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    lost=$(list_unreachable_hosts | omit_stopped_hosts)
    ask_about_lost_hosts "${lost}" ''
  fi
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do # a host that answers again is no longer lost, even before it rejoins
    if [[ "${HOST}" == "${RECOVERY_HOST}" ]] && ! is_listed "${host}" "${lost}"; then unset 'LOST_HOST_ACTION_OF[${host}]'; fi
  done
  if [[ -n "${lost:-}" ]]; then observe_cluster; fi # the answers may have taken minutes
}

# Reads unreachable hosts from stdin, and prints those that are really lost. A host is not lost if it is up, and this
# recovery has merely stopped its Control Plane.
omit_stopped_hosts() {
  local host service=''
  RUN_DIR=$(locate_recovery_directory select_current_recovery_dir)
  while read -r host; do
    if is_recovery_in_state begun restored started; then service=$(probe_remote_control_plane "${host}" </dev/null); fi
    if [[ "${service}" != 'stopped' ]]; then echo "${host}"; fi
  done
}

# Prints the cluster's other hosts that are down. The API takes 30 s to mark a host as unreachable, so a server also
# counts as down if its ports do not answer.
list_hosts_that_are_down() {
  local host silent
  silent=$(list_unreachable_hosts)
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" == "${HOST}" ]] || ! is_registered "${host}"; then continue; fi
    if is_listed "${host}" "${DOWN_HOSTS}" || { is_server "${host}" && is_listed "${host}" "${silent}"; }; then
      echo "${host}"
    fi
  done
}

# Succeeds if the most recent script has stopped because it needs the given option, such as --from. Scripts report such
# a need with request_prompt_for_option.
has_requested_option() {
  local flag="$1"
  local requested
  requested=$(read_reports request .flag) || abort
  is_listed "${flag}" "${requested}"
}

# Asks for the path of the backup, or for its private key, if phase 1 has stopped because it needs one of them.
ask_for_backup() {
  local suggestion path
  if has_requested_option --from; then
    suggestion=$(read_reports request 'select(.flag == "--from").suggestion')
    path=$(ask_for_file 'The backup to restore' "${suggestion}" "${CALLER_DIR}")
    record_answer --from "${path}"
  elif has_requested_option --identity; then
    path=$(ask_for_file 'The path of the age private key for the backup, or Enter to be asked for the key itself' - "${CALLER_DIR}")
    record_answer --identity "${path}"
    cache_piped_private_key
  fi
}

# Asks the operator to confirm that the servers which do not answer are fenced: powered off or isolated.
ask_about_fencing() {
  local servers
  servers=$(read_reports request 'select(.flag == "--fenced").suggestion')
  if [[ -n "${servers}" ]]; then
    confirm_fencing "${servers}" 'run bash recover.sh again'
    record_answer --fenced "${servers// /,}"
  fi
}

# ---- session: these functions serve remote.sh, which runs this script on one host after another.
#
# The directory that --session names has two files. `consent` lists the effects that the operator has confirmed for the
# whole recovery, as patterns for "SUBJECT EFFECT". `result.json` tells remote.sh how this run has ended.

is_in_session() { [[ -n "${OPTIONS[--session]:-}" ]]; }

has_consent() { is_in_session && [[ -s "${OPTIONS[--session]}/consent" ]]; }

# Succeeds if the operator has yet to see the whole recovery. Only the recovery host knows all of it. Restoring quorum
# begins a recovery, so no earlier consent counts for that.
must_confirm_whole_recovery() {
  local role="$1"
  is_in_session && is_interactive && [[ "${HOST}" == "${RECOVERY_HOST}" ]] || return
  is_restore_phase "${role}" || ! has_consent
}

# Shows the effects of the next script together with those of all later ones, and saves the operator's consent to them.
# Trusted: it writes only to the directory in memory that remote.sh has created for this run.
confirm_whole_recovery() {
  local script="$1" role="$2"
  local records="${RECORDS:-null}" reports screen
  if [[ "${role}" == 'prepare' ]]; then
    records=$(jq -c '{instances: [.facts.databases.nodes[]? | {scope} + .instances[]]}' /dev/fd/7)
  fi
  reports=$(list_reports detail && list_reports effect && list_reports irreversible)
  screen=$(get_state | jq_forecast_recovery -c --argjson restarts_together false \
    --slurpfile records /dev/fd/4 --slurpfile reports /dev/fd/5 4<<<"${records}" 5<<<"${reports}")
  remember_summary_position
  printf '%s\n' "${screen}" >&8
  show_effects false
  ask_to_apply "${script}" "${role}" 'Recover the cluster in this way'
  read_reports effect '"\(.subject) \(.effect)", .covers[]?' >"${OPTIONS[--session]}/consent"
}

# Succeeds if the consent covers every effect that the last dry run has found.
# Decides: whether the operator is asked.
is_covered_by_consent() {
  local role="$1"
  local effects effect pattern
  local -a patterns
  if ! has_consent || is_restore_phase "${role}"; then return 1; fi
  mapfile -t patterns <"${OPTIONS[--session]}/consent" || abort
  effects=$(read_reports effect '"\(.subject) \(.effect)"') || abort
  if [[ -z "${effects}" ]]; then return 0; fi
  while read -r effect; do
    for pattern in "${patterns[@]}"; do
      # shellcheck disable=SC2053  # it is a pattern
      if [[ "${effect}" == ${pattern} ]]; then continue 2; fi
    done
    return 1
  done <<<"${effects}"
}

# Ends the first run of a session unless this is the recovery host, because the operator's options are meant for that.
send_session_to_recovery_host() {
  if is_in_session && [[ "${HOST}" != "${RECOVERY_HOST}" && -z "${OPTIONS['--recovery-host']:-}" ]]; then
    hand_over_to_session "${RECOVERY_HOST}" recover.sh ''
  fi
}

# Ends the run, and has remote.sh continue on the given host, with the given options.
hand_over_to_session() {
  local host="$1" script="$2" options="$3"
  if must_confirm_whole_recovery ''; then
    remember_summary_position
    confirm_whole_recovery 'The rest of the recovery' ''
  fi
  NEXT_OPTIONS="${options}$(get_moved_option "${host}")"
  finish 0 elsewhere "Next: on ${host}, run: bash recover.sh${NEXT_OPTIONS}" "${script}" "${host}"
}

# Saves the result of this run for remote.sh. `next_options` is null unless remote.sh may go on without the operator.
# Trusted: it writes only to the directory in memory that remote.sh has created for this run.
save_session_result() {
  local result="$1" session="${OPTIONS[--session]}"
  jq -c --rawfile consent "${session}/consent" --arg options "${NEXT_OPTIONS-none}" \
    '. + {$consent, next_options: (if $options == "none" then null else $options end)}' \
    <<<"${result}" >"${session}/result.json"
}

# ---- set-up: these functions give a new server the backups and monitoring that the old one had.

# Sets SERVERS_TO_SET_UP to the servers that lack their backup and monitoring timers. The argument lists the state of
# each server's timers as recorded in etcd, such as host-2=pending. Sets SET_UP_STATE to this host's entry.
observe_missing_timers() {
  local states="$1"
  local entry host
  for entry in ${states}; do
    host="${entry%=*}"
    if [[ "${host}" == "${HOST}" ]]; then SET_UP_STATE="${entry#*=}"; fi
    if [[ "${IS_ANNOUNCED}" == 'no' ]] || ! is_server "${host}" || ! is_registered "${host}"; then continue; fi
    if [[ "${entry}" == *=pending ]] || { [[ "${host}" == "${HOST}" ]] && is_missing_timers "${SET_UP_STATE}"; }; then
      SERVERS_TO_SET_UP+="${SERVERS_TO_SET_UP:+ }${host}"
    fi
  done
}

is_this_host_missing_timers() { is_listed "${HOST}" "${SERVERS_TO_SET_UP}"; }

# Installs this server's backup and monitoring timers. That can fail, for example if the new machine cannot log in to
# the off-host backup target yet. The run goes on anyway, because the operator still has to learn where to continue.
set_up_this_server() {
  local script='before/install-timer.sh'
  IS_SET_UP_TRIED='yes'
  run_script "${script}" install-timer --host
  if is_this_host_missing_timers; then
    info "Correct the problem above, then run bash recover.sh on ${HOST} again. If this host should have no backup and monitoring timers, run instead: bash ${PWD@Q}/${script} --host ${HOST} --apply --remove"
  else
    COMPLETED_STEPS+=("set up its backups and monitoring")
    remind "to rehearse a recovery from the new backup now, and not within a week, run on ${HOST}: bash set-up.sh --apply"
  fi
}

# Reminds the operator to set up backups on a replacement machine, if etcd has no record of this server's timers.
# Without that record, the old machine may have used cron or taken no backups, so recover.sh installs no timers itself.
remind_to_set_up_new_machine() {
  if [[ -z "${RECORDS}" || -n "${SET_UP_STATE}" ]] || has_backup_timer; then return 0; fi
  if has_ever_recorded_step joining || has_ever_recorded_step new-machine; then
    remind "${HOST} has no timers for backups and monitoring. Unless cron runs those, run here: bash set-up.sh --apply"
  fi
}

# ---- report: these functions say what has been done, and where to continue.

# Ends the run, and tells the operator on which host to continue and with which command. At a terminal, the command
# omits the options that recover.sh will ask about on that host.
continue_on_other_host() {
  local row="$1" status="${2:-0}"
  local script role host subject machine due='' options=''
  read -r script role host subject _ <<<"${row}"
  machine="${ADDRESSES_OF["${host}"]%% *}"
  if [[ "${role}" == 'client-join' ]]; then options=" --join ${subject}"; fi
  # A removal of this very host, or one on this host that no option has confirmed, needs the operator's decision.
  if is_in_session && ! is_status_only && ! is_one_of "remove ${HOST}" "${role} ${subject}" "${role} ${host}"; then
    hand_over_to_session "${host}" "${script}" "${options}"
  fi
  if [[ "${host}" == "${HOST}" ]]; then finish_with_next_step_here "${script}" "${options}"; fi
  if [[ -n "${CREDENTIAL_DAMAGE}" && "${role} ${subject}" == "remove ${HOST}" ]]; then
    require_intact_ca_certificate "${DATA_DIR_OF["${HOST}"]}"
    if ! is_cluster_up; then status=75; fi
    advise_on_damaged_credentials
    options=" --remove-running ${HOST} --replace ${HOST}"
  elif is_restore_phase "${role}"; then
    status=75
    info "The recovery is led by ${host}, which has not brought the cluster back yet, or cannot be reached from here"
  elif [[ "${role}" == 'remove' ]] && is_replacement_machine "${subject}"; then
    info "${DATA_DIR_OF["${HOST}"]} contains no credentials. If its disk is only unmounted, mount it and run recover.sh again."
    info "If this is a new machine, remove the old ${HOST} with the command below. That command then says what to run here."
    options=" --replace ${HOST}"
  elif [[ "${role}" == 'promote' ]]; then
    info "A database instance on ${host} stays stopped until its data has been checked there"
  elif [[ "${role}" == 'install-timer' ]]; then
    info "The new ${host} still lacks its backups and monitoring"
  elif is_one_of "${role}" join client-clear && is_removed "${host}"; then
    machine='its new machine'
    info "Only if no machine will ever replace ${host}, run on ${RECOVERY_HOST}: bash recover.sh --retire ${host}"
    if [[ "${role}" == 'join' ]]; then role='manager'; else role='worker'; fi
    info "To join the Swarm, ${host} will ask for a token. To print it, run on ${RECOVERY_HOST}: docker swarm join-token ${role}"
  elif is_listed "${host}" "${OLD_CLUSTER_HOSTS}"; then
    status=78
  elif [[ "${host}" != "${RECOVERY_HOST}" ]] && ! is_status_only; then
    advise_on_absent_host "${host}"
  fi
  if ((status == 0)) && is_unattended_run_blocked; then status=78; fi
  if [[ "${host}" == "${RECOVERY_HOST}" ]] && ! is_interactive; then options+=$(get_removal_options); fi
  if ! is_status_only; then report_absent_clients; fi
  options+=$(get_moved_option "${host}")
  # Name the next script only in unattended runs, for automation. A person needs only the host and the command.
  if ! is_interactive; then due="$(format_script_with_target "${script}"). "; fi
  finish "${status}" elsewhere "Next: ${due}Log in to ${host} (${machine}) and run: bash recover.sh${options}" "${script}" "${host}"
}

# Prints the path of the next script, with --target if the script runs on one host but acts on another.
format_script_with_target() {
  local script="$1"
  local path host target
  read -r path _ host target _ <<<"${ROW:-}"
  if [[ "${path}" == "${script}" && "${target}" != "${host}" ]]; then script+=" --target ${target}"; fi
  printf '%s\n' "${script}"
}

advise_on_damaged_credentials() {
  warn "${CREDENTIAL_DAMAGE}"
  info "This machine can stay, but ${HOST} has to be removed and to join again. Its database nodes are then copied again from other hosts, and their old data here is set aside."
  if ! is_cluster_up; then
    info "If ${HOST} was needed for quorum, the next command restores quorum first. ${HOST} counts as fenced, because it cannot start."
  fi
}

# Succeeds if this run is unattended and has done nothing, because a step on another host must come first. The caller
# then exits with an error, so that automation knows to retry.
is_unattended_run_blocked() {
  [[ -n "${OPTIONS[--yes]:-}" && "${IS_BLOCKED}" == 'true' && -z "${LAST_APPLIED}${REQUESTS}" ]] \
    && ! is_status_only && ! is_replacement_machine "${HOST}"
}

# Ends the run, and tells the operator which command to run next on this host.
finish_with_next_step_here() {
  local script="$1" options="${2:-}"
  local word due words=()
  due="$(format_script_with_target "${script}"), "
  if [[ -n "${OPTIONS[--json]:-}" ]]; then finish 3 here "Next: ${due}here on ${HOST}${options:+, with${options}}" "${script}"; fi
  for word in "${TYPED_OPTIONS[@]}"; do
    if [[ "${word}" != '--status' ]] && ! is_in_session; then words+=("${word}"); fi
  done
  if ((${#words[@]} > 0)); then options+=" $(quote_words "${words[@]}")"; fi
  if is_interactive; then due=''; fi
  if ! is_interactive && [[ "${script}" == */5-remove.sh ]] && has_unconfirmed_removal; then
    options+=$(get_removal_options)
  fi
  finish 3 here "Next: ${due}here on ${HOST}, run: bash recover.sh${options}" "${script}"
}

# Succeeds if the operator has yet to confirm the removal of some permanently lost host.
has_unconfirmed_removal() {
  local host
  for host in "${!LOST_HOST_ACTION_OF[@]}"; do
    if is_host_still_missing "${host}" && ! is_removal_confirmed "${host}"; then return 0; fi
  done
  return 1
}

# Tells the operator to power on a host that has not returned, and what to do if the host is lost for good.
advise_on_absent_host() {
  local host="$1"
  local given
  if ! is_machine_answering "${API_URL_OF["${host}"]}"; then
    info "Power ${host} on now. If it has a new address, add: --host ${host} --address ADDRESS"
  elif is_interactive || is_old_machine_up "${host}"; then
    return
  fi
  if is_interactive; then
    info "If ${host} will not return after all, run bash recover.sh on ${RECOVERY_HOST}, and answer replace or retire"
  else
    given=$(get_removal_options)
    if [[ "${given}" == *--replace* ]]; then given+=",${host}"; else given+=" --replace ${host}"; fi
    info "Only if the disk of ${host} is lost for good, run on ${RECOVERY_HOST}: bash recover.sh${given}"
  fi
}

# Tells the operator to power on the client hosts that are down, because their databases are down too. No other step
# mentions those hosts, since a returning client host needs no script.
report_absent_clients() {
  local host absent=''
  for host in "${HOSTS[@]}"; do
    if ! is_listed "${host}" "${DOWN_HOSTS}" || is_one_of "${host}" "${HOST}" "${SERVERS[@]}"; then continue; fi
    if ! is_lost_for_good "${host}"; then absent+=" ${host}"; fi
  done
  absent=$(list_unresponsive_hosts "${absent}")
  if [[ -n "${absent}" ]]; then info "Power these client hosts on now, unless they are lost for good: ${absent//$'\n'/, }"; fi
}

# Prints the --moved option for the operator's command on the next host. The option passes on the new addresses that the
# next host cannot learn from the cluster. The recovery host's new address goes to every host. A client host's new
# address is passed on only until it has reached the recovery host.
get_moved_option() {
  local next_host="$1"
  local host moves=''
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" == "${next_host}" ]] || ! has_moved "${host}"; then continue; fi
    if [[ "${host}" == "${RECOVERY_HOST}" ]] \
      || { [[ "${HOST}" != "${RECOVERY_HOST}" ]] && ! is_server "${host}"; }; then
      moves+="${moves:+,}${host}=${ADDRESSES_OF["${host}"]%% *}"
    fi
  done
  if [[ -n "${moves}" ]]; then echo " --moved ${moves}"; fi
}

# Adds a phrase for an applied script, such as "restored quorum", to the "Done" line of the final summary.
record_completed_step() {
  local role="$1" subject="$2"
  local achievement
  case "${role}" in
    prepare | restore | rewrite | install-timer) return ;; # set_up_this_server reports install-timer
    start)
      achievement='restored quorum'
      if [[ "${NEEDS_FORCE_NEW_CLUSTER}" == 'yes' && -n "${FINISHED_PHASES}" ]]; then achievement='forced a new Swarm cluster'; fi
      ;;
    remove)
      achievement="removed ${subject}"
      if is_listed "${subject}" "${OPTIONS[--reattach]:-}"; then achievement+=' from etcd'; fi
      ;;
    re-add) achievement='rebuilt database instances' ;;
    verify) achievement='verified the cluster' ;;
    clients) achievement='started the client hosts' ;;
    client-clear | client-swarm) achievement="prepared ${subject}" ;;
    join | client-join) achievement="joined the new ${subject}" ;;
    *) achievement="brought ${subject} back" ;;
  esac
  if ! is_one_of "${achievement}" "${COMPLETED_STEPS[@]}"; then COMPLETED_STEPS+=("${achievement}"); fi
}

# Suggests what to try if a step keeps failing, because the script's own advice is often just to run it again.
suggest_fix_for_repeated_failure() {
  local role="$1"
  local remedy restart='restart Docker here'
  case "${role}" in
    prepare | restore | rewrite | start)
      if [[ -n "${FINISHED_PHASES}" ]]; then
        remedy="${restart}"
      else
        remedy="roll back (see rollback.md), then recover on another server, or from a backup (see damaged-data.md)"
      fi
      ;;
    reattach | client-swarm)
      remedy="${restart}. The last resort, which drops its database nodes, is to power it off and replace it (see replacing-hosts.md)"
      ;;
    join | client-clear) remedy="${restart}, or use another machine. To go on without one, see replacing-hosts.md" ;;
    remove | re-add) remedy='see Stuck tasks in replacing-hosts.md' ;;
    promote) remedy='choose the primary yourself (see no-primary.md)' ;;
    *) remedy='look the message up in errors.md' ;;
  esac
  if has_failed_twice; then
    info "This step has now failed twice in the same way, so running it again is unlikely to help. Instead, ${remedy}"
  else
    info "If this step keeps failing: ${remedy}"
  fi
}

# Succeeds if the error that has just occurred is among the latest errors in this host's log more than once. Only the
# beginning of an error is compared, without numbers, because the rest may contain times and ids.
has_failed_twice() {
  local log="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" error repeated
  [[ -e "${log}" ]] || return
  error=$(read_reports error | tail -n 1 | tr -d 0-9 | cut -c -120) || abort
  repeated=$(sed -n 's/.*  ERROR: //p' "${log}" | tail -n 8 | tr -d 0-9 | cut -c -120 | sort | uniq -d) || abort
  [[ -n "${error}" ]] && has_match -xF -- "${error}" <<<"${repeated}"
}

# Ends the run by telling the operator that no recovery is needed: the stopped servers only have to be started.
finish_with_quorum_intact() {
  info "A recovery is needed only if a disk is lost or damaged. In that case, run bash recover.sh on ${RECOVERY_HOST}, and answer replace, retire or reattach"
  info 'If a recovery is unfinished, run bash recover.sh again once every server is up'
  finish 0 elsewhere "Quorum is intact. Start ${ABSENT_VOTERS}, which rejoins without any script. Stop no other server until then."
}

# Ends the run if the cluster is in the middle of a recovery that another bundle has begun. This bundle would take that
# cluster for one that has yet to be restored, and send the operator to the recovery host, which would send them back.
# A recovery that this bundle is beginning goes on, because it is about to replace the other recovery's ID in etcd.
stop_if_other_bundle_is_needed() {
  local bundle
  if [[ -z "${OTHER_BUNDLE_RECOVERY}" || -n "${OPTIONS['--quorum-intact']:-}" ]] || is_restoring_etcd; then return 0; fi
  bundle=$(describe_bundle_of_recovery "${OTHER_BUNDLE_RECOVERY}")
  finish 78 stopped "The unfinished recovery was begun with another bundle. On ${HOST}, use ${bundle}, which ${RECOVERY_HOST} has."
}

# Ends a recovery that has no steps left. A database may still need the operator's decision, which verification shows as
# REPAIR or AT RISK.
finish_with_recovery_result() {
  local undecided
  undecided=$(get_databases_awaiting_decision "${INCIDENT}")
  if [[ -n "${undecided}" ]]; then
    finish 3 here "The cluster is back, but ${undecided} still needs your decision. Do what the table of databases says, then run recover.sh again."
  fi
  if [[ "${HOST}" != "${RECOVERY_HOST}" ]]; then
    stop_if_verification_is_outdated
    info "For the state of the databases, run bash recover.sh --status on ${RECOVERY_HOST}"
  fi
  finish 0 finished 'The recovery is finished.'
}

# Ends the run if a host has failed, or a warning about missing rows has been saved, since the last verification. Only
# the recovery host verifies the cluster in every run. Other hosts read the result from etcd, which may be months old.
stop_if_verification_is_outdated() {
  local now health state
  local -a registered
  mapfile -t registered <<<"${REGISTERED_HOSTS}"
  now=$(date +%s)
  # A host sends a heartbeat every 15 s. One that has missed its heartbeat must answer on its API instead.
  health=$(probe_health_of_hosts "$((now - 20))" "${registered[@]}") || health='the API has stopped answering'
  state=$(get_state)
  if [[ "${health}" != 'healthy' ]]; then
    finish 75 stopped "The cluster is not healthy: ${health}. If a host is down, start it. If that does not help, run bash recover.sh on ${RECOVERY_HOST}."
  elif is_true '.findings != []' <<<"${state}"; then
    info 'A warning about missing rows has been saved since the last verification'
    ROW=$(find_script_row "${RECOVERY_HOST}" verify)
    continue_on_other_host "${ROW}"
  fi
}

report_old_cluster() {
  if [[ -z "${OLD_CLUSTER_HOSTS}" ]]; then return 0; fi
  warn "split brain: the old cluster is running on ${OLD_CLUSTER_HOSTS// /, }, and whatever it accepts will be lost. Run bash recover.sh on those hosts now, or power them off"
  if is_status_only; then return 0; fi
  local LOG_FILE="${DATA_DIR_OF["${HOST}"]}/plan-recovery/log" LOG_NAME="recover@${HOST}"
  record_event split-brain hosts="${OLD_CLUSTER_HOSTS}"
}

finish_after_interrupt() {
  local status="$1" role
  trap - INT TERM # a second signal exits at once, without the rest of the summary
  trap - ERR
  set +e # within a trap, a bare `return` has the status of the interrupted command
  read -r _ role _ <<<"${ROW:-}"
  if is_restore_phase "${role}" && is_in_summary applying; then
    warn "Postgres on ${HOST} may stay down until phase 4 has finished"
  fi
  finish "${status}" stopped 'Interrupted. To continue, run the same command again.'
}

# Ends the run: prints the summary and the final message (and JSON, with --json), and exits. jq_conclude renders all of
# those from the state document, and may turn status 0 into 3.
finish() {
  local status="$1" state="$2" text="$3" next_script="${4:-}" next_host="${5:-${HOST}}"
  local moved ending finished completed conclusion result line
  if [[ -n "${OPTIONS['--save-plan']:-}" && "${IS_PLAN_SHOWN}" == 'no' ]] && ((status == 0 || status == 3)); then
    status=78
    info "No restore plan was saved, because phase 1 is not the next step on ${HOST}"
  fi
  if [[ "${state}" == 'stopped' ]] && has_moved "${RECOVERY_HOST}"; then
    moved=$(get_moved_option '')
    info "When you run recover.sh on any other host, add:${moved}"
  fi
  # An interrupted run ends at once, and so without the table of nodes.
  if ((status > 128)); then NODES='[]'; else observe_nodes_for_table; fi
  remind_to_set_up_new_machine
  ending=$(format_json_object status="${status}" state="${state}" text="${text}" plan="${CLUSTER}-${RECOVERY_HOST}" \
    script="${next_script}" host="${next_host}" address="${ADDRESSES_OF["${next_host}"]%% *}" \
    is_brief="${NEXT_OPTIONS+yes}")
  printf -v finished '%s\n' "${FINISHED[@]}"
  printf -v completed '%s\n' "${COMPLETED_STEPS[@]}"
  conclusion=$(get_state | jq_conclude -r --argjson ending "${ending}" --argjson left "${LEFT}" \
    --arg finished "${finished}" --arg completed "${completed}" --rawfile reports /dev/fd/8)
  if [[ ! -v NEXT_OPTIONS ]]; then echo >&3 || true; fi
  {
    read -r status && read -r result
    while IFS= read -r line; do info "${line}"; done
  } <<<"${conclusion}"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then jq . <<<"${result}"; fi
  if is_in_session; then save_session_result "${result}"; fi
  exit "${status}"
}

# ---- status: these functions print what is done and what is left. The next step still comes from `decide`.

# Prints the "Done so far" and "Unfinished" lines of --status.
report_progress() {
  local saved role line phases=0
  saved=$(get_saved_host_decisions)
  # If the cluster has gone down again after phase 4, no phase counts, because all of them have to run again.
  for role in prepare restore rewrite; do
    if is_restoring_etcd && has_recorded_step "${role}"; then phases=$((phases + 1)); fi
  done
  get_state | jq_describe_progress -r --arg saved "${saved}" --argjson phases "${phases}" \
    | while IFS= read -r line; do info "${line}"; done
}

# Dry-runs a script for --status, and returns its exit status. Hides the script's output, except for errors, the results
# of verification, and the state of held nodes.
dry_run_script_quietly() {
  local script="$1" role="$2" flags="$3"
  local errors error verdict label='ERROR' status=0
  if can_skip_dry_run "${role}"; then return 3; fi
  if is_one_of "${role}" verify promote; then
    PLAN_GUIDED='brief-status' dry_run_script "${script}" "${flags}" || status=$?
  else
    PLAN_GUIDED='brief-status' dry_run_script "${script}" "${flags}" 2>/dev/null || status=$?
  fi
  errors=$(read_reports error) || abort
  # Statuses 130, 137 and 143 mean that a signal ended the script, which handle_script_failure reports.
  if ! is_one_of "${status}" 0 3 130 137 143 && ! is_die_exit_status "${status}" && [[ -z "${errors}" ]]; then
    die 75 "could not check ${script} (status ${status}), so the next step is not known" 'run this script again'
  fi
  verdict=$(list_reports databases) || abort
  if ((status == 78)) || [[ "${status}:${verdict}" == 75:?* || "${HAS_CREDENTIALS}" == 'no' ]]; then
    label='Found' # --status reports a refusal, a database problem or a new machine as a finding, not an error
  fi
  if ! is_one_of "${status}" 0 3; then REMEDY=$(read_reports error .fix | tail -n 1) || abort; fi
  while IFS= read -r error; do
    if [[ -n "${error}" ]]; then info "${label}: ${error}"; fi
  done <<<"${errors}"
  return "${status}"
}

# Succeeds if --status can skip a script's slow dry run, because the script is already known to have work to do. With
# --json the dry run is never skipped, because automation relies on its preflight checks.
can_skip_dry_run() {
  local role="$1"
  if [[ -n "${OPTIONS[--json]:-}${REQUESTS}" ]]; then return 1; fi
  case "${role}" in
    prepare) is_recovery_in_state begun restored ;;
    start) is_restoring_etcd ;;
    reattach | remove | client-restart) [[ "${IS_ANNOUNCED}" == 'yes' && "${IS_PENDING}" == 'true' ]] ;;
    join | client-clear) is_removed "${HOST}" && [[ "${IS_PENDING}" == 'true' ]] ;;
    *) false ;;
  esac
}

# ---- functions

# #### Core ############################################################################################################

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, LAST_STATE, OPTIONS, PATH, PLAN_TERMINAL_RELAY, PLAN_VERIFIED_TOOLS, WAIT_FACTOR

# == tools.sh

# Puts the tools that ship in the bundle first in PATH, after verifying their checksums, and sets BUNDLED_TOOLS_DIR.
# Trusted: it puts only the reviewed tools in PATH.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_bundled_tool_checksums "${folder}/tools" "${architecture}" "${expected}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Verifies the checksums of the bundled tools. Skips the check if a parent script, such as recover.sh, has made it and
# no tool has changed since. Hashing takes about a second, which would prolong the outage in each of phases 2 to 4.
require_bundled_tool_checksums() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(get_file_attributes '%p %D %i %s %C@' "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  found=$(cd -- "${folder}" && get_output_allowing_failure '^1 .*(no such file|is a directory)' sha256sum -- "${architecture}"/*)
  if [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  require_executable_tools "${BUNDLED_TOOLS_DIR}"
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

# == time.sh
# Every wait has a time limit, which --wait-factor multiplies for a slow disk or network. Callers pass the normal number
# of seconds, and the functions in this file multiply it by WAIT_FACTOR.

# Terminates the latest job's whole process group, because older releases of uutils' timeout leave their program running.
# Trusted: it signals only processes that this script has started.
stop_latest_job_and_exit() {
  kill -- "$!" "-$!" 2>/dev/null || true
  exit 130
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# State in plan-recovery/, on disk or in etcd: incident

# == records.sh
# Reads what etcd stores about databases. Each node of a database is one Patroni cluster, which Patroni calls a scope.

# Reads the keys for read_etcd_database_state in one etcd transaction. Fails if `root` is not the right key prefix.
# Trusted: its transaction consists only of `get` requests.
read_etcd_state_under_key_root() {
  local root="$1" prefixes=("/hosts/${HOST}" /instances/ "${@:2}")
  local requests response values value
  printf -v requests 'get --prefix %s\n' "${prefixes[@]/#\//${root}/}" /patroni/ \
    plan-recovery/{accepted,cleared,holds,losses,promotions,quarantine,removed}/ \
    plan-recovery/{repairs,reports,restore,retired,schemas,set-up,stale-clients,timelines,verdicts,warnings}/
  response=$(printf '\n%s\n\n' "${requests}"$'get plan-recovery\nget plan-recovery/incident\n' | etcdctl_timed txn -w json) || return
  values=$(grep -o '"H4sI[^"]*' <<<"${response}") || has_exit_status 1 || return # gzip's signature in base64
  for value in ${values//\"/}; do
    echo "{\"${value}\":" && base64 -d <<<"${value}" | gzip -cd && echo '}' || exit
  done | jq_decode_records -nce --arg root "${root}" /dev/fd/4 - 4<<<"${response}"
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later modules need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER, HOST, HOST_OF_SCRIPT, INCLUDED_HOSTS, LISTED_FILES,
#   PLAN, PREPARE_SCRIPT, RECOVERY_API, RECOVERY_ETCD, RECOVERY_HOST, RECOVERY_MANAGER, REJOIN_ADVICE

# == swarm/starting.sh

# Exits if the Swarm lists this machine as down, because Swarm starts no service on such a node. After a reboot, a
# manager's node can stay down although Docker is running and the Swarm has a leader.
require_machine_up() {
  local service="$1"
  local state
  state=$(probe_service_node_state "${service}") || state='' # without a leader, the Swarm cannot say
  if [[ "${state}" == 'down' ]]; then
    die 75 "${service} cannot start, because the Swarm regards its node as down (docker node ls)" \
      'systemctl restart docker, wait a minute, then run this script again'
  fi
}

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. The restore plan there says what to do, and the record of steps says what has been done.
#
# Sets: LOST_HOST_ACTION_OF, PLAN, RECORDED, RUN_DIR
# State in $RUN_DIR: before, current, fates, hold-promotions, id, old-logins, restore-plan.json, steps, undone
# State in plan-recovery/, on disk or in etcd: incident

# == decisions.sh
# Remembers which hosts the operator has declared permanently lost.
#
# Problem: no script can tell whether a machine that does not answer will come back. Only the operator knows, and should
# have to say so only once.
# Rule: the map LOST_HOST_ACTION_OF has `replace` or `retire` for each permanently lost host.
# - Every other host is expected to return.
# - A command-line option, or an answer at a prompt, changes the decision only for the hosts that it names.
# - A decision is deleted when its host is back or has been removed, or when the recovery ends.
# - Promotions do not wait for a permanently lost host, even with --yes. But a saved decision never confirms a removal.
# The map is saved in the etcd key plan-recovery/incident, or in RUN_DIR/fates while this host is still restoring etcd.

save_lost_host_decisions() {
  local entries
  entries=$(format_lost_host_decisions)
  # The event names the user, because recover.sh also saves decisions, and logs no `start` event that would.
  record_event decisions hosts="${entries}" user="${SUDO_USER:-root}"
  if is_restoring_etcd; then
    run write_file "${RUN_DIR}/fates" <<<"${entries}"
  else
    # When: etcd has been restored
    save_lost_host_decisions_to_etcd
  fi
}

save_lost_host_decisions_to_etcd() {
  local entries
  entries=$(format_lost_host_decisions)
  save_recovery_status_to_etcd "open${entries:+ ${entries}}"
}

# Forgets the operator's decision to replace or retire a host. The decision no longer applies once the host has come
# back after all, or once its replacement has joined.
forget_lost_host_decision() {
  local host="$1"
  local record=''
  if ! is_restoring_etcd; then record=$(get_recovery_status_from_etcd); fi
  load_lost_host_decisions "${record}"
  if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then return 0; fi
  unset 'LOST_HOST_ACTION_OF[${host}]'
  # Rarely: the operator had decided to replace or retire the host
  save_lost_host_decisions
}

# ==== 6. Quorum =======================================================================================================
# Decides whether quorum is lost. A recovery never begins beside a cluster that can elect a leader. A server that does
# not answer may only be cut off, so it does not count as lost unless the operator confirms that it is fenced.

# == find-old-cluster.jq

# Finds the servers that still run the old cluster. Prints `HOST serving` if a server's etcd has a leader,
# and `HOST unknown` if it may have one. $voters lists the voting members of the restored cluster. The input
# has one line for each other server, from describe_server.
jq_find_old_cluster() {
  jq '
    # The rule that decides whether quorum is lost, for phases 1 to 4 and triage.sh.
    # watch.sh has its own version of the rule, and tests check that the two agree.
    # The input lists every server as {id, state, voters}. `state` is a result of probe_server, or `startable` for a
    # stopped member with intact data. `voters` is the list of voting members that the server reports, or null.
    # Decides: whether etcd may be restored.

    # Returns how many members of the input list make a majority.
    def quorum_size: length / 2 | floor + 1;
    # Returns the IDs of the servers that are in any of the given states.
    def ids_in(states): map(select(.state | IN(states)).id);

    # Returns each server'\''s list of voting members, because the servers can disagree. If no server reports a list,
    # returns the inventory'\''s servers as the only list.
    def reported_voter_lists: [.[].voters | values] as $lists | if $lists == [] then [map(.id)] else $lists end;
    # Returns the voting members that are not in the inventory.
    def list_unknown_voters: (reported_voter_lists | add | unique) - map(.id) - ["(unstarted)"];

    # Counts the voting members that can run. If the servers report different member lists, this uses the list
    # with the best chance of a majority. A majority in any one list means that quorum is not lost.
    def count_voters:
      ids_in("running", "startable") as $can_run
      | reported_voter_lists
      | map({total: length, required: quorum_size, available: map(select(IN($can_run[])))}
        | .missing = .required - (.available | length))
      | min_by(.missing);

    # Decides whether quorum is lost. Returns the `verdict`, and in `hosts` the servers that it is based on.
    # The verdict is `lost` only if all of these are true:
    # - No server reports a leader, and no server'\''s state is `unknown`.
    # - Every voting member is in the inventory.
    # - Too few members can run to elect a leader.
    def assess_quorum:
      count_voters as $count
      | if ids_in("serving") != [] then {verdict: "kept", hosts: ids_in("serving")}
        elif ids_in("unknown") != [] then {verdict: "inconclusive", hosts: ids_in("unknown")}
        elif list_unknown_voters != [] then {verdict: "unknown-voter", hosts: list_unknown_voters}
        elif $count.missing <= 0 then {verdict: "electable", hosts: $count.available}
        else {verdict: "lost", hosts: $count.available} end
      | . + ($count | {required, missing,
          tally: "\(.available | length) of \(.total) voting members can run, \(.required) required"});
    # The rule that detects split brain, for triage.sh, recover.sh, promotions and verification. Include
    # quorum-rule.jq first. The input is that file'\''s list of servers, with two optional fields: `clusterId`
    # (etcd'\''s cluster ID), and `reportsNoLeader` (the server has said that it has no leader).
    # Decides: whether a second cluster is running.

    # Looks for a second etcd cluster besides $cluster. Returns the outside servers that have a leader
    # (`serving`) or may have one (`unknown`). A server is outside if it has another cluster ID, or is missing
    # from $cluster.members. Both tests are needed, because --force-new-cluster keeps the cluster ID.
    # A server that answers only on its peer port may just be slow to show its leader. So it counts as `unknown`
    # if a majority of its voting members is up.
    def find_other_cluster($cluster):
      map(select((.clusterId and $cluster.clusterId and .clusterId != $cluster.clusterId)
        or ($cluster.members and (.id | IN($cluster.members[]) | not))))
      | ids_in("serving", "running", "unknown") as $up
      | def has_majority: (.voters - (.voters - $up) | length) >= (.voters | quorum_size);
        def may_have_leader: .state == "unknown" or (.state == "running" and (.reportsNoLeader | not) and has_majority);
      {serving: ids_in("serving"), unknown: map(select(may_have_leader).id)};
    [inputs | split(" ") as [$id, $state, $_, $reported, $has_leader]
      | {$id, $state, voters: (($reported // "") / ","), reportsNoLeader: ($has_leader == "no")}]
    | find_other_cluster({members: [$voters | splits("[ ,\n]")]}) | to_entries[] | "\(.value[]) \(.key)"' "$@"
}

# ==== 23. The next step ===============================================================================================
# recover.sh puts all that it has observed into one JSON document. These jq programs choose the next step from that
# document, and render the progress, the summary and the exit status. They read nothing else, and change nothing.

# == print-next-step.jq

# Reads the state document, and prints the fields of the next step for bash, separated by semicolons.
jq_print_next_step() {
  jq '
    # Chooses the next step from the state document, both for a real run and for --status. Start with the table at the end.
    # Decides: which script runs next, and where.
    # What only a recovery on Swarm has.

    # The role of the script that lets a client host enter a new Swarm.
    def entry_role: "client-swarm";
    def describe_new_cluster: "forcing a new Swarm cluster";
    # The effects that only a new machine in a Swarm has.
    def join_effects($recovery_host): "joins-swarm:\($recovery_host)";
    # The subject of the effects on the orchestrator itself.
    def orchestrator_subject: "Swarm";
    # The recovery host can query every database, from a container on the database'\''s own network.
    def list_remote_databases: empty;
    # Says which of the recovery'\''s scripts have work to do, according to the state document.

    # These are about a script.
    def is_phase: .role | IN("prepare", "restore", "rewrite", "start");

    # These are about a host. A server is a member while it votes, even if it is down. A client host is one while it is up.
    def is_member: .membership == "member";
    def is_registered: .membership | IN("member", "absent");
    def is_removed: .membership | IN("removed", "retired");
    def is_named_by($value): IN(.id; ($value // "") / "," | .[]);

    # These are about the whole document.
    def has_non_voting_server: any(.hosts[]; .is_server and .membership == "absent");
    def has_no_recovery: .cluster.etcd == "read" and .incident.id == null;
    def is_healthy_without_recovery: has_no_recovery and (has_non_voting_server | not);
    # On the recovery host, the dry run of each phase shows whether that phase is done.
    def may_need_quorum_restored: .run.options["--quorum-intact"] == null
      and (.host == .recovery_host or .cluster.api != "up" or has_no_recovery);

    # Returns the scripts in order, each with its `index` and with two flags:
    #   is_needed    this recovery includes the script. On this host, its dry run then shows whether it is done
    #   is_pending   the cluster shows that the script is not done. That is all that one host can know about another
    def assess_scripts:
      . as $state | .run.options as $options | INDEX(.hosts[]; .id) as $hosts
      | def is_this_host: .id == $state.host;
        # A replacement machine has the name of a host that the cluster still lists, but not its credentials.
        def is_replacement: is_this_host and is_registered and $state.machine.credentials != "intact";
        def is_still_joining: is_this_host and $state.machine.is_join_unfinished;

        # $is_planned is true if the inventory expects this of the host. Decisions and observations take precedence.
        def returns_with_disk($is_planned): (.decision or is_removed or is_replacement or is_still_joining | not)
          and ($is_planned or is_this_host or is_named_by($options["--reattach"]));
        def must_be_removed($is_planned): $is_planned or .decision != null or is_replacement or is_named_by($options["--reattach"]);
        def joins_as_new_host($is_planned): .decision == null
          and if $is_planned then is_this_host or .membership != "retired"
            else is_named_by($options["--join"]) or is_still_joining or (is_this_host and is_removed) end;

        # Verification would take minutes and restart the servers, only to report a held node as broken.
        def has_every_primary:
          all($state.databases.held[]; {id: (. / ":")[0]} | is_named_by($options["--skip-verification"]));

        def is_needed: .role as $role
          | (.is_planned and ($role == "reattach" or $options["--quorum-intact"] == null)) as $is_planned
          | if is_phase then $state | may_need_quorum_restored else $hosts[.target]
            | if $role | IN("reattach", "client-restart", entry_role) then returns_with_disk($is_planned)
              elif $role == "remove" then must_be_removed($is_planned)
              elif $role | IN("join", "client-clear", "client-join") then joins_as_new_host($is_planned)
              elif $role == "re-add" then $state.databases.lack_instances != "no"
              elif $role == "verify" then has_every_primary
              else true end end;

        def is_unverified: $state | (.incident.is_verified | not) or .databases.unrestored != [];
        def is_pending: .role as $role | is_phase or ($hosts[.target]
          | if $role == "remove" then (is_removed | not) and (.decision != null or is_replacement or (is_member | not))
            elif $role | IN(entry_role) then $state.run.has_applied and (is_member | not) # it is down until it is started
            elif $role == "client-restart" then .needs_restart or (is_member | not)
            elif $role == "client-clear" then is_member or .is_cleared | not
            elif $role == "re-add" then $state.databases.lack_instances == "yes"
            elif $role == "clients" then is_unverified
            elif $role == "verify" then is_unverified or $state.incident.undecided != []
            else is_member | not end);

        .scripts | [keys[] as $index | .[$index] | . + {$index, is_needed: is_needed, is_pending: is_pending}];

    # Takes the document, and returns the other hosts that were removed and that a new machine is expected to replace. A host
    # that the inventory retires has no script for joining.
    def list_unreplaced_hosts: . as $state | [.scripts[] | select(.role | IN("join", "client-clear")).target] as $replaceable
      | .hosts[] | select(.membership == "removed" and .id != $state.host and IN(.id; $replaceable[]));

    # Returns the next step, with these fields:
    #   action       `run` a script here, `hand-over` to the host of a script, or another action of `act` in recover.sh
    #   script       the script for those two actions
    #   position     how many of the scripts this run has dealt with, including that one
    #   skipped      the phases that were passed over, because they are known to be finished
    #   elsewhere    the first script that is pending on another host
    #   is_blocked   whether this host has to wait for that script
    #   left         the work that remains before the cluster is as redundant as it was, in words
    def next_step:
      . as $state | assess_scripts as $scripts | INDEX(.hosts[]; .id) as $hosts | $hosts[.host] as $this_host
      | .run as $run | .run.options as $options | (.host == .recovery_host) as $is_recovery_host
      | ($options["--status"] // $options["--json"] | . != null) as $is_status
      | ($options["--yes"] != null and ($is_status | not)) as $is_unattended
      | [select(.cluster.etcd == "read") | list_unreplaced_hosts] as $unreplaced # only etcd knows the retired ones

      # ---- Which script on this host may run, and when this host has to wait for another.
      | def is_here: .host == $state.host;

        # Hosts return in any order, so another host'\''s script may be pending although this run has passed it.
        def may_be_revisited: $state.cluster.api == "up" and (is_here or is_phase or (.role | IN(entry_role)) | not);
        # A machine without a login cannot read which hosts the operator has given up, so it sends nobody to a third host.
        def is_out_of_sight: ($state.cluster | .api == "up" and .etcd == "unasked") and (is_here or .host == $state.recovery_host | not);
        def is_due: .is_needed and (.index >= $run.position or may_be_revisited) and (is_out_of_sight | not);

        # With --yes, an option has to confirm every lost host, because the first removal drops the nodes of them all.
        def lacks_confirmation: .target as $target | .role == "remove" and $is_unattended
          and any($hosts[]; .decision and (.is_removal_confirmed | not)
            and (.id == $target or (is_named_by($options["--also"]) | not)));

        # --promote means not to wait for a server that is down, but the recovery cannot go on without that server either.
        def is_passed_by_promote: .role == "reattach" and $options["--promote"] and $hosts[.host].is_down;

        def must_be_awaited: $run.has_applied or is_here or $state.cluster.api == "down"
          or if is_phase then $state | has_non_voting_server
            else $is_recovery_host and ($run.has_requests | not)
              and ((.role | IN("reattach", "client-restart")) or ($is_unattended | not)) end;

        # With --plan, phase 1 runs even if it has finished, because it validates the saved restore plan.
        def is_finished_phase: IN(.role; $state.machine.finished_phases[]) and (.role == "prepare" and $options["--plan"] | not);

        # Of the other hosts that have to return, the first is the one that gives the most nodes a primary again.
        def by_outages_ended: .host as $host | [$state.nodes[].awaited_hosts | select(index([$host]))]
          | [$host != $state.host, -(map(select(length == 1)) | length), -length];

      # ---- The scripts to which the operator can be sent. Each of these returns nothing if it does not apply.
        def find_script($target; roles): $scripts[] | select(.target == $target and (.role | IN(roles)));
        def extra_script($path; $role): {$path, $role, host: .id, target: .id};

        # Every write to the old cluster will be lost. A host in that cluster runs its own script first.
        def old_cluster_script: select($run.has_requests or $this_host.runs_old_cluster | not)
          | first($state.hosts[] | select(.runs_old_cluster))
          | (if is_removed then "join" else "reattach" end) as $role | find_script(.id; $role);
        # A host with damaged credentials can only join as a new host.
        def removal_of_this_host: select($state.machine.credentials == "damaged" and ($is_recovery_host | not))
          | $this_host | select(is_removed | not) | find_script(.id; "remove");
        def next_replacement: $unreplaced[0] | values | .is_cleared as $is_cleared
          | find_script(.id; "join", if $is_cleared then "client-join" else "client-clear" end);
        def next_server_replacement: next_replacement | select(.role == "join");
        # The recovery host adds the client hosts, so it sends the operator to each of them in turn.
        def next_client_replacement: select($options["--join"] and $run.has_applied and .elsewhere == null)
          | next_replacement | select(.role != "join");
        # The last three scripts of a recovery do not count, because each has a row of its own.
        def host_script_elsewhere: .elsewhere | values | select(.role | IN("clients", "re-add", "verify") | not);
        # Only its own host can check the WAL of a quarantined instance. That instance may have to stay quarantined, so a
        # server sends the operator there only after a change, and such a client host never does.
        def quarantined_client: select([host_script_elsewhere] == [])
          | select(if $this_host.is_server then $run.has_applied else $this_host.has_quarantine | not end)
          | $state.hosts[] | select(.has_quarantine and is_member and (.is_server | not))
          | extra_script("databases/promote.sh"; "promote");
        # A real run learns from the verify script which host has to verify a database. --status does not run that far.
        def unreported_databases: $state | select($is_status and .incident.stage == "checked")
          | list_remote_databases | select(.is_reported or is_named_by($options["--skip-verification"]) | not);
        def remote_verification: {id: .} | extra_script("databases/verify-databases.sh"; "verify-databases");
        def server_without_timers: $state.hosts[] | select(.lacks_timers) | extra_script("before/install-timer.sh"; "install-timer");

      # ---- The conditions of the other actions.
        def is_waiting_for_voters: $state | .cluster.absent_voters != [] and .machine.credentials == "intact"
          and (.machine.needs_new_cluster or $run.has_requests or $options["--reattach"] or any(.hosts[]; .decision) | not);
        def has_nothing_to_show: $is_status and ($state | is_healthy_without_recovery)
          and ($run.has_requests or $options["--from"] | not);
        # Like the recovery host, this host verifies in every run, unless a host has failed since the recovery.
        def must_verify_here: ($run.has_verified_here | not) and ($state.host | IN(if $is_status then unreported_databases
          else $state | select(.incident.stage == "checked" or (.incident.is_verified and all(.hosts[]; .is_down | not)))
            | list_remote_databases end | .hosts[]));
        def can_set_up: $this_host.lacks_timers and ($run.has_tried_set_up | not);
        def is_cluster_unreadable: $state.cluster.api != "up" or $state.databases.unrestored == null;

      # ---- The kinds of row. Each does nothing once an action has been chosen.
        def unless_chosen(choice): if .action then . else choice end;
        def stage($stage): unless_chosen(.stage = $stage);
        def choose($action; condition): unless_chosen(if condition then .action = $action else . end);
        def send($action; script): unless_chosen(. + ([script | {$action, script: .}][0]));
        def hand_over(script): send("hand-over"; script);
        # Runs this host'\''s first script that has one of these roles. Notes a script that is pending on another host.
        def run(roles; order): reduce ([$scripts[] | select((.role | IN(roles)) and is_due)] | sort_by(order)[]) as $script (.;
          if .action or .is_blocked then .
          elif $script | is_here and (lacks_confirmation | not) then .position = $script.index + 1
            | if $script | is_finished_phase then .skipped += [$script.path] else . + {action: "run", $script} end
          elif $script.is_pending | not then .
          elif $script | is_passed_by_promote or (.role == "remove" and .target == $state.host) then
            . + {elsewhere: $script, is_blocked: true}
          else . + {elsewhere: (.elsewhere // $script), is_blocked: ($script | must_be_awaited)} end);
        def run(roles): run(roles; .index);

      # ---- The table. The first row that applies is chosen.
        {action: null, script: null, position: $run.position, skipped: [], elsewhere: null, is_blocked: false}
        | stage("failure") # etcd must not lack a voting member for as long as a database may take to repair
          | send("join-first"; select($run.failure == "databases") | next_server_replacement)
          | hand_over(select($run.failure == "promotion") | $scripts[] | select(is_due and .is_pending and is_passed_by_promote))
          | choose("stop"; $run.failure)
        | stage("outage")
          | hand_over(old_cluster_script)
          | choose("wait"; is_waiting_for_voters)
          | choose("idle"; has_nothing_to_show)
          | hand_over(removal_of_this_host)
        | stage("hosts") # every replacement joins before the databases are updated, so that each is updated only once
          | run("prepare", "restore", "rewrite", "start")
          | run("reattach", "client-restart"; by_outages_ended)
          | run("remove")
          | run("join")
          | choose("set-up"; can_set_up and ($is_recovery_host | not))
        | stage("clients")
          | run(entry_role, "client-clear", "client-join", "clients")
          | hand_over(next_client_replacement)
          | hand_over(quarantined_client)
        | stage("databases") # a real run retries the databases first, which --status does not
          | send("verify-here"; select(must_verify_here) | $state.host | remote_verification)
          | hand_over(select($is_status and $state.incident.stage == "checked") | next_server_replacement)
          | hand_over(unreported_databases.hosts[0] | remote_verification)
          | send("join-first"; select($run.has_left_databases and .elsewhere == null) | next_server_replacement)
          | run("re-add")
          | run("verify")
          | choose("set-up"; can_set_up and .elsewhere == null)
          | choose("inconclusive"; is_cluster_unreadable and .elsewhere == null)
        | stage("end")
          | hand_over(host_script_elsewhere)
          | choose("no-primary"; $state.databases.held != [] and .elsewhere == null and $run.postponed == null)
          | hand_over(select($state.incident.stage == "open") | .elsewhere | values)
          | choose("postponed"; $run.postponed)
          | hand_over(next_replacement)
          | hand_over(.elsewhere | values)
          | choose("other-databases"; $options["--database"])
          | choose("unrestored"; $state.databases.unrestored != [])
          | choose("not-set-up"; $this_host.lacks_timers)
          | hand_over(server_without_timers)
          | choose("finished"; true)

        # Only etcd says whether the operator has given up on another host, so without etcd nobody is sent there.
        | if $state.cluster.etcd == "unread" and (.action | IN("wait", "hand-over"))
            and (.script.host // "" | IN($state.host, $state.recovery_host) or $hosts[.].runs_old_cluster | not)
          then . + {action: "unread", script: null, stage: "outage"} else . end
        | .left = [(select(.action == "join-first") | "the databases need attention, as described above"),
          (select(.stage == "end" and .elsewhere == null) | "database \($state.databases.unrestored[]?) has not been restored"),
          (select(.stage == "end" or .action == "join-first" or [.stage, .action] == ["clients", "hand-over"])
            | "\($unreplaced[].id) has not been replaced")];

    next_step
    | [.action, ([.script | values | .path, .role, .host, .target] | join(" ")), .script.is_pending,
      .position, .is_blocked, (.skipped | join(" ")), .left]
    | map(tostring) | join(";")' "$@"
}

# ==== 6. Quorum =======================================================================================================

# == fencing.sh
# Has the operator confirm that the lost servers are off. To a probe, a network partition looks the same as a power cut.

# Asks the operator to confirm that each given server is off, by typing the server's name. Exits if the operator
# declines. Servers that share a zone are confirmed together, by typing the zone's name.
# Decides: whether a server counts as off.
confirm_fencing() {
  local servers="$1" retry="$2"
  local groups group name host machines verb pronoun question
  local -a questions
  warn 'if the unreachable servers are running behind a network partition, a recovery causes split brain'
  groups=$(group_hosts_by_zone "${servers}")
  mapfile -t questions <<<"${groups}"
  for group in "${questions[@]}"; do
    name="${group%% *}" machines='' verb='Is' pronoun='it'
    for host in ${group#* }; do
      if [[ -n "${machines}" ]]; then machines+=' and ' verb='Are' pronoun='them'; fi
      machines+="${host}${FORMER_ADDRESS_OF["${host}"]:+" at its former address, ${FORMER_ADDRESS_OF["${host}"]},"}"
    done
    question="${verb} ${machines} powered off or isolated, with nobody else recovering ${pronoun}? To confirm, type ${name}:"
    if ! ask_to_confirm "${name}" "${question}"$'\n'; then
      die 78 "${name} is not confirmed as fenced" "power ${pronoun} off or isolate ${pronoun}, then ${retry}"
    fi
  done
}

# ==== 21. The restore plan ============================================================================================
# Turns what check.sh has observed into the restore plan, which the operator confirms before phase 1. Bash only collects
# the facts. One jq program derives every decision from those facts, and from nothing else. Before each later phase,
# guards verify that the plan still fits.

# == plan-restore.jq

# Reads the facts that check.sh has collected, and prints the restore plan. derive_restore_plan adds its checksum.
# Decides: what phases 1 to 4 do.
jq_plan_restore() {
  jq '
    # Decides whether phase 3 keeps the primary of each database node with replicas, or holds all such nodes.
    #
    # The local etcd data may have missed a Patroni failover. Restoring it could then promote a former primary,
    # and discard newer commits. So the rule is `hold-all` by default. It is `keep-primaries` if nothing suggests
    # a missed failover, and a network partition is ruled out.
    # Only the operator can rule out a partition, because from this host it can look like a power failure.
    # Evidence of a missed failover overrides what the operator says.
    # Decides: whether a replica may be promoted without being compared.

    # Returns this host'\''s entry in the list of servers.
    def own: .host as $host | .servers[] | select(.id == $host);
    def other_servers: .host as $host | .servers[] | select(.id != $host);
    def has_flag($flag): any(.marks[]; . == $flag);
    def own_revision: own.revision // .data.fileRevision;
    # The other servers that are known to be up: their etcd runs, or this recovery has stopped it.
    def survivors: [other_servers | select(.state == "running" or has_flag("stopped")).id];
    def running_clients: [.clients[] | select(.state == "running").id];

    # Says which data is restored, such as "own" for this host'\''s etcd data. "freshest" means that the inventory
    # names a backup that seems newer than this host'\''s data. Phase 1 then compares the two, and uses the newer.
    def restore_source:
      if .source != "local" then .source
      elif .backup != null and .backup.revision > (own_revision // 0) then "freshest"
      else "own" end;

    # Returns the revision at which this host'\''s etcd lost its leader, provided that this etcd never went down.
    # Otherwise returns null, because it may have missed changes. The answer "no leader" proves that etcd stayed
    # up, because a member that restarts without quorum does not answer on its client port. Once phase 1 has
    # stopped etcd, the revision from the earlier attempt is returned, unless the data has since advanced.
    def leaderless_revision:
      .earlier.promotion.currentRevision as $earlier
      | if .source == "local" and (own | .reportsNoLeader and (has_flag("moved") | not)) then own.revision
        elif $earlier != null and (.source == "restored" or (own_revision | . != null and . <= $earlier)) then $earlier
        else null end;

    def could_absent_servers_elect_leader:
      (if own.voters == [] then [.servers[].id] else own.voters end) as $voters
      | ($voters - [.host, (.servers[] | select(.state == "running").id)] | length) * 2 > ($voters | length);

    # Once a recovery has begun with --hold-promotions, later attempts at phase 1 keep that option.
    def is_hold_requested:
      .options["--hold-promotions"] or (.earlier.wasHoldRequested and .progress.state != "none");

    # The reason why the restored etcd data may have missed a Patroni failover, or null if there is none.
    def reason_to_hold:
      leaderless_revision as $revision
      | if restore_source | IN("backup", "freshest") then "backup"
        elif is_hold_requested then "requested"
        elif $revision == null and own.reportsNoLeader and own.revision == null then "unread"
        elif $revision == null then "restarted"
        elif .leaderSeenAt != null and $revision <= .leaderSeenAt then "leader-seen"
        elif could_absent_servers_elect_leader and .options["--no-partition"] == null then "partition"
        else null end;

    # Returns the promotion rule. `hold-all` holds every node with replicas. `keep-primaries` has two lists:
    #   runningHosts   a primary on one of these hosts stays the primary
    #   lostHosts      the instances on these hosts are quarantined, or their nodes are held
    # With `mayFailOver`, a replica that has caught up is promoted without waiting for the lost hosts. That takes
    # --no-partition even if the absent servers were too few to elect a leader, because a lost primary may still
    # have acknowledged commits that it never sent.
    # A client host that does not answer counts as lost. It needs no fencing, because without etcd, Patroni
    # demotes any primary that has replicas. If only its Control Plane is down, a client host is in neither
    # list: it is not lost, but it may have rebooted.
    def promotion:
      reason_to_hold as $reason
      | {$reason, mayFailOver: ($reason == null and .options["--no-partition"] != null)}
      + if $reason != null then {rule: "hold-all", currentRevision: null, runningHosts: [], lostHosts: []}
        else {rule: "keep-primaries", currentRevision: leaderless_revision,
          runningHosts: ([.host] + survivors + running_clients),
          lostHosts: ([other_servers.id] - survivors + [.clients[] | select(.state == "silent").id])} end;
    # The part of a restore plan that depends on what happens to the Swarm.

    # Whether phase 1 restarts this host'\''s database containers, as forcing or replacing the Swarm cluster does.
    def restarts_instances: .orchestrator.action | IN("force", "replace");
    # Whether the Swarm is kept as it is, so that no database container restarts.
    def keeps_instances_running: .orchestrator.action == "keep";
    # The effect that the restore plan lists for a surviving client host.
    def client_restart_kind: "restarts-in-phase-4";

    # Returns {STEP: whether to run it} for the steps of a restore that are specific to Swarm.
    def orchestrator_steps:
      .orchestrator.action as $action
      | {"stage-data": (.source != "restored"),
        "keep-swarm": ($action == "keep"),
        "force-new-cluster": ($action == "force"),
        "leave-swarm": ($action == "replace"),
        "create-swarm": ($action | IN("replace", "create"))};

    # Describes to the operator what the restore will do to the Swarm.
    def orchestrator_effects:
      .host as $host | .orchestrator.action as $action
      | {subject: "Swarm"} + if $action == "force" then
          {kind: "is-forced", $host, text: "needs --force-new-cluster, which restarts every container on \($host)"},
          {kind: "restarts-workers", text: "also restarts the containers of any worker that takes over 30 s to reconnect"}
        elif $action == "keep" then {kind: "has-leader", text: "has a leader, so no database container restarts"}
        else {kind: "is-created", $host,
          text: "is created anew on \($host). Every other host has to join it, which restarts its containers"} end;

    def irreversible_orchestrator_effects:
      select(restarts_instances) | {kind: "restarts-containers", text: "every container on \(.host) restarts"};
    # Lists the effects of a restore plan on the etcd data, each host and each database node. An effect has a subject
    # (what it affects), a kind, and further fields that depend on the kind.
    # Predicts for each database node whether it will keep its primary, get a new one, or stay read-only. The
    # prediction is not binding. Phase 3 later applies the same rule to decide which nodes to hold, and
    # decide-hold.jq chooses the instance to promote.
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    # Reads a database node, and prints what the restore will do to it, as an effect for the restore plan.
    def forecast_node($facts; $promotion; $running; $destroyed):
      . as {$scope, $leader, $isPaused} | .instances
      | map(.host) as $hosts | ($hosts - $running) as $down | ($hosts - $down) as $up | ($down - $destroyed) as $awaited
      | (map(select(.id == $leader))[0].host) as $primary
      | ($facts | restarts_instances) as $restarts
      | def keep($host): {kind: "keeps-primary", $host, restarting: [$up[] | select($restarts and . == $facts.host)]};
        def promote($kind): {$kind, hosts: $up, without: ($down | unique_names)};
      {subject: $scope} + if $up == [] and $awaited == [] then {kind: "is-lost", hosts: ($down | unique_names)}
        elif $up == [] then {kind: "waits", hosts: ($awaited | unique_names)}
        elif length == 1 then keep($up[0])
        elif $promotion.rule == "keep-primaries" and IN($primary; $up[]) then keep($primary)
        elif $isPaused then {kind: "is-paused"}
        elif $awaited == [] then promote("is-promoted")
        elif $awaited - $promotion.lostHosts == [] then
          if $promotion.mayFailOver and $leader != "plan-recovery-hold" then promote("is-promoted-if-caught-up")
          else {kind: "is-held", hosts: ($awaited | unique_names)} end
        # All the hosts that the node waits for are client hosts. Their Postgres may still be running, because a
        # loss of quorum is enough to make their Control Plane exit.
        elif $awaited - [$facts.servers[].id] == $awaited then
          {kind: "is-promoted-if-running", hosts: ($awaited | unique_names)}
        else {kind: "is-held", hosts: ($awaited | unique_names)} end;

    # Says which data etcd is restored from, and whether that sets newer data on this host aside.
    def data_effects:
      restore_source as $source | own_revision as $revision
      | ({subject: "etcd"}
        + if $source == "restored" then {kind: "already-restored"} + (.earlier.restored | {file: .source, revision})
          elif $source != "own" then {kind: "from-\($source)"} + (.backup | {file, revision})
          elif $revision != null then {kind: "from-own-data", $revision}
          elif own.state == "running" then {kind: "from-unread-data"}
          else {kind: "from-doubtful-data"} end),
      (select($source == "backup" and ($revision // 0) > .backup.revision)
        | {subject: .host, kind: "has-newer-data", $revision});

    # Says how old the restored etcd data is.
    def age_effect:
      (if restore_source | IN("backup", "freshest") then .backup.created else .databases.writtenAt end) as $written
      | {subject: "etcd", kind: "data-age", seconds: (if $written == null then null else .time - $written end)};

    # Says what the restore will do to each database node.
    def node_effects($promotion; $destroyed):
      . as $facts
      | (survivors + running_clients + [select(.data.isNewMachine | not).host]) as $running
      | if .databases == null then {subject: "databases", kind: ("are-unknown", "may-be-promoted")}
        else .databases.nodes[] | forecast_node($facts; $promotion; $running; $destroyed) end;

    # Lists all effects of the restore: on the etcd data, the other servers, the nodes and the client hosts.
    def effects($promotion):
      (.destroyedHosts + (.decisions | keys)) as $destroyed | survivors as $survivors
      | data_effects,
        (other_servers.id as $id | {subject: $id, kind: (if IN($id; $survivors[]) then "rejoins-later"
          elif IN($id; $destroyed[]) then "server-is-lost" else "stays-off" end)}),
        age_effect, node_effects($promotion; $destroyed), orchestrator_effects,
        (.clients[].id as $id | {subject: $id, kind: (if IN($id; $destroyed[]) then "client-is-lost"
          else client_restart_kind end)});
    # Turns each effect of a restore plan into a sentence for the operator. No code depends on the wording.
    def names: join(", ");
    def format_age: if . == null or . < 0 then "unknown" else "\(. / 3600 | floor) h \(. / 60 % 60) min" end;
    # Describes where a database node gets its new primary, and whose commits that primary may lack.
    def describe_promotion($condition):
      "gets a primary on \(.hosts | join(" or "))\($condition)"
      + if .without == [] then "" else ", without the commits that only \(.without | names) has" end;

    def describe_effect:
      if .kind == "already-restored" then "starts from revision \(.revision), already restored from \(.file)"
      elif .kind == "from-own-data" then "is restored from this host'\''s own data, at revision \(.revision)"
      elif .kind == "from-unread-data" then "is restored from this host'\''s own data, whose revision could not be read from the running member"
      elif .kind == "from-doubtful-data" then "may have DAMAGED data on this host. That data is used only if a copy of it passes the checks"
      elif .kind == "from-backup" then "is restored from \(.file), at revision \(.revision). Later changes are lost"
      elif .kind == "from-freshest" then "is restored from \(.file), at revision \(.revision), unless this host'\''s own data proves to be as new"
      elif .kind == "has-newer-data" then "has NEWER data of its own, at revision \(.revision), which is set aside"
      elif .kind == "data-age" then "age of that data: \(.seconds | format_age)"
      elif .kind == "rejoins-later" then "is up. Its API stays down until it rejoins, which is a later step"
      elif .kind == "server-is-lost" then "must stay off. Any change that only its etcd has is lost. Removing it is a later decision"
      elif .kind == "stays-off" then "must stay off for now. Any change that only its etcd has is lost"
      elif .kind == "client-is-lost" then "must stay off. Removing it is a later decision"
      elif .kind == "restarts-in-phase-4" then "needs a restart of its Control Plane, which phase 4 does"
      elif .kind == "restarts-later" then "needs a restart of its Control Plane, which is a later step"
      elif .kind == "are-unknown" then "are not known until etcd is back. No node is dropped"
      elif .kind == "may-be-promoted" then "may get a replica promoted, without the commits that only a lost primary has"
      elif .kind == "keeps-primary" then "keeps its primary on \(.host)"
        + if .restarting == [] then ""
          elif .restarting[0] == .host then ", which restarts, and is down until etcd is back"
          else ". Its replica on \(.restarting[0]) restarts" end
      elif .kind == "is-lost" then "is down with \(.hosts | names). It is not dropped yet"
      elif .kind == "waits" then "is down, and waits for \(.hosts | names)"
      elif .kind == "is-paused" then "is read-only, because its Patroni is paused"
      elif .kind == "is-promoted" then describe_promotion("")
      elif .kind == "is-promoted-if-caught-up" then describe_promotion(" if that replica has caught up")
      elif .kind == "is-promoted-if-running" then "gets a primary if Postgres is running on \(.hosts | names), and is otherwise read-only"
      elif .kind == "is-held" then "is read-only until it can be compared with \(.hosts | names)"
      else error("unknown effect \(.kind)") end;

    # Lists the servers that the operator must confirm as powered off or isolated. Leaves out a server if this
    # recovery has stopped its Control Plane. Such a server is harmless, and powering it off would take its
    # databases down.
    def servers_to_fence:
      .host as $host
      | def is_unaccounted_for: .id != $host and .state == "unreachable" and (has_flag("stopped") | not);
      [.servers[] | select(has_flag("moving") or is_unaccounted_for).id]
      + if .source == "backup" then .backup.voters - [.servers[].id] else [] end;

    # Whether phase 3 has to invalidate the etcd auth tokens from before the restore. That forces any instance
    # or client host that has kept running to log in to etcd again.
    def must_invalidate_tokens:
      .tokenWindow == "always" or (.tokenWindow == "if-needed"
        and (.clients != [] or survivors != [] or keeps_instances_running or .earlier.invalidatesTokens));

    # Whether phase 3 has to run again. It must if an earlier attempt kept the existing primaries, and the
    # restore plan now decides differently. The primaries that were kept may be outdated.
    def must_repeat_phase_3($promotion):
      .earlier.promotion | .rule == "keep-primaries" and del(.currentRevision) != ($promotion | del(.currentRevision));

    # Lists the names of the steps that phases 1 to 4 will run, in order.
    def steps($promotion):
      restore_source as $source | (own | has_flag("moved")) as $has_moved
      | {"save-snapshot": ($source | IN("own", "freshest")),
        "take-backup": ($source | IN("backup", "freshest")),
        "repeat-phase-3": must_repeat_phase_3($promotion)}
      + orchestrator_steps
      + {"stop-service": true,
        "set-address": $has_moved,
        "install-credentials": .backup.hasCredentials,
        "swap-data": true,
        "hold-promotions": true,
        "move-instances": $has_moved,
        "invalidate-tokens": must_invalidate_tokens,
        "start-service": true}
      | [to_entries[] | select(.value).key];

    # Whether an effect in the restore plan may promote a replica.
    def is_promotion:
      .kind | IN("may-be-promoted", "is-promoted", "is-promoted-if-caught-up", "is-promoted-if-running");

    promotion as $promotion | [effects($promotion)] as $effects
    | {format: "restore-plan/1", source: restore_source, $promotion, fence: servers_to_fence, survivors: survivors,
      steps: steps($promotion),
      effects: ($effects | map(.text = (.text // describe_effect))),
      irreversible: [irreversible_orchestrator_effects,
        {kind: "accepts-writes", text: "the restored cluster accepts writes, which a rollback would lose"},
        (select(any($effects[]; is_promotion)) | {kind: "promotes", text: "promoting a replica"})],
      # Ask the operator about a network partition only if some database node may have replicas.
      asksAboutPartition: ($promotion.reason == "partition"
        and (.databases == null or any(.databases.nodes[]; .instances | length > 1))),
      facts: .}' "$@"
}

# ==== 5. State ========================================================================================================

# == restore-plan.sh
# The restore plan lists everything that phases 1 to 4 will do. check.sh writes it, and phase 1 stores it in RUN_DIR.

# Copies a restore plan to the file that --save-plan names.
# Trusted: it writes only the file that the operator has named.
save_restore_plan() {
  local plan="$1"
  cat -- "${plan}" >"${OPTIONS['--save-plan']}"
}

# ==== 1. Base =========================================================================================================

# == data-directory.sh

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
# Changes for its caller: writes the given file.
write_file() {
  local path="$1"
  cat >"${path}.new"
  flush_to_disk "${path}.new"
  mv -T -- "${path}.new" "${path}"
  flush_to_disk "${path%/*}"
}

# ==== 5. State ========================================================================================================

# == incident.sh
# The etcd key plan-recovery/incident tells every host how far the recovery has come. It has one of these values:
#   open HOST=ACTION...               the hosts have not been verified since the restore or the last removal. ACTION is
#                                     the operator's decision to replace or retire that host: see decisions.sh
#   checked                           the hosts have passed verification, but the databases have not yet
#   verified HOST... repair:DATABASE  verification has finished with these hosts in the cluster. Each database that is
#                                     listed with `repair:` needs a repair, or has a risk that nobody has accepted

save_recovery_status_to_etcd() {
  local record="$1"
  # Change: etcdctl put plan-recovery/incident ...
  run etcdctl_timed put plan-recovery/incident "${record}"
}

# #### Rarer core ######################################################################################################

# ==== 12. Promotion ===================================================================================================
# A restored etcd may name a primary that has since been replaced by a failover. So a node whose primary is in doubt is
# held: none of its instances is promoted until queries on Postgres itself have shown which one has the most commits.
#
# State in plan-recovery/, on disk or in etcd: holds

# == doubt.sh
# Makes a recovery more cautious when evidence arrives after phase 3 has decided which nodes to hold.
#
# Problem: the old cluster may run again at any time, and a replica may take over there. The operator then powers its
# servers off, and no later probe sees it. The operator may also withdraw --no-partition.
# Rule: until phase 4 has announced the recovery, every node with replicas is held after all. From then on, a node keeps
# its primary, but a node that is still held waits for all of its instances.
# Reason: after the announcement, applications have written to the primaries, so a hold would only add an outage. The
# instances on lost hosts are quarantined, which keeps their commits.

# Clears every hold's list of fenced hosts, so that each promotion waits for the instances on those hosts after all.
make_holds_wait_for_fenced_hosts() {
  local scopes scope
  scopes=$(get_keys_below plan-recovery/holds/ | jq -r 'to_entries[] | select(.value.fenced[0]).key')
  for scope in ${scopes}; do
    # Change: etcdctl put plan-recovery/holds/<node> ... (the node waits for its fenced hosts after all)
    run etcdctl_timed put "plan-recovery/holds/${scope}" '{"fenced":[]}'
  done
}

# #### Read-only #######################################################################################################

# ==== 1. Base =========================================================================================================

# == child-scripts.sh
# Some jobs, such as promotion and row repair, are scripts of their own, which other scripts start as one of their steps.

# Succeeds if a script exists, and has its last line. An empty script cannot notice that itself, and exits with 0.
is_complete_script() { [[ -f "$1" ]] && has_match -xF 'main "$@"' -- "$1"; }

# == data-directory.sh

# Succeeds if any of the paths exists. An argument may be a glob pattern that has matched no file.
has_any_file() {
  local path
  for path in "$@"; do
    if [[ -e "${path}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a Control Plane has written its generated.config.json into a data directory. A file with only {} does not
# count: the scripts write that placeholder when they reset a host for a new join.
has_generated_config() {
  local directory="$1"
  local file="${directory}/generated.config.json"
  [[ -e "${file}" ]] && ! has_match -axF '{}' -- "${file}"
}

# == events.sh
# Records what a script does as events, from which `plan record` builds the post-mortem.
#
# Problem: the wording of messages changes between releases, and a power cut can lose the end of a log.
# Rule: an event is a line of JSON in the log, with fixed names. It is on disk before the script goes on, and syslog
# gets its safe fields. A failure to record an event never stops a script, because a rollback must work on a full disk.

# Records an event of the given kind. Each further argument is NAME=VALUE.
record_event() {
  local kind="$1" fields=("${@:2}")
  local event
  event=$(format_json_object event="${kind}" "${fields[@]}") || return 0
  record_events "${event}"
}

# Writes events, one line of JSON each, to the log and to syslog. Until the preflight checks have passed, events are
# only queued in memory (EVENT_QUEUE). So nothing is recorded by a dry run, or by a run that fails those checks.
record_events() {
  local events="$1"
  local event fields safe='event|recovery|user|login|title|status|changes|checksum|rule|steps|subject|effect|hosts?|database|nodes?|instance|without|tables|state|commits'
  if [[ -n "${EVENT_QUEUE:-}" ]]; then
    printf '%s\n' "${events}" >>"${EVENT_QUEUE}" || true
    return 0
  fi
  # Put a colon after the script's name. That tells events apart from ordinary log messages that contain JSON.
  while IFS= read -r event; do LOG_NAME="${LOG_NAME}:" log "${event}"; done <<<"${events}" || true
  flush_to_disk "${LOG_FILE}" || true
  # Syslog has more readers than our log, so it gets only the fields that hold names, codes, numbers or a step's title.
  # Other text may quote a row or a secret. grep prints one field per line, and cannot match a value's escaped quotes.
  fields=$(grep -oE '[{,]"('"${safe}"')":"([^"\]|\\.)*"' <<<"${events}") || return 0
  fields="${fields//$'\n',/,}"
  with_timeout 2 logger --tag plan-recovery --size 8192 <<<"${LOG_NAME} ${fields//$'\n'/\}$'\n'${LOG_NAME} }}" || true
} 2>/dev/null

# == failures.sh
# Error handling. A failed query must never be mistaken for the answer "no". After such a failure, a function that
# prints a value returns an error, and a yes/no function aborts the script. Any function that is called from a
# condition must check the status of every command itself, because bash disables `set -e` there.

# Ends the script after a failed command, as `set -e` would. A subshell exits silently: the main shell prints the error.
abort() {
  local status="$?"
  if ((status == 0)); then status=1; fi
  if ((BASHPID != ${JOB_PID:-$$})); then exit "${status}"; fi
  exit_after_failed_query "${status}" "${BASH_LINENO[0]}"
}

# Succeeds if an exit status is one that `die` uses (64 to 78), which means that the error has already been printed.
is_die_exit_status() {
  local status="$1"
  ((status >= 64 && status <= 78))
}

# Exits after a query has failed. The error names the function that has asked, and the step that is unfinished.
exit_after_failed_query() {
  local status="$1" line="$2"
  local cause="status ${status}" caller="${FUNCNAME[2]}" option=''
  local -a etcd_failure=()
  if is_die_exit_status "${status}"; then exit "${status}"; fi
  if is_one_of "${caller}" 'is_true' 'has_match' 'is_successful'; then caller="${FUNCNAME[3]}" line="${BASH_LINENO[2]}"; fi
  if [[ -n "${SCRATCH:-}" && -e "${SCRATCH}/failed-etcd-request" ]]; then
    mapfile -t etcd_failure <"${SCRATCH}/failed-etcd-request"
  fi
  if is_listed "${line}" "${etcd_failure[0]:-}"; then
    die_timed_out "etcdctl ${etcd_failure[1]} failed" 'wait a minute, then run this script again'
  fi
  if ((status > 128)); then cause="killed by signal $((status - 128))"; fi
  if ((status == 124)); then cause='timed out' option=" with --wait-factor $((4 * ${WAIT_FACTOR:-1}))"; fi
  add_to_summary unread text="${caller}"
  die 1 "could not read an answer for ${caller} (line ${line}, ${cause})" \
    "run this script again${option}, to finish what is left: ${CURRENT_STEP:-the preflight checks and all steps}"
}

# Installs the error traps in a script that lacks the shared `main` function, such as triage.sh. The exit trap turns
# status 70 into 1. `die` uses 70 in place of 1, to tell a parent shell that the error has already been printed.
install_error_traps() {
  set -E
  shopt -s inherit_errexit
  trap 'abort' ERR
  trap 'if (($? == 70)); then exit 1; fi' EXIT
}

# Runs jq with these arguments, and succeeds unless the result is false or null. Aborts if jq fails or prints nothing.
is_true() {
  local answer
  answer=$(jq -c "$@") && [[ -n "${answer}" ]] || abort
  [[ "${answer}" != 'false' && "${answer}" != 'null' ]]
}

# Runs grep with these arguments, and succeeds if a line matches. Aborts if grep itself fails.
has_match() {
  grep -q "$@" && return 0
  has_exit_status 1 || abort
  return 1
}

# Succeeds if the last command exited with the given status. Otherwise returns that command's status.
has_exit_status() {
  local actual="$?" expected="$1"
  ((actual == expected)) || return "${actual}"
}

# Tells a program's answer (even "not found") from a malfunction, and succeeds for an answer. The regex `no` matches the
# failures that are answers. It is tested on the exit status, a space and the lower-case output. A system error, such as
# a full disk, is always a malfunction, even if `no` matches too: programs then often blame their input as well.
has_valid_answer() {
  local no="$1" status="$2" output="$3"
  if ((status == 0)); then return 0; fi
  if ((status > 128)) || is_out_of_resources_error "${output}" || is_permission_or_io_error "${output}"; then
    return 1
  fi
  [[ "${status} ${output,,}" =~ ${no} ]]
}

is_out_of_resources_error() {
  local output="$1"
  local memory='cannot allocate memory|out of memory|memory exhausted|malloc failure|failed to reserve'
  local disk='no space left|disk quota exceeded|read-only file system|file too large'
  local descriptors='too many open files|file descriptor limit'
  [[ "${output,,}" =~ ${memory}|${disk}|${descriptors} ]]
}

is_permission_or_io_error() {
  local output="$1"
  local pattern='permission denied|operation not permitted|input/output error|stale file handle'
  [[ "${output,,}" =~ ${pattern} ]]
}

# Reports a program's unexpected failure, and exits. If the program was killed, timed out or printed nothing, this only
# returns the program's status. Partial output is never shown, because it may contain secrets.
report_program_failure() {
  local command="$1" status="$2" output="$3"
  if ((status > 128 || status == 124)) || [[ -z "${output}" ]]; then return "${status}"; fi
  if is_out_of_resources_error "${output}"; then
    die 75 "this machine lacks memory or another resource, so ${command} failed: ${output:0:500}" \
      'check free -m, df and ulimit -a, then run this script again'
  fi
  die 1 "${command} failed: ${output:0:500} (status ${status})" 'correct the cause, then run this script again'
}

# Exits with an error if a program has malfunctioned. A failure that is just an answer, such as "not found", is ignored.
# The regex `no` matches such failures: see has_valid_answer.
report_if_malfunction() {
  local no="$1" command="$2" status="$3" output="$4"
  has_valid_answer "${no}" "${status}" "${output}" || report_program_failure "${command}" "${status}" "${output}"
}

# Runs a command as a yes/no check, and returns 0 for yes and 1 for no. The first argument is a regular expression for
# the failures that mean no, such as "1 .*not found" (status, then output). Any other failure ends the script.
is_successful() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || abort
  ((status == 0))
}

# Runs a command and prints its output. Tolerates the failures that match the regex `no`, such as "1 .*not found".
get_output_allowing_failure() {
  local no="$1" command=("${@:2}")
  local output status=0
  output=$("${command[@]}" 2>&1) || status=$?
  report_if_malfunction "${no}" "${command[*]}" "${status}" "${output}" || return
  printf '%s\n' "${output}"
}

# Locks a file descriptor. Fails if another process still has the lock after the given number of seconds.
take_lock() {
  local seconds=$(($1 * ${WAIT_FACTOR:-1})) descriptor="$2"
  flock --timeout "${seconds}" --conflict-exit-code 3 "${descriptor}" && return 0
  has_exit_status 3 || abort
  return 1
}

# == file-checks.sh
# Checks files with programs such as openssl, and tells a bad file apart from a malfunction of the program.

# Succeeds if a directory's files match the checksums on standard input. Further arguments are passed to sha256sum.
has_matching_checksums() {
  is_successful '^1 .*(did not match|properly formatted|no such file|is a directory|no file was verified)' verify_directory_checksums "$@"
}

# Runs sha256sum --check in a directory. Hides the file names, because a word in a name could look like an error.
verify_directory_checksums() (
  local directory="$1"
  cd -- "${directory}" && sha256sum --check --strict "${@:2}" >/dev/null
)

# == files.sh
# Reads the attributes of files, and flushes them to disk, without touching any other file system.
#
# Problem: the outage may have made a network share unreachable, and every access to that share then blocks. In uutils
# (the Rust coreutils), `df`, `sync FILE` and older versions of `stat FILE` access every mounted file system.
# Rule: the scripts use these functions in place of those three commands.

# Prints attributes of a file, in a format of find -printf. Follows symbolic links.
get_file_attributes() {
  local format="$1" files=("${@:2}")
  find -L "${files[@]}" -maxdepth 0 -printf "${format}\n"
}

# Prints the Unix time at which a file was last modified.
get_modification_time() { get_file_attributes %Ts "$1"; }

# Flushes the contents of files, or the entries of directories, so that they survive a power cut.
flush_to_disk() { with_timeout 600 sync --data -- "$@"; }

# == heartbeat.sh
# Prints "Still working" whenever a script has printed nothing for a while, so that it does not appear to hang.

# Tells the process that prints "Still working" that the script has printed something, or is at a prompt.
notify_heartbeat() {
  local event="$1"
  if [[ -n "${PLAN_HEARTBEAT_FD:-}" ]]; then echo "${event}" >&"${PLAN_HEARTBEAT_FD}" || true; fi
} 2>/dev/null

# == json.sh

# Prints a line of JSON: an object with a string for each argument, which has the form NAME=VALUE. The JSON is built by
# hand, because starting jq would take longer than writing that line to disk.
format_json_object() {
  local field value json=''
  for field in "$@"; do
    value="${field#*=}"
    value="${value//\\/\\\\}"
    value="${value//\"/\\\"}"
    json+=",\"${field%%=*}\":\"${value//[[:cntrl:]]/ }\""
  done
  printf '{%s}\n' "${json#,}"
}

# == lists.sh

# Succeeds if the first argument equals one of the others.
is_one_of() {
  local wanted="$1"
  local candidate
  for candidate in "${@:2}"; do
    if [[ "${candidate}" == "${wanted}" ]]; then return 0; fi
  done
  return 1
}

# Succeeds if an item is in a list. The list's items are separated by commas or white space.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# Succeeds if two lists have the same items, in any order.
has_same_items() {
  local first="$1" second="$2"
  local item
  local -a items
  read -ra items <<<"${first//,/ } ${second//,/ }"
  for item in "${items[@]}"; do
    if ! is_listed "${item}" "${first}" || ! is_listed "${item}" "${second}"; then return 1; fi
  done
}

# Calls a function for each item of a list, in parallel, and prints the outputs in the order of the list. The calls run
# as the stages of one pipeline. Fails if any call fails.
query_each_in_parallel() {
  local list="$1" ask=("${@:2}")
  local item others answer status=0
  read -r item others <<<"${list//$'\n'/ }"
  if [[ -z "${item}" ]]; then return 0; fi
  query_each_in_parallel "${others}" "${ask[@]}" | {
    answer=$("${ask[@]}" "${item}" </dev/null) || status=$?
    if ((status == 0)) && [[ -n "${answer}" ]]; then printf '%s\n' "${answer}"; fi
    cat && exit "${status}"
  }
}

# == network.sh

# Prints the IP addresses of a host name or address. Prints nothing if the name is unknown, or if no name server
# answers. Before testing whether a host is up, use look_up_host instead, which exits if no name server answers.
get_ip_addresses() {
  local address="$1"
  local entries not_found=2 timed_out=124
  if ! is_host_name "${address}"; then
    printf '%s\n' "${address}"
  elif entries=$(run_with_short_dns_timeout getent ahosts "${address}"); then
    awk '!seen[$1]++ { print $1 }' <<<"${entries}"
  else
    has_exit_status "${not_found}" || has_exit_status "${timed_out}"
  fi
}

# Prints the IP addresses of a host. Exits if no name server answers, because the host would wrongly appear to be down.
look_up_host() {
  local address="$1"
  local ip_addresses
  ip_addresses=$(get_ip_addresses "${address}") || return
  if [[ -z "${ip_addresses}" ]] && is_host_name "${address}" && ! is_name_unknown "${address}"; then
    die_timed_out "could not look up ${address}, because no name server has answered" \
      'correct /etc/resolv.conf, or list the hosts of the cluster in /etc/hosts, then run this script again'
  fi
  printf '%s' "${ip_addresses}"
}

# Runs a program that looks up a host name. The outage may have taken down a name server too, so the resolver is told to
# try the next name server after 1 s instead of 5 s.
run_with_short_dns_timeout() {
  local seconds=$((${WAIT_FACTOR:-1} < 5 ? ${WAIT_FACTOR:-1} : 5))
  RES_OPTIONS="attempts:5 timeout:${seconds}" with_timeout 30 "$@"
}

# Succeeds if an address is a DNS name rather than an IP address.
is_host_name() {
  local address="$1"
  [[ ! "${address}" =~ ^[0-9.]*$|: ]]
}

# Succeeds if the resolver says that a host name does not exist. getent cannot tell an unknown name from a dead name
# server. So this tries to connect with bash instead, whose error message gives the reason.
is_name_unknown() {
  local name="$1"
  local error
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(run_with_short_dns_timeout bash -c '</dev/tcp/"$0"/"$1"' "${name}" 0 2>&1) || true
  [[ "${error}" =~ 'Name or service not known'|'No address associated' ]]
}

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_ip_version() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

# Succeeds if a host name or IP address belongs to one of this machine's network interfaces.
has_interface_with_address() {
  local address="$1"
  local ip_addresses ip_address route
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    route=$(get_route "${ip_address}") || abort
    if [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Prints the route to an IP address, or nothing if there is none. The kernel reports "no route" with several different
# errors: for a missing route, for each type of blocking route (such as blackhole), and for disabled IPv6.
get_route() {
  local ip_address="$1"
  local route status=0
  local none='Network is unreachable|No route to host|Invalid argument|Permission denied|not supported|prefix is expected'
  route=$(ip -o route get "${ip_address}" 2>&1) || status=$?
  if ((status == 0)); then
    printf '%s\n' "${route}"
  elif ((status > 2)) || [[ ! "${route}" =~ ${none} ]]; then
    report_program_failure "ip route get ${ip_address}" "${status}" "${route}"
  fi
}

# Prints a URL with its host replaced by the given address. The scheme and port stay the same.
get_url_with_address() {
  local url="$1" address="$2"
  if [[ "${address}" == *:* ]]; then address="[${address}]"; fi
  printf '%s\n' "${url%%://*}://${address}:${url##*:}"
}

# Opens a TCP connection to a URL or HOST:PORT, and prints `open`, `refused` or `silent` (no answer). The timeout does
# not include the name lookup.
probe_port() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  local ip_addresses ip_address state best='silent'
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  ip_addresses=$(look_up_host "${endpoint%:*}") || return
  for ip_address in ${ip_addresses}; do
    state=$(probe_ip_address "${ip_address}" "${endpoint##*:}" "${seconds}") || return
    if [[ "${state}" != 'silent' ]]; then best="${state}"; fi
    if [[ "${state}" == 'open' ]]; then break; fi
  done
  echo "${best}"
}

# Connects to a port, and prints `open`, `refused` or `silent` (no answer). If a fault on this machine prevents the
# attempt, fails instead of printing `silent`. Otherwise a server that has quorum could appear to be down.
probe_ip_address() {
  local ip_address="$1" port="$2" seconds="$3"
  local error status=0
  # shellcheck disable=SC2016  # expanded by the inner bash
  error=$(with_timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${ip_address}" "${port}" 2>&1) || status=$?
  if ((status == 0)); then
    echo open
  elif ((status == 1)) && [[ "${error}" == *'Connection refused'* ]]; then
    echo refused
  elif ((status == 124)) || { ((status == 1)) && is_unreachable_error "${ip_address}" "${error##*: }"; }; then
    echo silent
  else
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
}

# Succeeds if a connection error means that the address is unreachable. "Cannot assign requested address" counts only
# for IPv6, where it usually means that IPv6 is disabled here. For IPv4, it means that this machine has no free ports.
is_unreachable_error() {
  local address="$1" error="${2,,}"
  local network='unreachable|no route|is down|timed out|reset|protocol|not supported|invalid argument'
  local firewall='permission denied|not permitted'
  [[ "${error}" =~ ${network}|${firewall} ]] || [[ "${error}" == 'cannot assign '* && ! "${address}" =~ ^[0-9.]+$ ]]
}

# Succeeds if an endpoint accepts a connection. A failure never proves that a host is off.
is_listening() {
  local port
  port=$(probe_port "$@") || abort
  [[ "${port}" == 'open' ]]
}

# Succeeds if a machine accepts or refuses a connection. Even a refusal shows that the machine is up.
is_machine_answering() {
  local endpoint="$1"
  local port
  port=$(probe_port "${endpoint}" 1.3) || abort
  [[ "${port}" != 'silent' ]]
}

# Prints the endpoints that accept a connection, trying them in parallel. The first argument is the timeout in seconds.
get_listening_endpoints() { query_each_in_parallel "${*:2}" print_endpoint_if_listening "$1"; }

print_endpoint_if_listening() {
  local seconds="$1" endpoint="$2"
  if is_listening "${endpoint}" "${seconds}"; then printf '%s\n' "${endpoint}"; fi
}

# Calls curl without a proxy or configuration file. The last argument is the URL. A host name is looked up first, so that
# a slow name server does not use up the time for the request.
http_request() {
  local seconds="$1" first_option="$2" ca_file="${3:-}" url="${*: -1}"
  local name port ip_addresses factor="${WAIT_FACTOR:-1}"
  local -a resolved=()
  # A new machine has no CA file yet. Return curl's status 77 (cannot read the CA file) here, because recent versions of
  # curl would report a usage error instead.
  if [[ "${first_option}" == '--cacert' && ! -e "${ca_file}" ]]; then return 77; fi
  if [[ "${url}" =~ ^https?://([^/:]+):([0-9]+) ]]; then name="${BASH_REMATCH[1]}" port="${BASH_REMATCH[2]}"; fi
  if is_host_name "${name:-}"; then
    ip_addresses=$(look_up_host "${name}" | sed '/:/ s/.*/[&]/' | paste -sd ,) || return
    if [[ -n "${ip_addresses}" ]]; then resolved=(--resolve "${name}:${port}:${ip_addresses}"); fi
  fi
  with_timeout "$((seconds + 3))" curl -q -s --globoff --noproxy '*' --connect-timeout "$((3 * factor))" \
    --max-time "$((seconds * factor))" "${resolved[@]}" "${@:2}"
}

# Succeeds if the last curl command failed because of the server, the network or a certificate. That includes a local
# certificate that curl cannot read, which is common on a new machine or after a power cut, and must not stop the
# machine from joining the cluster. Fails for other local errors, such as a full disk: they say nothing about a server.
is_http_or_network_error() {
  local status="$?"
  case "${status}" in
    6 | 7 | 28 | 124) ;;                   # no such name, no connection, or a timeout
    8 | 16 | 18 | 22 | 52 | 55 | 56 | 92) ;; # an HTTP error, or a broken response
    35 | 51 | 60) ;;                       # a failed TLS handshake
    43 | 58 | 77) ;;                       # a key, certificate or CA file that curl cannot load
    *) return "${status}" ;;
  esac
}

# == options.sh

# Parses the command line into OPTIONS. OPTION_SYNTAX maps each valid flag to the name of its value, such as FILE.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option $1" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
  WAIT_FACTOR="${OPTIONS['--wait-factor']:-1}"
}

# Validates the value of a command-line option, and stores it in OPTIONS.
set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  local fix="use ${flag} ${placeholder}"
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "${fix}"; fi
  case "${placeholder}" in
    *FILE | DIRECTORY) # made absolute, because the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD%/}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    FACTOR) pattern='^[1-9][0-9]{0,3}$' fix="use ${flag} with a whole number from 1 to 9999" ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "${fix}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# Prints each flag in the arguments that is also on this script's command line, with its value. One word per line.
list_given_options() {
  local flag
  for flag in "$@"; do
    if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then continue; fi
    echo "${flag}"
    if [[ -n "${OPTION_SYNTAX["${flag}"]:-}" ]]; then echo "${OPTIONS["${flag}"]}"; fi
  done
}

# == output.sh

# Prints a message with the time. It goes to descriptor 3, so that $(...) never captures it. Write errors are ignored.
print_line() {
  local text="$1"
  if has_session_dropped; then return 0; fi
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
  notify_heartbeat output
} 2>/dev/null

# Writes a line to the log file only.
log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${LOG_NAME:-${SELF##*/}}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

# Prints a message for the operator, and logs it.
info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

# Logs a message. With --verbose, also prints it.
debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Prints a message only once per run of recover.sh, even if several of its scripts and dry runs report the same text.
inform_once() {
  local text="$1"
  if is_run_by_recover_sh && format_json_object kind=said text="${text}" | grep -qsxFf - /dev/fd/8; then
    debug "${text}"
  else
    info "${text}"
    add_to_summary said text="${text}"
  fi
}

warn() {
  local text="$1"
  inform_once "WARNING: ${text}"
}

# Warns about a task that the operator has to do later. If recover.sh runs this script, the warning appears in the
# summary that recover.sh prints at the end.
remind() {
  local text="$1"
  if is_run_by_recover_sh; then add_to_summary reminder text="${text}"; else warn "${text}"; fi
}

# Succeeds if recover.sh has started this script. recover.sh collects this script's reports on descriptor 8.
is_run_by_recover_sh() { [[ -n "${PLAN_GUIDED:-}" ]]; }

# Succeeds if this is a dry run for recover.sh --status, which prints any error itself, and needs no headings.
is_run_for_status() { [[ "${PLAN_GUIDED:-}" == 'brief-status' ]]; }

# Passes a report to recover.sh, as a line of JSON, for its prompts and its final summary. Each further argument is
# NAME=VALUE. Does nothing without recover.sh.
add_to_summary() {
  local kind="$1" fields=("${@:2}")
  if is_run_by_recover_sh; then format_json_object kind="${kind}" "${fields[@]}" >&8 || true; fi
} 2>/dev/null

# Succeeds if add_to_summary has been called with exactly these arguments, by any script of this run of recover.sh.
is_in_summary() {
  local kind="$1" fields=("${@:2}")
  local report
  report=$(format_json_object kind="${kind}" "${fields[@]}") || abort
  has_match -xF -- "${report}" /dev/fd/8
}

# Prints an error and its fix, then exits. Status 1 is replaced by 70, which tells a parent shell that the error has
# already been printed. The script's exit trap turns 70 back into 1.
die() {
  local status="$1" problem="$2" fix="$3"
  report_error "${problem}" "${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# Prints an error and its fix, and also saves them separately for recover.sh, the event log and triage.sh to read.
report_error() {
  local problem="${1//$'\n'/ }" fix="$2"
  if ! is_run_for_status; then
    info "ERROR: ${problem}"
    info "Fix: ${fix}"
  fi
  add_to_summary error text="${problem}" fix="${fix}"
  printf '%s\n' "${problem}" 2>/dev/null >>"${ERROR_FILE:-/dev/null}" || true
  printf '%s\n' "${fix}" 2>/dev/null >>"${FIX_FILE:-/dev/null}" || true
}

# == prompts.sh

# Reads a line that the operator types, with the arguments of `read`. Fails at end of input, or after an hour.
read_typed_line() {
  local question status=0
  # Lock a file during the prompt, so that other scripts can tell that this script is waiting for an answer.
  if [[ -n "${SHARED_SCRATCH:-}" ]]; then
    exec {question}>"${SHARED_SCRATCH}/question"
    echo "${BASHPID}" >&"${question}"
    take_lock 10 "${question}" || return
  fi
  notify_heartbeat "question ${BASHPID}"
  read -rt 3600 "$@" || status=$?
  notify_heartbeat output
  if [[ -n "${question:-}" ]]; then exec {question}>&-; fi
  return "${status}"
}

# Prompts the operator, and succeeds if the answer is the given word. On a terminal, asks until it is that word or "no".
ask_to_confirm() {
  local word="$1" prompt="$2"
  local typed
  printf '%s' "${prompt}" >&3
  while read_typed_line typed && [[ "${typed}" != "${word}" && -t 0 ]] && ! is_answer_no "${typed}"; do
    printf 'That is neither %s nor no.\n%s' "${word}" "${prompt}" >&3
  done
  [[ "${typed}" == "${word}" ]]
}

is_answer_no() {
  local typed="$1"
  is_one_of "${typed,,}" n no
}

# Prompts for a secret without echoing it, and prints the secret. The secret is the first pasted line that contains the
# second argument, such as SWMTKN-. Prints nothing if the operator types no.
ask_for_secret() {
  local request="$1" marker="$2"
  local line
  info "${request}:"
  while read_typed_line -s line && [[ "${line}" != *"${marker}"* ]] && ! is_answer_no "${line}"; do
    # A paste may have extra lines, such as a key file's comments or the text before a join command. Skip them quietly.
    if [[ ! -t 0 || "${line}" == '#'* ]] || read -rt 0; then continue; fi
    info "The pasted line does not contain ${marker}. Paste it again, or type no to stop:"
  done
  if [[ "${line}" == *"${marker}"* ]]; then printf '%s' "${line}"; fi
}

# == sudo.sh

# Copies a message from standard input. If the operator used sudo, puts sudo before each command that needs root, ready
# to paste. Error and progress lines stay unchanged, because the commands in them are not meant to be run.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |kill [0-9]|ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_command_pattern)" || return
  commands+='|chmod [0-7]|install -D |mv /|rm -r?f |tar -x|tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    # Temporarily replace the spaces in quoted paths, so that no part of a path is mistaken for a command.
    sed -E -e ':hide' -e "s|( '/[^' ]*) ([^']*')|\\1\\x01\\2|; t hide" \
      -e "/^(ERROR|Retrying|Waiting)/! s#(^|[ (\"])(sudo )?(${commands})#\\1sudo \\3#g" -e 's/\x01/ /g'
  fi
}

# == swarm/sudo.sh

# Prints a regex for the commands that manage services. Advice to the operator shows such commands with sudo.
get_service_command_pattern() {
  printf '%s\n' 'systemctl |docker (config|exec|info|kill|load|login|logs|network|node|pull|rmi|secret|service|stack|swarm|tag)\b'
}

# == terminal.sh
# Notices that the operator's SSH session has dropped.
#
# Problem: sudo runs a command on a terminal of its own, and copies the output to the operator's terminal. After the
# session has dropped, sudo-rs keeps its own terminal open, but stops reading it. A prompt then never sees end of file,
# and a script blocks forever once it has printed about 20 KB.
# Rule: once sudo has lost the operator's terminal, a script stops printing, and cancels any prompt. The log still gets
# every line.

# Exports sudo's PID as PLAN_TERMINAL_RELAY. Assumes that sudo is the nearest ancestor process with another terminal.
find_sudo_process() {
  local pid="$$" own_terminal='' parent terminal
  if [[ -n "${PLAN_TERMINAL_RELAY:-}" || ! -t 3 ]]; then return 0; fi
  while read_process_status "${pid}" parent terminal && ((terminal != 0)); do
    if ((terminal != ${own_terminal:=${terminal}})); then
      export PLAN_TERMINAL_RELAY="${pid}"
      return 0
    fi
    pid="${parent}"
  done
}

# Succeeds if the operator's SSH session has dropped. In that case, sudo has exited or has lost its terminal.
has_session_dropped() {
  local terminal
  if [[ -z "${PLAN_TERMINAL_RELAY:-}" ]]; then return 1; fi
  ! read_process_status "${PLAN_TERMINAL_RELAY}" _ terminal || ((terminal == 0))
}

# Reads a process's parent PID and terminal number (0 if it has no terminal) into the named variables. Fails if the
# process does not exist.
read_process_status() {
  local pid="$1" parent_variable="$2" terminal_variable="$3"
  local line
  read -r line <"/proc/${pid}/stat" && read -r _ "${parent_variable?}" _ _ "${terminal_variable?}" _ <<<"${line##*) }"
} 2>/dev/null

# == time.sh

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit in seconds, such as 1.3, and returns 124 if the limit is reached. No other function
# calls `timeout`. The program gets its own process group, so it survives the SIGHUP of a dropped SSH session. It runs
# in the background, because bash would delay the handling of Ctrl-C during a foreground command.
with_timeout() {
  local seconds="$1"
  local tenths started ended status=0
  if [[ "${seconds}" != *.* ]]; then seconds+='.0'; fi
  tenths=$((10#${seconds/./} * ${WAIT_FACTOR:-1}))
  read -r started _ </proc/uptime
  timeout -k 3 "$((tenths / 10)).$((tenths % 10))" "${@:2}" <&0 &
  # The exit trap does not stop a subshell's background jobs, so forward signals to the program here.
  if ((BASHPID != $$)); then trap stop_latest_job_and_exit INT TERM; fi
  wait "$!" || status=$?
  # Some versions of `timeout` report a timeout as 125 or 137. Those have other causes too, so check the elapsed time.
  if ((status == 125 || status == 137)); then
    read -r ended _ </proc/uptime
    if ((10#${ended/./} - 10#${started/./} >= tenths * 10)); then status=124; fi
  fi
  if is_die_exit_status "${status}"; then status=63; fi # statuses 64 to 78 are reserved for `die`
  return "${status}"
}

# Runs a query and prints its output. Retries once, so that a single timeout on a busy host does not end the script.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a command until its output matches the regular expression `expected`. Returns 1 when the time limit is
# reached. Leaves the last output in LAST_STATE, or "no answer" if the command failed or printed nothing.
poll_until() {
  local limit=$(($1 * ${WAIT_FACTOR:-1})) subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [silent]='no answer')
  started=$(get_uptime) || abort
  while true; do
    if ! LAST_STATE=$("${@:4}"); then LAST_STATE=''; elif [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; then return 0; fi
    LAST_STATE="${LAST_STATE:-no answer}"
    elapsed=$(($(get_uptime) - started)) || abort
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 12))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Exits with a timeout error whose likely cause is known. Suggests the given fix first, and a longer wait second.
die_timed_out() {
  local problem="$1" fix="$2"
  die 75 "${problem}" "${fix}. To wait longer, add --wait-factor $((4 * ${WAIT_FACTOR:-1}))"
}

# == tools.sh

# Exits if this machine does not allow the bundled tools to be executed.
require_executable_tools() {
  local directory="$1"
  local unusable name error status
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
  # Try to run each tool, because a security policy such as fapolicyd's can block even an executable file.
  for name in 'age' 'etcd' 'etcdctl' 'etcdutl' 'jq'; do
    if [[ ! -e "${directory}/${name}" ]]; then continue; fi
    status=0
    error=$(print_version "${directory}/${name}" 2>&1) || status=$?
    if ((status == 126)); then
      die 69 "cannot execute ${directory}/${name}: ${error}" \
        "allow the bundled tools in this host's execution policy (fapolicyd, SELinux), or remove the bundle's tools/ to use this host's tools"
    fi
  done
}

print_version() {
  local program="$1"
  if [[ "${program}" == *etcd[cu]tl ]]; then command "${program}" version; else command "${program}" --version; fi
}

# Exits unless the programs that the script calls are installed.
require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then
      die 69 "${name} is not installed" "install it in one of these directories: ${PATH}"
    fi
  done
}

# Exits if a standard program, such as flock or gzip, is BusyBox's version, which lacks options that the scripts use.
# This check runs first, because BusyBox's errors would otherwise look like a lock conflict or a damaged file.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at a different address from the one in the inventory. The variables that contain addresses are
# rewritten when a script starts, so all other functions, and the dry run's list of changes, use the current address.
#
# Sets: FORMER_ADDRESS_OF, SAVED_ADDRESS_CHANGES
# State in plan-recovery/, on disk or in etcd: addresses

# == new-addresses.sh
# A host has "moved" if its IP address differs from the inventory's. Each script begins by putting the new addresses
# into its address variables. The rest of the script can then ignore moves.
#
# A script learns of moves from --address, --moved, the API's list of hosts, and the file plan-recovery/addresses.
# Each script saves the known moves in that file, as lines of HOST FORMER_ADDRESS NEW_ADDRESS.

# Updates the address variables of hosts whose IP address has changed. Reads the file plan-recovery/addresses, and then
# the options --moved and --address, which override it. The file comes from the first given data directory that has it.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # Apply a saved move only if the inventory still has the old address. Otherwise the bundle is newer than the move.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then set_host_address "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that save address changes read it
  SAVED_ADDRESS_CHANGES=$(if has_any_address_changed; then list_address_changes; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_new_address "${move%%=*}" "${move#*=}"
    set_host_address "${move%%=*}" "${move#*=}"
  done
}

require_valid_new_address() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "to list the addresses of ${host}, run there: ip -o address"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory has a host name for ${host} (${known%% *}), not an IP address" \
      "make that name resolve to ${address}, and leave ${host} out of --address and --moved"
  elif ! is_same_ip_version "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Reject an address of another machine. Two hosts with the same old address run on one machine, so they may share the
  # new address too.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Replaces a host's address in every variable that contains it, and remembers the former address. Variables that this
# script does not define are skipped.
set_host_address() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST:-}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

# Updates the addresses of the other servers that have moved, using the API's list of hosts. For an unhealthy server,
# the API may still list the old address, so a move that is already known takes precedence.
detect_new_server_addresses() {
  local host_states="$1"
  local host state addresses known
  while read -r host state _ addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then set_host_address "${host}" "${addresses%% *}"; fi
  done <<<"${host_states}"
}

# Succeeds if a host reports only IP addresses, and none of them is in the list `known`. Fails for a host that uses a
# DNS name, because the name stays valid when the IP address changes.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_ip_version "${addresses%% *}" "${known%% *}"
}

has_any_address_changed() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

# Succeeds if a host's IP address differs from the inventory's.
has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Succeeds if this host's certificates and configuration may have an old IP address: the host has moved, or --address is
# given. --address counts even if it matches the inventory, because the inventory may be newer than those files.
has_own_address_changed() { has_moved "${HOST}" || [[ -n "${OPTIONS[--address]:-}" ]]; }

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host whose IP address differs from the one in the inventory.
list_address_changes() {
  local moved_host
  for moved_host in "${!FORMER_ADDRESS_OF[@]}"; do
    echo "${moved_host} ${FORMER_ADDRESS_OF["${moved_host}"]} ${ADDRESSES_OF["${moved_host}"]%% *}"
  done | sort
}

# == translation.sh
# Behind one-to-one NAT, a host's address is not on any of its network interfaces. To a script, that looks like the
# wrong machine, or like a changed address. So the operator lists such addresses in /etc/plan-nat-addresses.

list_nat_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || return; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address belongs to this machine, either on a network interface or through NAT.
is_own_address() {
  local address="$1"
  local translated ip_addresses ip_address
  if has_interface_with_address "${address}"; then return 0; fi
  translated=$(list_nat_addresses) || abort
  if [[ -z "${translated}" ]]; then return 1; fi
  ip_addresses=$(get_ip_addresses "${address}") || abort
  for ip_address in ${ip_addresses}; do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

# Prints advice for an operator whose machine is behind NAT: add its address to /etc/plan-nat-addresses.
print_nat_advice() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for reading and editing etcd data while the Control Plane is stopped or has no quorum.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: HOST_RECORDS, HOST_STATES, REGISTERED_HOSTS

# == api.sh

# Calls the Control Plane API. Takes a timeout in seconds, followed by curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Sends a GET request to the recovery host's API, and prints the response body. Fails on an HTTP error.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Sends a GET request to the API, and prints the response as filtered by a jq program. If jq fails or prints nothing,
# logs the reason and returns 22, which is curl's status for an HTTP error.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result status=0
  body=$(api_get "${path}") || return
  result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || status=$?
  if ! has_valid_answer '^[25] .*(jq: error \(at|parse error)|^1 .*(null|false)$|^4 $' "${status}" "${result}"; then
    if ((status > 128)); then return "${status}"; fi
    printf '%s\n' "${result}" >&2
    return 1
  fi
  if ((status != 0)) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 22
  fi
  printf '%s\n' "${result}"
}

# Prints the state of the API at a URL: serving, uninitialized (it belongs to no cluster yet), or silent (any other
# answer, or none). /v1/version is not used for this, because it answers even without data or quorum.
probe_api() {
  local url="$1" seconds="${2:-5}"
  local http_status
  http_status=$(api_request "${seconds}" -o /dev/null -w '%{http_code}' "${url}/v1/hosts") || is_http_or_network_error \
    || return
  case "${http_status}" in
    200) echo serving ;;
    409) echo uninitialized ;;
    *) echo silent ;;
  esac
}

# Reads the list of hosts from the API, or fails. Sets HOST_RECORDS (the list as JSON), REGISTERED_HOSTS (the host IDs)
# and HOST_STATES (a line ID STATE ORCHESTRATOR_ID ADDRESS... for each host).
read_host_records() {
  local answer
  answer=$(api_query /v1/hosts -rc '.hosts | arrays
    | ., (.[] | "\(.id) \(.status.state) \(.cohort.member_id) \(.peer_addresses // [] | join(" "))")') || return
  # shellcheck disable=SC2034  # not every script reads HOST_RECORDS
  HOST_RECORDS="${answer%%$'\n'*}" HOST_STATES=$(sed 1d <<<"${answer}") || abort
  # shellcheck disable=SC2034  # not every script reads REGISTERED_HOSTS
  REGISTERED_HOSTS=$(cut -d ' ' -f 1 <<<"${HOST_STATES}") || abort
  detect_new_server_addresses "${HOST_STATES}"
}

# Succeeds if the Control Plane has a record of the host.
is_registered() {
  local host="$1"
  is_listed "${host}" "${REGISTERED_HOSTS}"
}

# Prints `healthy` if all the given hosts are healthy, and otherwise the first problem. The API's word is not enough,
# because it lists a dead host as healthy for another 30 s. So each host must also answer on its own API, or have sent a
# heartbeat after the Unix time in the first argument.
probe_health_of_hosts() {
  local since="$1"
  local statuses
  statuses=$(api_query /v1/hosts -r '.hosts[] | "\(.id) \(.status.state) \(.status.updated_at)"') || return
  query_each_in_parallel "${*:2}" probe_host_health "${since}" "${statuses}" | print_first_unhealthy_status
}

# Prints `healthy` if the API lists a host as healthy and the host shows signs of life. Otherwise prints the problem.
probe_host_health() {
  local since="$1" statuses="$2" host="$3"
  local entry state updated_at reported api_state
  entry=$(sed -n "s/^${host} //p" <<<"${statuses}") || return
  read -r state updated_at <<<"${entry}"
  if [[ "${state}" != 'healthy' ]]; then
    echo "${host} is ${state:-not listed}"
  elif reported=$(date -d "${updated_at}" +%s) && ((reported > since)); then
    echo healthy
  else
    api_state=$(probe_api "${API_URL_OF["${host}"]:-}" 3) || return
    if [[ "${api_state}" == 'serving' ]]; then echo healthy; else echo "${host} has not reported since ${updated_at}"; fi
  fi
}

# Reads one health status per line, and prints the first unhealthy status. If there is none, prints `healthy`.
print_first_unhealthy_status() { awk '$0 != "healthy" && first == "" { first = $0 } END { print first == "" ? "healthy" : first }'; }

# == etcd-client.sh

# Runs etcdctl with the default timeout.
etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

# Runs etcdctl with a timeout in seconds. On failure, saves etcdctl's arguments and the calling line numbers in a file.
# exit_after_failed_query uses that file to name the failed request.
etcdctl_within() {
  local seconds="$1"
  local limit status=0
  seconds=$(add_time_for_name_lookup "${seconds}") || return
  limit="$((seconds * ${WAIT_FACTOR:-1}))s"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${limit}" --command-timeout "${limit}" "${@:2}" || status=$?
  if ((status != 0)) && [[ -n "${SCRATCH:-}" ]]; then
    printf '%s\n' "${BASH_LINENO[*]}" "${*:2}" >"${SCRATCH}/failed-etcd-request"
  fi
  return "${status}"
}

# Adds 10 s to a timeout if etcdctl's endpoint is a host name. The name lookup counts towards etcdctl's timeout, and
# takes 5 s for each dead name server.
add_time_for_name_lookup() {
  local seconds="$1"
  if [[ "${ETCDCTL_ENDPOINTS:-}" =~ //[0-9.-]*[A-Za-z][^/:]*:[0-9]+$ ]]; then seconds=$((seconds + 10)); fi
  echo "${seconds}"
}

# Prints the prefix of all the Control Plane's etcd keys (its etcd_key_root), which is usually empty. To find the
# prefix, this searches for the key that ends in /hosts/HOST.
get_etcd_key_prefix() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Prints the Control Plane's value for an etcd key such as /databases/ID, or nothing. Decompresses large values.
get_control_plane_etcd_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_etcd_key_prefix)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# == members.sh

# Calls one of etcd's HTTP endpoints. These work without quorum, because they need only a client certificate. etcdctl
# fails without quorum, because it must log in, and a login needs quorum.
etcd_http_request() {
  local seconds="$1"
  http_request "${seconds}" --cacert "${ETCDCTL_CACERT}" --cert "${ETCDCTL_CERT}" --key "${ETCDCTL_KEY}" "${@:2}"
}

# Asks the etcd member at a client URL whether it has a leader. Prints yes, no, or silent if there is no usable answer.
probe_etcd_has_leader() {
  local client_url="$1" seconds="${2:-2}"
  local health
  health=$(etcd_http_request "${seconds}" "${client_url}/health?exclude=NOSPACE&exclude=CORRUPT") \
    || is_http_or_network_error || return
  case "${health}" in
    *'"health":"true"'*) echo yes ;;
    *'RAFT NO LEADER'*) echo no ;;
    *) echo silent ;;
  esac
}

# Prints the voting members that an etcd member knows of, separated by commas. This asks the peer port, which answers
# even without a leader.
get_known_voters() {
  local peer_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" --http1.1 "${peer_url}/members" \
    | jq -ner 'input | map(select(.isLearner | not) | .name // "" | sub("^$"; "(unstarted)"))
        | select(length > 0) | join(",")' 2>/dev/null
}

# Prints an etcd member's current revision, read from its /metrics endpoint.
get_revision_from_metrics() {
  local client_url="$1" seconds="${2:-5}"
  etcd_http_request "${seconds}" "${client_url}/metrics" \
    | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f\n", $2; found = 1 } END { exit !found }'
}

# Prints an etcd member's revision, read from its peer port. This works even if the member has had no leader since it
# started. Its client port does not answer in that state.
get_revision_from_peer_port() {
  local peer_url="$1" seconds="${2:-${DEADLINE_ETCD}}"
  etcd_http_request "${seconds}" --http1.1 -X GET --data-binary '{}' "${peer_url}/members/hashkv" \
    | jq -ne 'input.header.revision | numbers' 2>/dev/null
}

# Prints the state of a server, from the first of its addresses that answers:
#   serving                          it has a leader
#   running REVISION VOTERS LEADER   its etcd answers, but shows no leader. REVISION may be `unknown`. LEADER is `no`
#                                    if etcd reported "no leader", or `silent` if only its peer port answers
#   uninitialized                    it has no data
#   unreachable                      no port accepts a connection, which does not prove that it is off
#   unknown                          a port is open, but there is no usable answer
# The default connection timeout, 1.3 s, leaves time for TCP to retransmit one lost packet.
probe_server() {
  local host="$1" seconds="${2:-1.3}"
  local addresses="${ADDRESSES_OF["${host}"]}" address api_url client_url peer_url listening
  # If this host's IP address has changed, its certificate may not cover the new one yet, so probe it on loopback.
  if [[ "${host}" == "${HOST}" ]] && has_own_address_changed; then addresses='127.0.0.1'; fi
  for address in ${addresses}; do
    api_url=$(get_url_with_address "${API_URL_OF["${host}"]}" "${address}") || return
    client_url=$(get_url_with_address "${CLIENT_URL_OF["${host}"]}" "${address}") || return
    peer_url=$(get_url_with_address "${PEER_URL_OF["${host}"]}" "${address}") || return
    listening=$(get_listening_endpoints "${seconds}" "${api_url}" "${client_url}" "${peer_url}") || return
    if [[ -n "${listening}" ]]; then
      probe_server_at_urls "${api_url}" "${client_url}" "${peer_url}" || return
      return
    fi
  done
  echo unreachable
}

# Does the work of probe_server for one address with an open port. If etcd has not said whether it has a leader, the API
# is asked too, because it serves only with quorum.
probe_server_at_urls() {
  local api_url="$1" client_url="$2" peer_url="$3"
  local state api_state='silent'
  state=$(probe_etcd_member "${client_url}" "${peer_url}") || return
  if [[ "${state}" == 'unknown' || "${state}" == *' silent' ]]; then api_state=$(probe_api "${api_url}" 2) || return; fi
  case "${api_state}:${state}" in
    serving:* | uninitialized:unknown) echo "${api_state}" ;;
    *) echo "${state}" ;;
  esac
}

# Prints the state of one etcd member: `serving`, `running ...` or `unknown`, as described for probe_server. Every script
# of a recovery, and triage.sh, judges a member with this probe. `seconds` optionally limits each request.
probe_etcd_member() {
  local client_url="$1" peer_url="$2" seconds="${3:-}"
  local has_leader voters revision
  has_leader=$(probe_etcd_has_leader "${client_url}" "${seconds}") || return
  if [[ "${has_leader}" == 'yes' ]]; then
    echo serving
  elif voters=$(get_known_voters "${peer_url}" "${seconds}"); then
    if [[ "${has_leader}" == 'silent' ]] || ! revision=$(get_revision_from_metrics "${client_url}" "${seconds}"); then
      revision=$(retry_once get_revision_from_peer_port "${peer_url}" "${seconds}") || revision='unknown'
    fi
    echo "running ${revision} ${voters} ${has_leader}"
  else
    echo unknown
  fi
}

# Probes a server, and prints its name and state on one line, such as `host-2 serving`.
describe_server() {
  local seconds="$1" host="$2"
  printf '%s ' "${host}"
  probe_server "${host}" "${seconds}"
}

# == voters.sh

# Prints NAME CLIENT_URLS for each voting member. The peer port is tried first, because it needs no login. etcdctl is
# the fallback, because a client host may be unable to reach the peer port.
list_voting_members() {
  local voters
  voters=$(etcd_http_request 5 --http1.1 "${PEER_URL_OF["${RECOVERY_HOST}"]}/members" \
    | jq -ner '[input[] | select(.name and (.isLearner | not)) | "\(.name) \(.clientURLs | join(","))"][]' 2>/dev/null) \
    || voters=$(etcdctl_timed member list | awk -F ', ' '$2 == "started" && $NF == "false" { print $3, $5 }') || return
  echo "${voters}"
}

# ==== 4. Service ======================================================================================================

# == bundle.sh

# Reads the command line, enters this script's directory, verifies the files in it, and sets HOST.
initialize_from_bundle() {
  local changed command_line
  parse_options "$@"
  printf -v command_line ' %q' "$0" "$@"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash${command_line}"; fi
  find_sudo_process
  require_no_busybox
  cd -- "${SELF%/*}/"
  if [[ -f SHA256SUMS ]] && ! has_matching_checksums . --ignore-missing SHA256SUMS; then
    changed=$(list_changed_files) || true
    die 78 "files in this bundle have been changed or are incomplete: ${changed}" 'copy the reviewed bundle again'
  fi
  use_bundled_tools
  require_commands jq curl ip
  HOST="${OPTIONS[--host]:-}"
  load_new_addresses "${DATA_DIR_OF[@]}"
  if [[ -n "${OPTIONS[--address]:-}" ]]; then require_valid_address_option; fi
  identify_local_host
  if [[ -f SHA256SUMS ]]; then report_missing_scripts; fi
}

# Warns if the bundle lacks some of this host's scripts. That is not an error, because this recovery may not need them.
report_missing_scripts() {
  local missing
  load_bundle_contents
  missing=$(list_missing_files | grep '\.sh$') || return 0
  warn "this copy of the bundle lacks ${missing//$'\n'/, }. Copy the reviewed bundle again if you can"
}

# Prints the files that do not match SHA256SUMS, and fails if there are any.
list_changed_files() { sha256sum --check --quiet --strict --ignore-missing SHA256SUMS 2>/dev/null; }

# Reads from SHA256SUMS what the bundle should contain. Sets LISTED_FILES (all its files), HOST_OF_SCRIPT (the host that
# each numbered script belongs to) and INCLUDED_HOSTS (the hosts that have a script in this copy).
load_bundle_contents() {
  local path
  declare -gA HOST_OF_SCRIPT=() INCLUDED_HOSTS=()
  mapfile -t LISTED_FILES <SHA256SUMS
  LISTED_FILES=("${LISTED_FILES[@]#*  }")
  for path in "${LISTED_FILES[@]}"; do
    if [[ ! "${path}" =~ ^([a-z0-9-]+)/[1-8]-[a-z-]+\.sh$ ]]; then continue; fi
    HOST_OF_SCRIPT["${path}"]="${BASH_REMATCH[1]}"
    if [[ -e "${path}" ]]; then INCLUDED_HOSTS["${BASH_REMATCH[1]}"]=1; fi
  done
}

# Succeeds if this copy of the bundle leaves out a host's scripts on purpose, as the per-host archives of `plan pack`
# do. The omission counts as deliberate if all of that host's scripts are missing, while another host has some.
is_host_omitted_from_bundle() {
  local host="$1"
  ((${#INCLUDED_HOSTS[@]} > 0)) && [[ -z "${INCLUDED_HOSTS["${host}"]:-}" ]]
}

# Succeeds if this copy of the bundle leaves out other hosts' scripts, as the per-host archives of `plan pack` do.
is_per_host_archive() {
  local host
  for host in "${HOST_OF_SCRIPT[@]}"; do
    if is_host_omitted_from_bundle "${host}"; then return 0; fi
  done
  return 1
}

# Prints the files that SHA256SUMS lists, but that are missing from this copy of the bundle. Files that a per-host
# archive leaves out on purpose are not printed.
list_missing_files() {
  local path
  for path in "${LISTED_FILES[@]}"; do
    if [[ -z "${path}" ]] || [[ -f "${path}" && ! -L "${path}" ]]; then continue; fi
    if [[ -e "${path}" || -L "${path}" ]]; then
      echo "${path}"
    elif [[ -n "${HOST_OF_SCRIPT["${path}"]:-}" ]]; then
      is_host_omitted_from_bundle "${HOST_OF_SCRIPT["${path}"]}" || echo "${path}"
    elif [[ "${path}" != 'AUDIT.html' ]] || ! is_per_host_archive; then
      echo "${path}"
    fi
  done
}

# == credentials.sh

# Prints an error message if any credential file in a data directory is empty or truncated. The Control Plane does not
# fsync these files, so a power cut soon after the host has joined can damage them.
describe_damaged_credentials() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}") || return
  if [[ -z "${damaged}" ]]; then return 0; fi
  echo "the credentials in ${directory} are empty or incomplete (${damaged}), so the Control Plane cannot start here. A power cut soon after a join can cause this"
}

# Exits if ca.crt is the only damaged credential file. That case has a simple fix: copy the file from any other host.
require_intact_ca_certificate() {
  local directory="$1"
  local damaged
  damaged=$(list_damaged_credential_files "${directory}")
  if [[ "${damaged}" == 'ca.crt' ]]; then
    die 78 "${directory}/certificates/ca.crt is empty or incomplete" \
      'copy certificates/ca.crt from another host of the cluster or from a backup archive, then run this script again'
  fi
}

# Prints the names of the empty or truncated credential files in a data directory, separated by commas.
list_damaged_credential_files() {
  local directory="$1"
  local file damaged=''
  if ! has_generated_config "${directory}"; then return 0; fi
  if is_file_truncated "${directory}/generated.config.json" '\}[[:space:]]*$'; then damaged='generated.config.json'; fi
  for file in "${directory}"/certificates/{ca.crt,etcd-{user,server}.{crt,key}}; do
    if is_file_truncated "${file}" '-----END [A-Z0-9 ]+-----'; then damaged+="${damaged:+, }${file##*/}"; fi
  done
  echo "${damaged}"
}

# Succeeds if a file is readable but cut short, which means that it lacks the given ending (a regular expression).
is_file_truncated() {
  local file="$1" ending="$2"
  local text
  [[ -r "${file}" ]] || return
  IFS= read -rd '' text <"${file}" || true # stops at a NUL byte, which a power cut can leave in a file
  [[ ! "${text}" =~ ${ending} ]]
}

# Exports the etcd credentials from a data directory for etcdctl. The password goes into the environment, because any
# user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  export ETCDCTL_USER=''
  if [[ ! -r "${directory}/generated.config.json" ]]; then return 1; fi
  ETCDCTL_USER=$(jq -Rsr 'fromjson? | objects | select(.etcd_username and .etcd_password)
    | "\(.etcd_username):\(.etcd_password)"' "${directory}/generated.config.json") || abort
  [[ -n "${ETCDCTL_USER}" ]]
}

# == hosts.sh
# Decides at run time which host this machine is, which host is the recovery host, and which host a script acts on. (A
# script in a host's own folder has that host's values compiled in.) These functions only pick hosts from the inventory.
# The preflight checks then verify the choice.

# Sets RECOVERY_HOST to the first of these that exists: the option --recovery-host, the only recovery host that the
# inventory allows, or this function's argument.
select_recovery_host() {
  local host="${1:-}"
  if ((${#RECOVERY_HOSTS[@]} == 1)); then host="${RECOVERY_HOSTS[0]}"; fi
  host="${OPTIONS['--recovery-host']:-${host}}"
  if [[ -z "${host}" ]]; then
    die 64 'this script needs to know which server is the recovery host' 'add --recovery-host HOST, or run bash recover.sh, which finds it'
  fi
  require_possible_recovery_host "${host}"
  use_recovery_host "${host}"
}

# Exits if this bundle cannot use the given host as the recovery host.
require_possible_recovery_host() {
  local host="$1"
  if ! is_one_of "${host}" "${SERVERS[@]}"; then
    die 64 "${host} is not a server" "choose from: ${RECOVERY_HOSTS[*]}"
  elif ! is_one_of "${host}" "${RECOVERY_HOSTS[@]}"; then
    die 64 "this bundle can recover only on ${RECOVERY_HOSTS[*]}" "recover on ${host} ${OTHER_BUNDLE_ADVICE}, or else on ${RECOVERY_HOSTS[*]}"
  fi
}

# Sets RECOVERY_HOST and its endpoints. Also sets PLAN, the prefix in the names of the recovery directories.
# shellcheck disable=SC2034  # no script reads all of these
use_recovery_host() {
  local address
  RECOVERY_HOST="$1"
  PLAN="${CLUSTER}-${RECOVERY_HOST}-${RUN_DIGEST}" PREPARE_SCRIPT="${RECOVERY_HOST}/1-prepare.sh"
  RECOVERY_API="${API_URL_OF["${RECOVERY_HOST}"]}" RECOVERY_ETCD="${CLIENT_URL_OF["${RECOVERY_HOST}"]}"
  address="${RECOVERY_API#*://}"
  RECOVERY_MANAGER="${address%:*}:2377"
  set_rejoin_advice "${HOST}"
}

# Sets REJOIN_ADVICE to what the operator can do if a host has lost its credentials.
# shellcheck disable=SC2034  # only some scripts read it
set_rejoin_advice() {
  local host="$1"
  REJOIN_ADVICE="run on ${RECOVERY_HOST}: bash recover.sh --replace ${host} --remove-running ${host}; then on ${host}: bash recover.sh"
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then REJOIN_ADVICE="restore the credentials of ${host} from a backup archive"; fi
}

# == machine.sh

# Exits unless --address names an address of this machine, and comes with --host.
require_valid_address_option() {
  local address="${OPTIONS[--address]}" translation
  if [[ -z "${HOST}" ]]; then die 64 '--address needs --host' 'add --host HOST, to say which host this machine is'; fi
  if ! is_own_address "${address}"; then
    translation=$(print_nat_advice "${address}")
    die 78 "this machine does not have the address ${address}" "use one of this machine's addresses (ip -o address). ${translation}"
  fi
}

# Works out which of the inventory's hosts this machine is, by machine ID or else by IP address, and sets HOST. If
# several hosts run on this machine, --host chooses one.
identify_local_host() {
  local matches translation
  matches=$(get_hosts_by_machine_id)
  if [[ -z "${matches}" ]]; then matches=$(get_hosts_by_address | sort -u | paste -sd ' '); fi
  HOST="${OPTIONS[--host]:-${matches}}"
  if [[ -z "${matches}" ]]; then
    look_up_host "${ADDRESSES_OF["${HOSTS[0]}"]%% *}" >/dev/null # the cause may be that no name server answers
    translation=$(print_nat_advice ADDRESS)
    die 78 'this machine has an address that matches no host in this bundle' \
      "run this on one of: ${HOSTS[*]}. If this is one of them at a new address, add --host HOST --address ADDRESS. ${translation}"
  elif [[ "${HOST}" == *' '* ]]; then
    die 64 "several hosts run on this machine: ${matches}" 'choose one with --host HOST'
  elif ! is_listed "${HOST}" "${matches}"; then
    die 78 "this machine is ${matches}, not ${HOST}" "run this on ${HOST}"
  fi
}

get_hosts_by_machine_id() {
  local host actual
  local -a found=()
  if [[ ! -r /etc/machine-id ]]; then return 0; fi
  actual=$(</etc/machine-id)
  for host in "${HOSTS[@]}"; do
    if [[ "${MACHINE_ID_OF["${host}"]:-none}" == "${actual}" ]]; then found+=("${host}"); fi
  done
  echo "${found[*]}"
}

# Prints the hosts whose address belongs to this machine. Looks up names in parallel, in case DNS is down too.
get_hosts_by_address() {
  local own
  # 127.0.1.1 counts as an address of this machine, because Debian resolves the machine's name to it.
  own=$(
    list_nat_addresses
    ip -o address | awk '{ sub("/.*", "", $4); print $4 } END { print "127.0.1.1" }'
  )
  query_each_in_parallel "${HOSTS[*]}" print_host_if_at_addresses "${own}"
}

# Prints a host's name if the host has one of the given IP addresses.
print_host_if_at_addresses() {
  local addresses="$1" host="$2"
  local ip_addresses
  ip_addresses=$(query_each_in_parallel "${ADDRESSES_OF["${host}"]}" get_ip_addresses) || return
  if has_match -xF "${addresses}" <<<"${ip_addresses}"; then echo "${host}"; fi
}

# Succeeds if a host's original machine is known to be up. A response from the host's address is not enough, because a
# replacement machine may reuse that address. So this looks for something that a replacement would lack: the original
# machine's place in the orchestrator, a listening etcd, or an initialized API.
is_old_machine_up() {
  local host="$1"
  local api_url="${API_URL_OF["${host}"]:-}" state
  is_machine_answering "${api_url}" || return
  if describe_if_machine_ready "${host}" >/dev/null || is_listening "${PEER_URL_OF["${host}"]:-}" 1.3; then
    return 0
  fi
  is_listening "${api_url}" 1.3 || return
  state=$(probe_api "${api_url}" 2) || abort
  [[ "${state}" != 'uninitialized' ]]
}

# Prints each given host whose machine does not respond at all: it neither accepts nor refuses a connection.
list_unresponsive_hosts() {
  local hosts="$1"
  query_each_in_parallel "${hosts}" print_host_if_unresponsive
}

print_host_if_unresponsive() {
  local host="$1"
  if ! is_machine_answering "${API_URL_OF["${host}"]}"; then echo "${host}"; fi
}

# == swarm/docker.sh

# Runs a Docker command without retries, for probes. The timeout allows for Docker's 20 s wait for a Swarm leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# Prints a value from the cached output of "docker info". The argument is a jq filter.
get_docker_info() {
  local filter="$1"
  jq -r "${filter} // empty" <<<"${DOCKER_INFO}"
}

# Prints a Swarm service's replica count. Gives up after 3 s, rather than wait for the Swarm to find a leader.
probe_replicas() {
  local service="$1"
  with_timeout 3 'docker' service inspect "${service}" | jq -ne 'input[0].Spec.Mode.Replicated.Replicas | numbers'
} 2>/dev/null

# Prints all Swarm nodes as a JSON array. Unlike get_swarm_nodes, this does not retry while the Swarm has no leader.
probe_swarm_nodes() {
  local listing
  local -a ids
  listing=$(docker_once node ls --quiet) || return
  mapfile -t ids <<<"${listing}"
  docker_once node inspect "${ids[@]}"
} 2>/dev/null

# Prints `elected` if the Swarm has a leader, and otherwise `none`. Without a leader, "docker node ls" fails or hangs.
probe_swarm_leader() {
  local error status=0
  local leaderless='does not have a leader|no elected cluster leader|deadline ?exceeded|code = (unavailable|canceled)'
  local no_manager='not a swarm manager|swarm is encrypted|certificates have expired'
  error=$(docker_once node ls --quiet 2>&1 >/dev/null) || status=$?
  if ! has_valid_answer "^124 |^1 .*(${leaderless}|${no_manager})" "${status}" "${error}"; then
    printf '%s\n' "${error}" >&2
    return "${status}"
  fi
  if ((status == 0)); then echo elected; else echo none; fi
}

# == swarm/placement.sh

# Prints the state of the Swarm node that a service runs on, such as ready or down.
probe_service_node_state() {
  local service="$1"
  local node task
  node=$(docker_once service inspect "${service}" | jq -r '[.[0].Spec.TaskTemplate.Placement.Constraints[]?
    | capture("^ *node.(id|hostname) *== *(?<node>[^ ]+)").node] | last // empty') || return
  if [[ -z "${node}" ]]; then # the service is placed by a node label, so use its latest task's node
    task=$(docker_once service ps -q "${service}" | sed -n 1p) || return
    node=$(docker_once inspect "${task}" | jq -r '.[0].NodeID // empty') || return
  fi
  probe_swarm_node_state "${node}"
} 2>/dev/null

# Prints the state of a Swarm node, such as ready or down.
probe_swarm_node_state() {
  local node="$1"
  docker_once node inspect --format '{{.Status.State}}' "${node:-none}" | grep .
} 2>/dev/null

# Looks for a ready Swarm node at one of a host's addresses, and prints `ready as NODE_ID`. If there is none, prints the
# state of the node on which the host's service is placed.
probe_client_swarm_node() {
  local host="$1"
  local address ip_addresses node
  ip_addresses=$(for address in ${ADDRESSES_OF["${host}"]}; do get_ip_addresses "${address}" || return; done) || return
  node=$(probe_swarm_nodes | jq -nr --arg addresses "${ip_addresses}" 'input
    | map(select(.Status | .State == "ready" and (.Addr | IN($addresses | splits("\n")))))
    | max_by(.CreatedAt).ID | strings') || return
  if [[ -n "${node}" ]]; then echo "ready as ${node}"; else probe_service_node_state "${SERVICE_OF["${host}"]}"; fi
}

# Succeeds if a host's replacement machine has joined the Swarm, but the host's service is still pinned to the old node.
has_replacement_swarm_node() {
  local host="$1"
  local pinned state
  pinned=$(with_timeout 3 'docker' service inspect "${SERVICE_OF["${host}"]}" 2>/dev/null | jq -r '
    .[0].Spec.TaskTemplate.Placement.Constraints[]? | capture("^ *node.id *== *(?<id>[^ ]+)").id') || return 1 # not a manager
  state=$(probe_client_swarm_node "${host}") || return 1 # the host has neither a new nor an old Swarm node
  [[ -n "${pinned}" && "${state}" == 'ready as '* && "${state##* }" != "${pinned}" ]]
}

# Succeeds if the Swarm lists a host's old node as ready, which shows that the host's original machine is up. Prints
# that evidence as a phrase for an error message.
describe_if_machine_ready() {
  local host="$1"
  local state
  state=$(probe_service_node_state "${SERVICE_OF["${host}"]:-none}") || return # needs a Swarm manager with quorum
  [[ "${state}" == 'ready' ]] && echo 'its old node is ready in the Swarm'
}

# == swarm/service.sh

# Prints `stopped` if another host's Control Plane is known to be stopped: its Swarm node is ready, and its service is
# scaled to 0. Otherwise prints what was found, or `silent` if the service cannot be read.
probe_remote_control_plane() {
  local host="$1"
  local replicas node_state
  if ! replicas=$(probe_replicas "${SERVICE_OF["${host}"]}"); then
    echo silent
  elif [[ "${replicas}" != 0 ]]; then
    echo "its replica count is ${replicas}"
  elif node_state=$(probe_service_node_state "${SERVICE_OF["${host}"]}") && [[ "${node_state}" == 'ready' ]]; then
    echo stopped
  else
    echo "its node is ${node_state:-silent}"
  fi
}

# == swarm/starting.sh

# Prints `starting` if a Swarm service is running or about to run, and otherwise `down`. A Swarm without a leader starts
# no service. Even so, this prints `starting` in the first 45 s after Docker starts, because a leader may yet be found.
probe_service_starting_or_down() {
  local service="$1"
  local containers replicas docker_start now state='down'
  containers=$(docker_once ps --quiet --filter "label=com.docker.swarm.service.name=${service}") || containers=''
  if [[ -n "${containers}" ]]; then
    state='starting'
  elif replicas=$(probe_replicas "${service}"); then
    if ((replicas > 0)); then state='starting'; fi
  elif [[ -e /run/docker.pid ]]; then
    docker_start=$(get_modification_time /run/docker.pid) && now=$(date +%s) || return
    if ((now >= docker_start && now - docker_start < 45 * WAIT_FACTOR)); then state='starting'; fi
  fi
  echo "${state}"
}

# == zones.sh
# Groups hosts by zone, so that the operator answers one question for each lost zone. The zones are read from plan.json
# at run time, so that renaming a zone does not change any reviewed script.

# Groups hosts by zone for a prompt, and prints a line NAME HOST... for each group. NAME is the zone that the hosts
# share. Any other host is a group by itself, and NAME is that host. Zones and hosts never have the same name. If
# plan.json is missing, every host is a group by itself.
group_hosts_by_zone() {
  local hosts="$1"
  local plan="${SELF%/*}/plan.json"
  if [[ ! -f "${plan}" ]]; then plan='/dev/null'; fi
  jq_group_by_zone -rn --arg hosts "${hosts}" "${plan}"
}

# == group-by-zone.jq

# Groups the space-separated $hosts by zone, for group_hosts_by_zone. Reads the zones from plan.json, if that
# exists. The groups are ordered by the position of their first host in $hosts.
jq_group_by_zone() {
  jq '
    ([inputs.cluster.hosts[] | {(.id): .zone}] | add) as $zone_of
    | $hosts / " " | to_entries | group_by($zone_of[.value] // .value) | sort_by(.[0].key)[] | map(.value)
    | [if length > 1 then $zone_of[first] else first end] + . | join(" ")' "$@"
}

# ==== 5. State ========================================================================================================

# == decisions.sh

# Loads the operator's decisions to replace or retire lost hosts into LOST_HOST_ACTION_OF. The argument is the value of
# the etcd key plan-recovery/incident. A caller that cannot read the key must stop, because an empty argument would be
# taken as "no decisions".
load_lost_host_decisions() {
  local record="$1"
  local entry entries=''
  declare -gA LOST_HOST_ACTION_OF=()
  if is_restoring_etcd; then
    if has_recovery_file fates; then entries=$(<"${RUN_DIR}/fates"); fi
  elif [[ "${record}" == open* ]]; then
    entries="${record#open}"
  fi
  for entry in ${entries}; do LOST_HOST_ACTION_OF["${entry%=*}"]="${entry#*=}"; done
}

# Prints HOST=replace or HOST=retire for each host that the operator has declared permanently lost, in inventory order.
format_lost_host_decisions() {
  local host entries=''
  for host in "${HOSTS[@]}"; do
    if [[ -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then entries+="${entries:+ }${host}=${LOST_HOST_ACTION_OF["${host}"]}"; fi
  done
  echo "${entries}"
}

# Adds the permanently lost hosts from the command line to LOST_HOST_ACTION_OF. --retire lists hosts to retire. --also
# lists further hosts to replace, but does not override an earlier decision to retire a host.
add_lost_hosts_from_options() {
  local host lost="${OPTIONS[--also]:-}" retired="${OPTIONS[--retire]:-}"
  for host in ${lost//,/ }; do LOST_HOST_ACTION_OF["${host}"]="${LOST_HOST_ACTION_OF["${host}"]:-replace}"; done
  for host in ${retired//,/ }; do LOST_HOST_ACTION_OF["${host}"]='retire'; done
  unset 'LOST_HOST_ACTION_OF[${HOST}]'
}

# Succeeds if this is the recovery host and it is still restoring etcd: phase 1 has begun, and phase 4 has not finished.
is_restoring_etcd() {
  [[ "${HOST}" == "${RECOVERY_HOST}" ]] && is_recovery_in_state begun restored started && ! has_finished_phase_4
}

# == earlier/state.sh
# Presents the state that earlier releases of plan have left on a host in today's formats. The files themselves stay as
# they are, because read-only scripts need these answers too.

# Earlier releases left one file for each step, such as 05-remove-host-2-on-host-1.sh.done. Adds those steps to RECORDED.
load_steps_of_earlier_release() {
  local file name
  local -A new_name_of=([clear]='client-clear' [restart]='client-restart' ['start-clients']='clients'
    [returned]='reattach' [closed]='verify')
  for file in "${RUN_DIR}"/{*.sh.done,started,cleared,joining,returned,closed,superseded,quorum-intact} \
    "${RUN_DIR}"/{new-machine,new-node,deploying,from-backup}; do
    if [[ ! -e "${file}" ]]; then continue; fi
    name="${file##*/}"
    if [[ "${name}" =~ ^([0-9]+-)?(.+)-on-"${HOST:-}"\.sh\.done$ ]]; then name="${BASH_REMATCH[2]}"; fi
    RECORDED["${new_name_of["${name}"]:-${name}}"]=$(get_modification_time "${file}") || return
  done
  if [[ "${RUN_DIR##*/}" == *.undone* ]]; then RECORDED[undo]=0; fi # a rollback renamed the whole directory
}

# Earlier releases had no restore plan, and kept its decisions in marker files. Prints those as a restore plan, with only
# the promotion rule and the steps. The file `current` has the revision at which etcd lost its leader.
describe_plan_of_earlier_release() {
  local rule='hold-all' revision='null' reason='null' steps=''
  if has_recovery_file current; then rule='keep-primaries' revision=$(<"${RUN_DIR}/current") || return; fi
  if has_recovery_file hold-promotions; then reason='"requested"'; fi
  if has_recovery_file old-logins; then steps='"invalidate-tokens"'; fi
  if [[ "${revision} ${reason} ${steps}" == 'null null ' ]]; then return 0; fi
  printf '{"promotion": {"rule": "%s", "reason": %s, "currentRevision": %s, "runningHosts": [], "lostHosts": []}, "steps": [%s]}\n' \
    "${rule}" "${reason}" "${revision:-null}" "${steps}"
}

# == incident.sh

get_recovery_status_from_etcd() { etcdctl_timed get --print-value-only plan-recovery/incident; }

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

# == progress.sh
# Works out how far a recovery has come on this host, from its record of finished steps.
# Two facts count even if the record lacks them: the original data has been set aside, and the start guard is open. A
# power cut can come between a change and its line in the record, and the record may have been deleted by accident.

# Prints the state of the recovery in a directory. That is its stage (see get_recovery_stage), or one of these:
#   quorum-intact   the recovery only replaces hosts of a cluster that has kept its quorum, so nothing was restored
#   superseded      a later recovery has begun
#   rolling-back    a rollback has begun
#   rolled-back     the rollback has finished
get_recovery_state() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED['quorum-intact']:-}" ]]; then
    echo quorum-intact
  elif [[ -n "${RECORDED[superseded]:-}" ]]; then
    echo superseded
  elif [[ -n "${RECORDED[undo]:-}" ]]; then
    echo rolled-back
  elif [[ -e "${RUN_DIR}/undone" ]]; then
    echo rolling-back
  else
    get_recovery_stage "${RUN_DIR}"
  fi
}

# Prints the furthest stage that the recovery in a directory has reached, even if it was rolled back or superseded.
#   on the recovery host   none, begun, restored, started (the restored cluster may have accepted writes), finished
#   on any other host      none, begun, cleared (the host has set its old etcd data aside), rejoined
get_recovery_stage() {
  local RUN_DIR="$1"
  local -A RECORDED
  load_step_record || return
  if [[ -n "${RECORDED[verify]:-}" ]]; then
    echo finished
  elif [[ -n "${RECORDED[started]:-}${RECORDED[start]:-}" ]] || has_allowed_restored_etcd_start "${RUN_DIR}"; then
    echo started
  elif [[ -n "${RECORDED[reattach]:-}${RECORDED[join]:-}" ]] \
    || [[ -n "${RECORDED['client-clear']:-}${RECORDED['client-restart']:-}" ]]; then
    echo rejoined
  elif [[ -n "${RECORDED[cleared]:-}" ]]; then
    echo cleared
  elif [[ -n "${RECORDED[restore]:-}${RECORDED[rewrite]:-}" || -e "${RUN_DIR}/before/etcd" ]]; then
    echo restored
  elif [[ -n "${RECORDED[prepare]:-}" ]] || has_any_file "${RUN_DIR}"/{id,before}; then
    echo begun
  else
    echo none
  fi
}

# Succeeds if this is the recovery host, and phase 4 has allowed its Control Plane to start. Two things must exist:
#   joined/RECOVERY_ID   the directory that the start guard requires. Phase 4 creates it, but so does a rejoining host
#   source               a file that only the recovery host has
has_allowed_restored_etcd_start() {
  local directory="$1"
  [[ -e "${directory}/source" && -s "${directory}/id" && -d "${directory%/*}/joined/$(<"${directory}/id")" ]]
}

# Prints the directory of the latest recovery under plan-recovery/, whichever bundle began it, or nothing. Recoveries
# are compared by modification time, because their numbers restart at 1 on a rebuilt recovery host.
get_current_recovery_dir() {
  local parent="$1"
  local RUN_DIR current=''
  local -A RECORDED
  for RUN_DIR in "${parent}"/*-[0-9]*; do # avoids snapshots/, which may be a network mount that hangs
    if [[ ! -e "${RUN_DIR}/id" ]]; then continue; fi
    load_step_record || return
    if [[ -n "${RECORDED[superseded]:-}" ]]; then continue; fi
    if [[ -z "${current}" || "${RUN_DIR}/id" -nt "${current}/id" ]]; then current="${RUN_DIR}"; fi
  done
  printf '%s\n' "${current}"
}

# Succeeds if the recovery in RUN_DIR is in one of these states.
is_recovery_in_state() {
  local state
  state=$(get_recovery_state "${RUN_DIR}") || abort
  is_one_of "${state}" "$@"
}

# Succeeds if the recovery in RUN_DIR cannot be continued: it was rolled back or superseded, or restored nothing.
is_recovery_abandoned() { is_recovery_in_state rolling-back rolled-back superseded quorum-intact; }

# == restore-plan.sh

# Exits unless any file named by --save-plan can be created, or is empty. Somebody may have approved an earlier plan there.
require_writable_plan_file() {
  local file="${OPTIONS['--save-plan']:-}"
  if [[ -z "${file}" ]]; then
    return 0
  elif [[ ! -e "${file}" ]]; then
    if [[ ! -d "${file%/*}/" || ! -w "${file%/*}/" ]]; then
      die 64 "cannot create ${file}" 'give --save-plan a file in a writable directory'
    fi
  elif [[ ! -f "${file}" || -s "${file}" ]]; then
    die 64 "${file} exists already" 'give --save-plan another file name'
  fi
}

# Prints a field of the restore plan that phase 1 has stored for this recovery, or nothing if it cannot be read.
get_restore_plan_field() {
  local filter="fromjson? | objects | $1 | values"
  local plan
  if has_recovery_file restore-plan.json; then
    jq -Rsrc "${filter}" "${RUN_DIR}/restore-plan.json"
  else
    plan=$(describe_plan_of_earlier_release) || return
    if [[ -n "${plan}" ]]; then jq -Rsrc "${filter}" <<<"${plan}"; fi
  fi
}

# Succeeds if the restored etcd data is known to name the current primaries, with no failover since.
is_restored_data_current() {
  local rule
  if has_recorded_step doubted; then return 1; fi # phase 4 has overruled the restore plan
  rule=$(get_restore_plan_field .promotion.rule) || abort
  [[ "${rule}" == 'keep-primaries' ]]
}

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it and create it.

# Succeeds if the named file exists in RUN_DIR. To learn how far a recovery has come, use get_recovery_state instead.
has_recovery_file() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

# Succeeds if this bundle may continue the recovery with the given ID. The recovery must have begun on RECOVERY_HOST,
# with this bundle or with one that differs only in its timeouts. Such bundles have different IDs (PLAN), so they are
# recognized by PLAN_FAMILY: a digest that ignores timeouts, and is part of every new recovery ID.
is_recovery_of_this_bundle() {
  local recovery_id="$1"
  [[ "${recovery_id}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]] \
    || [[ "${recovery_id}" =~ ^"${CLUSTER}-${RECOVERY_HOST}"-[0-9a-f]+-[0-9]+\."${PLAN_FAMILY}"[0-9a-f]+$ ]]
}

# Succeeds if the recovery with the given ID was begun with another bundle, whichever its recovery host is.
is_recovery_of_other_bundle() {
  local recovery_id="$1"
  [[ -n "${recovery_id}" && "${recovery_id}" != *-"${RUN_DIGEST}"-* && "${recovery_id}" != *."${PLAN_FAMILY}"* ]]
}

# Prints how the operator can recognize the bundle that began a recovery. The argument is the recovery's name or ID.
describe_bundle_of_recovery() {
  local without_number="${1%-*}"
  echo "the bundle whose recover.sh contains ${without_number##*-}"
}

# Lets a bundle that was recompiled with other timeouts continue the current recovery. Sets PLAN, this bundle's ID, to
# the ID of the bundle that began the recovery, because the recovery's directory is named after that ID.
use_bundle_id_of_current_recovery() {
  local directory
  directory=$(get_current_recovery_dir plan-recovery)
  if [[ "${directory}" =~ -[0-9]+$ ]] && is_recovery_of_this_bundle "$(<"${directory}/id")"; then
    directory="${directory##*/}"
    PLAN="${directory%-*}"
  fi
}

# Sets RUN_DIR to this bundle's highest-numbered recovery directory, plan-recovery/PLAN-N. If none exists, N is 1.
select_latest_recovery_dir() {
  local directory latest=1
  use_bundle_id_of_current_recovery
  for directory in "plan-recovery/${PLAN}"-*; do
    if [[ "${directory#"plan-recovery/${PLAN}-"}" =~ ^[1-9][0-9]*$ ]] && ((BASH_REMATCH[0] > latest)); then
      latest="${BASH_REMATCH[0]}"
    fi
  done
  RUN_DIR="plan-recovery/${PLAN}-${latest}"
}

# Sets RUN_DIR to the directory of this host's most recent recovery. If another bundle began that recovery, or if there
# is none, uses the highest-numbered recovery directory of this bundle instead.
select_current_recovery_dir() {
  use_bundle_id_of_current_recovery
  RUN_DIR=$(get_current_recovery_dir plan-recovery)
  if [[ "${RUN_DIR}" != "plan-recovery/${PLAN}"-* ]]; then select_latest_recovery_dir; fi
}

# Succeeds if phase 4 was interrupted before it allowed this host's Control Plane to start. No other server can have
# joined by then, so running phase 4 again is enough. No new recovery is needed.
is_phase_4_interrupted() {
  if ! is_recovery_in_state started || ! has_recovery_file id || has_finished_phase_4; then return 1; fi
  [[ ! -d "${RUN_DIR%/*}/joined/$(<"${RUN_DIR}/id")" ]]
}

has_finished_phase_4() { has_recorded_step start; }

# Extracts the recovery host from a recovery's name or ID, which has the form CLUSTER-HOST-DIGEST-N[.SUFFIX].
get_host_of_recovery() {
  local without_cluster="${1#"${CLUSTER}-"}"
  printf '%s\n' "${without_cluster%-*-*}"
}

# == steps.sh
# The record of finished steps: the file `steps` in a recovery's directory. It lets an interrupted script continue.
# Each line is `STEP TIME [RESULT]`, or `STEP forgotten` if the step has to run again. A later line replaces an earlier
# one. A script that finishes is recorded under the name of its job, such as `restore`.

# Succeeds if the record has the given step.
has_recorded_step() {
  local name="$1"
  local -A RECORDED
  load_step_record || abort
  [[ -n "${RECORDED["${name}"]:-}" ]]
}

# Reads the record in RUN_DIR into RECORDED, which maps each step to `TIME [RESULT]`. The caller declares that array.
load_step_record() {
  local name='' entry
  RECORDED=()
  load_steps_of_earlier_release || return
  if [[ ! -e "${RUN_DIR}/steps" ]]; then return 0; fi
  # bash takes a read error for the end of the file, so cat has to tell the two apart.
  if ! read -r _ 2>/dev/null <"${RUN_DIR}/steps"; then cat -- "${RUN_DIR}/steps" >/dev/null || return; fi
  while read -r name entry || [[ -n "${name}" ]]; do
    case "${entry}" in
      '') ;; # a power cut has torn this line
      [0-9]*) RECORDED["${name}"]="${entry}" ;;
      *) RECORDED["${name}"]='' ;;
    esac
  done <"${RUN_DIR}/steps"
}

# ==== 6. Quorum =======================================================================================================

# == old-cluster.sh
# The old cluster can run without this host: behind a network partition, or when its servers boot again. Patroni may
# then promote a replica there, and this host's etcd data would not show that promotion.

# Detects split brain, by probing the servers outside the restored cluster. The arguments are the restored cluster's
# voting members and a connection timeout. Prints `HOST serving` for a server that has a leader, and so runs the old
# cluster. Prints `HOST unknown` for a server that may have a leader.
probe_old_cluster() {
  local voters="$1" seconds="$2"
  local host state answers found outsiders=''
  for host in "${SERVERS[@]}"; do
    if ! is_listed "${host}" "${voters}"; then outsiders+=" ${host}"; fi
  done
  answers=$(query_each_in_parallel "${outsiders}" describe_server "${seconds}" | sed '/ unreachable$/d')
  if [[ -z "${answers}" ]]; then return 0; fi
  found=$(jq_find_old_cluster -Rnr --arg voters "${voters}" <<<"${answers}")
  if [[ -z "${found}" ]]; then return 0; fi
  voters=$(list_voting_members | cut -d ' ' -f 1) # a host may have joined just now
  while read -r host state; do
    if ! is_listed "${host}" "${voters}"; then echo "${host} ${state}"; fi
  done <<<"${found}"
}

# Reads the output of probe_old_cluster, and prints the servers that are in the given state, separated by spaces.
select_servers_in_state() {
  local state="$1"
  sed -n "s/ ${state}\$//p" | paste -sd ' '
}

# == starting.sh
# After a reboot, a server of a restored cluster takes a while to serve again. These functions wait for it, so that a
# slow start is not mistaken for another loss of quorum.

# Waits while this server's Control Plane is starting after a recovery. Succeeds if its API comes up.
wait_for_local_control_plane() {
  local directory state damage
  if ! is_one_of "${HOST}" "${SERVERS[@]}" || [[ -n "${OPTIONS[--from]:-}" ]]; then return 1; fi
  directory=$(get_current_recovery_dir "${DATA_DIR_OF["${HOST}"]}/plan-recovery") || abort
  state=$(get_recovery_state "${directory:-/nonexistent}") || abort
  is_one_of "${state}" started finished cleared rejoined && load_credentials "${DATA_DIR_OF["${HOST}"]}" || return
  damage=$(describe_damaged_credentials "${DATA_DIR_OF["${HOST}"]}") || abort
  [[ -z "${damage}" ]] || return
  if ! poll_until "${DEADLINE_API}" "the Control Plane of ${HOST} to start" 'serving|down' probe_local_control_plane_start; then
    require_machine_up "${SERVICE_OF["${HOST}"]}" || abort
    return 1
  fi
  [[ "${LAST_STATE}" == 'serving' ]]
}

# Prints the state of this server's Control Plane: `serving`, `starting` or `down`. `down` means that waiting is
# useless, for example because too few voting members are running.
probe_local_control_plane_start() {
  local has_leader api_state='silent' voters
  has_leader=$(probe_etcd_has_leader "${CLIENT_URL_OF["${HOST}"]}") || return
  if [[ "${has_leader}" != 'no' ]]; then api_state=$(probe_api "${API_URL_OF["${HOST}"]}" 2) || return; fi
  if [[ "${api_state}" == 'serving' ]]; then
    echo serving
  elif [[ "${api_state}" == 'uninitialized' ]]; then
    echo down
  elif [[ "${has_leader}" == 'yes' ]]; then
    echo starting
  elif voters=$(get_known_voters "${PEER_URL_OF["${HOST}"]}"); then
    probe_quorum_of_running_voters "${voters}"
  else
    probe_service_starting_or_down "${SERVICE_OF["${HOST}"]}"
  fi
}

# Prints `starting` if a majority of these voting members is running, and so can elect a leader. Otherwise `down`.
probe_quorum_of_running_voters() {
  local voters="$1"
  local voter running
  local -a peer_urls=()
  for voter in ${voters//,/ }; do peer_urls+=("${PEER_URL_OF["${voter}"]:-}"); done
  running=$(get_listening_endpoints 0.3 "${peer_urls[@]}" | wc -l) || return
  if ((2 * running > ${#peer_urls[@]})); then echo starting; else echo down; fi
}

# ==== 7. Archives =====================================================================================================
# Opens and verifies backups, which may be encrypted, compressed or on a share that hangs. A backup is used only once
# it is known to be complete and to belong to this cluster.

# == encoding.sh
# An archive may be encrypted, compressed, or both in either order. The format is detected from the content rather than
# the file name, because files get renamed in transit.

read_age_private_key() {
  local identity="$1"
  if [[ "${identity}" == '-' && -t 0 ]]; then
    ask_for_secret 'Paste the age private key' AGE-
  elif [[ "${identity}" == '-' ]] || [[ -r "${identity}" && ! -d "${identity}" ]]; then
    cat -- "${identity}"
  else
    die 64 "key file ${identity} not found" \
      'correct the path after --identity. sudo does not pass on <(COMMAND), so pipe the key into --identity - instead'
  fi
}

# == share.sh
# Detects a network share that hangs. Backups may be on such a share, and the outage may have taken it down too.

# Fails if the file system of a path does not answer within 3 s. Check this before using a path on a share, where an
# access could block forever. The path need not exist. The test reads the file system's statistics, because those are
# never cached.
is_file_system_responding() {
  local path="$1"
  local status=0 timed_out=124
  with_timeout 3 stat -f -- "${path}" || status="$?"
  ((status != timed_out))
} >/dev/null 2>&1

# ==== 8. Swarm ========================================================================================================
# Gives the Swarm a leader again or creates a new one, and brings the other hosts back into it. A rollback restores
# etcd's data, but does not undo these changes to the Swarm.

# == force-new-cluster.sh

# Succeeds if this machine is a Swarm manager that cannot reach enough other managers to form a majority.
has_too_few_managers() {
  local DOCKER_INFO counts
  DOCKER_INFO=$(docker_once info --format '{{json .}}' 2>/dev/null) || return 1 # require_swarm_leader reports that
  is_true .Swarm.ControlAvailable <<<"${DOCKER_INFO}" || return 1
  counts=$(count_other_managers) || abort
  ! is_manager_majority "${counts% *}" "${counts#* }"
}

# Succeeds if too few managers are reachable and the Swarm also has no leader. Both are checked, because a manager that
# is just starting looks unreachable. Forcing a new Swarm cluster by mistake would restart containers for nothing.
needs_force_new_cluster() {
  local leader
  has_too_few_managers || return 1
  leader=$(probe_swarm_leader) || abort
  [[ "${leader}" != 'elected' ]]
}

# Prints how many of the other managers are reachable, and how many there are. This tests their ports, because for half
# a minute after losing quorum, Docker still answers as if it had a leader.
count_other_managers() {
  local listing reachable
  local -a other_managers
  # shellcheck disable=SC2016  # a jq variable
  listing=$(get_docker_info '.Swarm | .NodeID as $own
    | [.RemoteManagers[]? | select(.NodeID != $own).Addr] | join(" ")') || return
  read -ra other_managers <<<"${listing}"
  reachable=$(get_listening_endpoints 1.3 "${other_managers[@]}" | wc -l) || return # allows for one lost packet
  echo "${reachable} ${#other_managers[@]}"
}

# Succeeds if this manager and the other reachable managers together are a majority of the Swarm's managers.
is_manager_majority() {
  local reachable="$1" others="$2"
  ((2 * (reachable + 1) > others + 1))
}

# ==== 10. Databases ===================================================================================================

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

die_database_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# == drift.sh
# Reports databases and instances that were created or deleted after the restored etcd data was written. The restored
# data can be that old if it came from a backup, or from a server that a network partition had cut off. These functions
# delete nothing.

# Prints SCOPE NAME PORT for each instance that has a patroni.yaml on this host. PORT is that of Patroni's API.
list_local_instances() {
  local file
  list_patroni_configs | while IFS= read -r file; do
    if [[ -f "${file}" ]]; then
      awk '{ gsub(/"/, "") } /^[a-z]/ { section = $1; value[$1] = $2 }
        section == "restapi:" && $1 == "listen:" { port = $2; gsub(/^.*:|[^0-9]/, "", port) }
        END { print value["scope:"], value["name:"], port }' "${file}" || return
    fi
  done
}

# == records.sh

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die_timed_out "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD:-}}" 'run this script again in a minute'; }

# Prints the databases' state in etcd as one JSON object (see jq_decode_records), or exits. It has the recovery's keys,
# Patroni's keys and the Control Plane's instances, all at one revision. Arguments are further key prefixes to read.
# The first attempt assumes that the Control Plane's keys begin with KEY_ROOT, which is usually empty. Their real prefix
# is looked up only if that attempt fails, because the lookup costs another etcd login.
# shellcheck disable=SC2120  # most callers need no further prefix
read_etcd_database_state() {
  local records root
  if ! records=$(read_etcd_state_under_key_root "${KEY_ROOT:-}" "$@" 2>/dev/null); then
    root=$(retry_once get_etcd_key_prefix) || die_etcd_unreadable
    records=$(read_etcd_state_under_key_root "${root}" "$@") || die_etcd_unreadable
  fi
  printf '%s\n' "${records}"
}

# Prints the etcd keys below a prefix as {KEY: VALUE}. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  read_etcd get -w json --prefix "${prefix}" | jq -c --arg prefix "${prefix}" '.kvs // []
    | map({key: (.key | @base64d | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))})
    | from_entries'
}

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

list_patroni_configs() { printf '%s\n' instances/*/configs/patroni.yaml; }

# == decode-records.jq

# Turns the raw etcd keys that read_etcd_database_state has fetched into one JSON object. The object has Patroni's keys,
# the instances, and a field for each folder of keys below plan-recovery/.
# The first input is etcd's response. Each further input maps a gzipped value in that response to its contents.
# Prints nothing if $root is not the Control Plane's key prefix.
jq_decode_records() {
  jq '
    [input.responses[].Response[].kvs[]?] as $entries | ([inputs] | add) as $contents
    | $entries | map({key: (.key | @base64d), value: (.value // "" | $contents[.] // (@base64d | (fromjson? // .)))})
    | def below($prefix): map(select(.key | startswith($prefix)) | .key |= ltrimstr($prefix)) | from_entries;
      select(below("\($root)/hosts/") != {})
    | {recovery: (from_entries["plan-recovery"] // ""), incident: (from_entries["plan-recovery/incident"] // ""),
      patroni: below("/patroni/"), resources: below("\($root)/resource_state/"),
      instances: [below("\($root)/instances/")[] | {id: .instance_id, host: .host_id, database: .database_id,
        scope: "\(.database_id):\(.node_name)", created_at}]}
      + ([("accepted baselines cleared holds losses promotions quarantine removed repairs reports restore retired",
          "schemas set-up stale-clients timelines verdicts warnings" | . / " ")[]
        as $folder | {($folder): below("plan-recovery/\($folder)/")}] | add)
    # Keep a quarantine only if the `created_at` saved with it matches the instance'\''s. An instance that was
    # removed and added again has the same id, but must not inherit the old quarantine.
    | .quarantine as $records | .quarantine = [.instances[] | ($records[.id] | values) as $record
      | select($record.created_at == .created_at) | . + $record]' "$@"
}

# ==== 12. Promotion ===================================================================================================

# == promotion-hold.sh
# Blocks promotions that would be based on stale etcd data.
#
# Problem: the restored etcd may predate a failover. Patroni would then promote the old primary and rewind the newer
# one, which discards commits.
# Rule: a node with replicas is "held" unless its restored leader key is known to be right. A hold sets Patroni's leader
# key to a member that does not exist.
# Reason: while another member seems to be the leader, every instance runs as a replica and serves reads, and none is
# promoted or rewound. The key has no lease, so a hold outlasts reboots.

list_promotion_hold_files() {
  local file
  for file in plan-recovery/holds/*:*; do
    if [[ -e "${file}" ]]; then echo "${file##*/}"; fi
  done
}

# == promotion.sh
# Ends a promotion hold by making the most advanced instance the primary.
#
# Problem: the restored etcd cannot tell which instance of a held node has the newest commits.
# Rule: the scripts query the instances, and promote one that has every other instance's latest commits. If an instance
# cannot be compared, the node stays held. The operator can choose to go on without that instance. The scripts also go on
# if its host is fenced and a surviving instance had caught up.
# Reason: Patroni rewinds every other instance to follow the new primary, which discards any commits that only those
# instances have. So an instance that is left out is quarantined before the promotion.

# Prints the work that is left for the promote script: held nodes, unfinished promotions, and this host's quarantined
# instances.
list_pending_promotions() {
  local records="$1"
  { list_promotion_hold_files && jq_list_promotion_work -r --arg host "${HOST}" <<<"${records}"; } | sort -u | sort -V
}

# == list-promotion-work.jq

# Lists what the promote script can work on now. Reads the result of read_etcd_database_state. Prints:
#   - each held node
#   - each quarantined instance on $host
#   - each node whose new primary still has to be prepared for writes
#   - each node whose new primary still has to be compared with a subscriber. The subscriber must have a
#     primary of its own by now, or must have been removed
jq_list_promotion_work() {
  jq '
    . as {$instances, patroni: $keys}
    | def has_primary: $keys["\(.)/leader"] | . and . != "plan-recovery-hold";
    (.holds | keys[]), (.quarantine[] | select(.host == $host).id),
    (.promotions | to_entries[] | select(.key | has_primary) | (.key / ":")[0] as $database
      | select((.value.is_promoted | not)
        or any(.value.peers | keys[] | "\($database):\(.)"; has_primary or (IN($instances[].scope) | not))).key)' "$@"
}

# ==== 13. Hosts =======================================================================================================
# Lets a new or emptied machine join the cluster as a host, after any data of its dropped instances has been moved
# aside. This also works in a cluster that has kept its quorum.

# == cleared-hosts.sh
# Keeps a new instance from starting on the data of a dropped one.
#
# Problem: the Control Plane reuses any data that it finds in an instance's directory, and the recovery host cannot see
# whether another host still has such data.
# Rule: a host whose instances were dropped gets no new ones until it has set their data aside, and has recorded that in
# the etcd key plan-recovery/cleared/HOST. Removing the host's instances again deletes that key.
# Reason: a node that started on old data would lack every change made since it was dropped.

# Prints what is left to do about the data of this host's dropped instances, or nothing once that data is set aside:
#   - on the recovery host, the directories that still have to be set aside
#   - on any other host, the databases that are waiting for this host's confirmation in etcd
# The recovery host needs no confirmation, because the script that re-adds instances runs there and sees the disk.
list_pending_instance_cleanup() {
  local records="$1"
  if [[ "${HOST}" == "${RECOVERY_HOST}" ]]; then
    list_dropped_instance_directories "${records}"
  else
    jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}"
  fi
}

# Prints the directories of this host's dropped instances. An instance counts as dropped only if it is gone from its
# database's spec. etcd's list of removed hosts is not enough, because it is written before the removal, which may fail.
list_dropped_instance_directories() {
  local records="$1"
  local databases database directories spec
  databases=$(jq_list_waiting_databases -r --arg host "${HOST}" <<<"${records}") || return
  for database in ${databases}; do
    directories=$(list_instance_directories)
    spec=$(get_control_plane_etcd_value "/database_specs/${database}") || die_database_unreadable "${database}"
    jq_list_dropped_directories -r --arg host "${HOST}" --arg id "${database}" --arg directories "${directories}" \
      <<<"${spec:-null}" || return
  done
}

# == join.sh

# Succeeds if the restored cluster lists a host as healthy, and that host serves the API.
has_joined() {
  local host="$1" api_url="$2"
  local api_state
  [[ $'\n'"${HOST_STATES}" == *$'\n'"${host} healthy "* ]] || return
  api_state=$(probe_api "${api_url}") || abort
  [[ "${api_state}" == 'serving' ]]
}

# == set-up.sh
# Remembers which servers are set up for the next incident, with backups, monitoring and, on systemd, the start guard.
#
# Problem: that set-up consists of files on the server. A replacement machine lacks them, and no other host can tell.
# Rule: the etcd key plan-recovery/set-up/HOST has each server's state:
#   installed   the install-timer script has run on HOST
#   removed     that script has run with --remove
#   pending     HOST was set up, but has left the cluster. The script has not succeeded on the new machine yet
# Reason: a cluster that was never set up has no such key, so a recovery installs nothing that its owner has not chosen.

has_backup_timer() { [[ -e "/etc/systemd/system/plan-${CLUSTER}-${HOST}-snapshot.timer" ]]; }

# Succeeds if this server should have backup and monitoring timers, but still lacks them. The argument `state` is the
# value of the etcd key plan-recovery/set-up/HOST. A recovery host on a new machine lacks the timers although its state
# is `installed`. That host was restored from a backup, so no removal has set its state to `pending`.
is_missing_timers() {
  local state="$1"
  [[ "${state}" == 'pending' ]] || { [[ "${state}" == 'installed' ]] && ! has_backup_timer; }
}

# == swarm/old-instances.sh

list_instance_directories() {
  local directory
  for directory in "${DATA_DIR_OF["${HOST}"]}"/instances/*; do
    if [[ -d "${directory}" ]]; then echo "${directory}"; fi
  done
}

# == list-dropped-directories.jq

# Prints each directory in $directories that belongs to a dropped instance of database $id. Reads the database's
# stored spec. An instance is dropped if the spec no longer places its node on $host. Each directory is named
# DATABASE-NODE-HASH.
jq_list_dropped_directories() {
  jq '
    [.nodes[]? | select(IN(.host_ids[]; $host)).name] as $kept
    | $directories / "\n" | .[]
    | select(capture("/(?<database>[^/]+)-(?<node>n[0-9]+)-[^-/]+$")
      | .database == $id and (IN(.node; $kept[]) | not))' "$@"
}

# == list-waiting-databases.jq

# Prints each database that has dropped an instance on $host. Prints nothing once $host has recorded in etcd
# that the old data of those instances is set aside. Reads the output of read_etcd_database_state.
jq_list_waiting_databases() {
  jq '
    select(.cleared[$host] == null and .removed != {})
    | (.removed | map_values(.hosts[$host])) + (.restore | map_values(.request.spec))
    | to_entries[] | select(.value | IN(.nodes[]?.host_ids[]; $host) and (.is_rebuilt | not)).key' "$@"
}

# ==== 20. Questions for the operator ==================================================================================
# On a terminal, recover.sh asks the operator for the facts that it cannot observe. Each answer sets a command-line
# option, so the scripts behave exactly as if that option had been typed. Each run asks again.
#
# Sets: ANSWERS, OPTIONS

# == answers.sh
# An answer to a prompt sets the equivalent command-line option, for this run only. ANSWERS lists the options that were
# set in this way.

# Sets the option that corresponds to the operator's answer, and notes it in ANSWERS.
record_answer() {
  local flag="$1" value="$2"
  set_option "${flag}" "${value}"
  ANSWERS["${flag}"]+="${ANSWERS["${flag}"]:+,}${value}"
}

# Prints a command that would repeat this run without the prompts. It has the operator's arguments, and an option for
# each answer.
show_equivalent_command() {
  local words=("$@")
  local flag command
  for flag in --fenced --no-partition --hold-promotions --from --identity --replace --retire --return --reattach; do
    if is_one_of "${flag}" "${!ANSWERS[@]}"; then words+=("${flag}" ${ANSWERS["${flag}"]:+"${ANSWERS["${flag}"]}"}); fi
  done
  if ((${#words[@]} == $#)); then return 0; fi
  command=$(quote_words "${words[@]}")
  info "Equivalent command: bash recover.sh ${command}"
}

# Prints the arguments, quoted for the shell where necessary. Unlike printf %q, this does not escape commas, so lists of
# hosts stay readable.
quote_words() {
  local word
  for word in "$@"; do
    if [[ "${word}" =~ ^[A-Za-z0-9_./,:=-]+$ ]]; then printf '%s\n' "${word}"; else printf '%s\n' "${word@Q}"; fi
  done | paste -sd ' '
}

# == questions.sh

# Succeeds if the script can prompt: standard input is a terminal, and neither --yes nor --json is given.
is_interactive() { [[ -t 0 && -z "${OPTIONS[--yes]:-}${OPTIONS[--json]:-}" ]]; }

# Succeeds if the operator only wants a status report (--status or --json), so that nothing may be changed.
is_status_only() { [[ -n "${OPTIONS[--status]:-}${OPTIONS[--json]:-}" ]]; }

# Prompts the operator, and prints the answer, or the default if the answer is empty. Exits after an hour without an
# answer, because the earlier answers may no longer be true by then.
ask() {
  local question="$1" default="${2:-}"
  local typed
  read -rt 3600 -p "${question}${default:+ [${default}]}: " typed \
    || die 64 'a question was not answered' 'run recover.sh again, or give the answers as options: see --help'
  printf '%s\n' "${typed:-${default}}"
}

# Asks until the answer is one of the choices.
ask_to_choose() {
  local question="$1" default="$2" choices=("${@:3}")
  local typed listed
  printf -v listed ', %s' "${choices[@]}"
  while true; do
    typed=$(ask "${question}" "${default}")
    if is_one_of "${typed}" "${choices[@]}"; then break; fi
    info "Type one of: ${listed#, }"
  done
  printf '%s\n' "${typed}"
}

# Asks until the answer is an existing file, and prints its absolute path. If the default is `-` (standard input), that
# answer is accepted too.
ask_for_file() (
  local question="$1" default="$2" directory="$3"
  local path
  cd -- "${directory}" || return
  while true; do
    path=$(ask "${question}" "${default}")
    if [[ "${path}" == *AGE-SECRET-KEY-* ]]; then
      info 'That is a key, not a path, and it is now on your screen. To paste a key without showing it, press Enter first.'
      continue
    fi
    path="${path/#\~\///root/}"
    if [[ "${path}" == '-' && "${default}" == '-' ]]; then break; fi
    if [[ "${path}" != /* ]]; then path="${PWD}/${path}"; fi
    if is_file_system_responding "${path}" && [[ -f "${path}" ]]; then break; fi
    info 'There is no such file on this machine. Copy it here, or press Ctrl-C to stop.'
  done
  printf '%s\n' "${path}"
)

# Prints the other hosts that accept no connection.
list_unreachable_hosts() {
  local host listening
  listening=$(get_listening_endpoints 2 "${API_URL_OF[@]}" "${PEER_URL_OF[@]}")
  for host in "${HOSTS[@]}"; do
    if [[ "${host}" == "${HOST}" ]] || is_listed "${API_URL_OF["${host}"]}" "${listening}"; then continue; fi
    if ! is_listed "${PEER_URL_OF["${host}"]}" "${listening}"; then echo "${host}"; fi
  done
}

# Asks whether each unreachable host will return, be replaced, or be retired (removed without a replacement). Skips
# hosts that the inventory declares destroyed. While the cluster has quorum, still asks about every voting member,
# because the inventory's declaration applies only to a loss of quorum.
ask_about_lost_hosts() {
  local silent="$1" reattachable="$2" voters="${3:-}"
  local host decision earlier groups group hosts answers answer
  local -a open=() questions
  for host in ${silent}; do
    if is_listed "${host}" "${voters}" || ! is_listed "${host}" "${DESTROYED_HOSTS}"; then open+=("${host}"); fi
  done
  if ((${#open[@]} == 0)); then return 0; fi
  info "Not answering: ${open[*]}. Say what will happen to each host. Nothing changes before you have seen the effects."
  info '  return     the machine or its Control Plane is down, but its disk is intact. If unsure, choose this: you can change it later'
  info '  replace    its disk is lost for good, it stays off, and a new machine takes its name'
  info '  retire     it stays off for good, and no machine replaces it'
  if [[ -n "${reattachable}" ]]; then info '  reattach   it is a server, and only its etcd data is damaged'; fi
  earlier=$(format_lost_host_decisions)
  if [[ -n "${earlier}" ]]; then info "Press Enter to keep a decision that you confirmed earlier in this recovery: ${earlier// /, }"; fi
  groups=$(group_hosts_by_zone "${open[*]}")
  mapfile -t questions <<<"${groups}"
  if ((${#questions[@]} < ${#open[@]})); then
    info 'One answer covers a whole zone. Add HOST=ANSWER for each exception, as in: return HOST=replace'
  fi
  for group in "${questions[@]}"; do
    hosts="${group#* }"
    if [[ "${hosts}" == *' '* ]]; then
      answers=$(ask_about_lost_zone "${group%% *}" "${hosts}" "${reattachable}")
    else
      answers=$(ask_about_lost_host "${hosts}" "${reattachable}")
    fi
    for answer in ${answers}; do
      host="${answer%=*}" decision="${answer#*=}"
      if [[ "${decision}" != 'return' || -n "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then record_answer "--${decision}" "${host}"; fi
    done
  done
}

# Asks what will happen to one lost host, until the answer is valid. Prints HOST=DECISION.
ask_about_lost_host() {
  local host="$1" reattachable="$2"
  local decision
  local -a decisions=(return replace retire)
  if is_listed "${host}" "${reattachable}"; then decisions+=(reattach); fi
  decision=$(ask_to_choose "${host} (${ADDRESSES_OF["${host}"]%% *})" "${LOST_HOST_ACTION_OF["${host}"]:-return}" "${decisions[@]}")
  echo "${host}=${decision}"
}

# Asks whether a network partition can be ruled out. Only a typed no rules it out. Every run asks again, because the
# other servers may have run since the last answer.
ask_about_partition() {
  local typed flag='--hold-promotions'
  info "Could the other servers have kept running after ${HOST} lost contact with them?"
  info '  no         they stopped when contact was lost (e.g. a power failure) and stayed off. Surviving primaries remain primary'
  info '  yes        a replica may have taken over there. Nodes with replicas stay read-only until all instances are compared'
  info '  not sure   the same as yes. The outage can last longer, because nodes wait for their instances on every host that you do not replace or retire'
  typed=$(ask_to_choose 'Could they have kept running?' 'not sure' no yes 'not sure')
  if [[ "${typed}" == 'no' ]]; then flag='--no-partition'; fi
  OPTIONS["${flag}"]='yes' ANSWERS["${flag}"]=''
}

# == zones.sh
# Asks one question about all lost hosts of a zone. The answer is a decision for the whole zone, optionally followed by
# exceptions, as in `return host-2=replace`.

# Asks what will happen to the lost hosts of a zone, until the answer is valid. Prints HOST=DECISION for each host.
ask_about_lost_zone() {
  local zone="$1" hosts="$2" reattachable="$3"
  local default typed decisions
  default=$(format_zone_decisions "${hosts}")
  while true; do
    typed=$(ask "Zone ${zone} (${hosts// /, })" "${default}")
    decisions=$(parse_zone_answer "${typed}" "${hosts}" "${reattachable}")
    if [[ -n "${decisions}" ]]; then break; fi
    info "Type one of: return, replace, retire. For an exception, add a host of this zone, as in: return ${hosts##* }=replace"
  done
  echo "${decisions}"
}

# Formats the operator's earlier decisions about a zone's lost hosts as a default answer, like `return host-2=replace`.
format_zone_decisions() {
  local hosts="$1"
  local host decision usual="${LOST_HOST_ACTION_OF["${hosts%% *}"]:-return}" exceptions=''
  for host in ${hosts}; do
    if [[ -z "${LOST_HOST_ACTION_OF["${host}"]:-}" ]]; then usual='return'; fi
  done
  for host in ${hosts}; do
    decision="${LOST_HOST_ACTION_OF["${host}"]:-return}"
    if [[ "${decision}" != "${usual}" ]]; then exceptions+=" ${host}=${decision}"; fi
  done
  echo "${usual}${exceptions}"
}

# Parses an answer such as `return host-2=replace`: a decision for the whole zone, and exceptions for single hosts.
# Prints HOST=DECISION for each host, or nothing if the answer is invalid. If the answer has only exceptions, the other
# hosts keep their earlier decisions. `reattach` can be chosen only for single hosts, not for the whole zone.
parse_zone_answer() {
  local typed="$1" hosts="$2" reattachable="$3"
  local word host decision usual=''
  local -a words
  local -A exception_of=()
  read -ra words <<<"${typed//,/ }"
  for word in "${words[@]}"; do
    host="${word%%=*}" decision="${word#*=}"
    if [[ -z "${usual}" ]] && is_one_of "${word}" return replace retire; then
      usual="${word}"
    elif [[ "${word}" != ?*=* ]] || ! is_listed "${host}" "${hosts}" || [[ -n "${exception_of["${host}"]:-}" ]]; then
      return 0
    elif is_one_of "${decision}" return replace retire \
      || { [[ "${decision}" == 'reattach' ]] && is_listed "${host}" "${reattachable}"; }; then
      exception_of["${host}"]="${decision}"
    else
      return 0
    fi
  done
  for host in ${hosts}; do
    echo "${host}=${exception_of["${host}"]:-${usual:-${LOST_HOST_ACTION_OF["${host}"]:-return}}}"
  done
}

# == format-effects.jq

# Formats the effects of a script as a table for the confirmation prompt. Each input line has a subject
# (such as a host or a database node), the kind of effect, and its description. A table of more than 14 rows
# is shortened by merging rows with the same description. $all turns that off.
jq_format_effects() {
  jq '
    def in_order_by(key): to_entries | group_by(.value | key) | sort_by(.[0].key) | map(map(.value));
    # Joins a list of names for one table row, and shortens a list of more than eight. The line "Cannot be undone" names
    # everything that is destroyed, however long that list is.
    def abridge: if length == 1 then first
      elif length > 8 then "each of \(.[:2] | join(", ")) and \(length - 2) more" else "each of \(join(", "))" end;

    [inputs | capture("^(?<subject>[^ ]+) [^ ]+ (?<outcome>.*)")] | in_order_by(.) | map(first) | [in_order_by(.subject)[][]]
    | if $all or length <= 14 then .
      else in_order_by(.outcome) | map({subject: (map(.subject) | abridge), outcome: .[0].outcome}) end
    # A merged row reads as a sentence, so its subject does not widen the first column.
    | ([0, (.[].subject | select(contains(" ") | not) | length | select(. <= 24))] | max) as $width
    | .[] | "  \(.subject)\(" " * ([$width + 2 - (.subject | length), 1] | max))\(.outcome)"' "$@"
}

# ==== 21. The restore plan ============================================================================================

# == plan.sh

# Reads the facts that check.sh has collected, and prints the restore plan with a checksum, which reveals later edits.
derive_restore_plan() {
  local plan checksum
  plan=$(jq_plan_restore -cS)
  checksum=$(sha256sum <<<"${plan}")
  jq --arg checksum "${checksum%% *}" '{format, $checksum} + del(.facts) + {facts}' <<<"${plan}"
}

# Prints the effects of the restore plan in the given file, as lines of SUBJECT KIND TEXT, for the confirmation prompt.
list_restore_effects() { jq -r '.effects[] | "\(.subject) \(.kind) \(.text)"' "$1"; }

describe_irreversible_restore_effects() { jq -r '[.irreversible[].text] | join("; ") + "."' "$1"; }

# ==== 22. The table of nodes ==========================================================================================
# Tells the operator which applications can write: whether each database node is writable, read-only or down, where its
# primary and replicas run, and what it waits for. Reads Patroni's keys in etcd, or else asks the Patronis on this host.

# == nodes.sh

# Prints a JSON array with an object for each database node: see jq_list_nodes. The argument `records` is the result of
# read_etcd_database_state. `silent_hosts` lists the hosts whose machines do not answer. Patroni's keys outlive such a
# host by 30 s, and a restore renews them.
list_nodes() {
  local records="$1" silent_hosts="$2"
  jq_list_nodes -c --arg silent "${silent_hosts}" --arg planned_retirements "${PLANNED_RETIREMENTS}" <<<"${records}"
}

# Like list_nodes, but without etcd, and so only for the nodes that have an instance on this host.
list_local_nodes() (
  local data_directory="$1"
  local instances
  if [[ -d "${data_directory}" ]]; then cd -- "${data_directory}"; fi
  instances=$(list_local_instances)
  if [[ -z "${instances}" ]]; then echo '[]' && return; fi
  query_each_in_parallel "${instances// /,}" describe_local_instance | jq_list_local_nodes -Rnc --arg host "${HOST}"
)

# Prints "NODE ANSWER" for an instance on this host. ANSWER is what its Patroni says, `{}` if that Patroni is not
# running, or nothing if it could not be asked. The argument is NODE,INSTANCE,PORT.
describe_local_instance() {
  local entry="$1"
  local scope instance port answer status=0 refused=7
  IFS=, read -r scope instance port <<<"${entry}"
  answer=$(request_local_patroni "${instance}" "http://127.0.0.1:${port}/patroni" 2>/dev/null) || status=$?
  if ((status == refused)); then answer='{}'; fi
  echo "${scope} ${answer//$'\n'/ }"
}

# == swarm/patroni.sh

# Sends a GET request to the Patroni of an instance on this host, from within its container. Fails with curl's status,
# which is 7 if nothing listens there.
request_local_patroni() {
  local instance="$1" url="$2"
  local container
  container=$(with_timeout 5 'docker' ps --quiet --latest --filter status=running \
    --filter "label=pgedge.instance.id=${instance}") || return 1
  if [[ -z "${container}" ]]; then return 7; fi
  with_timeout 5 'docker' exec "${container}" curl -s --noproxy '*' --max-time 3 "${url}"
}

# == list-local-nodes.jq

# Reads the lines of describe_local_instance, and prints an array like that of jq_list_nodes. Each node also has
# `seen_on`, because its instances on other hosts are not known. Its state is `unknown` if its Patroni has not answered.
jq_list_local_nodes() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    [inputs | capture("^(?<node>[^ ]*) (?<answer>.*)") | .node as $node | [.answer | fromjson? | objects][0]
      | (if . == null then "unknown" elif .state != "running" then "down"
        elif .role | IN("primary", "master") then "writable" else "read-only" end) as $state
      | {$node, $state, primary: (if $state == "writable" then $host else null end),
        replicas: [select($state == "read-only") | $host], awaited_hosts: [], is_dropped: false, seen_on: $host,
        waits_for: {"read-only": "etcd", down: "etcd, or its Patroni to be started"}[$state]}]
    | sort_by(.node | natural_key)' "$@"
}

# == list-nodes.jq

# Reads the result of read_etcd_database_state, and prints an array with an object for each database node:
#   node               DATABASE:NODE
#   state              writable, read-only or down
#   primary, replicas  the hosts on which those run
#   waits_for          what the node needs before it accepts writes, in words, or null
#   awaited_hosts      the hosts that the node needs for that
#   is_dropped         whether the node has no instance, but is to get one again
# $silent lists the hosts that are off.
jq_list_nodes() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);

    def hosts: map(.host) | unique_names;
    def outage($state; condition; waits_for): select(condition) | {$state, waits_for: waits_for};

    . as $records | .patroni as $keys
    | [.incident / " " | .[] | (. / "=") | select(length == 2)[0]] as $given_up
      # The machine that answers for a host that was given up is its replacement, and the key is that of the old one.
    | def is_on_lost_host: . as {$host, $database}
        | IN($host; ($silent | scan("[^, \n]+")), $given_up[], $records.removed[$database].lost_hosts[]?);
      def add_member: $keys["\(.scope)/members/\(.id)"] as $member
        | . + {is_running: ($member.state == "running" and (is_on_lost_host | not)),
          is_primary: ($member.role | IN("primary", "master"))};

      # Describes a node from its instances. The first outage that applies is reported.
      def describe_node: .[0] as {$scope, $database} | map(select(.is_running)) as $running
        | ($running | map(select(.is_primary)) | sort_by(.id != $keys["\($scope)/leader"])[0]) as $primary
        | (map(select(.is_running | not)) | hosts) as $absent
        | ($absent - $given_up - ($records.removed[$database].lost_hosts // [])) as $awaited
        | (if $running == [] then "down" else "read-only" end) as $without_primary
        | {node: $scope, primary: $primary.host, replicas: ($running - [$primary] | hosts), awaited_hosts: []} + first(
          outage("down"; $records.restore[$database].attempt; "its restore to be finished"),
          outage("down"; IN(($scope / ":")[1]; $records.removed[$database].closed[]?); "its copy to be verified"),
          outage("read-only"; $primary and $records.promotions[$scope].read_only[0]; "its promotion to be finished"),
          outage("read-only"; $running == [$primary] and ($keys["\($scope)/config"] | .synchronous_mode and .synchronous_mode_strict);
            "a synchronous standby") + {awaited_hosts: $awaited},
          outage("writable"; $primary; null),
          outage($without_primary; $awaited != []; "its instance on \($awaited | join(", "))") + {awaited_hosts: $awaited},
          outage("down"; $running == []; "the removal of \($absent | join(", "))"),
          outage("read-only"; $records.holds[$scope]; "a promotion by recover.sh"),
          outage("read-only"; true; "Patroni to elect a primary"));

      # Lists the nodes that a removal has dropped, or whose database was deleted to be restored.
      def list_dropped_nodes:
        (.restore | to_entries[] | {node: "\(.key):\(.value.request.spec.nodes[].name)", waits_for: "its database to be restored"}),
        ((.instances | map(.database) | unique[]) as $database | .removed[$database].hosts // {} | to_entries[]
          | .key as $host | select(IN($host; $records.retired | keys[], ($planned_retirements / ",")[]) | not)
          | .value.nodes[]? | select(IN(.host_ids[]; $host))
          | {node: "\($database):\(.name)", waits_for: "a new copy on \($host)"});

      [(.instances | map(add_member) | group_by(.scope)[] | describe_node + {is_dropped: false}),
        (list_dropped_nodes + {state: "down", primary: null, replicas: [], awaited_hosts: [], is_dropped: true})]
    | group_by(.node | natural_key) | map(first)' "$@"
}

# ==== 23. The next step ===============================================================================================

# == build-state.jq

# Builds the state document from recover.sh's observations: see get_state there. Reads the result of
# read_etcd_database_state, or null if etcd has not been read, and then the database nodes. Each line of $hosts is
# ID MEMBERSHIP DECISION CONFIRMATION, and each line of $scripts is PATH ROLE HOST TARGET WHEN.
jq_build_state() {
  jq '
    # For how many seconds the recovery host relies on another host'\''s verification of a database.
    def report_lifetime: 900;

    def words: [scan("[^, \n]+")];
    def lines: [split("\n")[] | select(. != "")];
    def is_in($list): IN($list | words[]);

    input as $records | input as $nodes | [$records.instances[]?.database] as $databases
    | ($hosts | lines | map(split(" ") as [$id, $membership, $decision, $confirmation] | {$id, $membership,
        is_server: ($id | is_in($servers)),
        is_down: ($id | is_in($down)),
        decision: (if $decision == "-" then null else $decision end),
        is_removal_confirmed: ($confirmation == "yes"),
        runs_old_cluster: ($id | is_in($old_cluster)),
        is_cleared: ($id | is_in($cleared)),
        needs_restart: ($records["stale-clients"][$id] | . != null and . == $records.recovery),
        lacks_timers: ($id | is_in($without_timers)),
        has_quarantine: IN($id; $records.quarantine[]?.host)}
      | if .membership == "removed" and $records.retired[$id] then .membership = "retired" else . end)) as $all_hosts
    | [$all_hosts[] | select(.membership | IN("member", "absent"))] as $registered

    # Whether the re-add script has work to do for one database, to give it back what removed hosts had.
    | def has_work: .lost_hosts[0] or .copied[0] or .closed[0] or .first_backups[0]
        or any(.hosts | keys[]; IN($registered[].id))
        or (.voters and [$registered[] | select(.is_server).id] - .voters != []);
      {
        $host, $recovery_host,
        incident: {
          id: (if $is_announced == "yes" then $records.recovery else null end),
          stage: ($incident | words[0] // "none"),
          $is_verified,
          undecided: ($undecided | words)},
        cluster: {
          api: (if $registered != [] then "up" elif $is_api_down == "yes" then "down" else "unknown" end),
          etcd: (if $records then "read" elif $is_etcd_unread == "yes" then "unread" else "unasked" end),
          voters: ($voters | words),
          absent_voters: ($absent_voters | words)},
        machine: {
          $credentials,
          is_join_unfinished: ($is_join_unfinished == "yes"),
          finished_phases: ($finished_phases | words),
          needs_new_cluster: ($needs_new_cluster == "yes")},
        hosts: $all_hosts,
        $nodes,
        databases: {
          held: ($held | words),
          beyond_recovery_host: [[$records.instances[]?] | group_by(.database)[] | select(all(.host != $recovery_host))
            | .[0].database as $id
            | {$id, hosts: (unique_by(.host) | sort_by($records.patroni["\(.scope)/members/\(.id)"] == null) | map(.host)),
              is_reported: any($records.reports[$id] | values; .recovery == $records.recovery and now - .saved_at <= report_lifetime)}],
          unrestored: ($records.restore | if . then keys else null end),
          # A deleted database gives "maybe", because the operator may still want to restore it from its saved spec.
          lack_instances: (if any($records.removed[$databases[]] | values; has_work) or ($records.restore // {}) != {} then "yes"
            elif $may_lack_instances or any($records.removed[]?; .deleted) then "maybe" else "no" end)},
        findings: [($records.repairs // {} | to_entries[] | {key, text: .value}),
            ($records.warnings // {} | to_entries[] | select(.value.accepted_in == "") | {key, text: .value.text})
          | {database: (.key / "/")[0], text} | select(IN(.database; $databases[]))],
        repairs: ($records.verdicts | if . then
          map(select(.findings != []) | {(.database): {changes, plan_id, questions, findings}}) | add // {} else null end),
        scripts: ($scripts | lines | map(split(" ") as [$path, $role, $host, $target, $when]
          | {$path, $role, $host, $target, is_planned: ($when == "always")})),
        run: {
          options: ($options | with_entries(select(.value != ""))),
          has_requests: ($requests != ""),
          $position,
          has_applied: ($last_applied != ""),
          has_tried_set_up: ($is_set_up_tried == "yes"),
          has_verified_here: ($is_verified_here == "yes"),
          has_left_databases: ($unfinished_databases != ""),
          postponed: (if $postponed == "" then null else $postponed end),
          failure: (if $failure == "" then null else $failure end)}
      }' "$@"
}

# == conclude.jq

# Reads the state document at the end of a run. Prints the exit status, the object for --json, and then the lines of the
# summary. $ending has the fields that the last action has chosen, and $reports the lines of JSON from the scripts.
jq_conclude() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);
    # Formats the result of jq_list_nodes or jq_list_local_nodes as the lines of a table.
    def format_node_table:
      def cell: if . == null or . == "" then "-" else . end;
      select(. != []) | .[0].seen_on as $only_host
      | [["NODE", "STATE", "PRIMARY", "REPLICAS", "WAITS FOR"],
        (.[] | [.node, .state, .primary, (.replicas | join(",")), .waits_for] | map(cell))]
      | (transpose | map(map(length) | max + 2)) as $widths
      | (.[] | [range(4) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[4]] | add),
        ($only_host | values | "That table has only the instances on \(.), because etcd cannot be read from here");

    def lines: [split("\n")[] | select(. != "")];
    def shorten: (.[:8] | join(", ")) + if length > 8 then " and \(length - 8) more" else "" end;

    . as $state | [$reports | lines[] | fromjson?] as $entries
    | def reported($kind): [$entries[] | select(.kind == $kind)];
      def names($kind): [reported($kind)[].names / "," | .[]] - [""] | unique_names;
      def reminders: "Reminder: \(reported("reminder") | map(.text) | unique_names[])";
      (.run.options | .["--status"] // .["--json"]) as $is_status

    # Status 0 says that nothing is left to do on this host. That is not so while a database awaits the operator'\''s decision
    # on the recovery host, or while this server lacks its timers, even if the next step is on another host.
    | [select($ending.status == "0")
        | (select(.host == .recovery_host).incident.undecided | select(. != []) | "your decision on \(join(", "))")
          // (.hosts[] | select(.id == $state.host and .lacks_timers) | "setting up \(.id)")] as $work_here
    | ([.run.postponed | values | "the databases lack instances"] + $left + $work_here) as $all_left

    | (if $work_here == [] then $ending.status else 3 end),
      ({format: "recover/1", plan: $ending.plan, host, recovery_host, state: $ending.state, text: $ending.text,
        done: ($finished | lines), left: $all_left,
        next: ($ending | if .script == "" then null else {script, host, address} end),
        databases: reported("databases")[-1].statuses,
        repairs: (if .cluster.api == "up" then .repairs else {} end),
        incident: {id: .incident.id, stage: (if .cluster.etcd == "read" then .incident.stage else null end)},
        hosts: (.hosts | map({id, membership, decision})), nodes, findings} | tojson),
      ($completed | lines | select(. != []) | "Done: \(join(", "))"),
      # remote.sh goes on to the next host by itself, and prints the table of nodes whenever that has changed.
      if $ending.is_brief == "yes" then reminders else
        (names("dropped") | select(. != []) | "Dropped: \(shorten)"),
        # The Control Plane continues an update even after the script that sent it has stopped.
        (names("dropping") - names("dropped") | select(. != []) | "Possibly dropped, by an unfinished update: \(shorten)"),
        (.nodes | format_node_table),
        (select(.cluster.api == "up")
          | "Cluster: the API is up\([reported("cluster")[-1].text | values | "; \(.)"][0] // "")",
            "Databases: \(reported("databases")[-1].text // (select($is_status | not) | "not verified by this run"))",
            reminders),
        (select($is_status | not) | $all_left | select(. != []) | "Left to do: \(join("; "))"),
        $ending.text
      end' "$@"
}

# == describe-progress.jq

# Reads the state document, and prints the lines "Done so far" and "Unfinished" of --status. Prints nothing if this host
# knows of no recovery. $saved has the saved decisions, as HOST=ACTION, and $phases counts the recorded phases.
jq_describe_progress() {
  jq '
    # What only a recovery on Swarm has.

    # The role of the script that lets a client host enter a new Swarm.
    def entry_role: "client-swarm";
    def describe_new_cluster: "forcing a new Swarm cluster";
    # The effects that only a new machine in a Swarm has.
    def join_effects($recovery_host): "joins-swarm:\($recovery_host)";
    # The subject of the effects on the orchestrator itself.
    def orchestrator_subject: "Swarm";
    # The recovery host can query every database, from a container on the database'\''s own network.
    def list_remote_databases: empty;
    # Says which of the recovery'\''s scripts have work to do, according to the state document.

    # These are about a script.
    def is_phase: .role | IN("prepare", "restore", "rewrite", "start");

    # These are about a host. A server is a member while it votes, even if it is down. A client host is one while it is up.
    def is_member: .membership == "member";
    def is_registered: .membership | IN("member", "absent");
    def is_removed: .membership | IN("removed", "retired");
    def is_named_by($value): IN(.id; ($value // "") / "," | .[]);

    # These are about the whole document.
    def has_non_voting_server: any(.hosts[]; .is_server and .membership == "absent");
    def has_no_recovery: .cluster.etcd == "read" and .incident.id == null;
    def is_healthy_without_recovery: has_no_recovery and (has_non_voting_server | not);
    # On the recovery host, the dry run of each phase shows whether that phase is done.
    def may_need_quorum_restored: .run.options["--quorum-intact"] == null
      and (.host == .recovery_host or .cluster.api != "up" or has_no_recovery);

    # Returns the scripts in order, each with its `index` and with two flags:
    #   is_needed    this recovery includes the script. On this host, its dry run then shows whether it is done
    #   is_pending   the cluster shows that the script is not done. That is all that one host can know about another
    def assess_scripts:
      . as $state | .run.options as $options | INDEX(.hosts[]; .id) as $hosts
      | def is_this_host: .id == $state.host;
        # A replacement machine has the name of a host that the cluster still lists, but not its credentials.
        def is_replacement: is_this_host and is_registered and $state.machine.credentials != "intact";
        def is_still_joining: is_this_host and $state.machine.is_join_unfinished;

        # $is_planned is true if the inventory expects this of the host. Decisions and observations take precedence.
        def returns_with_disk($is_planned): (.decision or is_removed or is_replacement or is_still_joining | not)
          and ($is_planned or is_this_host or is_named_by($options["--reattach"]));
        def must_be_removed($is_planned): $is_planned or .decision != null or is_replacement or is_named_by($options["--reattach"]);
        def joins_as_new_host($is_planned): .decision == null
          and if $is_planned then is_this_host or .membership != "retired"
            else is_named_by($options["--join"]) or is_still_joining or (is_this_host and is_removed) end;

        # Verification would take minutes and restart the servers, only to report a held node as broken.
        def has_every_primary:
          all($state.databases.held[]; {id: (. / ":")[0]} | is_named_by($options["--skip-verification"]));

        def is_needed: .role as $role
          | (.is_planned and ($role == "reattach" or $options["--quorum-intact"] == null)) as $is_planned
          | if is_phase then $state | may_need_quorum_restored else $hosts[.target]
            | if $role | IN("reattach", "client-restart", entry_role) then returns_with_disk($is_planned)
              elif $role == "remove" then must_be_removed($is_planned)
              elif $role | IN("join", "client-clear", "client-join") then joins_as_new_host($is_planned)
              elif $role == "re-add" then $state.databases.lack_instances != "no"
              elif $role == "verify" then has_every_primary
              else true end end;

        def is_unverified: $state | (.incident.is_verified | not) or .databases.unrestored != [];
        def is_pending: .role as $role | is_phase or ($hosts[.target]
          | if $role == "remove" then (is_removed | not) and (.decision != null or is_replacement or (is_member | not))
            elif $role | IN(entry_role) then $state.run.has_applied and (is_member | not) # it is down until it is started
            elif $role == "client-restart" then .needs_restart or (is_member | not)
            elif $role == "client-clear" then is_member or .is_cleared | not
            elif $role == "re-add" then $state.databases.lack_instances == "yes"
            elif $role == "clients" then is_unverified
            elif $role == "verify" then is_unverified or $state.incident.undecided != []
            else is_member | not end);

        .scripts | [keys[] as $index | .[$index] | . + {$index, is_needed: is_needed, is_pending: is_pending}];

    # Takes the document, and returns the other hosts that were removed and that a new machine is expected to replace. A host
    # that the inventory retires has no script for joining.
    def list_unreplaced_hosts: . as $state | [.scripts[] | select(.role | IN("join", "client-clear")).target] as $replaceable
      | .hosts[] | select(.membership == "removed" and .id != $state.host and IN(.id; $replaceable[]));

    . as $state | assess_scripts as $scripts
    | def has_work($role; $target): any($scripts[]; .role == $role and .target == $target and .is_needed and .is_pending);
      def is_pending($role): any($scripts[]; .role == $role and .is_pending);
      def pending_new_cluster: select(.machine.needs_new_cluster) | describe_new_cluster;

      def list_finished_tasks:
        "etcd has quorum with \(.cluster.voters | join(", "))",
        (.hosts[] | select(is_removed) | "\(.id) is removed"),
        (select(.incident.is_verified) | "the cluster is verified");

      def list_unfinished_tasks:
        pending_new_cluster,
        (.hosts[] | select(is_registered)
          | if IN("\(.id)=\(.decision)"; $saved / " " | .[]) then "removing \(.id), which must stay off (confirmed: \(.decision))"
            elif has_work("remove"; .id) then "removing \(.id)"
            elif .is_down or (is_member | not) then "bringing \(.id) back" else empty end),
        "replacing \(list_unreplaced_hosts.id)",
        (.hosts[] | select(.lacks_timers) | "setting up \(.id)"),
        (.hosts[] | select(.has_quarantine and (.is_server | not)) | "checking the instances on \(.id)"),
        "giving \(.databases.held[]) a primary",
        (select(is_pending("re-add")) | "updating the databases"),
        if .incident.undecided != [] then "your decision on \(.incident.undecided | join(", "))"
        else select(is_pending("verify")) | "verification" end;

      if .host == .recovery_host and may_need_quorum_restored
        and (IN("start"; $state.machine.finished_phases[]) or is_healthy_without_recovery | not) then
        {finished: [select($phases > 0) | "\($phases) of the 4 phases that restore quorum"],
          unfinished: [pending_new_cluster, "restoring quorum, and all later steps"]}
      elif .incident.id then {finished: [list_finished_tasks], unfinished: [list_unfinished_tasks]}
      else empty end
    | "Done so far: \(.finished | if . == [] then "nothing on \($state.host)" else join("; ") end)",
      "Unfinished: \(.unfinished | if . == [] then "nothing" else join("; ") end)"' "$@"
}

# == forecast-recovery.jq

# Reads the state document, and prints the reports for a screen that has the effects of the whole recovery. $reports has
# those of the next script, and $records[0] has the database instances, as far as they are known.
#
# Once the operator has confirmed that screen, a later script is applied without a question if each of its effects is on
# the screen, or matches a pattern in the `covers` of a row. Any other effect, such as the deletion of a database, or a
# host that is not off after all, brings a question of its own.
jq_forecast_recovery() {
  jq '
    # Orders the names of hosts, nodes, instances and databases as people expect, with n2 before n10. In bash, sort -V
    # does the same.
    def natural_key: [[strings | scan("[0-9]+|[^0-9]+") | if test("^[0-9]") then tonumber else . end], .];
    def unique_names: unique_by(natural_key);
    # What only a recovery on Swarm has.

    # The role of the script that lets a client host enter a new Swarm.
    def entry_role: "client-swarm";
    def describe_new_cluster: "forcing a new Swarm cluster";
    # The effects that only a new machine in a Swarm has.
    def join_effects($recovery_host): "joins-swarm:\($recovery_host)";
    # The subject of the effects on the orchestrator itself.
    def orchestrator_subject: "Swarm";
    # The recovery host can query every database, from a container on the database'\''s own network.
    def list_remote_databases: empty;
    # Says which of the recovery'\''s scripts have work to do, according to the state document.

    # These are about a script.
    def is_phase: .role | IN("prepare", "restore", "rewrite", "start");

    # These are about a host. A server is a member while it votes, even if it is down. A client host is one while it is up.
    def is_member: .membership == "member";
    def is_registered: .membership | IN("member", "absent");
    def is_removed: .membership | IN("removed", "retired");
    def is_named_by($value): IN(.id; ($value // "") / "," | .[]);

    # These are about the whole document.
    def has_non_voting_server: any(.hosts[]; .is_server and .membership == "absent");
    def has_no_recovery: .cluster.etcd == "read" and .incident.id == null;
    def is_healthy_without_recovery: has_no_recovery and (has_non_voting_server | not);
    # On the recovery host, the dry run of each phase shows whether that phase is done.
    def may_need_quorum_restored: .run.options["--quorum-intact"] == null
      and (.host == .recovery_host or .cluster.api != "up" or has_no_recovery);

    # Returns the scripts in order, each with its `index` and with two flags:
    #   is_needed    this recovery includes the script. On this host, its dry run then shows whether it is done
    #   is_pending   the cluster shows that the script is not done. That is all that one host can know about another
    def assess_scripts:
      . as $state | .run.options as $options | INDEX(.hosts[]; .id) as $hosts
      | def is_this_host: .id == $state.host;
        # A replacement machine has the name of a host that the cluster still lists, but not its credentials.
        def is_replacement: is_this_host and is_registered and $state.machine.credentials != "intact";
        def is_still_joining: is_this_host and $state.machine.is_join_unfinished;

        # $is_planned is true if the inventory expects this of the host. Decisions and observations take precedence.
        def returns_with_disk($is_planned): (.decision or is_removed or is_replacement or is_still_joining | not)
          and ($is_planned or is_this_host or is_named_by($options["--reattach"]));
        def must_be_removed($is_planned): $is_planned or .decision != null or is_replacement or is_named_by($options["--reattach"]);
        def joins_as_new_host($is_planned): .decision == null
          and if $is_planned then is_this_host or .membership != "retired"
            else is_named_by($options["--join"]) or is_still_joining or (is_this_host and is_removed) end;

        # Verification would take minutes and restart the servers, only to report a held node as broken.
        def has_every_primary:
          all($state.databases.held[]; {id: (. / ":")[0]} | is_named_by($options["--skip-verification"]));

        def is_needed: .role as $role
          | (.is_planned and ($role == "reattach" or $options["--quorum-intact"] == null)) as $is_planned
          | if is_phase then $state | may_need_quorum_restored else $hosts[.target]
            | if $role | IN("reattach", "client-restart", entry_role) then returns_with_disk($is_planned)
              elif $role == "remove" then must_be_removed($is_planned)
              elif $role | IN("join", "client-clear", "client-join") then joins_as_new_host($is_planned)
              elif $role == "re-add" then $state.databases.lack_instances != "no"
              elif $role == "verify" then has_every_primary
              else true end end;

        def is_unverified: $state | (.incident.is_verified | not) or .databases.unrestored != [];
        def is_pending: .role as $role | is_phase or ($hosts[.target]
          | if $role == "remove" then (is_removed | not) and (.decision != null or is_replacement or (is_member | not))
            elif $role | IN(entry_role) then $state.run.has_applied and (is_member | not) # it is down until it is started
            elif $role == "client-restart" then .needs_restart or (is_member | not)
            elif $role == "client-clear" then is_member or .is_cleared | not
            elif $role == "re-add" then $state.databases.lack_instances == "yes"
            elif $role == "clients" then is_unverified
            elif $role == "verify" then is_unverified or $state.incident.undecided != []
            else is_member | not end);

        .scripts | [keys[] as $index | .[$index] | . + {$index, is_needed: is_needed, is_pending: is_pending}];

    # Takes the document, and returns the other hosts that were removed and that a new machine is expected to replace. A host
    # that the inventory retires has no script for joining.
    def list_unreplaced_hosts: . as $state | [.scripts[] | select(.role | IN("join", "client-clear")).target] as $replaceable
      | .hosts[] | select(.membership == "removed" and .id != $state.host and IN(.id; $replaceable[]));

    def names: unique_names | join(", ");
    def field: unique_names | join(",");
    def row($subject; $effect; $text; $covers): {kind: "effect", $subject, $effect, $text, $covers};

    . as $state | assess_scripts as $scripts | $records[0] as $records
    | def awaits(roles): .id as $id | any($scripts[]; .target == $id and (.role | IN(roles)) and .is_needed and .is_pending);
      def can_join: .id as $id | .decision != "retire" and any($scripts[]; .target == $id and (.role | IN("join", "client-clear")));
      def is_reattached: is_named_by($state.run.options["--reattach"]);

      [.hosts[] | select(awaits("remove") and (is_reattached | not))] as $removals | ($removals | map(.id)) as $lost
    | ($removals + [.hosts[] | select(.membership == "removed")] | map(select(can_join).id)) as $newcomers
    | [.hosts[] | select(awaits("reattach") or is_reattached).id] as $returning
    | ($records.instances // [] | group_by(.scope | natural_key) | map(map(.host) as $hosts
      | {scope: .[0].scope, $hosts, lost: ($hosts - ($hosts - $lost)), kept: ($hosts - $lost)})) as $nodes
    | ($nodes | map(select(.lost != []))) as $victims
    | ([$victims[].scope | split(":")[0]] + [$records.removed // {} | to_entries[] | select(.value.hosts[$newcomers[]]).key]
      | unique_names) as $updated

    | def has_replicas: $nodes == [] or any($nodes[]; .hosts[1]);

      def etcd_rows: select(any($reports[]; .effect == "server-is-lost"))
        | row("etcd"; "lacks-changes"; "lacks any change that only the lost servers had"; []);

      def host_rows:
        ($removals[] | select(can_join | not) | row(.id; "retired"; "must stay off, and is removed for good, without a replacement"; [])),
        ($removals[] | select(can_join) | row(.id; "replaced"; "must stay off, and is removed for good"; [])),
        ($newcomers[] | row(.; "joins"; "joins as a new machine, which takes the place of the old one everywhere";
          ["\(.) \("cleared", join_effects($state.recovery_host), "replaces-node", "ready-for-copies", "set-up")",
            "databases uninterrupted"])),
        ($returning[] | row(.; "rejoins"; "then rejoins with its databases. Its old etcd data is set aside"; ["* keeps-instance:\(.)"])),
        row("hosts"; "restart"; "restart their Control Plane where needed, \(if $restarts_together
          then "the servers all at once, so the API is down" else "one server at a time" end). Postgres keeps running";
          ["* restarts", "* restarts-last", "* started"]);

      def node_rows: $victims[]
        | if .kept == [] then row(.scope; "dropped:\(.lost | field)"; "is DROPPED, with any rows not yet replicated from \(.lost | names)"; [])
          else row(.scope; "shrinks:\(.lost | field):\(.kept | field)";
            "loses its instance on \(.lost | names), with any commits that only that has, and keeps running on \(.kept | names)";
            ["\(.scope) promotes:*:\(.lost | field)"]) end;

      def database_rows:
        ($updated[] | row(.; "updated"; "is updated, which restarts Postgres where a setting needs it, as after an upgrade of the Control Plane";
          ["\(.) compared", "\(.):* kept:*"])),
        ($updated[] | select($newcomers != [])
          | row(.; "re-added"; "gets copies of its instances on the new machines, and new etcd passwords. If that update stalls, its primaries step down";
            ["\(.) \("re-added:*", "new-passwords", "new-members", "backed-up")", "\(.):* \("copied:*", "closed", "completed")"])),
        (select(has_replicas)
          | row("replicas"; "promoted"; "take over where a primary is missing, unless an absent instance may have newer commits. One that returns with commits of its own is set aside";
            ["* promotes-most-advanced", "* replica-rejoins:*"]),
            row("replicas"; "resume"; "then resume replication, which can leave commits of the old primary missing on some nodes. Verification reports those";
              ["* resumes-replication"])),
        row("databases"; "verified"; "are verified. No row changes unless you confirm a plan for it"; []);

      def irreversible_effects:
        ($reports | map(select(.kind == "irreversible"))[-1].text | values | select(. != "") | rtrimstr(".")),
        (select(has_replicas and all($reports[]; .effect // "" | test("promote") | not)) | "promoting a replica where that is needed"),
        (select($returning != []) | "rejoining, after which there is no rollback"),
        (select($lost != [] and all($reports[]; .effect | IN("replaced", "retired") | not))
          | "removing \($lost | names)",
            ($victims | select(. != []) | "dropping \(map("\(if .kept == [] then "" else "the instance of " end)\(.scope) on \(.lost | names)") | join(", "))"));

      # The restore plan calls a removal a later decision, which it is not on this screen.
      [$reports[] | select(.kind == "effect" and (.effect | IN("server-is-lost", "client-is-lost", "is-lost", "given-up") | not))] as $own
    | def place: .subject | if . == "etcd" then [0] elif IN($state.hosts[].id) then [1, natural_key] elif IN("hosts", orchestrator_subject) then [2]
        elif IN("replicas", "databases") then [4] else [3, natural_key] end;
      # A row that the next script has reported too keeps that wording, so that the table shows it once.
      def keep_wording: . as $row | . + first(($own[] | select(.subject == $row.subject and .effect == $row.effect) | {text}), {});

      ($reports[] | select(.kind == "detail")),
      ($own + [etcd_rows, host_rows, node_rows, database_rows | keep_wording] | sort_by(place)[]),
      {kind: "irreversible", text: ([irreversible_effects] | if . == [] then "" else join("; ") + "." end)},
      (select($lost != []) | {kind: "removal", hosts: ($lost | join(","))})' "$@"
}

# == summarize-records.jq

# Summarizes the recovery's records in etcd for recover.sh. Reads the result of read_etcd_database_state, and prints
# five fields, separated by semicolons:
#   1   the held database nodes, whose promotion is blocked
#   2   the hosts on which a Patroni seems to run
#   3   the ID of the latest recovery
#   4   the value of the key plan-recovery/incident, which says how far that recovery has come
#   5   HOST=STATE for each server whose backup timers have a recorded state: see save_timer_state
jq_summarize_records() {
  jq '
    .patroni as $keys
    | [(.holds | keys), ([.instances[] | select($keys["\(.scope)/members/\(.id)"]).host] | unique), [.recovery], [.incident],
      [.["set-up"] | to_entries[] | "\(.key)=\(.value)"]]
    | map(join(" ")) | join(";")' "$@"
}

set -euo pipefail
exec 3>&2
trap '' HUP PIPE # a dropped SSH session must not stop the recovery between two phases
SELF=$(readlink -f -- "$0")
CALLER_DIR="${PWD}"
TYPED_OPTIONS=("$@")
IDENTITY='' # the key for a backup, if it is not in a file
POSITION=0 # an index into SCRIPTS. This run has already run or skipped the scripts before it
FINISHED=()
COMPLETED_STEPS=() # what this run has done, as phrases for the summary
LEFT='[]' # for the summary: the work that is left until the cluster is as redundant as before
POSTPONED='' # the re-add script's path, if it has refused and the run has continued without it
UNFINISHED_DATABASES='' # the databases that could not drop a host that this run has removed
IS_PLAN_SHOWN='no' # whether the operator has been shown the restore plan in file descriptor 7
TARGET='' # the host on which the current script acts
IS_SET_UP_TRIED='no'
IS_VERIFIED_HERE='no' # whether this run has verified the databases that the recovery host cannot query
LAST_APPLIED='' # the most recent script that has changed something in this run
SUMMARY_START=0 # how many lines the summary file had when the latest script started
ABSENT_VOTERS='' FINISHED_PHASES='' NEEDS_FORCE_NEW_CLUSTER='no' IS_JOIN_UNFINISHED='no' # see the functions that observe
REQUESTS='' # the typed options that ask for specific work
OLD_CLUSTER_HOSTS='' # the servers that are still running the old etcd cluster, with a leader
RUN_DIR='/nonexistent' # on the recovery host, the directory of the recovery
REMEDY='' # the suggested fix for a problem that a dry run has found under --status
declare -A OPTIONS=() ANSWERS=() LOST_HOST_ACTION_OF=()
install_error_traps
main "$@"
