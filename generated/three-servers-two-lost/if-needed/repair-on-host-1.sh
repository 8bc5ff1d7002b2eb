#!/usr/bin/env bash
# if-needed/repair-on-host-1.sh: compare the rows of each database's nodes, and repair what they have missed
#
# Plan acme-host-1-06c4b23ddce6 of cluster acme. Run as root on host-1 (192.168.104.1).
# Without --apply this is a dry run: it runs the preflight checks and lists the steps. If interrupted, run it again.
#
# The removal, the addition and verification start this script when a node may have missed something. It reads only the
# tables that this concerns, and shows a plan: the inserts, updates and deletes for each node and table, with their evidence.
# With --apply it makes the proved changes, in one transaction on each node, as each table's owner, and records them.
# Any other difference stays until you approve one of the choices that the plan shows for its table.
#
# Options:
#   --apply   make the changes
#   --database DB,DB   only these databases
#   --compare DB,DB   compare all tables of these databases, even if no node has missed anything
#   --compare-for N   stop comparing a database after this many seconds, instead of 600; the next run goes on
#   --approve ID,ID   take these choices of a repair plan
#   --source-of-truth DB=NODE,...   for every table whose rows differ for no known reason, approve this node's version
#   --no-repair   compare rows and report, but change none
#   --accept-divergence DB,DB   leave all differences of these databases as they are, for good
#   --also HOST,HOST   leave out the nodes of these lost hosts, and repair what only some survivors have received from them
#   --rebuild DB=NODE,...   leave out this node, which is about to be rebuilt
#   --ask   ask on the terminal before changing rows
#   --undo REPAIR   restore the rows that this repair has changed
#   --json   print the plans as JSON, and all other output on standard error
#   --address ADDRESS   this machine's IP address, if the inventory has another
#   --moved HOST=ADDRESS,...   the new IP addresses of other hosts
#   --incident N   act only on recovery number N
#   --verbose   also print every command; plan-recovery/log always has them
#
# Exit status: 0 done, 1 a command failed, 3 dry run passed and changes are pending, 64 usage error, 69 missing
# tool or service, 75 temporary failure (run it again), 77 not root, 78 refused.
#
# Changes, by step. Paths are relative to /data/pgedge/control-plane. Addresses are those of the inventory.
# ! cannot be undone, {a,b} is each of these, ... is further arguments, and $x and <x> are known only at run time.
# @function:line is its place. Not listed: new directories, and working files in plan-recovery/, such as $RUN_DIR.
#   preflight:
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql CREATE TEMP TABLE ...  (in sessions of its own on each primary, even in a dry run)  @get_node_prelude:4
#       psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE  (reads as a table's owner, and is rolled back)  @get_node_prelude:6
#       psql CREATE TEMP VIEW ...  @get_node_prelude:8
#       psql CREATE FUNCTION pg_temp. ...  @get_node_prelude:10
#       psql CREATE SCHEMA plan_comparison  (in the database postgres, until the comparison ends; even in a dry run)  @plan_repair:9
#       psql ... plan_comparison ...  (keeps the keys that differ there)  @plan_repair:10
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @call_comparison:9
#       psql SELECT pg_terminate_backend(...)  (its own session, when it is interrupted or runs out of time)  @stop_comparison:6
#       psql DROP SCHEMA IF EXISTS plan_comparison  @end_comparison:7
#   undo_repair:  [rarely, if --undo is given]
#       etcdctl put plan-recovery/verdicts/$database  @save_verdict:3
#       etcdctl del --prefix plan-recovery/losses/<database>/  [if a replica has been promoted]  @forget_losses:7
#       psql CREATE SCHEMA IF NOT EXISTS plan_recovery  (on each changed node, with the table that --undo reads)  @change_nodes:5
#       psql SELECT pg_replication_origin_create('plan_recovery')  (until the commit, so that it does not replicate)  @change_nodes:6
#       psql CREATE SCHEMA plan_sandbox ... ALTER ROLE  (to run a statement as the table's owner; never committed)  @change_nodes:7
#       psql CREATE TEMP TABLE ...  (in sessions of its own on each primary, even in a dry run)  @get_node_prelude:4
#       psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE  (reads as a table's owner, and is rolled back)  @get_node_prelude:6
#       psql CREATE TEMP VIEW ...  @get_node_prelude:8
#       psql CREATE FUNCTION pg_temp. ...  @get_node_prelude:10
#       psql INSERT ... UPDATE ... DELETE ...  (application rows, as the plan shows them; --undo reverses that)  @change_nodes:9
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @call_comparison:9
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql SELECT pg_terminate_backend(...)  (its own session, when it is interrupted or runs out of time)  @stop_comparison:6
#   repair_database:
#       psql CREATE TEMP TABLE ...  (in sessions of its own on each primary, even in a dry run)  @get_node_prelude:4
#       psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE  (reads as a table's owner, and is rolled back)  @get_node_prelude:6
#       psql CREATE TEMP VIEW ...  @get_node_prelude:8
#       psql CREATE FUNCTION pg_temp. ...  @get_node_prelude:10
#       psql CREATE SCHEMA plan_comparison  (in the database postgres, until the comparison ends; even in a dry run)  @plan_repair:9
#       psql ... plan_comparison ...  (keeps the keys that differ there)  @plan_repair:10
#       psql SELECT spock.sync_event()  (a message to the subscribers, without user data, even in a dry run)  @call_comparison:9
#       docker service rm plan-recovery-query-<database>  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-<database> ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       psql SELECT pg_terminate_backend(...)  (its own session, when it is interrupted or runs out of time)  @stop_comparison:6
#       psql CREATE SCHEMA IF NOT EXISTS plan_recovery  (on each changed node, with the table that --undo reads)  [if a change is proved or approved]  @change_nodes:5
#       psql SELECT pg_replication_origin_create('plan_recovery')  (until the commit, so that it does not replicate)  [if a change is proved or approved]  @change_nodes:6
#       psql CREATE SCHEMA plan_sandbox ... ALTER ROLE  (to run a statement as the table's owner; never committed)  [if a change is proved or approved]  @change_nodes:7
#       psql INSERT ... UPDATE ... DELETE ...  (application rows, as the plan shows them; --undo reverses that)  [if a change is proved or approved]  @change_nodes:9
#       psql DROP SCHEMA IF EXISTS plan_comparison  @end_comparison:7
#       docker service rm plan-recovery-query-$database  [rarely, if the database has no instance on this host]  @run_beside_instance:14
#       docker service create --name plan-recovery-query-$database ...  (runs one query, even in a dry run)  [rarely, if the database has no instance on this host]  @run_beside_instance:16
#       etcdctl put plan-recovery/verdicts/$database  @save_verdict:3
#       etcdctl del --prefix plan-recovery/losses/<database>/  [if a replica has been promoted]  @forget_losses:7

# Restart in a clean environment, so that the caller's proxies, variables, functions and tracing have no effect.
# A copy with Windows line endings, or one piped into bash, exits here.
awk '/\r$/ { exit 1 }' "$0" || { echo 'Copy this file again unchanged, and run: bash FILE'; exit 64; } #
if test "${CLEAN:-}" != "$$"; then # POSIX syntax, in case it was started with sh
  POSIXLY_CORRECT=1 # keeps a function from overriding exec
  exec /usr/bin/env -i CLEAN="$$" LC_ALL=C TMPDIR=/dev/shm SUDO_USER="${SUDO_USER:-}" \
    PLAN_GUIDED="${PLAN_GUIDED:-}" PLAN_LOCK_FD="${PLAN_LOCK_FD:-}" PLAN_VERIFIED_TOOLS="${PLAN_VERIFIED_TOOLS:-}" \
    DOCKER_CONFIG=/nonexistent DOCKER_HOST='unix:///var/run/docker.sock' \
    PATH='/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin' bash -p "$0" "$@"
fi

readonly HOST='host-1'
declare ADDRESS='192.168.104.1'
readonly MACHINE_ID=''
readonly DATA_DIR='/data/pgedge/control-plane'
declare API_URL='http://192.168.104.1:3000'
declare NEXT='continue with bash recover.sh'
readonly REJOIN_ADVICE='restore the credentials of host-1 from a backup archive'
readonly PLAN='acme-host-1-06c4b23ddce6'
readonly RECOVERY_HOST='host-1'
declare RECOVERY_API='http://192.168.104.1:3000'
declare RECOVERY_ETCD='https://192.168.104.1:2379'
readonly DEADLINE_SWARM='120'
readonly DEADLINE_ETCD='60'
readonly DEADLINE_FRESH='90'
readonly DEADLINE_TRANSFER='3600'
readonly -a API_TLS=()
readonly -a SERVERS=('host-1' 'host-2' 'host-3')
declare -A ADDRESSES_OF=(['host-1']='192.168.104.1' ['host-2']='192.168.104.2' ['host-3']='192.168.104.3')
readonly -a BUNDLED_TOOLS=()
readonly -A OPTION_SYNTAX=(
  ['--apply']=''
  ['--address']='ADDRESS'
  ['--moved']='HOST=ADDRESS,...'
  ['--incident']='N'
  ['--verbose']=''
  ['--database']='DB,DB'
  ['--compare']='DB,DB'
  ['--compare-for']='N'
  ['--approve']='ID,ID'
  ['--source-of-truth']='DB=NODE,...'
  ['--no-repair']=''
  ['--accept-divergence']='DB,DB'
  ['--also']='HOST,HOST'
  ['--rebuild']='DB=NODE,...'
  ['--ask']=''
  ['--undo']='REPAIR'
  ['--json']=''
)
readonly IRREVERSIBLE=''

# ---- main: the preflight checks, then the steps.

preflight() {
  local database
  COMPARED=() COMPARISON=() RESULT=0
  REPAIR_ID=$(date -u +%Y%m%d-%H%M%S)
  EXIT_HOOKS+=(stop_comparison print_json)
  require_own_host
  require_restored_cluster
  load_databases
  require_valid_repair_options
  select_databases
  for database in "${DATABASES[@]}"; do observe_database "${database}"; done
  if is_undoing; then
    require_repair_to_undo
    return
  fi
  if ((${#COMPARED[@]} == 0)); then
    if [[ -n "${OPTIONS[--approve]:-}" ]]; then warn 'nothing was approved: add the --compare that showed the choices'; fi
    info 'Nothing shows a missed commit, so no rows were compared. To compare them anyway, add --compare DATABASE'
    exit "${RESULT}"
  fi
  if is_dry_run; then preview_repairs; fi
}

apply() {
  local database
  for database in "${COMPARED[@]}"; do
    # Rarely: --undo is given
    if is_undoing; then
      step "8.3 Undo repair ${OPTIONS[--undo]} in database ${database}" undo_repair "${database}"
      continue
    fi
    step "8.3 Compare the rows of database ${database}, and apply the plan" repair_database "${database}"
  done
  if ((RESULT != 0)); then exit "${RESULT}"; fi
}

# Reports a database that cannot be finished, and goes on with the others.
give_up() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem}"
  info "Fix: ${fix}"
  RESULT="${status}"
}

# ---- observe

# Adds a database to COMPARED and writes its request, if there is a reason to read its rows.
observe_database() {
  local database="$1"
  local directory name profiles primaries observation copies reasons
  directory=$(get_database_directory "${database}")
  name=$(jq -r .spec.database_name "${directory}/database.json")
  leave_out_lost_hosts "${database}"
  if jq -e '.spec.nodes | length < 2' "${directory}/remaining.json" >/dev/null; then return 0; fi
  profiles=$(get_profiles "${database}" "${directory}/remaining.json")
  primaries=$(jq -c 'map_values(select(.syncing == []).instance)' <<<"${profiles}")
  if ! jq -e --argjson primaries "${primaries}" 'all(.spec.nodes[]; $primaries[.name])' "${directory}/remaining.json" \
    >/dev/null || ! observation=$(observe_rows "${database}" "${name}" "${primaries}"); then
    give_up 75 "not every node of database ${database} has a primary that answers and has finished copying" \
      'run bash recover.sh, which says what is missing'
    return
  fi
  observation=$(add_gaps "${database}" <<<"${observation}")
  copies=$(jq -nc 'input.copied as $nodes | input | map_values(select(IN(.node; $nodes[]?)).source | values)' \
    "${directory}/record.json" - <<<"${profiles}")
  reasons=$(jq_list_reasons -r <<<"${observation}" && jq -r 'keys[] | "\(.) is a new copy"' <<<"${copies}")
  if is_comparison_requested "${database}"; then reasons+="${reasons:+$'\n'}you have asked for it"; fi
  if [[ -n "${reasons}" ]]; then
    info "The rows of database ${database} are compared, because ${reasons//$'\n'/; }"
    : >"${SCRATCH}/has-reasons"
  elif [[ -z "${OPTIONS[--undo]:-}" ]] && ! jq -e '.verdict.findings[0]' <<<"${observation}" >/dev/null; then
    return 0
  fi
  write_request "${database}" "${name}" "${primaries}" "${observation}" "${copies}"
  COMPARED+=("${database}")
}

# Writes remaining.json, the database without the hosts that --also names. This host can only have lost its disk.
leave_out_lost_hosts() {
  local database="$1"
  local directory hosts rebuilt
  directory=$(get_database_directory "${database}")
  rebuilt=$(get_node_to_rebuild "${database}")
  hosts=$(select_lost_hosts "${OPTIONS[--also]:-}")
  if is_listed "${HOST}" "${OPTIONS[--also]:-}"; then hosts+=",${HOST}"; fi
  build_removal_request "${hosts}" "${rebuilt}" <"${directory}/database.json" \
    | jq -c --arg hosts "${hosts}" --arg rebuilt "${rebuilt}" \
      'del(.instances[]? | select(IN(.host_id; $hosts / "," | .[]) or .node_name == $rebuilt))' >"${directory}/remaining.json"
}

# Reads an observation, and adds what the remaining nodes have missed of the others.
add_gaps() {
  local database="$1"
  local directory lost losses='[]'
  local -a nodes
  directory=$(get_database_directory "${database}")
  lost=$(get_lost_nodes "${database}" "${directory}"/{database,remaining}.json)
  mapfile -t nodes < <(jq -r '.spec.nodes[].name' "${directory}/remaining.json")
  if [[ -n "${lost}" ]] && ! losses=$(get_survivor_progress "${database}" "${directory}/remaining.json" "${nodes[@]}" \
    </dev/null | jq_compare_progress -sce --arg lost "${lost}" --argjson will_repair true | jq -ce .losses); then
    die 75 "could not tell what the nodes of database ${database} have received from ${lost}" 'run this script again'
  fi
  # A lost node has made no later commit that a survivor could have received, so its gap has no end.
  jq -c --argjson losses "${losses}" '.losses += ($losses | map(.before = 1e11))'
}

write_request() {
  local database="$1" name="$2" primaries="$3" observation="$4" copies="$5"
  local request_file nodes source sql addresses differences is_requested=false is_accepting=false seconds
  request_file=$(get_comparison_file "${database}" request)
  nodes=$(jq -c keys <<<"${primaries}")
  source=$(get_source_of_truth "${database}" "${nodes}")
  sql=$(sql_list_addresses)
  addresses=$(ask_instance "${database}" "$(jq -r '.nodes[0].instance' <<<"${observation}")" "${name}" "${sql}")
  if ! jq -e --argjson nodes "${nodes}" '[.[$nodes[]].dsn] | all' <<<"${addresses}" >/dev/null \
    || ! differences=$(compare_schemas "${database}" "${name}" "${primaries}"); then
    die 75 "could not read the subscriptions and schemas of database ${database}" 'run bash recover.sh'
  fi
  if [[ -n "${differences}" ]]; then warn "the schemas of database ${database} differ: ${differences%%$'\n'*}"; fi
  if is_comparison_requested "${database}"; then is_requested=true; fi
  if is_divergence_accepted "${database}"; then is_accepting=true; fi
  seconds="${OPTIONS['--compare-for']:-600}"
  jq_build_request -nc --arg database "${database}" --arg source "${source}" --arg approved "${OPTIONS[--approve]:-}" \
    --argjson is_requested "${is_requested}" --argjson is_accepting "${is_accepting}" \
    --argjson has_other_schema "$((${#differences} > 0))" --argjson patience "${DEADLINE_FRESH}" \
    --argjson seconds "$((seconds < 10 ? seconds : 10))" <<<"${observation} ${addresses} ${copies}" >"${request_file}"
}

# ---- plan

get_comparison_deadline() { echo "$(($(get_uptime) + ${OPTIONS['--compare-for']:-600}))"; }

# Sets NEXT_ACTION to that of jq_assess_plan, or to `fail`.
decide() {
  local database="$1" deadline="$2"
  local plan_file
  plan_file=$(get_comparison_file "${database}" plan)
  NEXT_ACTION='fail'
  if plan_repair "${database}" "${deadline}"; then NEXT_ACTION=$(jq_assess_plan -r "${plan_file}"); fi
  if [[ "${NEXT_ACTION}" != 'apply' ]]; then return 0; fi
  if is_divergence_accepted "${database}"; then
    NEXT_ACTION='accept'
  elif ! may_repair; then
    NEXT_ACTION='forbid'
  fi
}

may_repair() { [[ -z "${OPTIONS['--no-repair']:-}" ]]; }

# Exits unless --apply would change rows or the verdict.
preview_repairs() {
  local database deadline verdict_file last has_work=''
  for database in "${COMPARED[@]}"; do
    deadline=$(get_comparison_deadline)
    decide "${database}" "${deadline}"
    conclude "${database}"
    verdict_file=$(get_comparison_file "${database}" verdict)
    last=$(get_verdict "${database}")
    if [[ "${NEXT_ACTION}" == 'apply' || -e "${SCRATCH}/has-reasons" ]] \
      || ! jq -ne 'input.findings == input.findings' "${verdict_file}" - <<<"${last}" >/dev/null; then
      has_work='yes'
    fi
  done
  if ((RESULT != 0)) || [[ -z "${has_work}" ]]; then exit "${RESULT}"; fi
}

# Shows what is left, and writes the verdict to a file.
conclude() {
  local database="$1" error="${2:-}"
  local request_file plan_file verdict_file obstacle='' lagging text
  request_file=$(get_comparison_file "${database}" request)
  plan_file=$(get_comparison_file "${database}" plan)
  verdict_file=$(get_comparison_file "${database}" verdict)
  lagging=$(jq -nr 'first(input | .doubts, .changes | .[]?.node) // first(input | .losses[].node) // "NODE"' \
    "${plan_file}" "${request_file}")
  local rebuild="have recover.sh dump the node and copy it from the most complete one: add --rebuild ${database}=${lagging}"
  if ! is_one_of "${NEXT_ACTION}" wait fail; then
    show_plan "${database}" true
    end_comparison "${database}"
  fi
  case "${NEXT_ACTION}" in
    wait)
      text=$(jq -r '"\(.percent // 0)% of its rows, and \(.waiting | length) tables are waiting"' "${plan_file}")
      give_up 75 "the comparison of database ${database} has run out of time after ${text}" \
        'run this script again, which goes on from here. For more time, add --compare-for SECONDS'
      ;;
    fail) give_up 75 "the rows of database ${database} could not be compared" 'see the warning above, then run this script again' ;;
    hold)
      obstacle='they may be only a part of the missed commits'
      give_up 78 "the evidence does not show all that the nodes of database ${database} have missed, so nothing was changed" \
        "make the schemas equal if they differ, add one --approve for each undecided table, or ${rebuild}"
      ;;
    forbid)
      obstacle='repairs are turned off'
      give_up 78 "database ${database} needs a repair, but ${obstacle}" "allow it, correct the rows yourself, or ${rebuild}"
      ;;
    decline)
      obstacle='run bash recover.sh to apply them'
      give_up 78 "the plan for database ${database} was not applied" 'run bash recover.sh again when you are ready'
      ;;
    refuse)
      obstacle="they cannot be applied whole (${error})"
      give_up 78 "the changes of database ${database} were rolled back: ${error}" \
        "remove the cause and run this script again, or ${rebuild}"
      ;;
    *) ;;
  esac
  jq_build_verdict -nc --arg obstacle "${obstacle}" "${request_file}" "${plan_file}" >"${verdict_file}"
  jq -r '.remarks[]?' "${verdict_file}" \
    | while read -r text; do info "Database ${database}: ${text}"; done
}

print_json() {
  local database verdict_file
  if [[ -z "${OPTIONS[--json]:-}" ]]; then return 0; fi
  for database in "${COMPARED[@]}"; do
    verdict_file=$(get_comparison_file "${database}" verdict)
    jq -c --arg id "${database}" '{($id): {changes, questions, findings, remarks, is_unfinished}}' "${verdict_file}"
  done | jq -s '{format: "repair/1", databases: (add // {})}'
}

# ---- apply

# Spock may discard more until the missing rows have arrived, so each repair is followed by a new plan.
repair_database() {
  local database="$1"
  local deadline verdict_file error=''
  deadline=$(get_comparison_deadline)
  decide "${database}" "${deadline}"
  local round=0 failures=0
  while [[ "${NEXT_ACTION}" == 'apply' ]]; do
    # A concurrent insert may not happen again.
    if ((failures == 2 || round == 10)); then
      NEXT_ACTION='refuse'
      break
    fi
    show_plan "${database}" false
    if ((round == 0)) && ! is_plan_confirmed; then
      NEXT_ACTION='decline'
      break
    fi
    round=$((round + 1))
    # When: a change is proved or approved
    apply_plan "${database}"
    error=$(jq -r .errors "${SCRATCH}/outcome.json")
    if [[ -n "${error}" ]]; then
      info "Rolled back: ${error}"
      failures=$((failures + 1))
    fi
    decide "${database}" "${deadline}"
  done
  conclude "${database}" "${error:-new differences keep appearing}"
  if [[ "${NEXT_ACTION}" == 'fail' ]]; then return 0; fi
  verdict_file=$(get_comparison_file "${database}" verdict)
  save_verdict "${database}" "$(<"${verdict_file}")"
  if is_one_of "${NEXT_ACTION}" 'done' accept; then forget_losses "${database}"; fi
}

is_plan_confirmed() {
  local typed=''
  if [[ -z "${OPTIONS[--ask]:-}" ]]; then return 0; fi
  read -rp 'Apply this plan now? Type yes: ' typed </dev/tty || true
  [[ "${typed}" == 'yes' ]]
}

apply_plan() {
  local database="$1"
  local changed
  if [[ ! -v IS_ANNOUNCED ]]; then
    IS_ANNOUNCED='yes'
    info "To undo this repair later, run: bash ${SELF@Q} --apply --undo ${REPAIR_ID}${OPTIONS[--also]:+ --also ${OPTIONS[--also]%,}}"
  fi
  change_nodes "${database}" "${REPAIR_ID}"
  changed=$(jq -r .changed "${SCRATCH}/outcome.json")
  if [[ -n "${changed}" ]]; then info "Repaired the rows of database ${database} on ${changed}"; fi
}

# ---- undo

is_undoing() { [[ -n "${OPTIONS[--undo]:-}" ]]; }

# Limits COMPARED to the databases that the repair has changed, and shows what undoing it would do.
require_repair_to_undo() {
  local database plan_file
  local -a changed=()
  if ((RESULT != 0)); then exit "${RESULT}"; fi
  for database in "${COMPARED[@]}"; do
    plan_file=$(get_comparison_file "${database}" plan)
    plan_undo "${database}" >"${plan_file}" \
      || die 75 "could not read what the repair has changed in database ${database}" 'run this script again'
    if jq -e '.changes == []' "${plan_file}" >/dev/null; then continue; fi
    show_plan "${database}" false
    changed+=("${database}")
  done
  COMPARED=("${changed[@]}")
  if ((${#COMPARED[@]} == 0)); then
    die 78 "no node has a repair ${OPTIONS[--undo]} that is still to be undone" \
      'to list the repairs, run on each node: SELECT DISTINCT repair, is_undone FROM plan_recovery.changes'
  fi
}

plan_undo() {
  local database="$1"
  local directory request_file name sql node instance
  directory=$(get_database_directory "${database}")
  request_file=$(get_comparison_file "${database}" request)
  name=$(jq -r .spec.database_name "${directory}/database.json")
  sql=$(sql_plan_undo repair="${OPTIONS[--undo]}")
  jq -r '.nodes[] | "\(.node) \(.instance)"' "${request_file}" | while read -r node instance; do
    ask_instance "${database}" "${instance}" "${name}" "${sql}" \
      | jq -ce --arg node "${node}" 'values | map({$node, evidence: "the record of the repair"} + .)' || exit
  done | jq -sc '{changes: add}'
}

# The rows differ again afterwards. No loss explains that any more, so they stay until the operator decides.
undo_repair() {
  local database="$1"
  local plan_file verdict nodes changed error skipped
  plan_file=$(get_comparison_file "${database}" plan)
  verdict=$(get_verdict "${database}" | jq -c --slurpfile plan "${plan_file}" '.tables += [$plan[0].changes[].table]
    | .findings += ["a repair has been undone: bash recover.sh compares its tables again"]')
  save_verdict "${database}" "${verdict}"
  forget_losses "${database}"
  nodes=$(jq -c '[.changes[].node] | unique' "${plan_file}")
  change_nodes "${database}" "${OPTIONS[--undo]}" "${nodes}"
  changed=$(jq -r .changed "${SCRATCH}/outcome.json")
  error=$(jq -r .errors "${SCRATCH}/outcome.json")
  skipped=$(jq -s 'map([.. | numbers] | add) | .[0] - (.[1] // 0)' "${plan_file}" "${SCRATCH}/changed.json")
  if [[ -n "${changed}" ]]; then info "Restored the rows of database ${database} on ${changed}"; fi
  if [[ -n "${error}" ]]; then
    give_up 78 "the repair of database ${database} could not be undone: ${error}" 'remove the cause, then run this script again'
  elif ((skipped > 0)); then
    warn "${skipped} of the rows have changed since the repair, and stay as they are. plan_recovery.changes has their old values"
  fi
}

# ---- functions

# ==== 1. Base =========================================================================================================
# Messages, options, waits, tools and files. Nothing here knows about a cluster.
# An error says what failed and what to do next. Every wait has a limit. Data is renamed, never deleted.
#
# Sets: BUNDLED_TOOLS_DIR, LAST_STATE, OPTIONS, PATH, PLAN_VERIFIED_TOOLS

# == data-directory.sh

get_existing_parent() {
  local path="$1"
  until [[ -d "${path:-/}" ]]; do path="${path%/*}"; done
  printf '%s\n' "${path:-/}"
}

# Writes standard input to a file, which appears complete or not at all, even across a power cut.
write_file() {
  local path="$1"
  cat >"${path}.new"
  sync -- "${path}.new"
  mv -T -- "${path}.new" "${path}"
  sync -- "${path%/*}"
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

# Succeeds if a list, separated by commas or white space, has exactly this item.
is_listed() {
  local wanted="$1" list="$2"
  local -a items
  read -ra items <<<"${list//[,$'\n']/ }"
  is_one_of "${wanted}" "${items[@]}"
}

# == network.sh

# Prints the IP addresses of a host name or address.
get_ip_addresses() {
  local address="$1"
  if [[ "${address}" =~ ^[0-9.]+$|: ]]; then
    printf '%s\n' "${address}"
  else
    with_timeout 10 getent ahosts "${address}" | awk '!seen[$1]++ { print $1 }'
  fi
}

is_ip_address() {
  local address="$1"
  local -r byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ "${address}" =~ ^(${byte}\.){3}${byte}$ || "${address}" =~ ^[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*$ ]]
}

is_same_family() {
  local first="$1" second="$2"
  if [[ "${first}" == *:* ]]; then [[ "${second}" == *:* ]]; else [[ "${second}" != *:* ]]; fi
}

has_address() {
  local address="$1"
  local ip_address route
  for ip_address in $(get_ip_addresses "${address}" || true); do
    if route=$(ip -o route get "${ip_address}" 2>/dev/null) && [[ "${route}" == 'local '* ]]; then return 0; fi
  done
  return 1
}

# Succeeds if a URL or HOST:PORT accepts a TCP connection. A failure never proves that a host is off.
is_listening() {
  local endpoint="${1#*://}" seconds="${2:-3}"
  endpoint="${endpoint//[][]/}" # bash connects to ::1, not to [::1]
  # shellcheck disable=SC2016  # expanded by the inner bash
  timeout "${seconds}" bash -c '</dev/tcp/"$0"/"$1"' "${endpoint%:*}" "${endpoint##*:}" 2>/dev/null
}

# Calls curl without a proxy or configuration file. The outer limit covers a name lookup that hangs.
http_request() {
  local seconds="$1"
  with_timeout "$((seconds + 3))" \
    curl -q -s --globoff --noproxy '*' --connect-timeout 3 --max-time "${seconds}" "${@:2}"
}

# == options.sh

# Fills OPTIONS from the command line. OPTION_SYNTAX has each flag with the placeholder of its value.
parse_options() {
  local flag
  while (($# > 0)); do
    flag="$1"
    if [[ "${flag}" == '--help' ]]; then
      sed -n '2,/^$/s/^# \{0,1\}//p' -- "${SELF}"
      exit 0
    elif ! is_one_of "${flag}" "${!OPTION_SYNTAX[@]}"; then
      die 64 "unknown option ${flag}" "see bash ${SELF##*/} --help"
    elif [[ -z "${OPTION_SYNTAX["${flag}"]}" ]]; then
      OPTIONS["${flag}"]='yes'
      shift
    else
      set_option "${flag}" "${2:-}"
      shift 2
    fi
  done
}

set_option() {
  local flag="$1" value="$2"
  local placeholder="${OPTION_SYNTAX["${flag}"]}" pattern='.'
  if [[ -z "${value}" || "${value}" == --* ]]; then die 64 "${flag} needs a value" "use ${flag} ${placeholder}"; fi
  case "${placeholder}" in
    *FILE) # the script changes its working directory
      if [[ "${value}" != /* && "${value}" != '-' ]]; then value="${PWD}/${value}"; fi
      ;;
    *,*) # a list, which may also be given by repeating the flag
      pattern='^[A-Za-z0-9._,-]+$'
      if [[ "${placeholder}" == *=* ]]; then pattern='^([A-Za-z0-9._-]+=[A-Za-z0-9.:-]+(,|$))+$'; fi
      value="${OPTIONS["${flag}"]:+${OPTIONS["${flag}"]},}${value}"
      ;;
    ADDRESS) pattern='^[A-Za-z0-9.:-]+$' ;;
    REPAIR) pattern='^[0-9]{8}-[0-9]{6}$' ;;
    N) pattern='^[1-9][0-9]*$' ;;
    *) ;;
  esac
  if [[ ! "${value}" =~ ${pattern} ]]; then
    die 64 "invalid value for ${flag}: ${value}" "use ${flag} ${placeholder}"
  fi
  OPTIONS["${flag}"]="${value}"
}

# == output.sh

# Messages go to descriptor 3, so that command substitutions never capture them. A closed terminal is not an error.
print_line() {
  local text="$1"
  printf '%(%T)T  %s\n' -1 "${text}" >&3 || true
} 2>/dev/null

log() {
  local text="$1"
  printf '%(%F %T%z)T  %s  %s\n' -1 "${SELF##*/}" "${text}" >>"${LOG_FILE:-/dev/null}" || true
} 2>/dev/null

info() {
  local text="$1"
  local shown="${text}"
  if [[ -n "${SUDO_USER:-}" ]]; then shown=$(add_sudo <<<"${text}") || shown="${text}"; fi
  print_line "${shown}"
  log "${text}"
}

debug() {
  local text="$1"
  if [[ -n "${OPTIONS[--verbose]:-}" ]]; then print_line "${text}"; fi
  log "${text}"
}

# Under recover.sh, a warning is shown once, however many dry runs and scripts come across it.
warn() {
  local text="$1"
  if is_guided && grep -qsxF -- "WARNING: ${text}" /dev/fd/8; then
    debug "WARNING: ${text}"
  else
    info "WARNING: ${text}"
    add_to_summary "WARNING: ${text}"
  fi
}

# Succeeds under recover.sh, which closes the whole run with one summary. It collects that on descriptor 8.
is_guided() { [[ -n "${PLAN_GUIDED:-}" ]]; }

add_to_summary() {
  local text="$1"
  if is_guided; then printf '%s\n' "${text}" >&8 || true; fi
} 2>/dev/null

# Shows what recover.sh would say in its summary, unless it is there to say it.
advise() {
  local text="$1"
  if is_guided; then debug "${text}"; else info "${text}"; fi
}

# Reports an error with its fix, and exits. Status 1 travels as 70 until the script exits, so that a parent shell can
# tell a reported error from a command that failed silently.
die() {
  local status="$1" problem="$2" fix="$3"
  info "ERROR: ${problem//$'\n'/ }"
  info "Fix: ${fix}"
  exit "$((status == 1 ? 70 : status))"
}

# == sql.sh

# Prints the SQL on standard input. Each argument NAME=VALUE turns :'NAME' into a string literal, as psql would.
fill_sql() {
  local sql variable value quote="'"
  IFS= read -rd '' sql || true
  for variable in "$@"; do
    value="${variable#*=}"
    value="${value//"${quote}"/"${quote}${quote}"}"
    sql="${sql//":${quote}${variable%%=*}${quote}"/"${quote}${value}${quote}"}"
  done
  printf '%s' "${sql}"
}

# == sudo.sh

# Copies standard input. For an operator who came through sudo, it puts sudo before each command that needs root, so
# that advice can be pasted. Errors and progress reports only name commands.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_commands)"
  commands+='|chmod [0-7]|install -D |rm -r?f |tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    sed -E "/^(ERROR|Retrying|Waiting)/! s/(^|[ (\"])(sudo )?(${commands})/\\1sudo \\3/g"
  fi
}

# == swarm/sudo.sh

# Prints a pattern for the commands that manage services, which need root.
get_service_commands() {
  printf '%s\n' 'systemctl |docker (config|info|kill|load|login|network|node|pull|save|secret|service|stack|swarm)\b'
}

# == time.sh

# Prints the seconds since boot. Unlike the wall clock, they never jump.
get_uptime() {
  local seconds
  read -r seconds _ </proc/uptime
  printf '%s\n' "${seconds%.*}"
}

# Runs a program with a time limit. It runs in the background because bash handles Ctrl-C at once only during `wait`.
with_timeout() {
  local seconds="$1"
  local status=0
  timeout -k 3 "${seconds}" "${@:2}" <&0 &
  # timeout has its own process group, and the jobs of a subshell are not cleaned up on exit.
  if ((BASHPID != $$)); then trap 'kill "$!" 2>/dev/null || true; exit 130' INT TERM; fi
  wait "$!" || status=$?
  if ((status >= 64 && status <= 78)); then status=1; fi # these are reserved for errors that `die` has reported
  return "${status}"
}

# Prints the output of a query. One timeout on a busy host is no reason to stop.
retry_once() {
  local output
  output=$("$@" 2>/dev/null) || output=$("$@") || return
  printf '%s\n' "${output}"
}

# Repeats a probe until it prints an expected state (a regular expression), or returns 1 after that many seconds.
# Leaves the last state in LAST_STATE.
poll_until() {
  local limit="$1" subject="$2" expected="$3"
  local started elapsed next_report=5
  local -A in_words=([false]='not yet' [no]='not yet' [null]='no answer')
  started=$(get_uptime)
  until LAST_STATE=$("${@:4}") && [[ "${LAST_STATE}" =~ ^(${expected})$ ]]; do
    LAST_STATE="${LAST_STATE:-unknown}"
    elapsed=$(($(get_uptime) - started))
    if ((elapsed >= limit)); then return 1; fi
    if ((elapsed >= next_report)); then
      info "Waiting for ${subject} (${elapsed} of ${limit} s): ${in_words["${LAST_STATE}"]:-${LAST_STATE}}"
      next_report=$((elapsed + 20))
    fi
    if ((elapsed < 3)); then sleep 0.2; elif ((elapsed < 30)); then sleep 1; else sleep 3; fi
  done
}

# Like poll_until, but exits when the time is up.
wait_for() {
  local limit="$1" subject="$2"
  if ! poll_until "$@"; then die_waiting "${limit}" "${subject}"; fi
}

die_waiting() {
  local limit="$1" subject="$2"
  die 75 "timed out after ${limit} s waiting for ${subject}: ${LAST_STATE}" 'run this script again to keep waiting'
}

# Succeeds until the uptime has reached a deadline.
is_before() {
  local deadline="$1"
  local now
  now=$(get_uptime)
  ((now < deadline))
}

# == tools.sh

# Puts the bundle's tools first in PATH if they are exactly the reviewed ones, and sets BUNDLED_TOOLS_DIR.
use_bundled_tools() {
  local architecture expected folder
  if ((${#BUNDLED_TOOLS[@]} == 0)); then return; fi
  architecture=$(uname -m)
  architecture="${architecture/#x86_64/amd64}"
  architecture="${architecture/#aarch64/arm64}"
  expected=$(printf '%s\n' "${BUNDLED_TOOLS[@]}" | grep "  ${architecture}/") || expected=''

  for folder in "${SELF%/*}"{,/..,/../..}; do
    if [[ -z "${expected}" || ! -f "${folder}/SHA256SUMS" || ! -d "${folder}/tools/${architecture}" ]]; then
      continue
    fi
    BUNDLED_TOOLS_DIR=$(realpath -- "${folder}/tools/${architecture}")
    require_reviewed_tools "${folder}/tools" "${architecture}" "${expected}"
    require_executable_tools "${BUNDLED_TOOLS_DIR}"
    PATH="${BUNDLED_TOOLS_DIR}:${PATH}"
    debug "Using the bundled tools in ${BUNDLED_TOOLS_DIR}"
    return
  done
  info "This copy of the bundle has no tools/${architecture}: using this host's tools"
}

# Hashing takes about a second, and databases are down during phases 2 to 4. So the scripts that recover.sh runs inherit
# its result, which holds for as long as every file keeps its inode and change time.
require_reviewed_tools() {
  local folder="$1" architecture="$2" expected="$3"
  local files found
  if files=$(stat -L -c '%n %d %i %s %z' -- "${BUNDLED_TOOLS_DIR}"/* 2>&1) \
    && [[ "${PLAN_VERIFIED_TOOLS:-}" == "${expected} ${files}" ]]; then
    return
  fi
  debug 'Verifying the bundled tools'
  if ! found=$(cd -- "${folder}" && sha256sum -- "${architecture}"/* 2>&1) || [[ "${found}" != "${expected}" ]]; then
    die 69 "the files in ${BUNDLED_TOOLS_DIR} are not the reviewed tools" \
      "copy the reviewed bundle again, or remove its tools/ to use this host's tools"
  fi
  export PLAN_VERIFIED_TOOLS="${expected} ${files}"
}

require_executable_tools() {
  local directory="$1"
  local unusable
  unusable=$(find "${directory}" ! -executable)
  if [[ -n "${unusable}" || "${directory}" == *:* ]]; then
    die 69 "cannot execute ${unusable:-the tools in ${directory}}" \
      'copy the bundle to a file system without noexec, such as /root, and run: chmod 755 tools/*/*'
  fi
}

require_commands() {
  local name
  for name in "$@"; do
    if ! type -P "${name}" >/dev/null; then die 69 "${name} is not installed" "install it in one of ${PATH}"; fi
  done
}

# Requires at least version MAJOR.MINOR of a tool, given the arguments that print it. One that prints none passes.
require_version() {
  local minimum="$1" name="$2"
  local version
  version=$(get_tool_version "${@:2}")
  if [[ -n "${version}" ]] && ! printf '%s\n' "${minimum}" "${version}" | sort -V -C; then
    die 69 "${name} ${minimum} or later is required, found: ${version}" "install it in one of ${PATH}"
  fi
}

get_tool_version() {
  local text
  text=$("$@" 2>/dev/null) || text=''
  if [[ "${text}" =~ [0-9]+(\.[0-9]+)+ ]]; then echo "${BASH_REMATCH[0]}"; fi
}

# The file utilities of GNU and uutils both work. Those of BusyBox and toybox lack options that the scripts use.
require_base_tools() {
  require_version 1.6 jq --version
  require_version 1.1 openssl version
  if ! { df --output=avail / && find / -maxdepth 0 -printf ''; } >/dev/null 2>&1; then
    die 69 'df or find lacks options that this script needs' 'install coreutils (GNU or uutils) and findutils'
  fi
}

# BusyBox's versions of these lack options that the scripts use. They would fail in ways that look like a held lock or
# a damaged file, so this comes before any other check.
require_no_busybox() {
  local busybox name path
  local -a applets=()
  busybox=$(type -P 'busybox') || return 0
  for name in 'date' 'df' 'find' 'flock' 'grep' 'gzip' 'realpath' 'sha256sum' 'stat' 'timeout'; do
    if path=$(type -P "${name}") && [[ "${path}" -ef "${busybox}" ]]; then applets+=("${name}"); fi
  done
  if ((${#applets[@]} > 0)); then
    die 69 "these programs are BusyBox's, and lack options that this script needs: ${applets[*]}" \
      'install coreutils (GNU or uutils), findutils, grep, gzip, tar and util-linux'
  fi
}

# ==== 2. Addresses ====================================================================================================
# A host may come back at another address than the inventory gives it. The variables that hold addresses are rewritten
# when a script starts, so every later subject sees the current one, and so does the dry run's list of changes.
#
# Sets: FORMER_ADDRESS_OF, NEXT, RECORDED_MOVES
# State in plan-recovery/, on disk or in etcd: addresses

# == changes.sh

# Shows the changes that the header of a script lists for the command of one step, or for all steps.
show_changes() {
  local listing_script="$1" listed_step="${2:-}"
  local listing change
  listing=$(get_listed_changes "${listing_script}" "${listed_step}")
  if [[ -z "${listing}" ]]; then return; fi
  if has_moves; then listing=$(replace_former_addresses . <<<"${listing}"); fi
  while IFS= read -r change; do
    if [[ "${change}" =~ if\ (--[a-z-]+)\ is\ given && -z "${OPTIONS["${BASH_REMATCH[1]}"]:-}" ]]; then continue; fi
    change=$(fill_in_variables "${change}")
    print_line "    ${change}"
  done <<<"${listing}"
}

# A step that a dry run has reached is going to run, so its own conditions are printed only in a list of all steps.
get_listed_changes() {
  local script="$1" step_command="$2"
  STEP_COMMAND="${step_command}" awk '
    BEGIN { wanted = ENVIRON["STEP_COMMAND"] }
    /^$/ { exit }
    /^#   [a-z_]+:/ {
      selected = (wanted == "" || index(" " wanted " ", " " substr($2, 1, length($2) - 1) " "))
      conditions = (wanted == "" ? substr($0, index($0, ":") + 1) : "")
    }
    selected && sub(/^#     /, "") && sub(/  @[^ ]*$/, "") && !seen[$0]++ { print $0 conditions }' "${script}"
}

# Replaces each $name, and then each ${TABLE[key]}, with its value if it has one yet. Nothing is evaluated.
fill_in_variables() {
  local filled="$1"
  local pattern unread reference
  # shellcheck disable=SC2016  # regular expressions
  for pattern in '\$([A-Za-z_]+)(.*)' '\$\{([A-Z_]+_OF\[[a-z0-9-]+\])\}(.*)'; do
    unread="${filled}" filled=''
    while [[ "${unread}" =~ ${pattern} ]]; do
      reference="${BASH_REMATCH[1]}"
      filled+="${unread%"${BASH_REMATCH[0]}"}${!reference:-${BASH_REMATCH[0]%"${BASH_REMATCH[2]}"}}"
      unread="${BASH_REMATCH[2]}"
    done
    filled+="${unread}"
  done
  printf '%s\n' "${filled}"
}

# == new-addresses.sh
# A host may have another IP address than the inventory gives it. The variables that hold its address are then
# rewritten when a script starts, so that no other function needs to know.
#
# Moves come from --address and --moved, from the cluster's host entries, and from plan-recovery/addresses, where each
# script records those that it knows as HOST FORMER_ADDRESS NEW_ADDRESS.

# Applies the moves recorded in the first of these data directories that has any, and then those in the options.
load_new_addresses() {
  local directory host former address move
  local moves="${OPTIONS[--moved]:-}"
  declare -gA FORMER_ADDRESS_OF=()
  for directory in "$@"; do
    if [[ ! -f "${directory}/plan-recovery/addresses" ]]; then continue; fi
    while read -r host former address; do
      # A bundle that was compiled after the move already has the new address.
      if is_listed "${former}" "${ADDRESSES_OF["${host:-none}"]:-}"; then move_host "${host}" "${address}"; fi
    done <"${directory}/plan-recovery/addresses"
    break
  done
  # shellcheck disable=SC2034  # only the scripts that record moves read it
  RECORDED_MOVES=$(if has_moves; then list_moves; fi)
  if [[ -n "${OPTIONS[--address]:-}" && -n "${HOST:-}" ]]; then moves+=",${HOST}=${OPTIONS[--address]}"; fi
  for move in ${moves//,/ }; do
    require_valid_move "${move%%=*}" "${move#*=}"
    move_host "${move%%=*}" "${move#*=}"
  done
}

require_valid_move() {
  local host="$1" address="$2"
  local known="${ADDRESSES_OF["${host}"]:-}" other machine other_machine
  if [[ -z "${known}" ]]; then
    die 64 "${host} is not a host of this cluster" "choose from: ${!ADDRESSES_OF[*]}"
  elif ! is_ip_address "${address}" || [[ "${address}" =~ ^(127\.|::1$) ]]; then
    die 64 "${address} is not an IP address that other hosts can reach" "on ${host}, ip -o address lists its own"
  elif ! is_ip_address "${known%% *}"; then
    die 64 "the inventory knows ${host} by its name, ${known%% *}" "point that name at ${address}, and leave out the option"
  elif ! is_same_family "${address}" "${known%% *}"; then
    die 64 "${host} cannot move between IPv4 and IPv6" "give it an address of the same kind as ${known%% *}"
  fi
  # Hosts that shared an address may move together.
  machine="${FORMER_ADDRESS_OF["${host}"]:-${known%% *}}"
  for other in "${!ADDRESSES_OF[@]}"; do
    other_machine="${FORMER_ADDRESS_OF["${other}"]:-${ADDRESSES_OF["${other}"]%% *}}"
    if [[ "${other_machine}" != "${machine}" ]] && is_listed "${address}" "${other_machine} ${ADDRESSES_OF["${other}"]}"; then
      die 78 "${address} is, or was, the address of ${other}" "give ${host} an address of its own"
    fi
  done
}

# Rewrites those of the host's address variables that this script has.
move_host() {
  local host="$1" address="$2"
  local current="${ADDRESSES_OF["${host}"]%% *}" name
  local -a names=()
  for name in ADDRESSES_OF API_URL_OF CLIENT_URL_OF PEER_URL_OF; do
    if declare -p "${name}" &>/dev/null; then names+=("${name}[${host}]"); fi
  done
  if [[ "${host}" == "${HOST:-}" ]]; then names+=(ADDRESS API_URL CLIENT_URL PEER_URL); fi
  if [[ "${host}" == "${RECOVERY_HOST}" ]]; then names+=(RECOVERY_{API,ETCD,MANAGER}); fi
  for name in "${names[@]}"; do
    if [[ -n "${!name:-}" ]]; then printf -v "${name}" '%s' "${!name/"${current}"/${address}}"; fi
  done
  if [[ -v NEXT ]]; then NEXT="${NEXT/"${host} (${current})"/"${host} (${address})"}"; fi
  FORMER_ADDRESS_OF["${host}"]="${FORMER_ADDRESS_OF["${host}"]:-${current}}"
  if [[ "${FORMER_ADDRESS_OF["${host}"]}" == "${address}" ]]; then unset "FORMER_ADDRESS_OF[${host}]"; fi
}

# Takes the other servers' addresses from the API's host entries. The entry of one that is down may predate its move.
learn_new_addresses() {
  local host_entries="$1"
  local entries host state addresses known
  entries=$(jq -r '.[] | "\(.id) \(.status.state) \(.peer_addresses // [] | join(" "))"' <<<"${host_entries}")
  while read -r host state addresses; do
    if is_one_of "${host}" "${HOST}" "${RECOVERY_HOST}" || ! is_one_of "${host}" "${SERVERS[@]}"; then continue; fi
    if has_moved "${host}" && [[ "${state}" != 'healthy' ]]; then continue; fi
    known="${ADDRESSES_OF["${host}"]}"
    if are_new_addresses "${addresses}" "${known}"; then move_host "${host}" "${addresses%% *}"; fi
  done <<<"${entries}"
}

# A host name follows its host by itself.
are_new_addresses() {
  local addresses="$1" known="$2"
  local address
  for address in ${addresses}; do
    if is_listed "${address}" "${known}" || ! is_ip_address "${address}"; then return 1; fi
  done
  [[ -n "${addresses}" ]] && is_ip_address "${known%% *}" && is_same_family "${addresses%% *}" "${known%% *}"
}

record_new_addresses() {
  local moves
  if ! has_moves && [[ -z "${RECORDED_MOVES}" ]]; then return 0; fi
  moves=$(list_moves)
  if [[ "${moves}" != "${RECORDED_MOVES}" ]]; then run write_file plan-recovery/addresses <<<"${moves}"; fi
}

has_moves() { ((${#FORMER_ADDRESS_OF[@]} > 0)); }

has_moved() {
  local host="$1"
  [[ -n "${FORMER_ADDRESS_OF["${host}"]:-}" ]]
}

# Prints HOST FORMER_ADDRESS NEW_ADDRESS for each host that has moved.
list_moves() {
  local host
  for host in $(printf '%s\n' "${!FORMER_ADDRESS_OF[@]}" | sort); do
    echo "${host} ${FORMER_ADDRESS_OF["${host}"]} ${ADDRESSES_OF["${host}"]%% *}"
  done
}

# Copies standard input, with the new address of each moved host on the lines that match a pattern.
replace_former_addresses() {
  local line_pattern="$1"
  local host former boundary program=''
  for host in "${!FORMER_ADDRESS_OF[@]}"; do
    former="${FORMER_ADDRESS_OF["${host}"]}" boundary='[^0-9A-Za-z.-]'
    if [[ "${former}" == *:* ]]; then boundary='[^0-9A-Za-z.:]'; fi
    program+="/${line_pattern}/s/(^|${boundary})${former//./\\.}(${boundary}|\$)/\\1${ADDRESSES_OF["${host}"]%% *}\\2/g;"
  done
  sed -E "${program}"
}

# == translation.sh
# Behind one-to-one NAT, a host's address is on none of its interfaces. That looks exactly like a wrong or a moved
# machine, so the operator lists such addresses in /etc/plan-nat-addresses.

list_translated_addresses() {
  local address
  if [[ ! -r /etc/plan-nat-addresses ]]; then return 0; fi
  while read -r address _ || [[ -n "${address}" ]]; do
    if [[ "${address}" == [[:alnum:]]* ]]; then get_ip_addresses "${address}" || true; fi
  done </etc/plan-nat-addresses
}

# Succeeds if a host name or address is on an interface of this machine, or is translated to one.
is_own_address() {
  local address="$1"
  local translated ip_address
  if has_address "${address}"; then return 0; fi
  translated=$(list_translated_addresses)
  if [[ -z "${translated}" ]]; then return 1; fi
  for ip_address in $(get_ip_addresses "${address}" || true); do
    if is_listed "${ip_address}" "${translated}"; then return 0; fi
  done
  return 1
}

describe_declaring_translation() {
  local address="$1"
  echo "If a router translates ${address} to this machine (NAT): echo ${address} | tee -a /etc/plan-nat-addresses"
}

# The scripts reach this host's own API and etcd at its address, and not every router sends such connections back.
# While the Control Plane is stopped, a refused connection is the sign that this one does.
require_hairpin() {
  local status=0 timed_out=124
  is_listening "${API_URL}" || status="$?"
  if ((status == timed_out)) || { ((status != 0)) && is_listening "127.0.0.1:${API_URL##*:}"; }; then
    die 75 "this machine cannot reach itself at ${API_URL}, although /etc/plan-nat-addresses lists that address" \
      "if ${HOST} has moved, correct that file. Otherwise enable hairpin NAT on the router, or run (until the next reboot): ip address add ${ADDRESS} dev lo"
  fi
}

# ==== 3. Cluster ======================================================================================================
# Clients for etcd and the Control Plane's API, and a temporary etcd for work on data that no cluster serves.
# Credentials reach a client through its environment or a file, never as an argument.
#
# Sets: HOST_ENTRIES, KEY_ROOT, REGISTERED_HOSTS

# == api.sh

# Calls the Control Plane API: the limit in seconds, then curl's arguments.
api_request() {
  local seconds="$1"
  http_request "${seconds}" "${API_TLS[@]}" "${@:2}"
}

# Prints the body of a successful GET on the recovery host, or fails.
api_get() {
  local path="$1"
  api_request 15 -f "${RECOVERY_API}${path}"
}

# Prints the result of a jq program on the body of a GET. Fails if there is none, and logs why.
api_query() {
  local path="$1" jq_arguments=("${@:2}")
  local body result
  body=$(api_get "${path}") || return
  if ! result=$(jq "${jq_arguments[@]}" <<<"${body}" 2>&1) || [[ -z "${result}" ]]; then
    debug "Unexpected response to GET ${path}${result:+: ${result}}"
    return 1
  fi
  printf '%s\n' "${result}"
}

# Prints the host entries as a JSON array, or fails.
get_host_entries() { api_query /v1/hosts -c '.hosts | arrays'; }

# Sets HOST_ENTRIES, for is_registered and get_host_field.
load_host_entries() {
  if ! HOST_ENTRIES=$(get_host_entries); then
    die 75 "the API at ${RECOVERY_API} does not list the hosts" \
      "run this script again in a minute; if the API stays down, run on ${RECOVERY_HOST}: bash recover.sh"
  fi
  REGISTERED_HOSTS=$(jq -r '.[].id' <<<"${HOST_ENTRIES}")
  learn_new_addresses "${HOST_ENTRIES}"
  debug "Registered hosts: ${REGISTERED_HOSTS//$'\n'/ }"
}

# == etcd-client.sh

etcdctl_timed() { etcdctl_within "${DEADLINE_ETCD}" "$@"; }

etcdctl_within() {
  local seconds="$1"
  # shellcheck disable=SC2034  # read by report_failure
  local etcd_request="${*:2}"
  with_timeout "$((seconds + 5))" etcdctl --dial-timeout "${seconds}s" --command-timeout "${seconds}s" "${@:2}"
}

# Prints the Control Plane's etcd_key_root, usually empty, as found in the key of this host's entry.
get_key_root() {
  local suffix="/hosts/${HOST}"
  local key
  key=$(etcdctl_timed get --keys-only "${suffix}") || return
  if [[ -z "${key}" ]]; then
    key=$(etcdctl_timed get --prefix --keys-only / | grep -- "${suffix}\$" | sed -n 1p) || return
  fi
  printf '%s\n' "${key%"${suffix}"}"
}

# Sets KEY_ROOT, which saves a login for each later read.
load_key_root() {
  KEY_ROOT=$(retry_once get_key_root) || die 75 "etcd at ${RECOVERY_ETCD} does not answer" 'run this script again'
}

# Prints what the Control Plane stores under a key such as /databases/ID, or nothing. Large values are compressed.
get_stored_value() {
  local key="$1"
  local root
  root="${KEY_ROOT-$(get_key_root)}" || return
  etcdctl_timed get -w json "${root}${key}" | jq -r '.kvs[0].value // empty' | base64 -d | gzip -cdf
}

# == etcd-server.sh

# etcdctl has no exit status for this.
is_login_denied() {
  local error="$1"
  [[ "${error}" == *'authentication failed'* ]]
}

# ==== 4. Service ======================================================================================================
# This machine's identity and credentials, and how its Control Plane is stopped and started. Each orchestrator has its
# own version of these functions, and a script has only one, so later subjects need not tell them apart.
#
# Sets: ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY, ETCDCTL_USER
# State in plan-recovery/, on disk or in etcd: machine-id

# == credentials.sh

# Requires that this machine is HOST and has its own credentials, and logs etcdctl in with them.
require_own_host() {
  require_this_machine
  require_commands 'etcdctl'
  require_credentials "${DATA_DIR}" "run this script on ${HOST}; on a new machine, run: bash recover.sh"
}

# Logs etcdctl in with the credentials in a data directory or an opened backup, if they are HOST's.
require_credentials() {
  local directory="$1" fix="$2"
  if ! load_credentials "${directory}"; then
    die 78 "${directory}/generated.config.json is missing or has no etcd credentials" "${fix}"
  fi
  if [[ "${ETCDCTL_USER%%:*}" != "host-${HOST}" ]]; then
    die 78 "${directory} belongs to etcd user ${ETCDCTL_USER%%:*}, not host-${HOST}" \
      "run this script on ${HOST}, with its own data directory"
  fi
}

# The password goes into the environment, because any user can read a command line.
load_credentials() {
  local directory="$1"
  export ETCDCTL_CACERT="${directory}/certificates/ca.crt"
  export ETCDCTL_CERT="${directory}/certificates/etcd-user.crt"
  export ETCDCTL_KEY="${directory}/certificates/etcd-user.key"
  ETCDCTL_USER=$(jq -r 'select(.etcd_username and .etcd_password) | "\(.etcd_username):\(.etcd_password)"' \
    "${directory}/generated.config.json" 2>/dev/null) || return
  export ETCDCTL_USER
  [[ -n "${ETCDCTL_USER}" ]]
}

# == machine.sh

# Requires that this machine is HOST, and has the tools that every script needs.
require_this_machine() {
  require_commands jq curl openssl getent ip
  require_base_tools
  require_service_manager
  require_host_address
  require_machine_id
}

require_host_address() {
  local translation
  if has_address "${ADDRESS}"; then return; fi
  if ! is_own_address "${ADDRESS}"; then
    translation=$(describe_declaring_translation "${ADDRESS}")
    die 78 "this machine does not have ${HOST}'s address ${ADDRESS}" \
      "run this script on ${HOST}; if its address has changed, add --address with one of its own (ip -o address). ${translation}"
  fi
  require_hairpin
}

# A replacement machine has another ID. It is accepted while it has no credentials, and then by record_machine_id.
require_machine_id() {
  local actual recorded
  if [[ -z "${MACHINE_ID}" || ! -e generated.config.json ]]; then return; fi
  actual=$(cat /etc/machine-id 2>/dev/null) || actual='unknown'
  recorded=$(cat plan-recovery/machine-id 2>/dev/null) || recorded='none'
  if ! is_one_of "${actual}" "${MACHINE_ID}" "${recorded}"; then
    die 78 "this machine's ID is ${actual}, but the inventory has ${MACHINE_ID} for ${HOST}" \
      "run this script on ${HOST}; if this is its replacement: install -D /etc/machine-id ${DATA_DIR@Q}/plan-recovery/machine-id"
  fi
}

# == swarm/docker.sh

# Runs a Docker command. For a minute after it loses managers, a Swarm answers late or with errors, so this retries
# unless the command has taken effect.
# Docker's exit status does not tell a permanent error from a temporary one; only its message does.
docker_retry() {
  local error_file="${SCRATCH}/docker-error.${BASHPID}"
  local output error deadline now spec_before LAST_STATE reported=''
  spec_before=$(get_spec_before_update "$@")
  deadline=$(($(get_uptime) + DEADLINE_SWARM))
  until output=$(docker_once "$@" 2>"${error_file}"); do
    error=$(tail -n 1 -- "${error_file}")
    now=$(get_uptime)
    if ((now >= deadline)) || grep -qiE 'no such|not found|unknown flag|InvalidArgument' -- "${error_file}"; then
      die 75 "docker $* failed: ${error:-no answer}" \
        'check docker info, then run this script again; if Docker hangs: systemctl restart docker'
    fi
    if [[ -z "${reported}" ]]; then
      info "Retrying docker ${*:1:2} for up to ${DEADLINE_SWARM} s: ${error:-no answer}"
    fi
    reported='yes'
    sleep 3
    wait_for "${DEADLINE_SWARM}" "the result of docker ${*:1:2}" \
      'done|repeatable' probe_docker_result "${spec_before}" "$@"
    if [[ "${LAST_STATE}" == 'done' ]]; then return; fi
  done
  if [[ -n "${output}" ]]; then printf '%s\n' "${output}"; fi
}

# For probes. Docker itself takes 20 s to give up on finding a leader.
docker_once() { with_timeout 30 'docker' "$@"; }

# == swarm/repetition.sh
# A Docker command that has timed out may still have taken effect. Most can simply be repeated, but a second --force
# restarts a service again, a second --constraint-add adds a duplicate, and the others here fail the second time.

# Prints the spec of a service if this command is an update of it that must not be repeated.
get_spec_before_update() {
  if [[ "$*" == 'service update '* ]] && { is_one_of --force "$@" || is_one_of --constraint-add "$@"; }; then
    docker_retry service inspect "${*: -1}" | jq -c '.[0].Spec'
  fi
}

# Prints done if a failed Docker command has taken effect, repeatable if it may be run again, or unknown.
probe_docker_result() {
  local spec_before="$1" command="${*:2}" target="${*: -1}"
  local is_done='false' name
  if [[ -n "${spec_before}" ]]; then
    is_done=$(docker_once service inspect "${target}" | jq --argjson old "${spec_before}" '.[0].Spec | objects != $old')
  elif [[ "${command}" == 'swarm leave '* ]]; then
    is_done=$(docker_once info --format '{{json .}}' | jq '.Swarm.LocalNodeState | strings == "inactive"')
  elif [[ "${command}" =~ ^node\ update\ --label-rm\ ([^ ]+) ]]; then
    name="${BASH_REMATCH[1]}"
    is_done=$(docker_once node inspect "${target}" | jq --arg name "${name}" '.[0].Spec | objects | .Labels[$name] == null')
  elif [[ "${command}" =~ ^service\ create\ .*--name\ ([^ ]+) ]]; then
    is_done=$(probe_service_existence "${BASH_REMATCH[1]}" true false)
  elif [[ "${command}" == 'service rm '* ]]; then
    is_done=$(probe_service_existence "${target}" false true)
  fi
  case "${is_done}" in
    true) echo 'done' ;;
    false) echo repeatable ;;
    *) echo unknown ;;
  esac
} 2>/dev/null

# Prints one answer if a service exists and the other if it does not, or nothing if Docker cannot tell.
probe_service_existence() {
  local service="$1" if_present="$2" if_absent="$3"
  local error
  if error=$(docker_once service inspect "${service}" 2>&1 >/dev/null); then
    echo "${if_present}"
  elif [[ "${error,,}" == *'no such service'* ]]; then
    echo "${if_absent}"
  fi
}

# == swarm/service.sh

require_service_manager() { require_commands 'docker'; }

# ==== 5. State ========================================================================================================
# What a host records about a recovery, so that every script can be interrupted and run again. Each recovery has its
# own directory, $RUN_DIR. Phase 1 ends with a checkpoint, and phases 2 to 4 refuse to run once it no longer applies.
#
# Sets: ETCDCTL_ENDPOINTS, RECOVERY_ID, RUN_DIR

# == run-directory.sh
# Each recovery has a directory on each host, RUN_DIR. These functions choose it, and record progress in it.

# A marker is an entry of RUN_DIR that records one fact. To learn how far a recovery has come, use get_recovery_state.
has_marker() {
  local name="$1"
  [[ -e "${RUN_DIR}/${name}" ]]
}

get_published_recovery_id() { etcdctl_timed get --print-value-only plan-recovery; }

# Requires the cluster that this plan restored, and sets RECOVERY_ID and RUN_DIR from what phase 4 published.
# Reading it also proves that the cluster accepts this host's certificate and password.
require_restored_cluster() {
  local finish="finish phases 1 to 4 first: on ${RECOVERY_HOST}, run bash recover.sh"
  export ETCDCTL_ENDPOINTS="${RECOVERY_ETCD}"
  if ! is_listening "${RECOVERY_ETCD}"; then die 75 "etcd at ${RECOVERY_ETCD} does not answer" "${finish}"; fi
  if ! RECOVERY_ID=$(get_published_recovery_id 2>"${SCRATCH}/error"); then
    require_accepted_login "$(<"${SCRATCH}/error")"
    die 75 "etcd at ${RECOVERY_ETCD} does not answer" "run this script again in a minute, or ${finish}"
  fi
  if [[ ! "${RECOVERY_ID}" =~ ^"${PLAN}"-[0-9]+\.[0-9a-f]+$ ]]; then
    die 78 "the cluster at ${RECOVERY_ETCD} was not restored by this plan" \
      "${finish}. If quorum was never lost, just start the hosts that are down"
  fi
  RUN_DIR="plan-recovery/${RECOVERY_ID%.*}"
  require_matching_incident
}

require_accepted_login() {
  local error="$1"
  if is_login_denied "${error}"; then
    die 78 "the cluster rejects ${HOST}'s password: authentication failed" "${REJOIN_ADVICE}"
  elif [[ "${error}" =~ tls:\ [^\"\\]* ]]; then
    die 78 "the TLS handshake with ${RECOVERY_ETCD} failed: ${BASH_REMATCH[0]}" \
      "correct the clock (date). If it is right and the certificates are damaged, ${REJOIN_ADVICE}"
  fi
}

require_matching_incident() {
  local number="${RUN_DIR##*-}"
  if [[ "${OPTIONS[--incident]:-${number}}" != "${number}" ]]; then
    die 78 "the latest recovery is number ${number}, not ${OPTIONS[--incident]}" 'leave out --incident'
  fi
}

# ==== 10. Databases ===================================================================================================
# Reads what the API, etcd and Postgres say about each database, and stops and starts its instances. A restored etcd
# may be out of date, so evidence about the data itself comes from Postgres.
#
# Sets: DATABASES
# State in plan-recovery/, on disk or in etcd: removed, restore

# == api.sh
# Reads and updates databases through the Control Plane's API and the records it keeps in etcd.

# Prints the databases as a JSON array, or fails. Control Plane 0.6 omits an empty list.
get_databases() { api_query /v1/databases -c 'objects | select(has("databases") or . == {}) | .databases // []'; }

list_databases() { get_databases | jq -r '.[].id'; }

# Prints the databases that --restore-database has named. The API does not list them until they are created again.
list_requested_restorations() {
  etcdctl_timed get --prefix --keys-only plan-recovery/restore/ | sed -n 's|^plan-recovery/restore/||p'
}

# Requires a database that an option names to exist, or to await its restore.
require_known_database() {
  local database="$1" option="$2"
  local known requested
  known=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  if is_listed "${database}" "${known}"; then return 0; fi
  requested=$(list_requested_restorations) || die 75 'could not list the databases to restore' 'run this script again'
  if is_listed "${database}" "${requested}"; then return 0; fi
  known=$(printf '%s\n' "${known}" "${requested}" | sed '/^$/d' | sort -u)
  die 64 "there is no database ${database}" "give ${option} one of: ${known//$'\n'/ }"
}

get_database() {
  local database="$1"
  api_query "/v1/databases/${database}" -c 'select(.spec)'
}

# Prints the resources that the Control Plane created for a database, as {TYPE: {ID: ATTRIBUTES}}.
# They include private keys.
get_database_resources() {
  local database="$1"
  get_stored_value "/resource_state/${database}" \
    | jq -sc '.[0].state.resources // {} | map_values(map_values(.attributes))'
}

# Prints an instance's address and certificates, or fails. They stay in memory until a task may have changed them, because
# logging in to etcd takes as long as a query.
get_instance_access() (
  local database="$1" instance="$2"
  local access_file="${SCRATCH}/access.${database}" lock
  exec {lock}>>"${access_file}"
  flock "${lock}" # instances are queried side by side
  if jq -nce --arg id "${instance}" 'input[$id] | values' "${access_file}" 2>/dev/null; then return 0; fi
  get_database_resources "${database}" | jq_list_instance_access -c >"${access_file}" || return
  if jq -nce --arg id "${instance}" 'input[$id] | values' "${access_file}"; then return 0; fi
  get_keys_below "/patroni/${database}:" 3>/dev/null | jq_list_new_instance_access -nc "${access_file}" - \
    | jq -ce --arg id "${instance}" '.[$id]'
)

# Prints what earlier scripts recorded about a database, or an empty record:
#   hosts           for each removed host, its instances, the spec's nodes and services, and the most complete survivor.
#                   One that is_postponed is back, and gets the rest of what it had when the new nodes are opened
#   size            the bytes of the largest surviving instance at the removal
#   copied          the nodes that these scripts have added, and not yet completed and verified
#   closed          the nodes that reject clients, until the update that opens them has succeeded
#   voters          the etcd members at the last update, which are the only ones in patroni.yaml
#   moved           the hosts whose new addresses that update has put into patroni.yaml
#   update          the update that these scripts have sent, until it has succeeded
#   first_backups   the nodes that have a new backup repository, and no backup in it yet
#   backup_tasks    for each of them, the backup that these scripts have started
#   deleted         the complete spec of a database that had no node left, from the moment its deletion began
# The record is kept in etcd because a node's spec can hold secrets, and because it must outlive this host.
get_removal_record() {
  local database="$1" database_file="$2"
  etcdctl_timed get --print-value-only "plan-recovery/removed/${database}" \
    | jq -sc --slurpfile database "${database_file}" '$database[0].created_at as $created_at
      | map(select(.created_at == $created_at))[0] // {$created_at, hosts: {}}'
}

# Prints the directory in memory where load_database keeps a database's files. It is also the SCRATCH of its job.
get_database_directory() {
  local database="$1"
  echo "${SCRATCH%%/databases/*}/databases/${database}"
}

# Sets DATABASES to all ids, HOST_ENTRIES and KEY_ROOT, and loads each database.
load_databases() {
  local ids database
  ids=$(list_databases) || die 75 "could not list the databases at ${RECOVERY_API}" 'run this script again'
  mapfile -t DATABASES < <(printf '%s' "${ids}")
  load_host_entries
  load_key_root
  for database in "${DATABASES[@]}"; do load_database "${database}"; done
}

# Writes these files to the database's directory:
#   stored.json     the spec in etcd
#   database.json   the API's response
#   request.json    an update request that changes nothing
#   record.json     the removal record
load_database() {
  local database="$1"
  local directory
  directory=$(get_database_directory "${database}")
  mkdir -p -- "${directory}"
  get_stored_value "/database_specs/${database}" >"${directory}/stored.json" || die_unreadable "${database}"
  get_database "${database}" >"${directory}/database.json" \
    || die 75 "could not read database ${database} from ${RECOVERY_API}" 'run this script again'
  build_update_request "${directory}/database.json" <"${directory}/stored.json" >"${directory}/request.json" \
    || die_unreadable "${database}"
  get_removal_record "${database}" "${directory}/database.json" >"${directory}/record.json" \
    || die_unreadable "${database}"
}

die_unreadable() {
  local database="$1"
  die 75 "could not read what etcd stores about database ${database}" 'run this script again'
}

# Turns the API's response into an update request, with the help of the stored spec on standard input.
build_update_request() {
  local database_file="$1"
  jq_build_update_request -nc --slurpfile database "${database_file}" --arg user "${OPTIONS['--connect-as']:-}"
}

# == baseline.sh
# Compares the nodes of a database with what they were. Replication sets and sequences belong to each node, and are lost
# with its disk, so every backup records them in etcd as the database's baseline.

# Prints {NODE: PROFILE} for each primary that answers, with its `instance`. See sql_node_profile.
get_profiles() {
  local database="$1" database_file="$2"
  local name instances instance sql
  name=$(jq -r .spec.database_name "${database_file}")
  instances=$(jq -r '.instances[]?.id' "${database_file}")
  sql=$(sql_node_profile)
  ( # so that it waits for no other job
    for instance in ${instances}; do
      ask_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/profile.${instance}" &
    done
    wait
  )
  for instance in ${instances}; do
    jq -c --arg instance "${instance}" 'values | {(.node): (. + {$instance})}' "${SCRATCH}/profile.${instance}"
  done | jq -sc 'add // {}'
}

# == patroni.sh
# Reads what etcd stores about Postgres instances. Each node of a database is one Patroni cluster, or scope.

# Prints the output of an etcdctl query, or exits.
read_etcd() { retry_once etcdctl_timed "$@" || die_etcd_unreadable; }

die_etcd_unreadable() { die 75 "could not read etcd at ${ETCDCTL_ENDPOINTS:-${RECOVERY_ETCD}}" 'run this script again in a minute'; }

# Prints the keys below a prefix as a JSON object. Values that are JSON are parsed.
get_keys_below() {
  local prefix="$1"
  read_etcd get -w json --prefix "${prefix}" | jq -c --arg prefix "${prefix}" '.kvs // []
    | map({key: (.key | @base64d | ltrimstr($prefix)), value: (.value // "" | @base64d | (fromjson? // .))})
    | from_entries'
}

# == postgres.sh
# Asks a Postgres instance what it holds.

# Prints the result of the last statement as JSON, or null if the instance does not answer. The log then says why.
ask_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local answer error_file="${SCRATCH}/error.${BASHPID}"
  if answer=$(query_instance "${database}" "${instance}" "${database_name}" "${sql}" 2>"${error_file}" </dev/null) \
    && jq -nc input <<<"${answer##*$'\n'}" 2>/dev/null; then
    return 0
  fi
  debug "could not query ${instance}: $(<"${error_file}")"
  echo null
}

# == swarm/database-instances.sh
# Finds and queries the Postgres instances of a Swarm cluster.

# Prints the container of one of the database's instances on this host, or nothing.
find_database_container() {
  local database="$1"
  local containers
  containers=$(docker_retry ps --quiet --filter label=pgedge.component=postgres \
    --filter "label=pgedge.database.id=${database}") || return
  echo "${containers%%$'\n'*}"
}

# Prints the result of a query on any host's instance. The superuser may only connect from the database's own
# network, so psql runs there with an instance's certificate, as Spock does. A caller may raise query_seconds.
query_instance() {
  local database="$1" instance="$2" database_name="$3" sql="$4"
  local connection settings container
  local -a psql_command
  connection=$(get_connection "${database}" "${instance}") || return
  settings=$(sql_configure_session)
  psql_command=(env "PGDATABASE=${database_name}" psql -XAtwq -d "${connection}" -c "${settings}" -c "${sql}")
  container=$(find_database_container "${database}") || return
  if [[ -n "${container}" ]]; then
    with_timeout "${query_seconds:-30}" 'docker' exec "${container}" "${psql_command[@]}"
  else
    # Rarely: the database has no instance on this host
    run_beside_instance "${database}" "${instance}" "${psql_command[@]}"
  fi
}

get_connection() {
  local database="$1" instance="$2"
  get_instance_access "${database}" "${instance}" | jq -r '"host=\(.PeerHost) port=\(.PeerPort) "
    + "sslcert=\(.PeerSSLCert) sslkey=\(.PeerSSLKey) sslrootcert=\(.PeerSSLRootCert) user=pgedge connect_timeout=10"'
}

# Prints the output of a command that runs in a temporary service on an instance's host, with its image, networks
# and certificates but not its data. Ordinary containers cannot attach to a database's network.
run_beside_instance() (
  local database="$1" instance="$2" program="$3" arguments=("${@:4}")
  local service="plan-recovery-query-${database}" ended='Complete|Failed|Rejected'
  local instance_service option_lines lock status=0
  local -a options
  instance_service=$(docker_retry service ls --quiet --filter "label=pgedge.instance.id=${instance}") || return
  option_lines=$(docker_retry service inspect "${instance_service}" | jq_list_query_options -r) || return
  mapfile -t options <<<"${option_lines}"

  exec {lock}>"${SCRATCH}/${service}.lock"
  flock "${lock}" # a database's queries take turns with the one service
  # Change: docker service rm ${service}
  docker_once service rm "${service}" >/dev/null 2>&1 || true # An interrupted run may have left it behind.
  # Change: docker service create --name ${service} ... (runs one query, even in a dry run)
  docker_retry service create --detach --name "${service}" --no-resolve-image --no-healthcheck \
    --restart-condition none --entrypoint "${program}" "${options[@]}" "${arguments[@]}" >/dev/null || return
  poll_until "${DEADLINE_SWARM}" "a container beside ${instance}" "Running|${ended}" probe_service_task "${service}" \
    && poll_until "${query_seconds:-30}" "the query on ${instance}" "${ended}" probe_service_task "${service}" \
    && docker_once service logs --raw "${service}" && [[ "${LAST_STATE}" == 'Complete' ]] || status=$?
  docker_retry service rm "${service}" >/dev/null
  return "${status}"
)

probe_service_task() {
  local service="$1"
  local state
  state=$(docker_once service ps --format '{{.CurrentState}}' "${service}") || state='unknown'
  echo "${state%% *}"
}

# == build-update-request.jq

# Reads the spec in etcd, and prints the API's description of that $database as an update request that changes nothing.
# GET omits secrets and rounds 8589934592 bytes to 8.6GB, which POST would reject or treat as a change.
jq_build_update_request() {
  jq '
    def complete($stored):
      if type == "object" and ($stored | type) == "object" then
        ($stored | with_entries(select(.value | IN(null, "", 0) | not))) + .
        | with_entries(.key as $key | .value |= complete($stored[$key]))
      elif type == "array" and ($stored | type) == "array" then
        [range(length) as $i | .[$i] | complete($stored[$i])]
      elif type == "string" and ($stored | type) == "number" and endswith("B") then $stored | tostring
      else . end;

    input as $stored | $database[0] | {tenant_id, spec: (.spec | complete($stored))}
    # These fields only apply when a node or a service is created.
    | del(.spec.nodes[].source_node, (.spec.services[]?.config | .init_token, .init_users))
    # Control Plane 0.7 created services without this field. Later versions require it.
    | (.spec.services[]? | select(.connect_as == "").connect_as) = $user' "$@"
}

# == configure-session.sql

# Begins every session of these scripts, so that no setting of the user's applies to it. With the user's search path, a
# function of theirs could also take the place of a built-in one, and run as the superuser.
sql_configure_session() {
  cat <<'SQL'
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET ROLE NONE;
    SET search_path = pg_catalog, pg_temp;
    DO $$ BEGIN
      PERFORM set_config(name, value, false) FROM pg_settings JOIN (VALUES
        ('statement_timeout', '0'), ('transaction_timeout', '0'), ('lock_timeout', '1 min'),
        ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
        ('default_transaction_read_only', 'off'), ('default_transaction_isolation', 'read committed'),
        ('standard_conforming_strings', 'on'), ('array_nulls', 'on'), ('DateStyle', 'ISO'),
        ('client_min_messages', 'error'), ('jit', 'off'),
        ('spock.enable_ddl_replication', 'off'), ('event_triggers', 'off')) AS wanted (name, value) USING (name);
    END $$;
SQL
}

# == list-instance-access.jq

# Reads a database's resources, and prints the address and the certificates of each instance that has been started.
jq_list_instance_access() {
  jq '
    .["common.postgres_certs"] as $certificates
    | .["database.instance"] // {}
    | with_entries(select(.value.connection_info) | .value = .value.connection_info + $certificates[.key])' "$@"
}

# == list-new-instance-access.jq

# Reads the result of jq_list_instance_access and the Patroni keys of the database, and adds the instances that a running
# update has created. Any instance's certificate admits the superuser there.
jq_list_new_instance_access() {
  jq '
    input as $known | input | to_entries
    | map((.value.conn_url? | strings | capture("//\\[?(?<PeerHost>[^]/]+?)\\]?:(?<PeerPort>[0-9]+)/")) as $address
      | {(.key | sub(".*/"; "")): (first($known[]) + $address)})
    | add + $known' "$@"
}

# == node-profile.sql

# What a Spock node keeps for itself, so that no other node can be relied on to have the same. A replica returns nothing.
#   system          identifies its Postgres cluster. A copied node has a new one, and a restored node keeps it
#   source          the node that it was copied from, if that is still subscribed to
#   sets            {SET: [insert, update, delete, truncate]}
#   tables          {TABLE: [{set, columns, filter}]}; `parents` and `partitions` are {TABLE: true} for those of these kinds
#   subscriptions   {PROVIDER: {name, slot, sets, is_enabled}}; `syncing` lists the tables that are still being copied
#   copied_mb       what the running copies have received, or null
#   slots           its valid replication slots; `idle_slots` are those of Spock that no subscriber is using
#   sequences       {SEQUENCE: {...}} with the next value and the column that takes it. Numbers are text, which jq cannot round
#   views           [{name, is_populated}] of the materialized views, in the order of their creation
sql_node_profile() {
  cat <<'SQL'
    DO $$ DECLARE sequence regclass; state jsonb; states jsonb[] := '{}';
    BEGIN
      -- pg_sequences does not show where a sequence will begin that has not been used yet.
      FOR sequence IN
        SELECT oid FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' AND NOT pg_is_in_recovery()
      LOOP
        EXECUTE format('SELECT to_jsonb(s) FROM (SELECT tableoid AS id, * FROM %s) s', sequence) INTO state;
        states := states || state;
      END LOOP;
      PERFORM set_config('plan.sequences', to_jsonb(states)::text, false);
    END $$;
    WITH relations AS (
        SELECT c.oid, relkind, relpersistence, relispartition, relispopulated, format('%I.%I', nspname, relname) AS name
        FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE relkind IN ('r', 'p', 'S', 'm') AND relpersistence <> 't'
          AND nspname NOT IN ('pg_catalog', 'information_schema', 'spock', 'snowflake', 'plan_recovery')),
      memberships AS (
        SELECT set_reloid::oid AS oid, jsonb_agg(jsonb_build_object('set', set_name,
          'columns', CASE WHEN set_att_list[1] = set_att_list[2] THEN NULL ELSE set_att_list END, -- see set-column-lists.sql
          'filter', pg_get_expr(set_row_filter, set_reloid)) ORDER BY set_name) AS sets
        FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
        -- Baselines spell a filter for the user's search path. This query has been parsed by the time that it is set.
        WHERE (SELECT set_config(name, reset_val, true) FROM pg_settings WHERE name = 'search_path') IS NOT NULL
        GROUP BY 1),
      consumers AS (
        SELECT refobjid AS sequence, adrelid AS relation, adnum AS number, pg_get_expr(adbin, adrelid) AS expression
        FROM pg_depend JOIN pg_attrdef d ON classid = 'pg_attrdef'::regclass AND d.oid = objid
        UNION ALL
        SELECT objid, refobjid, refobjsubid, '' FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'i'),
      sequences AS (
        SELECT DISTINCT ON (s.oid) s.name, expression, jsonb_build_object(
          'definition', format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s', seqincrement, seqmin, seqmax, seqstart),
          'increment', seqincrement::text, 'next', (last_value + seqincrement * is_called::int)::text,
          'is_called', is_called, 'table', t.name, 'column', quote_ident(attname),
          'has_rows', pg_relation_size(t.oid) > 0 OR t.relkind = 'p') AS entry
        FROM jsonb_to_recordset(current_setting('plan.sequences')::jsonb)
          AS (id oid, last_value numeric, is_called boolean)
        JOIN pg_sequence ON seqrelid = id
        JOIN relations s ON s.oid = id
        LEFT JOIN (consumers JOIN relations t ON t.oid = relation AND NOT relispartition
          JOIN pg_attribute ON attrelid = relation AND attnum = number
            AND atttypid IN (SELECT oid FROM pg_type
              WHERE coalesce(nullif(typbasetype, 0), oid) = ANY ('{int2,int4,int8,numeric}'::regtype[]))) ON sequence = s.oid
        ORDER BY s.oid, t.oid),
      subscriptions AS (SELECT * FROM spock.subscription JOIN spock.node ON node_id = sub_origin),
      copies AS (SELECT * FROM spock.local_sync_status JOIN subscriptions ON sub_id = sync_subid)
    SELECT jsonb_build_object(
      'node', (SELECT node_name FROM spock.local_node JOIN spock.node USING (node_id)),
      'system', (SELECT system_identifier::text FROM pg_control_system()),
      'source', (SELECT min(node_name::text) FROM copies WHERE sync_kind = 'f'),
      'sets', (SELECT jsonb_object_agg(set_name,
        ARRAY[replicate_insert, replicate_update, replicate_delete, replicate_truncate]) FROM spock.replication_set),
      'tables', (SELECT coalesce(jsonb_object_agg(name, coalesce(sets, '[]')), '{}')
        FROM relations LEFT JOIN memberships USING (oid) WHERE relkind IN ('r', 'p')),
      'parents', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relkind = 'p'),
      'partitions', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relispartition),
      'subscriptions', (SELECT coalesce(jsonb_object_agg(node_name, jsonb_build_object('name', sub_name,
        'slot', sub_slot_name, 'sets', sub_replication_sets, 'is_enabled', sub_enabled)), '{}') FROM subscriptions),
      'syncing', ARRAY(SELECT format('%I.%I', sync_nspname, sync_relname) FROM copies
        WHERE sync_relname IS NOT NULL AND sync_status NOT IN ('r', 'y')),
      'copied_mb', (SELECT floor(sum(bytes_processed) / 1e6) FROM pg_stat_progress_copy WHERE command = 'COPY FROM'),
      'slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE wal_status IS DISTINCT FROM 'lost'),
      'idle_slots', ARRAY(SELECT slot_name FROM pg_replication_slots
        WHERE database = current_database() AND slot_name LIKE 'spk\_%' AND NOT active AND wal_status <> 'lost'),
      'sequences', (SELECT coalesce(jsonb_object_agg(name, entry), '{}') FROM sequences
        WHERE coalesce(expression, '') NOT LIKE '%snowflake.%'),
      'views', ARRAY(SELECT jsonb_build_object('name', name, 'is_populated', relispopulated) FROM relations
        WHERE relkind = 'm' ORDER BY oid),
      'extensions', ARRAY(SELECT quote_ident(extname) FROM pg_extension),
      'has_large_objects', EXISTS (SELECT FROM pg_largeobject_metadata))
    WHERE NOT pg_is_in_recovery()
SQL
}

# == progress.sql

# What a node has received from each provider, as {PROVIDER: {...}}:
#   slot           its slot on the provider
#   lsn            the position in the provider's WAL at which its subscription would resume. WAL replay does not move
#                  it, so on a replica and after a crash it is too low until the next change arrives
#   recorded_lsn   the position according to spock.progress, which keeps that of a node that has since been replaced
#   committed_at   the last commit according to spock.progress, which can miss the final second
#   last_applied   the exact time of the last commit, or null if it is not among the node's recent transactions
#   received_until, received_at_least   the same, or else an upper and a lower bound for it
sql_progress() {
  cat <<'SQL'
    WITH applied AS (
        SELECT c.roident, max(c.timestamp) AS at
        FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 100000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
        WHERE current_setting('track_commit_timestamp')::boolean GROUP BY 1)
    SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
      'slot', s.sub_slot_name, 'lsn', coalesce(o.remote_lsn, '0/0') - '0/0',
      'recorded_lsn', coalesce(to_jsonb(p)->>'remote_commit_lsn', to_jsonb(p)->>'remote_lsn')::pg_lsn - '0/0',
      'committed_at', p.remote_commit_ts, 'last_applied', extract(epoch FROM a.at)::text,
      'received_at_least', coalesce(extract(epoch FROM coalesce(a.at,
        greatest(p.remote_commit_ts, pg_xact_commit_timestamp(s.xmin)))), 0)::text,
      'received_until', coalesce(extract(epoch FROM coalesce(a.at,
        greatest(p.remote_commit_ts + interval '5 s', pg_xact_commit_timestamp(s.xmin)))), 0)::text))
    FROM spock.subscription s
    JOIN spock.node n ON n.node_id = s.sub_origin
    LEFT JOIN spock.progress p ON p.node_id = s.sub_target AND p.remote_node_id = s.sub_origin
    LEFT JOIN pg_replication_origin_status o ON o.external_id = s.sub_slot_name
    LEFT JOIN applied a ON a.roident = n.node_id
SQL
}

# == run-as-owner.sql

# Defines `run_as_owner`, for a statement on an application's table. Even planning one can call the owner's functions.
# Postgres refreshes a materialized view as its owner, in the same restricted mode in which Spock applies a change. Such
# a function can then neither leave that role nor leave anything behind in the session. The statements of a transaction
# return the same columns, and `close_sandbox` has to follow them.
# Writes: CREATE SCHEMA plan_sandbox and ALTER ROLE, which are never committed
sql_run_as_owner() {
  cat <<'SQL'
    SET session_replication_role = replica;
    CREATE FUNCTION pg_temp.open_sandbox(columns text) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      CREATE SCHEMA plan_sandbox;
      EXECUTE format($sql$ CREATE FUNCTION plan_sandbox.run(text, text) RETURNS TABLE (%s) LANGUAGE plpgsql
        AS 'BEGIN PERFORM set_config(''search_path'', $1, true); RETURN QUERY EXECUTE $2; END' $sql$, columns);
      GRANT EXECUTE ON FUNCTION plan_sandbox.run TO PUBLIC;
      CREATE MATERIALIZED VIEW plan_sandbox.result AS
      SELECT * FROM plan_sandbox.run(current_setting('plan.path'), current_setting('plan.statement')) WITH NO DATA;
    END $$;

    CREATE FUNCTION pg_temp.close_sandbox() RETURNS void LANGUAGE sql AS 'DROP SCHEMA IF EXISTS plan_sandbox CASCADE';

    CREATE FUNCTION pg_temp.run_as_owner(relation regclass, columns text, statement text) RETURNS SETOF record
    LANGUAGE plpgsql AS $$
    DECLARE owner regrole; needs_bypass boolean; path text;
    BEGIN
      -- As under Spock, the functions of an ordinary owner find their tables in the usual search path.
      SELECT relowner, relforcerowsecurity AND NOT (rolbypassrls OR rolsuper),
        concat_ws(', ', 'pg_catalog', CASE WHEN NOT rolsuper THEN nullif(reset_val, '') END) INTO owner, needs_bypass, path
      FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner, pg_settings
      WHERE pg_class.oid = relation AND name = 'search_path';
      PERFORM set_config('plan.path', path, true), set_config('plan.statement', statement, true);
      IF to_regnamespace('plan_sandbox') IS NULL THEN PERFORM pg_temp.open_sandbox(columns); END IF;
      EXECUTE format('ALTER MATERIALIZED VIEW plan_sandbox.result OWNER TO %s', owner);
      IF needs_bypass THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', owner); END IF;
      REFRESH MATERIALIZED VIEW plan_sandbox.result;
      IF needs_bypass THEN EXECUTE format('ALTER ROLE %s NOBYPASSRLS', owner); END IF;
      RETURN QUERY EXECUTE 'TABLE plan_sandbox.result';
    END $$;
SQL
}

# == swarm/list-query-options.jq

# Reads an instance's service, and prints the arguments for another one on the same node, with its networks, its
# certificates and its image.
jq_list_query_options() {
  jq '
    .[0].Spec.TaskTemplate
    | "--constraint=\(.Placement.Constraints[])", "--network=\(.Networks[].Target)",
      (.ContainerSpec.Mounts[] | select(.Target == "/opt/pgedge/certificates")
        | "--mount=\(["type=bind", "source=\(.Source)", "target=\(.Target)", "readonly"] | @csv)"),
      .ContainerSpec.Image' "$@"
}

# ==== 11. Rows ========================================================================================================
# Finds out from positions and logs whether a node has missed anything, and compares the nodes' schemas. Only the repair script
# reads or writes an application's rows. It changes one only if evidence ties it to a known loss, or the operator has approved.
#
# Sets: COMPARISON
# State in plan-recovery/, on disk or in etcd: losses, repairs, verdicts

# == comparison.sh
# Runs a comparison. A session in the database `postgres` of one primary reads from all nodes, so no row passes through
# this script, and no application's VACUUM waits for it. Each call takes seconds, and the next one goes on from there.
#
# A database's request, in request.json, has:
#   nodes                        [{node, instance, id, dsn, replayed, copy_of}]. The first runs the session
#   losses, tables, is_total     what the nodes have missed, further tables to compare, and whether to compare all
#   checked, accepted            from the last verdict
#   approved, source, is_accepting   the operator's decisions

get_comparison_file() {
  local database="$1" name="$2"
  echo "${SCRATCH}/comparison.${database}.${name}.json"
}

# Prints the SQL that prepares a session on each node.
get_node_prelude() {
  sql_prepare_session
  # Change: psql CREATE TEMP TABLE ... (in sessions of its own on each primary, even in a dry run)
  sql_describe_tables
  # Change: psql CREATE FUNCTION pg_temp.run_query ... ALTER ROLE (reads as a table's owner, and is rolled back)
  sql_read_rows
  # Change: psql CREATE TEMP VIEW ...
  sql_read_discards
  # Change: psql CREATE FUNCTION pg_temp. ...
  sql_describe_keys
  sql_read_wal
}

# Runs SQL in a session that is connected to all nodes, and writes its result to a file. Only the first line of an error is
# shown, because its details may quote a row.
call_comparison() {
  local database="$1" prelude="$2" sql="$3" response_file="$4" query_seconds="$5"
  local request_file request error status=0
  request_file=$(get_comparison_file "${database}" request)
  request=$(<"${request_file}")
  COMPARISON=("${database}" "$(jq -r '.nodes[0].instance' <<<"${request}")")
  # Change: psql SELECT spock.sync_event() (a message to the subscribers, without user data, even in a dry run)
  sql=$(sql_prepare_session && sql_connect_nodes session='plan-recovery comparison' \
    settings="$(sql_configure_session)" prelude="${prelude}" request="${request}" && echo "${sql}")
  query_instance "${COMPARISON[@]}" postgres "${sql}" >"${SCRATCH}/response" 2>"${SCRATCH}/error" </dev/null &
  wait "$!" || status=$?
  if ((status == 0)); then
    COMPARISON=()
    tail -n 1 -- "${SCRATCH}/response" >"${response_file}"
    return
  fi
  stop_comparison
  if error=$(grep -hm 1 -E '^(ERROR|FATAL|psql):' "${SCRATCH}"/{error,response}); then
    warn "could not compare the rows of database ${database}: ${error#*:  }"
  fi
  return "${status}"
}

# Stops the work on the server, which would outlive its client. It is an exit hook too.
stop_comparison() {
  local sql stopped
  if ((${#COMPARISON[@]} == 0)); then return 0; fi
  sql=$(sql_stop_comparison session='plan-recovery comparison')
  # Change: psql SELECT pg_terminate_backend(...) (its own session, when it is interrupted or runs out of time)
  stopped=$(ask_instance "${COMPARISON[@]}" postgres "${sql}")
  if [[ "${stopped}" != 'true' ]]; then
    warn "could not stop the session 'plan-recovery comparison' on ${COMPARISON[1]}: check pg_stat_activity there"
  fi
  COMPARISON=()
}

# Compares until there is a plan, or until the deadline, and writes plan.json: see sql_advance_comparison. Fails if the
# nodes could not be compared. A range that has been started may take until DEADLINE_FRESH later.
plan_repair() {
  local database="$1" deadline="$2"
  local plan_file prelude sql seconds progress status=0
  plan_file=$(get_comparison_file "${database}" plan)
  echo '{"is_planned": false, "waiting": []}' >"${plan_file}"
  prelude=$(get_node_prelude)
  # Change: psql CREATE SCHEMA plan_comparison (in the database postgres, until the comparison ends; even in a dry run)
  # Change: psql ... plan_comparison ... (keeps the keys that differ there)
  sql=$(sql_start_comparison && sql_scan_tables && sql_read_candidates && sql_prove_changes && sql_offer_choices \
    && sql_advance_comparison)
  while ((status == 0)); do
    seconds=$((deadline - $(get_uptime)))
    call_comparison "${database}" "${prelude}" "${sql}" "${plan_file}" \
      "$(((seconds > 0 ? seconds : 0) + DEADLINE_FRESH))" || status=$?
    if jq -e .is_planned "${plan_file}" >/dev/null || ! is_before "${deadline}"; then return 0; fi
    progress=$(jq -r '"\(.percent // 0)%, at \(.waiting[0] // "the rows that differ")"' "${plan_file}")
    if ((status == 0)); then info "Comparing the rows of database ${database}: ${progress}"; fi
  done
  return 1
}

# Drops what the comparison has kept, so that the next one starts afresh.
end_comparison() {
  local database="$1"
  local request_file instance sql
  request_file=$(get_comparison_file "${database}" request)
  instance=$(jq -r '.nodes[0].instance' "${request_file}")
  # Change: psql DROP SCHEMA IF EXISTS plan_comparison
  sql=$(sql_prepare_session && sql_end_comparison)
  ask_instance "${database}" "${instance}" postgres "${sql}" >/dev/null
}

show_plan() {
  local database="$1" is_final="$2"
  local plan_file lines line
  plan_file=$(get_comparison_file "${database}" plan)
  lines=$(jq_format_plan -r --argjson is_final "${is_final}" "${plan_file}")
  if [[ -z "${lines}" ]]; then return 0; fi
  info "Repair plan for database ${database}:"
  while IFS= read -r line; do info "${line}"; done <<<"${lines}"
}

# Applies the plan as this repair, or undoes the repair on some nodes. Writes outcome.json: see jq_describe_outcome.
change_nodes() {
  local database="$1" repair="$2" nodes_to_undo="${3:-null}"
  local prelude sql
  # Change: psql CREATE SCHEMA IF NOT EXISTS plan_recovery (on each changed node, with the table that --undo reads)
  # Change: psql SELECT pg_replication_origin_create('plan_recovery') (until the commit, so that it does not replicate)
  # Change: psql CREATE SCHEMA plan_sandbox ... ALTER ROLE (to run a statement as the table's owner; never committed)
  prelude=$(get_node_prelude && sql_run_as_owner && sql_write_rows)
  # Change: psql INSERT ... UPDATE ... DELETE ... (application rows, as the plan shows them; --undo reverses that)
  sql=$(sql_change_nodes repair="${repair}" nodes_to_undo="${nodes_to_undo}")
  if ! call_comparison "${database}" "${prelude}" "${sql}" "${SCRATCH}/changed.json" "${DEADLINE_TRANSFER}"; then
    die 75 "could not tell whether the rows of database ${database} have been changed" \
      'run this script again. Each node has all of its changes, or none, in its table plan_recovery.changes'
  fi
  jq_describe_outcome -c "${SCRATCH}/changed.json" >"${SCRATCH}/outcome.json"
}

# == losses.sh
# A loss says which commits a node has missed. Its times are those of the origin's clock, in seconds:
#   {node, origin, after, before}    those of the origin between two times
#   {node, origin, after, reached}   those after a time, up to the furthest that any node has reached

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

# == repair-script.sh
# Rows are read and written by a script of their own, which the removal, the addition and verification start.

# A misspelled database would leave its rows as they are, without a word.
require_valid_repair_options() {
  local flag choices choice
  for flag in --source-of-truth --compare --rebuild; do
    choices="${OPTIONS["${flag}"]:-}"
    for choice in ${choices//,/ }; do require_known_database "${choice%=*}" "${flag}"; done
  done
}

# Prints what an option of the form DB=NODE,... names for a database.
get_named_node() {
  local flag="$1" database="$2"
  if [[ -z "${OPTIONS["${flag}"]:-}" ]]; then return 0; fi
  jq -Rr --arg database "${database}" '[. / "," | .[] / "=" | select(.[0] == $database)[1]] | unique | join(",")' \
    <<<"${OPTIONS["${flag}"]}"
}

# Prints the node that --source-of-truth names for a database, or nothing. Any other name would count as a node that
# has no rows.
get_source_of_truth() {
  local database="$1" nodes="$2"
  local source choices
  source=$(get_named_node --source-of-truth "${database}")
  if [[ -n "${source}" ]] && ! jq -e --arg source "${source}" 'index($source)' <<<"${nodes}" >/dev/null; then
    choices=$(jq -r --arg database "${database}" 'map("\($database)=\(.)") | join(" or ")' <<<"${nodes}")
    die 64 "${source} is not one of the remaining nodes of database ${database}" "use --source-of-truth ${choices}"
  fi
  echo "${source}"
}

# Succeeds if the operator asks for all of a database's rows to be compared.
is_comparison_requested() {
  local database="$1"
  is_listed "${database}" "${OPTIONS[--compare]:-}" || [[ ",${OPTIONS['--source-of-truth']:-}" == *",${database}="* ]]
}

# == schemas.sh
# A schema change can be missed like any other commit. Rows do not show that, but replication stops at the next write.

# Prints the differences between the schemas of these primaries, given as {NODE: INSTANCE}, or fails.
compare_schemas() {
  local differences
  differences=$(read_schema_differences "$@") || return
  if [[ -z "${differences}" ]]; then return 0; fi
  sleep 2 # a migration may be on its way
  read_schema_differences "$@"
}

read_schema_differences() {
  local database="$1" database_name="$2" primaries="$3"
  local sql node instance
  sql=$(sql_describe_schema)
  jq -r 'to_entries[] | "\(.key) \(.value)"' <<<"${primaries}" | while read -r node instance; do
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | jq -ce --arg node "${node}" 'values | {$node} + .' || exit
  done | jq_compare_schemas -sr
}

# == verdicts.sh
# The repair script leaves its verdict on a database in etcd, so that verification need not read any row.

# Prints the latest verdict, or {}. See jq_build_verdict.
get_verdict() {
  local database="$1"
  read_etcd get --print-value-only "plan-recovery/verdicts/${database}" | jq -sc 'add // {}'
}

save_verdict() {
  local database="$1" verdict="$2"
  # Change: etcdctl put plan-recovery/verdicts/${database}
  run etcdctl_timed put "plan-recovery/verdicts/${database}" <<<"${verdict}"
}

# Prints {verdict, losses, notes, nodes} for these primaries, given as {NODE: INSTANCE}, or fails. Each of the nodes has
# its `node`, its `instance`, and the result of sql_find_irregularities.
observe_rows() {
  local database="$1" database_name="$2" primaries="$3"
  local verdict losses notes='' nodes node instance checked sql
  verdict=$(get_verdict "${database}") && losses=$(get_losses "${database}") || return
  if [[ -e "plan-recovery/repairs/${database}" ]]; then notes=$(sort -u -- "plan-recovery/repairs/${database}"); fi
  nodes=$(jq -r 'to_entries[] | "\(.key) \(.value)"' <<<"${primaries}" | while read -r node instance; do
    checked=$(jq -r --arg node "${node}" '.checked[$node] // ""' <<<"${verdict}")
    sql=$(sql_find_irregularities checked="${checked}")
    ask_instance "${database}" "${instance}" "${database_name}" "${sql}" \
      | jq -ce --arg node "${node}" --arg instance "${instance}" 'values | {$node, $instance} + .' || exit
  done) || return
  jq -nc --arg notes "${notes}" '{verdict: input, losses: input, $notes, nodes: [inputs]}' <<<"${verdict} ${losses} ${nodes}"
}

# == compare-schemas.jq

# Reads an array of {node, schema, local}, and prints a sentence for each difference. A table that is local on some node
# is a matter of replication sets, which find-gaps.jq judges.
jq_compare_schemas() {
  jq '
    def describe($subject): group_by(.value) | select(length > 1)
      | "\($subject) is " + (map("\(.[0].value // "missing") on \(map(.node) | join(" and "))") | join(", but "));

    (([.[].schema | keys[]] | unique) - [.[].local[]])[] as $object
    | map({node, value: .schema[$object]})
    | if map(.value) | unique | length == 1 then empty
      elif any(.value == null) then map(.value |= if . then "present" else null end) | describe($object)
      else ([.[].value | keys[]] | unique[]) as $part | map(.value |= .[$part])
        | describe(if $part == "" then $object else "the \($part) of \($object)" end) end' "$@"
}

# == comparison/advance-comparison.sql

# Scans for a few seconds, or plans the repair once all is scanned. A table that fails is tried again by the next call,
# which sees whether it has been dropped or altered. After three failures it is left out. Returns the plan so far:
#   is_planned          false while there is more to do
#   compared, waiting   the number of tables that have been compared, and the names of the rest, with `percent` of their rows
#   tables              the number of replicated tables
#   checked             {NODE: TIME} up to which the plan covers what the node has discarded
#   accepted            {TABLE: ROWS} that the operator has decided to leave, as far as they still differ
#   changes             [{node, table, evidence, inserts, updates, deletes}] that are proved or approved
#   questions           [{table, rows, obstacle, is_blocking, is_expected, answer, choices: [{id, source, counts}]}]
#   doubts              [{node, origin, text}] why the missed commits may have done more than is proved
# Writes: plan_comparison
sql_advance_comparison() {
  cat <<'SQL'
    CREATE FUNCTION pg_temp.advance() RETURNS boolean LANGUAGE plpgsql AS $$
    DECLARE deadline timestamptz := clock_timestamp() + seconds * interval '1 s' FROM request;
    BEGIN
      PERFORM pg_temp.turn_to(NULL);
      IF NOT pg_temp.scan_tables(deadline) THEN RETURN false; END IF;
      PERFORM pg_temp.read_candidates();
      PERFORM pg_temp.prove_changes();
      PERFORM pg_temp.offer_choices();
      RETURN true;
    EXCEPTION WHEN OTHERS THEN
      UPDATE plan_comparison.scans SET failures = failures + 1, error = SQLERRM
      WHERE name = (SELECT name FROM table_numbers WHERE number = currval('current_table')) AND SQLSTATE !~ '^(08|57)';
      IF NOT FOUND THEN RAISE; END IF;
      RETURN false;
    END $$;

    DELETE FROM plan_comparison.changes;
    UPDATE plan_comparison.state SET advanced_at = now();
    SELECT pg_temp.choose_tables();
    CREATE TEMP TABLE result AS SELECT pg_temp.advance() AS is_planned;

    SELECT jsonb_build_object(
      'is_planned', is_planned,
      'tables', (SELECT count(*) FROM tables),
      'compared', (SELECT count(*) FROM scans WHERE is_done),
      'waiting', ARRAY(SELECT name FROM scans WHERE NOT is_done ORDER BY size, name),
      'percent', (SELECT floor(100 * sum(CASE WHEN is_done THEN size ELSE least(rows, size) END) / (sum(size) + 1))
        FROM scans),
      'checked', (SELECT jsonb_object_agg(node, at) FROM cutoffs),
      'accepted', (SELECT coalesce(accepted, '{}') - ARRAY(SELECT name FROM scans WHERE is_done) FROM request)
        || (SELECT coalesce(jsonb_object_agg(name, rows), '{}') FROM questions WHERE answer = 'leave it' AND rows > 0),
      'changes', ARRAY(
        SELECT jsonb_build_object('node', node, 'table', name, 'evidence', reason) || pg_temp.count_changes(
          sum(copies) FILTER (WHERE old_row IS NULL), sum(copies) FILTER (WHERE new_row IS NULL), sum(copies))
        FROM plan_comparison.changes GROUP BY node, name, reason ORDER BY node, name, reason),
      'questions', ARRAY(
        SELECT to_jsonb(questions) - 'name' || jsonb_build_object('table', name, 'choices', ARRAY(
          SELECT to_jsonb(choices) - 'name' FROM choices WHERE choices.name = questions.name ORDER BY source))
        FROM questions ORDER BY name),
      'doubts', ARRAY(
        SELECT DISTINCT jsonb_build_object('node', node, 'origin', origin, 'text', detail)
        FROM plan_comparison.evidence WHERE kind = 'doubt'))
    FROM result
SQL
}

# == comparison/assess-plan.jq

# Reads a plan, and prints what to do about it: `wait` for more, `hold` it for a decision, `apply` it, or nothing, `done`.
jq_assess_plan() {
  jq '
    # The words for a plan: see advance-comparison.sql.
    def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
    def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
    def describe_counts: . as $all
      | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
        | select(. > 0) | count($noun)] | join(", ");
    def describe_by_node: group_by(.node) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
    def describe_question: .obstacle // "the nodes differ in \(.rows | count("row")) of \(.table)";
    def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
    def is_held: any(open_questions[]; .is_blocking);


    if .is_planned | not then "wait" elif is_held then "hold" elif .changes != [] then "apply" else "done" end' "$@"
}

# == comparison/build-request.jq

# Reads an observation (see observe_rows), the nodes' addresses and {NODE: SOURCE} of the new copies. Prints the request.
jq_build_request() {
  jq '
    input | . as {$verdict} | input as $addresses | input as $copies
    | {$database, $source, $is_accepting, $has_other_schema, $patience, $seconds,
      nodes: [.nodes[] | {node, instance, replayed, copy_of: $copies[.node]} + $addresses[.node]],
      losses: [.losses[] | select($is_accepting | not) | .origin_id = $addresses[.origin].id],
      is_total: ($is_requested or $is_accepting or $verdict.is_total or (.notes != "" and .notes != $verdict.notes)
        or any(.nodes[]; .replayed == [])),
      approved: ($approved / ","), notes} + ($verdict | {checked, tables, accepted})
    # The request has to fit into one argument of psql.
    | if (.tables | length) > 500 then .is_total = true | .tables = [] else . end' "$@"
}

# == comparison/build-verdict.jq

# Reads a request and its last plan, and prints the verdict. $obstacle says why the plan was not applied, if it was not.
#   findings, remarks          sentences on what is left to do, and on what is left on purpose
#   changes, questions         what is left of the plan
#   is_unfinished, is_total    the comparison has run out of time, and was to cover all tables
#   tables                     what to compare again
#   checked, notes, accepted   the discarded transactions and the repair notes that it covers, and {TABLE: ROWS} to leave
jq_build_verdict() {
  jq '
    # The words for a plan: see advance-comparison.sql.
    def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
    def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
    def describe_counts: . as $all
      | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
        | select(. > 0) | count($noun)] | join(", ");
    def describe_by_node: group_by(.node) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
    def describe_question: .obstacle // "the nodes differ in \(.rows | count("row")) of \(.table)";
    def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
    def is_held: any(open_questions[]; .is_blocking);


    input as $request | input
    | if .is_planned | not then
        $request + {is_unfinished: true, findings: ["\(.waiting | if . == [] then "the rows that differ" else list end) "
          + "could not be compared in time: run bash recover.sh to go on, with --compare-for SECONDS for more time"]}
        | {database, checked, tables, accepted, is_total, is_unfinished, findings}
      else {
        database: $request.database, accepted, changes, questions: open_questions, notes: $request.notes,
        checked: ($request.checked + if $obstacle == "" then .checked else {} end),
        tables: ([.changes[].table, open_questions[].table] - ["the schema"] | unique),
        findings: [
          (select($obstacle != "" and .changes != []) | "changes are pending on \(.changes | describe_by_node): \($obstacle)"),
          (open_questions[] | "\(describe_question): bash recover.sh shows the choices")],
        remarks: ["compared \(.compared) of its \(.tables | count("replicated table"))",
          (.questions[] | select(.answer == "leave it") | "\(describe_question), which you have accepted"),
          (.questions[] | select(.answer == null and .is_expected) | describe_question
            + if .obstacle then "" else ", which may be intended: it has no key, a row filter, or deletes that stay local" end)]
      } end' "$@"
}

# == comparison/change-nodes.sql

# Applies the plan, or undoes a repair. Each node gets all of its changes in one transaction, or none. This session sends
# the COMMIT, so nothing more is committed once it has been terminated. Returns an array of {node, error} and
# {node, table, inserts, updates, deletes}.
# Writes: INSERT, UPDATE and DELETE on the nodes: see write-rows.sql
sql_change_nodes() {
  fill_sql "$@" <<'SQL'
    CREATE FUNCTION pg_temp.apply_plan(target text, repair text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE wanted text;
    BEGIN
      PERFORM pg_temp.perform(target, format('pg_temp.begin_repair(%L)', read_at)) FROM plan_comparison.state;
      FOR wanted IN SELECT DISTINCT name FROM plan_comparison.changes WHERE node = target ORDER BY 1 LOOP
        PERFORM pg_temp.stage(target, format('SELECT * FROM plan_comparison.changes WHERE (node, name) = (%L, %L)',
          target, wanted));
        PERFORM pg_temp.perform(target, format('pg_temp.write_rows(%L, %L)', repair, wanted));
      END LOOP;
      INSERT INTO plan_comparison.repairs
      SELECT target, xid FROM pg_temp.query(target, 'SELECT pg_current_xact_id()::xid') AS (xid bigint);
    END $$;

    -- Leaves the node's transaction open. One that meets an application's lock gives up its own, and starts over.
    CREATE FUNCTION pg_temp.write_node(target text, repair text, is_undoing boolean) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE deadline timestamptz := clock_timestamp() + patience * interval '1 s' FROM request;
    BEGIN
      LOOP
        PERFORM pg_temp.execute(target, 'BEGIN');
        BEGIN
          IF is_undoing THEN PERFORM pg_temp.perform(target, format('pg_temp.undo_repair(%L)', repair));
          ELSE PERFORM pg_temp.apply_plan(target, repair);
          END IF;
          RETURN;
        EXCEPTION WHEN lock_not_available THEN
          IF clock_timestamp() > deadline THEN RAISE 'an application keeps a lock on a row or table of the plan'; END IF;
          PERFORM pg_temp.execute(target, 'ROLLBACK');
          PERFORM pg_temp.perform(target, 'pg_replication_origin_session_reset()');
          PERFORM pg_sleep(random() / 4);
        END;
      END LOOP;
    END $$;

    CREATE FUNCTION pg_temp.change_node(target text, repair text, is_undoing boolean) RETURNS SETOF jsonb
    LANGUAGE plpgsql AS $$
    BEGIN
      BEGIN
        PERFORM pg_temp.write_node(target, repair, is_undoing);
        PERFORM pg_temp.perform(target, 'pg_temp.close_sandbox()');
        RETURN QUERY SELECT jsonb_build_object('node', target) || to_jsonb(counts) FROM pg_temp.query(target, $sql$
          SELECT table_name, count(*) - count(old_row), count(old_row || new_row), count(*) - count(new_row)
          FROM plan_recovery.changes WHERE xid = pg_current_xact_id() GROUP BY 1 ORDER BY 1 $sql$)
          AS counts ("table" text, inserts bigint, updates bigint, deletes bigint);
      EXCEPTION WHEN OTHERS THEN
        PERFORM pg_temp.execute(target, 'ROLLBACK');
        RETURN NEXT jsonb_build_object('node', target, 'error', SQLERRM);
        RETURN;
      END;
      PERFORM pg_temp.execute(target, 'COMMIT');
      -- An origin takes one of the node's few places for them.
      PERFORM pg_temp.perform(target, 'pg_replication_origin_session_reset()');
      PERFORM pg_temp.perform(target, $sql$ pg_replication_origin_drop('plan_recovery') $sql$);
    END $$;

    CREATE FUNCTION pg_temp.change_nodes(repair text, nodes_to_undo jsonb) RETURNS SETOF jsonb LANGUAGE plpgsql AS $$
    BEGIN
      IF nodes_to_undo <> 'null' THEN
        RETURN QUERY SELECT pg_temp.change_node(node, repair, true)
        FROM jsonb_array_elements_text(nodes_to_undo) AS node;
      ELSE
        RETURN QUERY SELECT pg_temp.change_node(node, repair, false)
        FROM (SELECT DISTINCT node FROM plan_comparison.changes ORDER BY 1) AS targets;
        DELETE FROM plan_comparison.changes;
      END IF;
    END $$;

    SELECT to_jsonb(ARRAY(SELECT pg_temp.change_nodes(:'repair', :'nodes_to_undo')))
SQL
}

# == comparison/connect-nodes.sql

# Connects this session to the primary of each node, as Spock does. It calls the library of dblink without creating the
# extension. `request` is described in comparison.sh, and `settings` and `prelude` prepare a node's session.
# Writes: temporary tables, and a sync event on each node
sql_connect_nodes() {
  fill_sql "$@" <<'SQL'
    SET application_name = :'session';
    SET enable_nestloop = off; -- a wrong estimate must not make a join take quadratic time
    CREATE FUNCTION pg_temp.connect(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_connect';
    CREATE FUNCTION pg_temp.query(text, text) RETURNS SETOF record STRICT LANGUAGE c AS 'dblink', 'dblink_record';
    CREATE FUNCTION pg_temp.send(text, text) RETURNS int STRICT LANGUAGE c AS 'dblink', 'dblink_send_query';
    CREATE FUNCTION pg_temp.receive(text) RETURNS SETOF record STRICT LANGUAGE c AS 'dblink', 'dblink_get_result';
    CREATE FUNCTION pg_temp.execute(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_exec';

    CREATE TEMP TABLE request AS
    SELECT :'settings'::text AS settings, :'prelude'::text AS prelude, *
    FROM jsonb_to_record(:'request') AS (database text, nodes jsonb, losses jsonb,
      checked jsonb, tables text[], is_total boolean, has_other_schema boolean, accepted jsonb, approved text[],
      source text, is_accepting boolean, patience int, seconds int);
    CREATE TEMP TABLE nodes AS
    SELECT node.*
    FROM request, jsonb_to_recordset(nodes) AS node (node text, id oid, dsn text, copy_of text, replayed jsonb);

    CREATE FUNCTION pg_temp.open_connection(connection text, n nodes) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE reason text;
    BEGIN
      PERFORM pg_temp.connect(connection, n.dsn || ' tcp_user_timeout=10000 keepalives_idle=10 connect_timeout=10');
      PERFORM pg_temp.execute(connection, settings) FROM request;
    EXCEPTION WHEN connection_exception THEN
      GET STACKED DIAGNOSTICS reason = PG_EXCEPTION_DETAIL;
      RAISE 'could not connect to node %: %', n.node, reason;
    END $$;

    -- dblink refuses a statement that returns rows.
    CREATE FUNCTION pg_temp.perform(connection text, call text) RETURNS void LANGUAGE sql AS $$
      SELECT FROM pg_temp.query(connection, format('SELECT count(*) FROM %s', call)) AS (count bigint) $$;

    -- Returns once every node has applied all that the others have committed so far.
    CREATE FUNCTION pg_temp.catch_up() RETURNS void LANGUAGE plpgsql AS $$
    DECLARE events jsonb; behind text; is_final boolean;
      deadline timestamptz := clock_timestamp() + patience * interval '1 s' FROM request;
    BEGIN
      SELECT jsonb_object_agg(id, lsn) INTO events FROM nodes, pg_temp.query(node, 'SELECT spock.sync_event()') AS (lsn pg_lsn);
      LOOP
        SELECT CASE WHEN is_enabled THEN format('%s does not catch up with %s', node, provider)
          ELSE format('the subscription of %s to %s is disabled. If spock.exception_behaviour is sub_disable, set it to '
            'transdiscard until the rows are repaired. Then run on %1$s: SELECT spock.sub_enable(%3$L);', node, provider, name) END,
          NOT is_enabled
        INTO behind, is_final FROM nodes, pg_temp.query(node, $sql$
          SELECT node_id, node_name, sub_name, sub_enabled, coalesce(remote_lsn, '0/0')
          FROM spock.subscription JOIN spock.node ON node_id = sub_origin
          LEFT JOIN pg_replication_origin_status ON external_id = sub_slot_name $sql$)
          AS (origin text, provider text, name text, is_enabled boolean, lsn pg_lsn)
        WHERE lsn < (events->>origin)::pg_lsn ORDER BY is_enabled;
        EXIT WHEN behind IS NULL;
        IF is_final OR clock_timestamp() > deadline THEN RAISE connection_exception USING MESSAGE = behind; END IF;
        PERFORM pg_sleep(0.02);
      END LOOP;
    END $$;

    SELECT pg_temp.open_connection(node, nodes) FROM nodes;
    SELECT pg_temp.catch_up();
    SELECT pg_temp.execute(node, prelude) FROM nodes, request;

    -- A filter sees only the key of a deleted row, so it may hold the delete back. Only in a table that `is_strict`
    -- must a row be on all nodes or on none. The node with the most rows divides it into ranges.
    CREATE TEMP TABLE tables AS
    SELECT name COLLATE "C", count(*) = (SELECT count(*) FROM nodes) AND min(shape) = max(shape) AS is_alike,
      every(has_key) AS has_key, every(has_deletes AND NOT has_filter) AS is_strict, max(size) AS size,
      (array_agg(node ORDER BY size DESC))[1] AS largest
    FROM nodes, pg_temp.query(node, 'SELECT name, shape, has_key, has_deletes, has_filter, size FROM tables')
      AS (name text, shape text, has_key boolean, has_deletes boolean, has_filter boolean, size bigint)
    GROUP BY 1;

    -- Replaces what a node has staged with the rows of a query, a few megabytes at a time.
    CREATE FUNCTION pg_temp.stage(connection text, query text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE batch text;
    BEGIN
      PERFORM pg_temp.execute(connection, 'DELETE FROM staged');
      FOR batch IN EXECUTE format($sql$
        SELECT array_agg(line)::text FROM (
          SELECT line, sum(length(line) + 200) OVER (ROWS UNBOUNDED PRECEDING) / 4000000 AS number FROM (
            SELECT ROW(key, old_row, new_row, copies, NULL, NULL)::text AS line FROM (%s) AS s) AS lines) AS numbered
        GROUP BY number $sql$, query)
      LOOP
        PERFORM pg_temp.execute(connection, format('INSERT INTO staged SELECT * FROM unnest(%L::staged[])', batch));
      END LOOP;
    END $$;
SQL
}

# == comparison/describe-outcome.jq

# Reads the result of change-nodes.sql, and prints {changed, errors} in words. Either may be empty.
jq_describe_outcome() {
  jq '
    # The words for a plan: see advance-comparison.sql.
    def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
    def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
    def describe_counts: . as $all
      | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
        | select(. > 0) | count($noun)] | join(", ");
    def describe_by_node: group_by(.node) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
    def describe_question: .obstacle // "the nodes differ in \(.rows | count("row")) of \(.table)";
    def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
    def is_held: any(open_questions[]; .is_blocking);


    {changed: (map(select(.table)) | describe_by_node), errors: (map(select(.error) | "\(.error), on \(.node)") | join("; "))}' "$@"
}

# == comparison/end-comparison.sql

# Writes: DROP SCHEMA plan_comparison
sql_end_comparison() {
  cat <<'SQL'
    DROP SCHEMA IF EXISTS plan_comparison CASCADE;
    SELECT 'true'
SQL
}

# == comparison/format-plan.jq

# Reads a plan, and prints its changes as a table. If $is_final, prints the choices that are left to the operator too.
jq_format_plan() {
  jq '
    # The words for a plan: see advance-comparison.sql.
    def count($noun): "\(.) \($noun)\(if . == 1 then "" else "s" end)";
    def list: (.[:3] | join(", ")) + if length > 3 then " and \(length - 3) more" else "" end;
    def describe_counts: . as $all
      | [("insert", "update", "delete") as $noun | [$all[]["\($noun)s"]] | add
        | select(. > 0) | count($noun)] | join(", ");
    def describe_by_node: group_by(.node) | map("\(.[0].node) (\(describe_counts))") | join(" and ");
    def describe_question: .obstacle // "the nodes differ in \(.rows | count("row")) of \(.table)";
    def open_questions: [.questions[] | select(.answer == null and (.is_expected | not))];
    def is_held: any(open_questions[]; .is_blocking);


    def table: map(map(tostring)) | (transpose | map(map(length) | max + 2)) as $widths
      | .[] | [range(5) as $i | .[$i] + " " * ($widths[$i] - (.[$i] | length))] + [.[5]] | "  " + add;
    def describe_choice: "    --approve \(.id)   " + if .source then "\(.source) is right: change \(.counts | describe_by_node)"
      else "leave it as it is" end;

    (.changes | select(. != []) | [["NODE", "TABLE", "INSERTS", "UPDATES", "DELETES", "EVIDENCE"]]
      + map([.node, .table, .inserts, .updates, .deletes, .evidence]) | table),
    (select($is_final) | (
      (select(open_questions != []) | .doubts[]
        | "  The commits that \(.node) has \(if .origin then "missed from \(.origin)" else "discarded" end) \(.text)"),
      (open_questions[]
        | "  Undecided: \(describe_question)\(if .obstacle then "" else ", and nothing proves which is right" end)",
          (.choices[] | describe_choice)),
      (select(open_questions != []) | "  To take choices, add them to the same command: --approve ID,ID")))' "$@"
}

# == comparison/offer-choices.sql

# Defines `offer_choices`. Each table whose difference nothing proves is a question for the operator, who can leave it as
# it is, or name the node that is right. The id of a choice depends on its counts, so it approves only what was shown.
# Writes: plan_comparison, and temporary tables
sql_offer_choices() {
  cat <<'SQL'
    CREATE TEMP TABLE unexplained (name text COLLATE "C", key text COLLATE "C", rows bigint);
    CREATE TEMP TABLE questions (name text COLLATE "C", rows bigint, obstacle text, is_blocking boolean,
      is_expected boolean, answer text);
    CREATE TEMP TABLE choices (name text COLLATE "C", source text, counts jsonb, id text);

    CREATE TEMP VIEW proposals AS
    SELECT source.node AS source, own.node, own.name, own.key, change.*
    FROM unexplained JOIN states AS own USING (name, key) JOIN states AS source USING (name, key),
      pg_temp.follow(own, source) AS change
    WHERE source.copy_of IS NULL;

    CREATE FUNCTION pg_temp.count_changes(inserts numeric, deletes numeric, total numeric) RETURNS jsonb LANGUAGE sql
    RETURN jsonb_build_object('inserts', coalesce(inserts, 0), 'deletes', coalesce(deletes, 0),
      'updates', total - coalesce(inserts, 0) - coalesce(deletes, 0));

    -- A question `is_blocking` if the missed commits may have touched its rows, because the proved changes are then
    -- only a part of those commits. It `is_expected` if replication does not keep these rows equal anyway.
    CREATE FUNCTION pg_temp.list_questions() RETURNS void LANGUAGE sql AS $$
      ANALYZE plan_comparison.changes (name, key);
      INSERT INTO unexplained
      SELECT name, key, greatest(max(copies) - min(copies), 1) FROM states
      WHERE NOT EXISTS (SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key) = (states.name, states.key))
      GROUP BY name, key HAVING every(is_unmoved) AND (min(copies) < max(copies) OR min(hash) <> max(hash));
      ANALYZE unexplained;

      -- An update leaves out the large values that it does not change, so one commit's rows may differ in those.
      WITH doubts AS (SELECT node FROM plan_comparison.evidence WHERE kind = 'doubt'),
        written AS (SELECT name FROM plan_comparison.evidence WHERE kind = 'written'),
        suspects AS (
          SELECT name FROM unexplained WHERE EXISTS (TABLE doubts)
          UNION SELECT name FROM unexplained JOIN states USING (name, key) WHERE name IN (TABLE written)
          GROUP BY name, key, origin, at HAVING min(hash) <> max(hash))
      INSERT INTO questions
      SELECT name, sum(rows), NULL, name IN (TABLE suspects), NOT is_strict AND name NOT IN (TABLE suspects)
      FROM unexplained JOIN tables USING (name) GROUP BY name, is_strict
      UNION ALL
      SELECT name, 0, format('%s cannot be compared, because %s', name,
          CASE WHEN is_alike THEN error ELSE 'its columns or replication sets differ between the nodes' END),
        is_touched OR is_alike AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL),
        NOT is_touched AND is_alike IS NOT TRUE
      FROM plan_comparison.scans LEFT JOIN tables USING (name),
        CAST(EXISTS (TABLE doubts) OR name IN (TABLE written) AS boolean) AS is_touched
      WHERE CASE WHEN is_alike IS NOT NULL THEN NOT is_alike OR failures >= 3
        ELSE is_touched AND EXISTS (SELECT FROM nodes, pg_temp.query(node, format('SELECT to_regclass(%L)', name)) AS (found text)
          WHERE found IS NOT NULL) END
      UNION ALL
      SELECT 'the schema', 0, 'the schemas differ, and the missed rows may depend on that', true, false FROM request
      WHERE has_other_schema AND EXISTS (TABLE doubts) AND EXISTS (TABLE plan_comparison.changes) $$;

    CREATE FUNCTION pg_temp.offer_choices() RETURNS void LANGUAGE sql AS $$
      SELECT pg_temp.list_questions();

      INSERT INTO choices
      SELECT name, source, jsonb_agg(jsonb_build_object('node', node) || counts ORDER BY node) FROM (
        SELECT name, source, node, pg_temp.count_changes(sum(copies) FILTER (WHERE old_row IS NULL),
          sum(copies) FILTER (WHERE new_row IS NULL), sum(copies)) AS counts
        FROM proposals GROUP BY 1, 2, 3) AS counted GROUP BY 1, 2
      UNION ALL SELECT name, NULL, '[]' FROM questions;
      UPDATE choices SET id = left(encode(sha256(textsend(
        ROW(database, choices.name, choices.source, counts, rows, obstacle)::text)), 'hex'), 8)
      FROM request, questions WHERE questions.name = choices.name;

      -- Two choices for one table contradict each other, so neither counts.
      UPDATE questions SET answer = coalesce(
        (SELECT min(coalesce(c.source, 'leave it')) FROM choices AS c WHERE c.name = questions.name AND id = ANY (approved)
          HAVING count(*) = 1),
        (SELECT c.source FROM choices AS c
          WHERE (c.name, c.source) = (questions.name, request.source) AND NOT is_expected),
        CASE WHEN is_accepting OR NOT is_blocking AND rows BETWEEN 1 AND (accepted->>name)::bigint THEN 'leave it' END)
      FROM request;

      INSERT INTO plan_comparison.changes
      SELECT node, name, key, old_row, new_row, copies, format('approved: %s is right', source)
      FROM questions JOIN proposals USING (name) WHERE source = answer $$;
SQL
}

# == comparison/prove-changes.sql

# Defines `prove_changes`, which fills `states` from the readings, and `changes` with those that the evidence proves.
# A difference alone proves nothing: a row that one node lacks may have been deleted there, or may never have arrived.
# Writes: plan_comparison, and temporary tables
sql_prove_changes() {
  cat <<'SQL'
    -- What each node has of a key. It `is_unmoved` if both readings agree.
    CREATE TEMP TABLE states (name text COLLATE "C", key text COLLATE "C", node text, copy_of text, has_key boolean,
      hash bigint, copies bigint, origin oid, at timestamptz, row_json jsonb, is_own boolean, is_repaired boolean,
      is_unmoved boolean, is_still_there boolean);

    -- The commits that a node has not applied, of those that have written the rows which were read.
    CREATE TEMP TABLE missed (node text, origin oid, at timestamptz, reason text);

    CREATE FUNCTION pg_temp.collect_states() RETURNS void LANGUAGE sql AS $$
      WITH keys AS (SELECT name, key FROM readings GROUP BY 1, 2 HAVING every(is_shared))
      INSERT INTO states
      SELECT keys.name, keys.key, nodes.node, copy_of, true, first.hash, coalesce(first.copies, 0),
        first.origin, first.at, first.row_json, coalesce(first.origin = id, false),
        (first.node, first.xid) IN (SELECT node, xid FROM plan_comparison.repairs) IS TRUE,
        (first.xid, first.hash) IS NOT DISTINCT FROM (later.xid, later.hash), later.hash IS NOT NULL
      FROM keys JOIN tables ON tables.name = keys.name AND has_key CROSS JOIN nodes
      LEFT JOIN readings AS first
        ON (first.name, first.key, first.node, first.is_later) = (keys.name, keys.key, nodes.node, false)
      LEFT JOIN readings AS later
        ON (later.name, later.key, later.node, later.is_later) = (keys.name, keys.key, nodes.node, true);

      INSERT INTO states (name, key, node, copy_of, has_key, hash, copies, row_json, is_unmoved)
      SELECT name, key, nodes.node, copy_of, false, min(hash),
        coalesce(sum(copies) FILTER (WHERE readings.node = nodes.node), 0),
        min(row_json::text)::jsonb, true
      FROM readings JOIN tables USING (name), nodes WHERE NOT has_key GROUP BY 1, 2, 3, 4;

      INSERT INTO missed
      SELECT DISTINCT ON (1, 2, 3) * FROM (
        SELECT loss.node, origin_id, at, 'missed commits of ' || loss.origin
        FROM (SELECT DISTINCT origin, at FROM readings) AS versions
        JOIN plan_comparison.losses AS loss ON origin_id = versions.origin AND at > after AND at <= before
        UNION ALL SELECT node, origin, at, 'discarded since the loss' FROM discards) AS commits;

      INSERT INTO named_deletes
      SELECT readings.name, key, readings.node, evidence.at, 'missed commits of ' || evidence.origin
      FROM readings JOIN plan_comparison.evidence
        ON (evidence.node, kind, evidence.name, detail) = (readings.node, 'deleted', readings.name, stored_key);
      ANALYZE states (name, key, node, has_key, origin, at), missed, named_deletes $$;

    -- As in Spock, the latest write of a key wins. A node gets it only if it has missed that very write.
    CREATE FUNCTION pg_temp.prove_missed_writes() RETURNS void LANGUAGE sql AS $$
      WITH originals AS (SELECT * FROM states WHERE has_key AND copy_of IS NULL),
        latest AS (
          SELECT DISTINCT ON (name, key) * FROM (
            SELECT name, key, at, hash FROM originals WHERE hash IS NOT NULL AND pg_temp.is_before_cutoff(origin, at)
            UNION ALL SELECT name, key, at, NULL FROM named_deletes) AS writes
          ORDER BY name, key, at DESC, hash NULLS LAST),
        proofs AS (
          SELECT name, key, latest.at, hash, row_json, missed.node, reason
          FROM latest JOIN originals AS holder USING (name, key, hash)
          JOIN missed ON (missed.origin, missed.at) = (holder.origin, holder.at) WHERE is_still_there
          UNION ALL
          SELECT name, key, at, NULL, NULL, node, reason FROM latest JOIN named_deletes USING (name, key, at)
          WHERE hash IS NULL AND (name, key) IN (SELECT name, key FROM originals WHERE hash IS NULL))
      INSERT INTO plan_comparison.changes
      SELECT DISTINCT ON (1, 2, 3) node, name, key, own.row_json, proofs.row_json, 1, reason
      FROM proofs JOIN originals AS own USING (name, key, node)
      WHERE is_unmoved AND own.hash IS DISTINCT FROM proofs.hash AND (own.hash IS NULL OR own.at <= proofs.at) $$;

    -- A delete can overtake the repair that inserts its row, and then finds nothing.
    CREATE FUNCTION pg_temp.prove_overtaken_inserts() RETURNS void LANGUAGE sql AS $$
      INSERT INTO plan_comparison.changes
      SELECT node, name, key, row_json, NULL, 1, 'deleted during this repair' FROM states JOIN (
        SELECT name, key FROM states WHERE has_key AND copy_of IS NULL GROUP BY 1, 2
        HAVING every(is_unmoved AND (is_repaired OR hash IS NULL)) AND bool_or(hash IS NULL)) AS keys USING (name, key)
      WHERE is_repaired AND copy_of IS NULL AND NOT EXISTS (
        SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key) = (states.name, states.key)) $$;

    -- Identical rows can only be counted. A node gets those of the commits that it has missed, and loses those of a
    -- commit that it has applied twice, but never beyond what another node has.
    CREATE FUNCTION pg_temp.prove_counts() RETURNS void LANGUAGE sql AS $$
      WITH commits AS (
          SELECT name, key, node, origin, at, sum(copies) AS copies, (array_agg(copies ORDER BY xid))[1] AS first_copies
          FROM readings JOIN tables USING (name) JOIN nodes USING (node)
          WHERE NOT has_key AND copy_of IS NULL AND at > '-infinity' GROUP BY 1, 2, 3, 4, 5),
        lacking AS (
          SELECT name, key, missed.node, sum(copies) AS copies, min(reason) AS reason
          FROM (SELECT name, key, origin, at, min(first_copies) AS copies, array_agg(node) AS holders FROM commits
            GROUP BY 1, 2, 3, 4) AS versions JOIN missed USING (origin, at)
          WHERE missed.node <> ALL (holders) GROUP BY 1, 2, 3),
        repaired AS (
          SELECT name, key, node, sum(copies) AS copies FROM readings JOIN plan_comparison.repairs USING (node, xid)
          GROUP BY 1, 2, 3),
        replayed AS (
          SELECT name, key, node, sum(copies - first_copies) AS copies FROM commits JOIN nodes USING (node)
          WHERE origin <> id GROUP BY 1, 2, 3),
        totals AS (
          SELECT *, max(copies) OVER same_key - copies AS shortfall, copies - min(copies) OVER same_key AS surplus
          FROM states WHERE NOT has_key AND copy_of IS NULL WINDOW same_key AS (PARTITION BY name, key))
      INSERT INTO plan_comparison.changes
      SELECT node, name, key, CASE WHEN change < 0 THEN row_json END, CASE WHEN change > 0 THEN row_json END,
        abs(change), CASE WHEN change > 0 THEN reason ELSE 'applied twice' END
      FROM totals LEFT JOIN lacking USING (name, key, node) LEFT JOIN repaired USING (name, key, node)
      LEFT JOIN replayed USING (name, key, node),
        CAST(least(greatest(lacking.copies - coalesce(repaired.copies, 0), 0), shortfall)
          - least(coalesce(replayed.copies, 0), surplus) AS bigint) AS change
      WHERE change <> 0 $$;

    -- The change that gives a node what another has of a key, if they differ.
    CREATE FUNCTION pg_temp.follow(own states, source states)
    RETURNS TABLE (old_row jsonb, new_row jsonb, copies bigint) LANGUAGE sql STABLE AS $$
      SELECT CASE WHEN own.has_key OR own.copies > source.copies THEN own.row_json END,
        CASE WHEN own.has_key OR own.copies < source.copies THEN source.row_json END,
        greatest(abs(own.copies - source.copies), 1)
      WHERE (own.hash, own.copies) IS DISTINCT FROM (source.hash, source.copies) $$;

    -- A new copy has no data of its own, except what a client on its host may have written.
    CREATE FUNCTION pg_temp.prove_copies() RETURNS void LANGUAGE sql AS $$
      INSERT INTO plan_comparison.changes
      SELECT own.node, own.name, own.key, change.*, 'new copy of ' || source.node
      FROM states AS own
      JOIN states AS source ON (source.name, source.key, source.node) = (own.name, own.key, own.copy_of),
        pg_temp.follow(own, source) AS change
      WHERE own.is_unmoved AND (source.is_unmoved OR own.hash IS NULL AND source.is_still_there) AND NOT EXISTS (
        SELECT FROM readings JOIN nodes USING (node)
        WHERE (name, key, node, origin) = (own.name, own.key, own.node, id)) $$;

    CREATE FUNCTION pg_temp.prove_changes() RETURNS void LANGUAGE sql AS $$
      SELECT pg_temp.collect_states();
      SELECT pg_temp.prove_missed_writes();
      ANALYZE plan_comparison.changes (name, key);
      SELECT pg_temp.prove_overtaken_inserts();
      SELECT pg_temp.prove_counts();
      SELECT pg_temp.prove_copies() $$;
SQL
}

# == comparison/read-candidates.sql

# Defines `read_candidates`, which fills `readings` with every node's version of each candidate, twice: in one snapshot
# of the node, which holds only whole commits, and again after all nodes have caught up. A change that was merely on its
# way has arrived by then.
# Writes: temporary tables
sql_read_candidates() {
  cat <<'SQL'
    CREATE TEMP TABLE cutoffs (node text, id oid, at timestamptz);
    CREATE TEMP TABLE discards (node text, origin oid, at timestamptz);
    CREATE TEMP TABLE named_deletes (name text COLLATE "C", key text COLLATE "C", node text, at timestamptz,
      reason text);
    CREATE TEMP TABLE readings (name text COLLATE "C", node text, is_later boolean, key text COLLATE "C", hash bigint,
      xid bigint, origin oid, at timestamptz, is_shared boolean, copies bigint, row_json jsonb, stored_key text);
    CREATE INDEX ON readings (name);

    CREATE FUNCTION pg_temp.take_snapshots() RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      PERFORM pg_temp.open_connection(node || ' snapshot', nodes) FROM nodes;
      PERFORM pg_temp.execute(node || ' snapshot', prelude) FROM nodes, request;
      PERFORM pg_temp.execute(node || ' snapshot', 'BEGIN ISOLATION LEVEL REPEATABLE READ') FROM nodes;
      INSERT INTO cutoffs
      SELECT node, id, at FROM nodes, pg_temp.query(node || ' snapshot', 'SELECT clock_timestamp()') AS (at timestamptz);
      PERFORM pg_temp.execute(nodes.node, format('INSERT INTO cutoffs VALUES (%s, %L)',
        CASE cutoffs.id WHEN nodes.id THEN 0 ELSE cutoffs.id END, at)) FROM nodes, cutoffs;
      UPDATE plan_comparison.state SET read_at = (SELECT min(at) FROM cutoffs);
    END $$;

    CREATE FUNCTION pg_temp.is_before_cutoff(origin oid, at timestamptz) RETURNS boolean LANGUAGE sql
    RETURN NOT EXISTS (SELECT FROM cutoffs WHERE id = $1 AND cutoffs.at < $2);

    -- A node that lacks a row discards every transaction that updates it. So what has been discarded since the first
    -- missed commit is part of the loss. An older entry of the log is not. What has been discarded since the
    -- comparison began proves nothing either, but may concern rows that have been scanned already.
    CREATE FUNCTION pg_temp.read_discards() RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      since timestamptz := least((SELECT min(at) FROM plan_comparison.evidence WHERE kind = 'written'), (
        SELECT min(after) FROM plan_comparison.losses JOIN plan_comparison.evidence USING (node, origin)
        WHERE kind = 'doubt'));
      condition text := format('greatest(at, discarded_at) >= %L', since);
      place record;
    BEGIN
      INSERT INTO discards SELECT node, origin, at
      FROM nodes, pg_temp.query(node, 'SELECT DISTINCT origin, at FROM discards WHERE ' || condition)
        AS (origin oid, at timestamptz)
      WHERE pg_temp.is_before_cutoff(origin, at);
      FOR place IN
        SELECT node, start, name, is_unreadable
        FROM nodes, plan_comparison.state, least(since, (started->>node)::timestamptz) AS start,
          pg_temp.query(node, format(
            'SELECT DISTINCT name, is_unreadable AND %s FROM discards WHERE greatest(at, discarded_at) >= %L',
            condition, start)) AS (name text, is_unreadable boolean)
      LOOP
        IF place.is_unreadable THEN
          INSERT INTO plan_comparison.evidence (node, origin, kind, detail)
          SELECT place.node, NULL, 'doubt', 'include a schema change or a TRUNCATE'
          EXCEPT SELECT node, origin, kind, detail FROM plan_comparison.evidence;
        END IF;
        INSERT INTO plan_comparison.scans (name) SELECT name FROM tables WHERE name = place.name ON CONFLICT DO NOTHING;
        CONTINUE WHEN NOT EXISTS (SELECT FROM scans WHERE name = place.name AND has_key);
        PERFORM pg_temp.turn_to(place.name);
        WITH keys AS (
            SELECT * FROM pg_temp.query(place.node, format('SELECT key, origin, at, copies FROM pg_temp.list_discarded_keys(%L, %L)',
              place.name, place.start)) AS (key text, origin oid, at timestamptz, copies int)
            WHERE pg_temp.is_before_cutoff(origin, at)),
          added AS (INSERT INTO plan_comparison.candidates SELECT place.name, key FROM keys ON CONFLICT DO NOTHING)
        INSERT INTO named_deletes
        SELECT place.name, key, node, at, 'discarded since the loss' FROM keys JOIN discards USING (origin, at)
        WHERE copies = 0 AND node = place.node;
      END LOOP;
    END $$;

    CREATE FUNCTION pg_temp.read_table(wanted text, n nodes, connection text, is_later boolean) RETURNS void
    LANGUAGE plpgsql AS $$
    DECLARE needs_stored_key boolean := NOT is_later AND EXISTS (
      SELECT FROM plan_comparison.evidence WHERE (node, kind, name) = (n.node, 'deleted', wanted));
    BEGIN
      PERFORM pg_temp.stage(connection, format('SELECT key, NULL AS old_row, NULL AS new_row, 1 AS copies
        FROM plan_comparison.candidates WHERE name = %L', wanted));
      INSERT INTO readings
      SELECT wanted, n.node, is_later, key, hash, xid, CASE origin WHEN 0 THEN n.id ELSE origin END,
        coalesce(at, '-infinity'), is_shared, copies, row_json, stored_key
      FROM pg_temp.query(connection, format($sql$
        SELECT key, v.hash, xid, origin, at, v.is_shared, copies, v.row_json,
          CASE WHEN %L THEN pg_temp.describe_stored_key(t, tid) END
        FROM pg_temp.get_table(%2$L) AS t, pg_temp.read_versions(%2$L, %3$L) AS v $sql$,
        needs_stored_key, wanted, NOT is_later))
        AS (key text, hash bigint, xid bigint, origin oid, at timestamptz, is_shared boolean, copies bigint,
          row_json jsonb, stored_key text);
    END $$;

    -- Most candidates of a busy table, and all that have been repaired, are equal by the later reading.
    CREATE FUNCTION pg_temp.drop_equal_keys(wanted text) RETURNS void LANGUAGE sql AS $$
      WITH equal AS (
          SELECT key FROM readings WHERE name = wanted GROUP BY key
          HAVING count(*) = (SELECT count(*) FROM nodes) AND min(hash) = max(hash)),
        dropped AS (DELETE FROM plan_comparison.candidates WHERE name = wanted AND key IN (TABLE equal))
      DELETE FROM readings WHERE name = wanted AND key IN (TABLE equal) $$;

    -- The rows of a table without a key never change, so one reading up to the cutoffs is enough.
    CREATE FUNCTION pg_temp.read_candidates() RETURNS void LANGUAGE plpgsql AS $$
    DECLARE scan scans;
    BEGIN
      PERFORM pg_temp.turn_to(NULL);
      PERFORM pg_temp.take_snapshots();
      PERFORM pg_temp.catch_up();
      PERFORM pg_temp.read_discards();
      FOR scan IN SELECT * FROM scans WHERE has_key AND name IN (SELECT name FROM plan_comparison.candidates) LOOP
        PERFORM pg_temp.turn_to(scan.name);
        PERFORM pg_temp.read_table(scan.name, nodes, node, true) FROM nodes;
        PERFORM pg_temp.drop_equal_keys(scan.name);
        PERFORM pg_temp.read_table(scan.name, nodes, node || ' snapshot', false) FROM nodes;
        PERFORM pg_temp.perform(node || ' snapshot', format('pg_temp.require_same_storage(%L)', scan.name)) FROM nodes;
      END LOOP;
      PERFORM pg_temp.execute(node || ' snapshot', 'ROLLBACK') FROM nodes;
      FOR scan IN SELECT * FROM scans WHERE NOT has_key LOOP
        PERFORM pg_temp.turn_to(scan.name);
        DELETE FROM plan_comparison.candidates WHERE name = scan.name;
        PERFORM pg_temp.compare_range(scan.name, '{}', scan.size);
        PERFORM pg_temp.read_table(scan.name, nodes, node, false) FROM nodes
        WHERE EXISTS (SELECT FROM plan_comparison.candidates WHERE name = scan.name);
        UPDATE plan_comparison.scans SET is_done = true WHERE name = scan.name;
      END LOOP;
      PERFORM pg_temp.turn_to(NULL);
      ANALYZE readings (name, node, is_later, key, origin, at);
    END $$;
SQL
}

# == comparison/scan-tables.sql

# Defines `scan_tables`, which finds the `candidates`. It compares one range of keys at a time, each in a transaction of
# about a second on every node: first by buckets, and then the rows of the buckets that differ.
# Writes: plan_comparison, and temporary tables
sql_scan_tables() {
  cat <<'SQL'
    CREATE TEMP VIEW scans AS
    SELECT scans.*, tables.has_key, tables.is_strict, tables.size, tables.largest
    FROM plan_comparison.scans JOIN tables USING (name) WHERE is_alike AND failures < 3;

    -- A table that has vanished may have been renamed, so all tables count from then on.
    CREATE FUNCTION pg_temp.choose_tables() RETURNS void LANGUAGE sql AS $$
      INSERT INTO plan_comparison.scans (name)
      SELECT name FROM plan_comparison.evidence WHERE name IS NOT NULL
      UNION SELECT name FROM request, unnest(tables) AS name
      UNION SELECT name FROM request, nodes, pg_temp.query(node, format(
        'SELECT DISTINCT name FROM discards WHERE discarded_at > %L', coalesce(checked->>node, '-infinity'))) AS (name text)
      WHERE name IN (SELECT name FROM pg_temp.tables) ON CONFLICT DO NOTHING;

      INSERT INTO plan_comparison.scans (name) SELECT name FROM pg_temp.tables, request
      WHERE is_total OR EXISTS (SELECT FROM pg_temp.nodes WHERE copy_of IS NOT NULL)
        OR EXISTS (SELECT FROM plan_comparison.evidence WHERE kind IN ('doubt', 'anything'))
        OR EXISTS (SELECT FROM plan_comparison.scans WHERE name NOT IN (SELECT name FROM pg_temp.tables))
      ON CONFLICT DO NOTHING $$;

    -- Adds the keys of a range on which the nodes disagree. Changes that are on their way are among them.
    CREATE FUNCTION pg_temp.compare_range(wanted text, bounds text[], rows bigint) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      -- Small buckets cost more to compare, and pay off where many rows differ.
      has_differed boolean := EXISTS (SELECT FROM plan_comparison.candidates WHERE name = wanted);
      buckets int := least(rows / CASE WHEN has_differed THEN 15 ELSE 100 END + 100, 100000);
      differing bigint[];
    BEGIN
      PERFORM pg_temp.send(node, format('SELECT * FROM pg_temp.sum_buckets(%L, %L, %s)', wanted, bounds, buckets)) FROM nodes;
      SELECT array_agg(DISTINCT bucket) INTO differing FROM (
        SELECT bucket FROM nodes, pg_temp.receive(node) AS (bucket bigint, sum bigint)
        GROUP BY bucket, sum HAVING count(*) < (SELECT count(*) FROM nodes)) AS sums;
      PERFORM FROM nodes, pg_temp.receive(node) AS (bucket bigint, sum bigint); -- the end of the results
      IF differing IS NULL THEN RETURN; END IF;

      INSERT INTO plan_comparison.candidates
      SELECT wanted, key COLLATE "C" FROM nodes, pg_temp.query(node, format(
        'SELECT * FROM pg_temp.list_hashes(%L, %L, %s, %L)', wanted, bounds, buckets, differing)) AS (key text, hash bigint)
      GROUP BY 2 HAVING count(*) < (SELECT count(*) FROM nodes) OR min(hash) <> max(hash) ON CONFLICT DO NOTHING;
      IF count(*) > 1000000 FROM plan_comparison.candidates WHERE name = wanted THEN
        DELETE FROM plan_comparison.candidates WHERE name = wanted;
        UPDATE plan_comparison.scans SET failures = 3, error = 'more than a million of its rows differ' WHERE name = wanted;
      END IF;
    END $$;

    -- Notes which table is being read. Unlike a row or a setting, a sequence keeps that when an error rolls back.
    CREATE TEMP TABLE table_numbers AS SELECT name, row_number() OVER () AS number FROM tables;
    CREATE TEMP SEQUENCE current_table MINVALUE 0;
    CREATE FUNCTION pg_temp.turn_to(wanted text) RETURNS bigint LANGUAGE sql
    RETURN setval('current_table', coalesce((SELECT number FROM table_numbers WHERE name = wanted), 0));

    -- Works for about the given time, and returns whether every table with a key has been scanned.
    CREATE FUNCTION pg_temp.scan_tables(deadline timestamptz) RETURNS boolean LANGUAGE plpgsql AS $$
    DECLARE scan scans; started timestamptz; next text;
    BEGIN
      FOR scan IN SELECT * FROM scans WHERE has_key AND NOT is_done ORDER BY size, name LOOP
        PERFORM pg_temp.turn_to(scan.name);
        WHILE NOT scan.is_done AND scan.failures < 3 LOOP
          started := clock_timestamp();
          SELECT key INTO next FROM pg_temp.query(scan.largest, format(
            'SELECT pg_temp.find_bound(%L, %L, %s)', scan.name, scan.bound, scan.step)) AS (key text);
          PERFORM pg_temp.compare_range(scan.name, ARRAY[scan.bound, next],
            CASE WHEN next IS NULL THEN least(scan.step, scan.size) ELSE scan.step END);
          UPDATE plan_comparison.scans SET bound = next, is_done = next IS NULL, rows = rows + step,
            step = least(greatest(step / greatest(extract(epoch FROM clock_timestamp() - started), 0.25), 100), 500000)
          WHERE name = scan.name
          RETURNING bound, is_done, step, failures INTO scan.bound, scan.is_done, scan.step, scan.failures;
          IF clock_timestamp() > deadline THEN RETURN false; END IF;
        END LOOP;
      END LOOP;
      RETURN true;
    END $$;
SQL
}

# == comparison/start-comparison.sql

# Starts a comparison: finds out what the nodes have missed, and which tables that concerns. One that was left unfinished
# less than a day ago, with the same request, goes on instead. Its state is kept in the database `postgres`:
#   scans        the tables to compare, and how far each has got
#   candidates   the keys whose rows seemed to differ
#   evidence     what the missed commits have done: see read-wal.sql
#   changes      the latest plan; `repairs` has the transactions that have applied one
# Writes: CREATE SCHEMA plan_comparison, which is dropped when the comparison ends
sql_start_comparison() {
  cat <<'SQL'
    CREATE TEMP VIEW subject AS
    SELECT ROW(losses, checked, tables, is_total,
      ARRAY(SELECT ROW(node, copy_of, replayed IS NULL) FROM pg_temp.nodes))::text AS subject
    FROM request;

    CREATE FUNCTION pg_temp.create_state() RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      DROP SCHEMA IF EXISTS plan_comparison CASCADE;
      CREATE SCHEMA plan_comparison;
      SET LOCAL search_path = plan_comparison;
      CREATE UNLOGGED TABLE state AS SELECT subject, now() AS advanced_at, NULL::timestamptz AS read_at, (
        SELECT jsonb_object_agg(node, at) FROM nodes, pg_temp.query(node, 'SELECT now()') AS (at timestamptz)) AS started
      FROM subject;
      CREATE UNLOGGED TABLE losses (node text, origin text, origin_id oid, after timestamptz, before timestamptz);
      CREATE UNLOGGED TABLE evidence (node text, origin text, kind text, name text COLLATE "C", detail text,
        at timestamptz);
      CREATE UNLOGGED TABLE scans (name text COLLATE "C" PRIMARY KEY, bound text, rows bigint DEFAULT 0,
        step int DEFAULT 50000, is_done boolean DEFAULT false, failures int DEFAULT 0, error text);
      CREATE UNLOGGED TABLE candidates (name text COLLATE "C", key text COLLATE "C", PRIMARY KEY (name, key));
      CREATE UNLOGGED TABLE changes (node text, name text COLLATE "C", key text, old_row jsonb, new_row jsonb,
        copies bigint, reason text);
      CREATE UNLOGGED TABLE repairs (node text, xid bigint);
      SET LOCAL search_path = pg_catalog, pg_temp;
    END $$;

    -- Asks a node what the commits have done that a call puts into its `commits`. To itself, a node is origin 0.
    CREATE FUNCTION pg_temp.examine(holder text, origin_id oid, call text)
    RETURNS TABLE (kind text, name text, detail text, at timestamptz) LANGUAGE sql AS $$
      SELECT pg_temp.execute(holder, 'TRUNCATE commits, records');
      SELECT 'doubt', NULL, 'are too far back to be found', now()
      FROM pg_temp.query(holder, 'SELECT ' || call) AS (is_complete boolean) WHERE NOT is_complete
      UNION ALL SELECT * FROM pg_temp.query(holder, format('SELECT * FROM pg_temp.examine_commits(%s)', origin_id))
        AS (kind text, name text, detail text, at timestamptz) $$;

    CREATE FUNCTION pg_temp.collect_evidence() RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      INSERT INTO plan_comparison.losses
      SELECT loss.node, origin, origin_id, to_timestamp(after),
        to_timestamp(coalesce(before, max(reached) OVER (PARTITION BY origin)))
      FROM request, jsonb_to_recordset(losses)
        AS loss (node text, origin text, origin_id oid, after float8, before float8, reached float8);
      DELETE FROM plan_comparison.losses WHERE after >= before OR node NOT IN (SELECT node FROM nodes);

      INSERT INTO plan_comparison.evidence
      SELECT DISTINCT loss.node, origin, found.*
      FROM plan_comparison.losses AS loss JOIN nodes AS holder ON holder.node <> loss.node AND origin_id IS NOT NULL,
        CAST(CASE origin_id WHEN holder.id THEN 0 ELSE origin_id END AS oid) AS local_id,
        pg_temp.examine(holder.node, local_id, format('pg_temp.find_commits(%s, %L, %L)', local_id, after, before)) AS found;
      INSERT INTO plan_comparison.evidence
      SELECT node, origin, 'doubt', NULL, 'are of a node that has been removed' FROM plan_comparison.losses WHERE origin_id IS NULL
      UNION SELECT loss.node, origin, 'doubt', NULL, format('may have made %s discard others, which it does not log', other.node)
      FROM plan_comparison.losses AS loss, nodes AS other,
        pg_temp.query(other.node, $sql$ SELECT current_setting('spock.exception_logging', true) $sql$) AS (logging text)
      WHERE logging = 'none';

      -- A commit that was applied twice proves nothing by itself, but says which tables to compare.
      INSERT INTO plan_comparison.evidence (kind, name)
      SELECT DISTINCT CASE kind WHEN 'doubt' THEN 'anything' ELSE 'replayed' END, name
      FROM nodes, pg_temp.examine(node, 0, format('pg_temp.find_replays(%L, %L)', replayed->>0, replayed->>1))
      WHERE replayed <> '[]';
    END $$;

    DO $$ BEGIN
      IF to_regclass('plan_comparison.state') IS NOT NULL THEN
        PERFORM FROM plan_comparison.state JOIN subject USING (subject) WHERE advanced_at > now() - interval '1 day';
        IF FOUND THEN RETURN; END IF;
      END IF;
      PERFORM pg_temp.create_state();
      PERFORM pg_temp.collect_evidence();
    END $$;
SQL
}

# == comparison/stop-comparison.sql

# Ends the sessions of a comparison, which makes the nodes roll back what is not committed. A call that is still
# on its way then finds no plan to apply.
# Writes: pg_terminate_backend for our own sessions, and DELETE in plan_comparison
sql_stop_comparison() {
  fill_sql "$@" <<'SQL'
    DO $$ BEGIN
      PERFORM pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = :'session';
      IF to_regclass('plan_comparison.changes') IS NOT NULL THEN DELETE FROM plan_comparison.changes; END IF;
    END $$;
    SELECT 'true'
SQL
}

# == describe-schema.sql

# This node's `schema`, as {OBJECT: {PART: DEFINITION}}, and the `local` tables that it does not replicate. It reads only
# the catalogs. Materialized views and sequences belong to each node, and are left out. So are the objects of extensions.
# `digests` has both in the short form that a baseline keeps, as {OBJECT: {definition}}.
#
# A copied node has parsed its expressions twice, which moves casts and parentheses, and nodes may generate different
# names for constraints and indexes. So those go by their text, without the casts and parentheses.
sql_describe_schema() {
  cat <<'SQL'
    SET TimeZone = UTC;
    WITH schemas AS (
        SELECT * FROM pg_namespace
        WHERE nspname !~ '^(pg_.*|information_schema|spock|snowflake|plan_recovery|plan_comparison)$'),
      of_extensions AS (SELECT classid, objid FROM pg_depend WHERE deptype = 'e'),
      relations AS (
        SELECT oid AS id, oid::regclass::text AS name, * FROM pg_class
        WHERE relnamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)
          AND (relkind IN ('v', 'c')
            OR relkind IN ('r', 'p') AND oid IN (SELECT set_reloid FROM spock.replication_set_table))),
      routines AS (
        SELECT oid::regprocedure::text AS name, * FROM pg_proc
        WHERE pronamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)),
      types AS (
        SELECT oid::regtype::text AS name, * FROM pg_type
        WHERE typtype IN ('e', 'd') AND typnamespace IN (SELECT oid FROM schemas)
          AND (tableoid, oid) NOT IN (TABLE of_extensions)),
      lists AS (
        SELECT name, coalesce(relacl, acldefault('r', relowner)) AS acl FROM relations
        UNION ALL SELECT format('%s.%I', name, attname), attacl FROM relations JOIN pg_attribute ON attrelid = id
        UNION ALL SELECT name, coalesce(proacl, acldefault('f', proowner)) FROM routines
        UNION ALL SELECT format('schema %I', nspname), coalesce(nspacl, acldefault('n', nspowner)) FROM schemas),
      objects (parent, part, definition) AS (
        SELECT name, NULL, concat('owned by ', relowner::regrole, CASE WHEN relrowsecurity THEN ', with row security' END)
        FROM relations
        UNION ALL SELECT name, format('column %I', attname), concat_ws(' ', format_type(atttypid, atttypmod),
          'COLLATE ' || nullif(nullif(attcollation, 0), 100)::regcollation, CASE WHEN attnotnull THEN 'NOT NULL' END,
          CASE attgenerated WHEN '' THEN 'DEFAULT ' ELSE 'GENERATED AS ' END || translate(pg_get_expr(adbin, adrelid), '()', ''))
        FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped
        LEFT JOIN pg_attrdef ON (adrelid, adnum) = (id, attnum) WHERE relkind <> 'v'
        UNION ALL SELECT name, 'constraint ' || pg_get_constraintdef(c.oid), 'present'
        FROM (SELECT id, name FROM relations UNION ALL SELECT oid, name FROM types) AS parents
        JOIN pg_constraint AS c ON id = greatest(conrelid, contypid) WHERE contype NOT IN ('n', 't')
        UNION ALL SELECT name, concat(CASE WHEN indisunique THEN 'unique ' END, 'index ',
          substring(pg_get_indexdef(indexrelid) FROM ' USING (.*)')), 'present'
        FROM relations JOIN pg_index ON indrelid = id
        WHERE indisvalid AND indexrelid NOT IN (SELECT conindid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
        UNION ALL SELECT name, format('trigger %I', tgname), format('calling %s, mode %s%s', tgfoid::regproc, tgenabled, tgtype)
        FROM relations JOIN pg_trigger ON tgrelid = id AND NOT tgisinternal
        WHERE tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'spock'::regnamespace)
        UNION ALL SELECT name, format('policy %I %s %s %s', polname, polcmd, pg_get_expr(polqual, id), pg_get_expr(polwithcheck, id)),
          'for ' || array_to_string(ARRAY(SELECT role::regrole::text FROM unnest(polroles) AS role ORDER BY 1), ', ')
        FROM relations JOIN pg_policy ON polrelid = id
        UNION ALL SELECT name, NULL, 'version ' || to_hex(hashtext(prosrc)) FROM routines
        UNION ALL SELECT name, NULL, coalesce((SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder)
          FROM pg_enum WHERE enumtypid = types.oid), format_type(typbasetype, typtypmod)) FROM types
        UNION ALL SELECT name, 'grant to ' || CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
          string_agg(DISTINCT privilege_type, ', ')
        -- Each update of the database grants the Control Plane's own roles whatever has been created since the last.
        FROM lists, aclexplode(nullif(acl, '{}'))
        WHERE privilege_type <> 'MAINTAIN' AND grantee::regrole::text !~ '^pgedge_' GROUP BY 1, 2),
      parts AS (
        SELECT parent, jsonb_object_agg(regexp_replace(coalesce(part, ''),
          '::(character varying|double precision|[a-z_.]+)([[][]])?|[()]', '', 'g'), definition) AS parts
        FROM objects GROUP BY 1),
      local AS (
        SELECT oid::regclass::text AS name FROM pg_class
        WHERE relkind IN ('r', 'p') AND oid NOT IN (SELECT id FROM relations)
          AND relnamespace IN (SELECT oid FROM schemas))
    SELECT jsonb_build_object('schema', coalesce(jsonb_object_agg(parent, parts), '{}'), 'local', ARRAY(TABLE local),
      'digests', (SELECT coalesce(jsonb_object_agg(name, jsonb_build_object('definition', digest)), '{}') FROM (
        SELECT parent, to_hex(hashtext(parts::text)) FROM parts
        UNION ALL SELECT name, 'local' FROM local) AS d (name, digest)))
    FROM parts
SQL
}

# == find-irregularities.sql

# What has gone wrong with this node's replication since its rows were last compared. It reads no application table.
#   has_discards   Spock has discarded transactions
#   replayed       after a crash or a promotion, the range of transactions that may have applied commits for the
#                  second time, or null. It is empty if the crash is recent, but too far back to tell
#
# A commit's time then appears again after later ones. Spock also repeats the latest time whenever it saves its progress,
# so for the last commit before the crash, only the WAL can tell.
sql_find_irregularities() {
  fill_sql "$@" <<'SQL'
    WITH since AS (SELECT coalesce(nullif(:'checked', '')::timestamptz, '-infinity') AS at),
      crash AS ( -- it resets the statistics
        SELECT ended AS at, ended > now() - interval '1 day' AS is_recent
        FROM pg_stat_bgwriter, greatest(stats_reset, pg_last_xact_replay_timestamp()) AS ended, since
        WHERE ended > since.at),
      commits AS (
        SELECT id, roident, timestamp, row_number() OVER (PARTITION BY roident ORDER BY id) AS place
        FROM crash, CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
          generate_series(greatest(next - 1000000, 3), next) AS id,
          pg_xact_commit_timestamp_origin(id::text::xid8::xid)),
      times AS (
        SELECT (array_agg(id ORDER BY id))[2:] AS repeats, max(place) - min(place) >= count(*) AS has_come_back,
          is_recent AND timestamp = max(timestamp) FILTER (WHERE timestamp <= at) OVER (PARTITION BY roident) AS is_last
        FROM commits, crash WHERE roident IN (SELECT node_id FROM spock.node)
        GROUP BY roident, timestamp, at, is_recent)
    SELECT jsonb_build_object(
      'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
      'replayed', CASE
        WHEN (SELECT count(*) > 1000000 AND every(roident <> 0 OR timestamp > at)
          FROM commits, crash WHERE is_recent) THEN '{}'
        ELSE (SELECT ARRAY[min(id), max(id)] FROM times, unnest(repeats) AS id
          WHERE has_come_back OR is_last AND cardinality(repeats) > 1 HAVING count(*) > 0) END)
SQL
}

# == list-addresses.sql

# {NODE: {id, dsn}} of the nodes that this one knows. The Control Plane updates only the addresses that a subscription
# uses. So this node borrows the certificates of one, and connects locally.
sql_list_addresses() {
  cat <<'SQL'
    WITH providers AS (
      SELECT sub_origin, regexp_replace(if_dsn, '(^| )(ssl)?password *= *(''[^'']*''|[^ ]*)', '', 'g') AS dsn
      FROM spock.subscription JOIN spock.node_interface ON if_id = sub_origin_if)
    SELECT jsonb_object_agg(node_name, jsonb_build_object('id', node_id, 'dsn', CASE
      WHEN node_id = (SELECT node_id FROM spock.local_node)
      THEN (SELECT min(dsn) FROM providers) || format(' host=%s port=%s', local_host, current_setting('port'))
      ELSE (SELECT min(dsn) FROM providers WHERE sub_origin = node_id) END))
    FROM spock.node, CAST(CASE WHEN inet_server_addr() IS NULL THEN current_setting('unix_socket_directories')
      ELSE 'localhost' END AS text) AS local_host
SQL
}

# == list-reasons.jq

# Reads an observation (see observe_rows), and prints each reason why the rows of the nodes may differ.
jq_list_reasons() {
  jq '
    (.losses | map(select(.before == null or .after < .before) | "\(.node) may have missed commits of \(.origin)") | unique[]),
    (.nodes[] | select(.has_discards) | "\(.node) has discarded transactions"),
    (.nodes[] | select(.replayed) | "\(.node) may have applied transactions twice"),
    (select(.notes != "" and .notes != .verdict.notes) | "a repair note says that rows may be missing"),
    (select(.verdict.is_unfinished) | "the last comparison is unfinished")' "$@"
}

# == node/describe-keys.sql

# Defines the stored form of a key, which is how the WAL names a deleted row. It calls the library of pageinspect without
# creating the extension, and runs no function of the key's type.
# Writes: temporary functions
sql_describe_keys() {
  cat <<'SQL'
    CREATE FUNCTION pg_temp.read_page(text, bigint) RETURNS bytea STRICT LANGUAGE c AS 'pageinspect', 'get_raw_page_1_9';
    CREATE FUNCTION pg_temp.list_items(bytea, OUT lp smallint, OUT lp_off smallint, OUT lp_flags smallint,
      OUT lp_len smallint, OUT t_xmin xid, OUT t_xmax xid, OUT t_field3 int, OUT t_ctid tid, OUT t_infomask2 int,
      OUT t_infomask int, OUT t_hoff smallint, OUT t_bits text, OUT t_oid oid, OUT t_data bytea)
    RETURNS SETOF record STRICT LANGUAGE c AS 'pageinspect', 'heap_page_items';
    CREATE FUNCTION pg_temp.split_tuple(oid, bytea, int, int, text) RETURNS bytea[]
    LANGUAGE c AS 'pageinspect', 'tuple_data_split';

    CREATE FUNCTION pg_temp.describe_key(t tables, data bytea, infomask int, infomask2 int, bits text) RETURNS text
    LANGUAGE sql RETURN (
      SELECT string_agg(encode(attributes[number], 'hex'), ' ' ORDER BY place)
      FROM pg_temp.split_tuple(t.id, data, infomask, infomask2, bits) AS attributes,
        unnest(t.key_numbers) WITH ORDINALITY AS key (number, place));

    -- A tuple in the WAL starts with the last 5 of the 23 bytes of its header. Then come its null bitmap and its data.
    CREATE FUNCTION pg_temp.describe_logged_key(t tables, tuple bytea) RETURNS text LANGUAGE sql RETURN (
      SELECT pg_temp.describe_key(t, substr(tuple, 6 + get_byte(tuple, 4) - 23), infomask, infomask2, (
        SELECT string_agg(get_bit(tuple, 40 + bit)::text, '' ORDER BY bit)
        FROM generate_series(0, ((infomask2 & 2047) + 7) / 8 * 8 - 1) AS bit WHERE infomask & 1 = 1))
      FROM CAST(get_byte(tuple, 0) + 256 * get_byte(tuple, 1) AS int) AS infomask2,
        CAST(get_byte(tuple, 2) + 256 * get_byte(tuple, 3) AS int) AS infomask);

    -- The row has to be visible to an open snapshot, which keeps it in its place.
    CREATE FUNCTION pg_temp.describe_stored_key(t tables, tid tid) RETURNS text LANGUAGE sql RETURN (
      SELECT pg_temp.describe_key(t, t_data, t_infomask, t_infomask2, t_bits)
      FROM CAST(tid::text AS point) AS place, pg_temp.list_items(pg_temp.read_page(t.name, place[0]::bigint))
      WHERE lp = place[1]);
SQL
}

# == node/describe-tables.sql

# Lists the tables that this node replicates, with the SQL for a row `t` and for an entry `s` of `staged`:
#   shape       what has to be the same on all nodes to compare the table
#   key_text    the row's key as an array of text. Without a key, it is the row's hash
#   hash        of what replication keeps equal
#   is_shared   whether the row has been sent or received
#   key_match   whether the row has the staged key. Operators are named with their schema, so that no other can match
# Writes: temporary tables
sql_describe_tables() {
  cat <<'SQL'
    CREATE TEMP TABLE members AS
    SELECT set_reloid::oid AS id, set_att_list, pg_get_expr(set_row_filter, set_reloid) AS filter,
      replicate_update, replicate_delete
    FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
    JOIN pg_class ON oid = set_reloid AND relkind = 'r'
    WHERE set_name::text IN (SELECT unnest(sub_replication_sets) FROM spock.subscription)
      AND relnamespace::regnamespace::text NOT IN ('spock', 'plan_recovery');
    CREATE INDEX ON members (id);

    -- The stored form of an enum, an array or a composite holds ids, which differ between nodes.
    CREATE TEMP TABLE columns AS
    SELECT attrelid AS id, attnum AS number, attname::text AS name, format_type(atttypid, atttypmod) AS type, place,
      attgenerated = '' AS is_writable, base.typtype = 'b' AND base.typcategory <> 'A' AS is_portable,
      attgenerated = '' AND EXISTS (
        SELECT FROM members WHERE id = attrelid AND coalesce(attname = ANY (set_att_list), true)) AS is_replicated,
      (SELECT opcnamespace::regnamespace::text FROM pg_opclass WHERE oid = indclass[place]) AS operator_schema,
      CASE own.typtype WHEN 'd' THEN '::' || format_type(base.oid, -1) ELSE '' END AS to_base,
      text, CASE -- These are quicker to hash than their text, and as exact.
        WHEN atttypid = ANY ('{int2,int4,bool,uuid,date,bytea}'::regtype[]) THEN format('t.%I', attname)
        WHEN atttypid = ANY ('{text,varchar}'::regtype[]) THEN format('t.%I COLLATE "C"', attname)
        WHEN atttypid = ANY ('{int8,numeric,timestamp,timestamptz}'::regtype[])
          THEN format('%s(t.%I)', own.typsend, attname)
        ELSE text END AS hashed
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
    JOIN pg_type own ON own.oid = atttypid
    JOIN pg_type base ON base.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
    LEFT JOIN pg_index ON indrelid = attrelid AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END,
    LATERAL (SELECT array_position(indkey[:indnkeyatts - 1], attnum) - 1 AS place) AS key,
    format('CASE num_nulls(t.%1$I) WHEN 0 THEN concat(t.%1$I) COLLATE "C" END', attname) AS text
    WHERE attrelid IN (SELECT id FROM members) AND attnum > 0 AND NOT attisdropped;

    CREATE TEMP TABLE tables AS
    WITH sets AS (
        SELECT id, bool_or(replicate_update) AS has_updates, bool_or(replicate_delete) AS has_deletes,
          CASE WHEN every(filter IS NOT NULL) THEN string_agg(filter, ' OR ') END AS filter
        FROM members GROUP BY id),
      keys AS (
        SELECT id, string_agg(format('t.%I', name), ', ' ORDER BY place) AS key_list,
          string_agg(hashed, ', ' ORDER BY place) AS hashed_key,
          string_agg(format('%I %s', name, type), ', ' ORDER BY place) AS key_definition,
          string_agg(format('t.%I%s OPERATOR(%s.=) (s.key[%s])::%s%2$s', name, to_base, operator_schema, place + 1, type),
            ' AND ') AS key_match,
          format('ARRAY[%s]', string_agg(text, ', ' ORDER BY place)) AS key_text,
          array_agg(name ORDER BY place) AS key_names, array_agg(number ORDER BY place) AS key_numbers,
          every(is_portable) AS has_portable_key, every(operator_schema = 'pg_catalog') AS has_plain_key
        FROM columns WHERE place IS NOT NULL GROUP BY id),
      rows AS (
        SELECT id, string_agg(hashed, ', ' ORDER BY name) FILTER (WHERE is_replicated) AS hashed_row,
          string_agg(format('%I %s', name, type), ', ' ORDER BY name) FILTER (WHERE is_replicated) AS definition,
          format('jsonb_object(%L::text[], ARRAY[%s]::text[])',
            array_agg(name) FILTER (WHERE is_replicated),
            string_agg(text, ', ') FILTER (WHERE is_replicated)) AS row_json,
          format('jsonb_object(%L::text[], ARRAY[%s]::text[])', array_agg(name), string_agg(text, ', ')) AS whole_json
        FROM columns WHERE is_writable GROUP BY id)
    SELECT id, id::regclass::text COLLATE "C" AS name, relowner::regrole AS owner,
      relforcerowsecurity AS has_forced_policy,
      greatest(reltuples, relpages * 20)::bigint AS size, key_list IS NOT NULL AS has_key,
      has_deletes AND key_list IS NOT NULL AS has_deletes, filter IS NOT NULL AS has_filter,
      ROW(key_definition, definition, has_updates, has_deletes)::text AS shape,
      key_list, key_definition, key_match, key_names, key_numbers, has_portable_key, has_plain_key,
      row_json, whole_json, hash,
      coalesce(key_text, format('ARRAY[%s::text]', hash)) AS key_text,
      coalesce('(' || filter || ' OR (pg_xact_commit_timestamp_origin(t.xmin)).roident <> 0) IS TRUE', 'true') AS is_shared
    FROM sets JOIN rows USING (id) LEFT JOIN keys USING (id) JOIN pg_class ON oid = id,
      -- A record's hash is a weighted sum. Mixed again, it shows even if two rows have swapped values.
      format('hashint4extended(0, hash_record_extended(ROW(%s), 0))',
        CASE WHEN has_updates OR key_list IS NULL THEN hashed_row ELSE hashed_key END) AS hash;
    CREATE UNIQUE INDEX ON tables (name);

    -- The keys or rows of one table, for the statement that runs next. Only this session can see them.
    CREATE TEMP TABLE staged (key text[], old_row jsonb, new_row jsonb, copies bigint, origin oid, at timestamptz);
    GRANT SELECT ON staged TO PUBLIC;

    CREATE FUNCTION pg_temp.get_table(wanted text) RETURNS tables LANGUAGE plpgsql AS $$ DECLARE t tables;
    BEGIN
      SELECT * INTO t FROM tables WHERE name = wanted;
      IF NOT FOUND THEN RAISE 'the table % is no longer replicated', wanted; END IF;
      RETURN t;
    END $$;

    -- The index finds the row. Its text has to match too, because keys such as 1.0 and 1.00 are equal.
    CREATE FUNCTION pg_temp.match_key(t tables) RETURNS text LANGUAGE sql
    RETURN concat(t.key_match || ' AND ', t.key_text, ' = s.key');
SQL
}

# == node/prepare-session.sql

# Prepares a session of the comparison. Every node has to write a value as the same text, within little memory. The
# session's temporary objects fire no event trigger.
sql_prepare_session() {
  cat <<'SQL'
    SET TimeZone = UTC; SET IntervalStyle = postgres; SET bytea_output = hex; SET extra_float_digits = 3;
    SET lc_monetary = 'C'; SET row_security = off; SET session_replication_role = replica;
    SET work_mem = '16MB'; SET hash_mem_multiplier = 1; SET max_parallel_workers_per_gather = 0;
    SET lock_timeout = '10 s'; SET client_connection_check_interval = '500 ms';
    DO $$ DECLARE name text := min(evtname) FROM pg_event_trigger WHERE evtenabled IN ('A', 'R');
    BEGIN
      IF name IS NOT NULL AND current_setting('event_triggers', true) IS NULL THEN
        RAISE 'the event trigger % would fire, and only Postgres 17 and later can prevent that', name;
      END IF;
    END $$;
SQL
}

# == node/read-discards.sql

# Defines how a node reads Spock's log of the transactions that it has discarded, for example for lack of a row.
# Writes: temporary tables
sql_read_discards() {
  cat <<'SQL'
    CREATE TEMP VIEW discards AS
    SELECT remote_origin AS origin, remote_commit_ts AS at, retry_errored_at AS discarded_at,
      to_regclass(quote_ident(table_schema) || '.' || quote_ident(table_name))::text AS name,
      operation NOT IN ('INSERT', 'UPDATE', 'DELETE') OR coalesce(table_name, '') = '' AS is_unreadable,
      remote_old_tup, remote_new_tup
    FROM spock.exception_log;

    CREATE FUNCTION pg_temp.pick_key(t tables, tuple jsonb) RETURNS jsonb LANGUAGE sql
    RETURN (SELECT jsonb_object_agg(attname, value) FROM jsonb_to_recordset(tuple) AS (attname text, value jsonb)
      WHERE attname = ANY (t.key_names) HAVING count(value) = cardinality(t.key_names));

    -- The keys that these transactions have written in a table, with one copy, or have deleted, with none.
    CREATE FUNCTION pg_temp.list_discarded_keys(wanted text, since timestamptz) RETURNS SETOF version
    LANGUAGE plpgsql AS $$ DECLARE t tables := pg_temp.get_table(wanted);
    BEGIN
      DELETE FROM staged;
      INSERT INTO staged (new_row, copies, origin, at)
      SELECT DISTINCT key, copies, origin, at
      FROM discards, pg_temp.pick_key(t, remote_new_tup) AS new_key, pg_temp.pick_key(t, remote_old_tup) AS old_key,
        LATERAL (VALUES (new_key, 1), (nullif(old_key, new_key), 0)) AS keys (key, copies)
      WHERE name = wanted AND greatest(at, discarded_at) >= since AND key IS NOT NULL;
      RETURN QUERY SELECT * FROM pg_temp.read_as_owner(NULL::version, t, format(
        'SELECT %s::text, NULL::bigint, NULL::bigint, s.origin, s.at, true, s.copies, NULL::tid, NULL::jsonb
        FROM pg_temp.staged AS s, jsonb_to_record(s.new_row) AS t (%s)', t.key_text, t.key_definition));
    END $$;
SQL
}

# == node/read-rows.sql

# Defines how a node reads an application's table. `bounds` are two keys or nulls: after the first, up to the second.
# Writes: temporary functions
sql_read_rows() {
  cat <<'SQL'
    CREATE TYPE pg_temp.checksum AS (key text, hash bigint);
    CREATE TYPE pg_temp.version AS (key text, hash bigint, xid bigint, origin oid, at timestamptz, is_shared boolean,
      copies bigint, tid tid, row_json jsonb);

    -- Even planning a query can call the owner's functions, so it runs as the owner. Unlike SET ROLE, SECURITY DEFINER
    -- cannot be reset by them. Whatever they have done is then rolled back, and only the result is kept.
    CREATE FUNCTION pg_temp.read_as_owner(shape anyelement, t tables, query text) RETURNS SETOF anyelement
    LANGUAGE plpgsql AS $$
    BEGIN
      CREATE FUNCTION pg_temp.run_query(anyelement, text) RETURNS SETOF anyelement SECURITY DEFINER
        LANGUAGE plpgsql AS 'BEGIN RETURN QUERY EXECUTE $2; END';
      EXECUTE format('ALTER FUNCTION pg_temp.run_query(anyelement, text) OWNER TO %s', t.owner);
      IF t.has_forced_policy THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', t.owner); END IF;
      PERFORM set_config('transaction_read_only', 'on', true);
      -- Without statistics, Postgres might read the whole table for each range.
      IF t.has_key THEN PERFORM set_config('enable_seqscan', 'off', true); END IF;
      RETURN QUERY SELECT * FROM pg_temp.run_query(shape, query);
      RAISE SQLSTATE 'PR000';
    EXCEPTION WHEN SQLSTATE 'PR000' THEN RETURN;
    END $$;

    -- Two rows are compared with one operator. So if the key has a type of an extension, only its first column counts.
    CREATE FUNCTION pg_temp.select_range(t tables, bounds text[]) RETURNS text LANGUAGE sql
    RETURN format('ONLY %s AS t WHERE ', t.name) || (
      SELECT coalesce(string_agg(condition, ' AND '), 'true')
      FROM unnest(bounds, '{>,<=}'::text[]) AS side (bound, operator), LATERAL (
        SELECT format('(%s) OPERATOR(%s.%s) (%s)', string_agg(quote_ident(name) || to_base, ', ' ORDER BY place),
          min(operator_schema), operator,
          string_agg(format('%L::text::%s%s', (bound::text[])[place + 1], type, to_base), ', ' ORDER BY place))
        FROM columns WHERE id = t.id AND (place = 0 OR place > 0 AND t.has_plain_key)) AS range (condition)
      WHERE bound IS NOT NULL);

    -- Rows without a key can only be counted, which needs an end. `cutoffs` has one for each origin, by its own clock.
    CREATE TEMP TABLE cutoffs (origin oid, at timestamptz);
    CREATE FUNCTION pg_temp.is_counted(t tables) RETURNS text LANGUAGE sql
    RETURN CASE WHEN t.has_key THEN 'true' ELSE (
      SELECT format($$CASE WHEN pg_xact_commit_timestamp(t.xmin) > %L THEN pg_xact_commit_timestamp(t.xmin)
        <= CASE (pg_xact_commit_timestamp_origin(t.xmin)).roident %s ELSE 'infinity' END ELSE true END$$,
        min(at), string_agg(format('WHEN %s THEN %L::timestamptz', origin, at), ' ')) FROM cutoffs) END;

    -- The key that is this many rows after another, or null.
    CREATE FUNCTION pg_temp.find_bound(name text, after text, rows int) RETURNS text LANGUAGE sql AS $$
      SELECT key FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
        'SELECT %s::text, 0::bigint FROM (SELECT %s FROM %s ORDER BY %2$s OFFSET %4$s LIMIT 1) AS t',
        t.key_text, t.key_list, pg_temp.select_range(t, ARRAY[after]), rows)) $$;

    -- The sum of the hashes in each bucket. OFFSET 0 keeps Postgres from sorting whole rows, and from hashing them
    -- twice.
    CREATE FUNCTION pg_temp.sum_buckets(name text, bounds text[], buckets int) RETURNS SETOF checksum LANGUAGE sql AS $$
      SELECT sums.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
        'SELECT mod(hash, %s)::text, mod(sum(hash), 9223372036854775807)::bigint
        FROM (SELECT %s AS hash FROM %s AND %s AND %s OFFSET 0) AS hashes GROUP BY mod(hash, %1$s)',
        buckets, t.hash, pg_temp.select_range(t, bounds), t.is_shared, pg_temp.is_counted(t))) AS sums $$;

    -- The rows of some buckets: each key with its hash, or in a table without a key with its number of rows.
    CREATE FUNCTION pg_temp.list_hashes(name text, bounds text[], buckets int, wanted bigint[]) RETURNS SETOF checksum
    LANGUAGE sql AS $$
      SELECT hashes.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
        'SELECT %s::text, %s FROM %s AND %s AND %s AND mod(%s, %s) = ANY (%L::bigint[]) %s',
        t.key_text, CASE WHEN t.has_key THEN t.hash ELSE 'count(*)' END, pg_temp.select_range(t, bounds), t.is_shared,
        pg_temp.is_counted(t), t.hash, buckets, wanted, CASE WHEN NOT t.has_key THEN 'GROUP BY 1' END)) AS hashes $$;

    -- The rows with the staged keys. Identical rows of one transaction are counted.
    CREATE FUNCTION pg_temp.read_versions(name text, needs_values boolean) RETURNS SETOF version LANGUAGE sql AS $$
      SELECT versions.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::version, t, format(
        CASE WHEN t.has_key THEN $sql$
          SELECT s.key::text, hash, xid::text::bigint, roident, timestamp, is_shared, 1::bigint, tid, row_json
          FROM pg_temp.staged AS s, LATERAL (
            SELECT %1$s AS hash, t.xmin AS xid, %2$s AS is_shared, t.ctid AS tid, %3$s AS row_json
            FROM ONLY %4$s AS t WHERE %5$s OFFSET 0) AS found, pg_xact_commit_timestamp_origin(xid) $sql$
        ELSE $sql$
          SELECT ARRAY[hash]::text, hash, xid::text::bigint, roident, timestamp, true, copies, NULL::tid, row_json
          FROM (SELECT %1$s AS hash, t.xmin AS xid, count(*) AS copies, min(%3$s::text)::jsonb AS row_json
            FROM ONLY %4$s AS t WHERE %2$s AND %6$s AND %1$s IN (SELECT key[1]::bigint FROM pg_temp.staged)
            GROUP BY 1, 2) AS found, pg_xact_commit_timestamp_origin(xid) $sql$ END,
        t.hash, t.is_shared, CASE WHEN needs_values THEN t.row_json ELSE 'NULL::jsonb' END, t.name,
        pg_temp.match_key(t), pg_temp.is_counted(t))) AS versions $$;

    -- To a snapshot from before it was rewritten, a table looks empty, or all its rows look new.
    CREATE FUNCTION pg_temp.require_same_storage(name text) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      IF NOT EXISTS (SELECT FROM pg_class WHERE oid = name::regclass AND relfilenode = pg_relation_filenode(oid)) THEN
        RAISE 'the table % was rewritten while it was being read', name;
      END IF;
    END $$;
SQL
}

# == node/read-wal.sql

# Defines `examine_commits`, which reads from this node's WAL what some of its commits have done. It calls the library
# of pg_walinspect without creating the extension.
# Writes: temporary tables
sql_read_wal() {
  cat <<'SQL'
    CREATE FUNCTION pg_temp.list_records(pg_lsn, pg_lsn, OUT start_lsn pg_lsn, OUT end_lsn pg_lsn, OUT prev_lsn pg_lsn,
      OUT xid xid, OUT resource_manager text, OUT record_type text, OUT record_length int, OUT main_data_length int,
      OUT fpi_length int, OUT description text, OUT block_ref text)
    RETURNS SETOF record STRICT LANGUAGE c AS 'pg_walinspect', 'pg_get_wal_records_info';

    CREATE TEMP TABLE commits (xid xid, at timestamptz);
    CREATE TEMP TABLE records AS SELECT *, now() AS at FROM pg_temp.list_records(NULL, NULL) WITH NO DATA;

    -- After a promotion, the file of the latest timeline has the whole segment.
    CREATE TEMP TABLE segments AS
    SELECT DISTINCT ON (first) first, first + bytes AS next, 'pg_wal/' || name AS path
    FROM pg_ls_waldir(), pg_size_bytes(current_setting('wal_segment_size')) AS bytes,
      LATERAL (SELECT CASE WHEN name ~ '^[0-9A-F]{24}$' THEN
        (substr(name, 9, 8) || '/0')::pg_lsn + ('x' || substr(name, 17))::bit(32)::bigint * bytes END AS first) AS start
    WHERE first < pg_current_wal_flush_lsn() ORDER BY first, name DESC;

    -- Fills `commits` with those of an origin between two times, and returns whether it has looked back far enough.
    CREATE FUNCTION pg_temp.find_commits(origin oid, after timestamptz, before timestamptz) RETURNS boolean
    LANGUAGE plpgsql AS $$
    DECLARE
      last bigint := pg_snapshot_xmax(pg_current_snapshot())::text;
      oldest bigint := greatest(3, last - age(oldest_commit_ts_xid)) FROM pg_control_checkpoint();
      is_past boolean;
    BEGIN
      FOR block IN 1..200 LOOP
        WITH own AS (
            SELECT xid, timestamp FROM generate_series(last - 99999, last) AS id,
              CAST(greatest(id, 3)::text::xid8 AS xid) AS xid, pg_xact_commit_timestamp_origin(xid)
            WHERE id >= 3 AND roident = origin),
          kept AS (INSERT INTO commits SELECT * FROM own WHERE timestamp > after AND timestamp <= before)
        SELECT max(timestamp) <= after INTO is_past FROM own;
        last := last - 100000;
        IF is_past OR last < oldest THEN RETURN true; END IF;
      END LOOP;
      RETURN false;
    END $$;

    -- Fills `commits` with those of other nodes in a range of transactions.
    CREATE FUNCTION pg_temp.find_replays(first bigint, last bigint) RETURNS boolean LANGUAGE sql AS $$
      INSERT INTO commits SELECT xid, timestamp
      FROM generate_series(first, last) AS id, CAST(id::text::xid8 AS xid) AS xid, pg_xact_commit_timestamp_origin(xid)
      WHERE roident <> 0;
      SELECT true $$;

    -- Fills `records` with those of the `commits`, and returns whether that is all of them. It starts at about the
    -- right segment, and reads outward until it has every commit record, and a record from before the first transaction
    -- began.
    CREATE FUNCTION pg_temp.find_records(origin oid) RETURNS boolean LANGUAGE plpgsql AS $$
    DECLARE
      first_age int := max(age(xid)) FROM commits;
      deadline timestamptz := clock_timestamp() + interval '2 min';
      near pg_lsn; segment segments; has_start boolean := false;
    BEGIN
      FOR segment IN SELECT * FROM segments ORDER BY first LOOP
        EXIT WHEN near IS NOT NULL AND EXISTS (
          SELECT FROM pg_temp.list_records(segment.first, least(segment.first + 32768, pg_current_wal_flush_lsn()))
          WHERE age(xid) <= first_age);
        near := segment.first;
      END LOOP;
      FOR segment IN SELECT * FROM segments ORDER BY abs(first - near), first DESC LOOP
        WITH all_records AS (
            SELECT * FROM pg_temp.list_records(segment.first, least(segment.next + 65536, pg_current_wal_flush_lsn()))
            WHERE start_lsn < segment.next AND resource_manager ~ '^(Heap2?|Transaction|Standby|LogicalMessage)$'),
          kept AS (INSERT INTO records SELECT all_records.*, at FROM all_records JOIN commits USING (xid))
        SELECT has_start OR EXISTS (SELECT FROM all_records WHERE CASE record_type
          WHEN 'RUNNING_XACTS' THEN age(substring(description FROM 'nextXid ([0-9]+)')::xid) >= first_age
          -- Spock applies one origin's transactions one after the other.
          WHEN 'COMMIT' THEN origin <> 0 AND age(xid) > first_age AND (pg_xact_commit_timestamp_origin(xid)).roident = origin
        END) INTO has_start;
        IF has_start AND NOT EXISTS (
          SELECT at FROM commits EXCEPT SELECT at FROM records WHERE record_type IN ('COMMIT', 'COMMIT_PREPARED')
        ) THEN RETURN true; END IF;
        EXIT WHEN clock_timestamp() > deadline;
      END LOOP;
      RETURN false;
    END $$;

    -- The record of a delete, or of an update that changes the key, ends with the old key. pg_walinspect does not show
    -- that part, so it is read from the file, without the headers of the pages that the record crosses.
    CREATE FUNCTION pg_temp.read_old_key(r records) RETURNS bytea LANGUAGE sql AS $$
      SELECT substr(string_agg(pg_read_binary_file(path, (low - first)::bigint, (high - low)::bigint),
          '' ORDER BY page), r.record_length - length + 1, length)
      FROM CAST(r.main_data_length - CASE r.record_type WHEN 'DELETE' THEN 8 ELSE 14 END AS int) AS length,
        CAST(current_setting('wal_block_size') AS int) AS size,
        generate_series(div(r.start_lsn - '0/0', size), div(r.end_lsn - '0/1', size)) AS number,
        CAST('0/0'::pg_lsn + number * size AS pg_lsn) AS page JOIN segments ON page >= first AND page < next,
        greatest(r.start_lsn, page + CASE page WHEN first THEN 40 ELSE 24 END) AS low,
        least(r.end_lsn, page + size) AS high
      GROUP BY length HAVING length > 0 $$;

    -- Returns what the `commits` have done, and when: each table that they have `written`, the stored form of each key
    -- that they have `deleted`, and each `doubt` that this is all.
    CREATE FUNCTION pg_temp.examine_commits(origin oid)
    RETURNS TABLE (kind text, name text, detail text, at timestamptz)
    LANGUAGE plpgsql AS $$
    BEGIN
      IF NOT EXISTS (TABLE commits) THEN RETURN; END IF;
      IF NOT pg_temp.find_records(origin) THEN RETURN QUERY SELECT 'doubt', NULL, 'are no longer all in the WAL', now(); END IF;
      RETURN QUERY
      WITH changes AS (
          SELECT r, pg_filenode_relation(place[1]::oid, place[3]::oid) AS relation
          FROM records AS r, string_to_array(substring(block_ref FROM 'rel ([0-9/]+)'), '/') AS place
          WHERE record_type ~ 'INSERT|UPDATE|DELETE'
            AND place[2]::oid = (SELECT oid FROM pg_database WHERE datname = current_database())),
        -- A node's own commits include its local tables, and what it has written in Spock's repair mode.
        deletes AS (
          SELECT t, (r).at, pg_temp.read_old_key(r) AS tuple FROM changes JOIN tables AS t ON id = relation
          WHERE (r).main_data_length > CASE (r).record_type WHEN 'DELETE' THEN 8 ELSE 14 END AND (r).record_type !~ 'INSERT'
            AND (origin <> 0 OR t.has_deletes AND NOT t.has_filter
              AND (r).xid NOT IN (SELECT xid FROM records WHERE resource_manager = 'LogicalMessage')))
      SELECT 'written', relation::text, NULL, min((r).at) FROM changes JOIN pg_class ON oid = relation
      WHERE relation IN (SELECT id FROM tables) OR origin <> 0 AND relkind = 'r'
        AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'spock') GROUP BY relation
      UNION ALL SELECT 'deleted', (t).name, pg_temp.describe_logged_key(t, tuple), deletes.at FROM deletes
      WHERE (t).has_portable_key
      UNION ALL (
        SELECT 'doubt', NULL, format('have deleted rows of %s, whose type of key cannot be read from the WAL', (t).name), now()
        FROM deletes WHERE NOT (t).has_portable_key
        UNION SELECT 'doubt', NULL, 'have changed a table that has since been rewritten or dropped', now()
        FROM changes WHERE relation IS NULL
        UNION SELECT 'doubt', NULL, 'include a schema change', now() FROM changes WHERE relation = to_regclass('spock.queue')
        UNION SELECT 'doubt', NULL, 'include a TRUNCATE', now() FROM records WHERE record_type = 'TRUNCATE');
    EXCEPTION WHEN OTHERS THEN
      RETURN QUERY SELECT 'doubt', NULL, format('could not be read from the WAL (%s)', SQLERRM), now();
    END $$;
SQL
}

# == node/write-rows.sql

# Defines how a node writes the `staged` changes of a table. Each one has a key, and the row as it was read and as it
# should be, or null for none. A row that has changed since is left alone.
# Writes: INSERT, UPDATE and DELETE in the application's tables, and CREATE SCHEMA plan_recovery for the record of them
sql_write_rows() {
  cat <<'SQL'
    -- With an origin, Spock does not replicate the transaction. Its commit time lets every later change win against it.
    CREATE FUNCTION pg_temp.begin_repair(at timestamptz) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      PERFORM pg_replication_origin_create('plan_recovery') WHERE pg_replication_origin_oid('plan_recovery') IS NULL;
      PERFORM pg_replication_origin_session_setup('plan_recovery');
      PERFORM pg_replication_origin_xact_setup('0/0', at);
      CREATE SCHEMA IF NOT EXISTS plan_recovery;
      CREATE TABLE IF NOT EXISTS plan_recovery.changes (repair text, xid xid8, at timestamptz, table_name text,
        key text[], old_row jsonb, new_row jsonb, is_undone boolean);
      REVOKE ALL ON SCHEMA plan_recovery FROM PUBLIC;
      -- In a deadlock, the repair has to give up before Postgres aborts the application's transaction.
      PERFORM set_config('lock_timeout', greatest(setting::int / 10, 1)::text, true)
      FROM pg_settings WHERE name = 'deadlock_timeout';
    END $$;

    -- Runs a statement that returns each key with its old and its new row, and records those.
    CREATE FUNCTION pg_temp.write_as_owner(repair text, t tables, statement text) RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      INSERT INTO plan_recovery.changes SELECT repair, pg_current_xact_id(), now(), t.name, written.*, false
      FROM pg_temp.run_as_owner(t.id, 'key text[], old_row jsonb, new_row jsonb', statement)
        AS written (key text[], old_row jsonb, new_row jsonb);
    END $$;

    -- The SQL for the columns that a row has, and for their values in s.new_row.
    CREATE FUNCTION pg_temp.list_columns(t tables, sample jsonb, OUT names text, OUT new_values text) LANGUAGE sql AS $$
      SELECT string_agg(quote_ident(name), ', '), string_agg(format('(s.new_row ->> %L)::%s', name, type), ', ')
      FROM columns WHERE id = t.id AND is_writable AND sample ? name $$;

    CREATE FUNCTION pg_temp.delete_rows(repair text, t tables) RETURNS void LANGUAGE sql AS $$
      SELECT pg_temp.write_as_owner(repair, t, format(CASE WHEN t.has_key THEN $sql$
          DELETE FROM ONLY %1$s AS t USING pg_temp.staged AS s WHERE s.new_row IS NULL AND %2$s AND %3$s @> s.old_row
          RETURNING s.key, %3$s, NULL::jsonb $sql$
        ELSE $sql$
          DELETE FROM ONLY %1$s AS t WHERE ctid = ANY (ARRAY(SELECT tid FROM (
            SELECT t.ctid AS tid, s.copies, row_number() OVER (PARTITION BY s.key ORDER BY age(t.xmin)) AS number
            FROM ONLY %1$s AS t, pg_temp.staged AS s WHERE s.new_row IS NULL AND %2$s AND %3$s @> s.old_row
          ) AS rows WHERE number <= copies)) RETURNING %4$s, %3$s, NULL::jsonb $sql$ END,
        t.name, pg_temp.match_key(t), t.whole_json, t.key_text))
      WHERE EXISTS (SELECT FROM staged WHERE new_row IS NULL) $$;

    -- UPDATE cannot swap the values of a unique column, or set an identity column. Such rows are deleted and inserted
    -- again, under a lock, so that no other writer finds them missing. The sort makes all deletes come first.
    CREATE FUNCTION pg_temp.update_rows(repair text, t tables) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE
      sample jsonb := new_row FROM staged WHERE old_row IS NOT NULL AND new_row IS NOT NULL LIMIT 1;
      changed record := pg_temp.list_columns(t, sample - t.key_names);
      whole record := pg_temp.list_columns(t, (SELECT jsonb_object_agg(name, true) FROM columns WHERE id = t.id));
      condition text := format('s.new_row IS NOT NULL AND %s AND %s @> s.old_row', pg_temp.match_key(t), t.whole_json);
    BEGIN
      IF sample IS NULL THEN RETURN; END IF;
      PERFORM pg_temp.write_as_owner(repair, t, format(
        'UPDATE ONLY %s AS t SET (%s) = ROW(%s) FROM pg_temp.staged AS s WHERE %s RETURNING s.key, s.old_row, %s',
        t.name, changed.names, changed.new_values, condition, t.row_json));
    EXCEPTION WHEN unique_violation OR exclusion_violation OR generated_always THEN
      EXECUTE format('LOCK ONLY %s IN EXCLUSIVE MODE', t.name);
      PERFORM pg_temp.write_as_owner(repair, t, format($sql$
        WITH deleted AS (DELETE FROM ONLY %1$s AS t USING pg_temp.staged AS s WHERE %2$s
            RETURNING s.key, s.old_row, s.new_row AS wanted, %3$s || s.new_row AS new_row),
          inserted AS (INSERT INTO %1$s (%4$s) OVERRIDING SYSTEM VALUE
            SELECT %5$s FROM (SELECT * FROM deleted ORDER BY key) AS s)
        SELECT key, old_row, wanted FROM deleted $sql$,
        t.name, condition, t.whole_json, whole.names, whole.new_values));
    END $$;

    CREATE FUNCTION pg_temp.insert_rows(repair text, t tables) RETURNS void LANGUAGE sql AS $$
      SELECT pg_temp.write_as_owner(repair, t, format($sql$
          INSERT INTO %1$s AS t (%2$s) OVERRIDING SYSTEM VALUE
          SELECT %3$s FROM pg_temp.staged AS s, generate_series(1, s.copies)
          WHERE s.old_row IS NULL AND NOT EXISTS (SELECT FROM ONLY %1$s AS t WHERE %4$s)
          RETURNING %5$s, NULL::jsonb, %6$s $sql$,
        t.name, names, new_values, CASE WHEN t.has_key THEN pg_temp.match_key(t) ELSE 'false' END, t.key_text, t.row_json))
      FROM (SELECT new_row FROM staged WHERE old_row IS NULL LIMIT 1) AS sample, pg_temp.list_columns(t, new_row) $$;

    -- A transaction keeps its locks, and if they fill the shared table, the applications' statements fail too.
    CREATE FUNCTION pg_temp.require_free_locks() RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      IF count(*) > 0.9 * current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int
      FROM pg_locks WHERE NOT fastpath THEN
        RAISE 'changing this many tables at once needs a higher max_locks_per_transaction';
      END IF;
    END $$;

    -- The plan already has what a trigger wrote to other tables, so none may fire: not even one that Spock would.
    -- Foreign keys are not checked either. Deletes come first, because they may free a unique value.
    CREATE FUNCTION pg_temp.write_rows(repair text, name text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE t tables := pg_temp.get_table(name); disable text; enable text;
    BEGIN
      PERFORM pg_temp.require_free_locks();
      SELECT string_agg(format('DISABLE TRIGGER %I', tgname), ', '),
        string_agg(format('ENABLE %s TRIGGER %I', CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, tgname), ', ')
      INTO disable, enable FROM pg_trigger WHERE tgrelid = t.id AND tgenabled IN ('A', 'R') AND NOT tgisinternal;
      IF disable IS NOT NULL THEN EXECUTE format('ALTER TABLE ONLY %s %s', t.name, disable); END IF;
      ANALYZE staged (key, copies);
      PERFORM pg_temp.delete_rows(repair, t);
      PERFORM pg_temp.update_rows(repair, t);
      PERFORM pg_temp.insert_rows(repair, t);
      IF enable IS NOT NULL THEN EXECUTE format('ALTER TABLE ONLY %s %s', t.name, enable); END IF;
    END $$;

    -- Reverses a repair's transactions, the last one first. The reversal is recorded too.
    CREATE FUNCTION pg_temp.undo_repair(undone text) RETURNS void LANGUAGE plpgsql AS $$
    DECLARE part record; missing text;
    BEGIN
      PERFORM pg_temp.begin_repair('2000-01-02'); -- older than any change that is on its way
      FOR part IN
        SELECT DISTINCT xid, table_name FROM plan_recovery.changes WHERE repair = undone AND NOT is_undone
        ORDER BY xid DESC
      LOOP
        DELETE FROM staged;
        INSERT INTO staged (key, old_row, new_row, copies)
        SELECT key, new_row, old_row, count(*) FROM plan_recovery.changes
        WHERE (repair, xid, table_name) = (undone, part.xid, part.table_name) GROUP BY 1, 2, 3;
        SELECT name INTO missing FROM staged, jsonb_object_keys(coalesce(new_row, old_row)) AS name
        EXCEPT SELECT columns.name FROM columns JOIN pg_temp.get_table(part.table_name) USING (id);
        IF FOUND THEN RAISE 'the table % no longer has the column %', part.table_name, missing; END IF;
        PERFORM pg_temp.write_rows('undo ' || undone, part.table_name);
      END LOOP;
      UPDATE plan_recovery.changes SET is_undone = true WHERE repair = undone;
    END $$;
SQL
}

# == plan-undo.sql

# The changes that would undo a repair on this node, as [{table, inserts, updates, deletes}].
sql_plan_undo() {
  fill_sql "$@" <<'SQL'
    DO $$ BEGIN
      IF to_regclass('plan_recovery.changes') IS NULL THEN RETURN; END IF;
      PERFORM set_config('plan.changes', jsonb_agg(counts)::text, false) FROM (
        SELECT table_name AS table, count(*) - count(old_row) AS deletes, count(old_row || new_row) AS updates,
          count(*) - count(new_row) AS inserts
        FROM plan_recovery.changes WHERE repair = :'repair' AND NOT is_undone GROUP BY 1 ORDER BY 1) AS counts;
    END $$;
    SELECT coalesce(nullif(current_setting('plan.changes', true), ''), '[]')
SQL
}

# ==== 13. Replacement =================================================================================================
# Takes destroyed hosts out of their databases and the cluster, and gives their replacements the nodes back. A database without a
# surviving node is restored from its repository first. A copied node is added closed to clients, completed, and then opened.
# One check says whether that can work, for the rehearsal, the removal and the addition.
#
# Sets: DATABASES
# State in $RUN_DIR: dropped

# == re-add.sh
# Gives a replaced host its database nodes, replicas and supporting services back.

# Limits DATABASES to the ones that --database names.
select_databases() {
  local named="${OPTIONS[--database]:-}"
  local database
  local -a selected=()
  if [[ -z "${named}" ]]; then return 0; fi
  for database in ${named//,/ }; do
    require_known_database "${database}" --database
    if is_one_of "${database}" "${DATABASES[@]}" && ! is_one_of "${database}" "${selected[@]}"; then
      selected+=("${database}")
    fi
  done
  DATABASES=("${selected[@]}")
}

# == rebuild.sh
# Rows cannot express all that a node may have missed, such as a schema change. --rebuild then dumps the node, and drops it
# like a lost one. The removal record has it added again as a copy.

# Prints the node that --rebuild names for a database, unless this recovery has dropped it already.
get_node_to_rebuild() {
  local database="$1"
  local node
  node=$(get_named_node --rebuild "${database}")
  if [[ -n "${node}" ]] && ! has_marker "dropped.${database}.${node}"; then echo "${node}"; fi
}

# Prints the nodes that one spec has and the next lacks, separated by commas, except for one that is being rebuilt.
get_lost_nodes() {
  local database="$1" before_file="$2" after_file="$3"
  local rebuilt
  rebuilt=$(get_node_to_rebuild "${database}")
  jq -sr --arg rebuilt "${rebuilt}" 'map([.spec.nodes[].name]) | .[0] - .[1] - [$rebuilt] | join(",")' \
    "${before_file}" "${after_file}"
}

# == removal.sh
# Removes a permanently lost host from its databases and from the cluster.

# Prints those of the named hosts that the cluster lists as down. A named host that is up stays.
select_lost_hosts() {
  local named_hosts="$1"
  jq -r --arg named "${named_hosts}" '
    $named / "," - [""] - map(select(.status.state | IN("unreachable", "unknown") | not).id) | unique | join(",")' \
    <<<"${HOST_ENTRIES}"
}

# Removes the hosts from the request on standard input, along with the nodes and services that have no other host.
build_removal_request() {
  local hosts="$1" rebuilt="${2:-}"
  jq_remove_hosts -c --arg hosts "${hosts}" --arg rebuilt "${rebuilt}"
}

# == survivors.sh
# Makes the surviving Spock nodes equal before a lost node is removed. Spock does not forward changes, so what only one
# survivor has received would never reach the others.

# Prints {node, progress} for each given node. The progress is null if the node could not be queried.
get_survivor_progress() {
  local database="$1" database_file="$2" nodes=("${@:3}")
  local name node primary progress
  name=$(jq -r .spec.database_name "${database_file}")
  for node in "${nodes[@]}"; do
    primary=$(jq -r --arg node "${node}" \
      'first(.instances[]? | select(.node_name == $node and .postgres.role == "primary").id)' "${database_file}")
    if [[ -z "${primary}" ]]; then
      progress='null'
    elif poll_progress "${database}" "${primary}" "${name}"; then
      progress=$(<"${SCRATCH}/query-result")
    else
      warn "could not query ${primary}: $(<"${SCRATCH}/query-error")"
      progress='null'
    fi
    jq -nc --arg node "${node}" --arg text "${progress}" '{$node, progress: (try ($text | fromjson) catch null)}'
  done
}

# The API can list a restarted primary before its name resolves again. Waiting only serves to keep that from stopping
# the script, so there is no wait if the script goes on regardless, or is already bound to stop.
poll_progress() {
  local database="$1" instance="$2"
  local subject="${instance} to answer"
  if is_divergence_accepted "${database}" || [[ -e "${SCRATCH}/survivor-timed-out" ]]; then
    poll_until 0 "${subject}" yes probe_progress "$@"
  elif ! poll_until "${DEADLINE_FRESH}" "${subject}" yes probe_progress "$@"; then
    : >"${SCRATCH}/survivor-timed-out"
    return 1
  fi
}

probe_progress() {
  local database="$1" instance="$2" name="$3"
  local sql
  sql=$(sql_progress)
  query_instance "${database}" "${instance}" "${name}" "${sql}" >"${SCRATCH}/query-result" 2>"${SCRATCH}/query-error" \
    && echo yes || echo no
}

is_divergence_accepted() {
  local database="$1"
  is_listed "${database}" "${OPTIONS['--accept-divergence']:-}"
}

# == compare-progress.jq

# Reads the output of get_survivor_progress as an array, and compares it for the nodes in $lost. Prints:
#   source_node   a survivor that has everything the others received from the lost nodes. If none has, it is
#                 any survivor if the script $will_repair them, or else null
#   losses        what each of the others has missed, or null if that is unknown
#   findings      a sentence for each lost node on which the survivors differ or could not be compared
jq_compare_progress() {
  jq '
    def names: map(.node) | join(", ");
    def last_commit: (.last_applied | values | tonumber | floor | todate) // .committed_at;
    # Commit times are exact. Positions are not: sync events and transactions without replicated rows move them too.
    def find_complete:
      if all(.last_applied) then
        (map(.last_applied | tonumber) | max) as $last | map(select(.last_applied | tonumber == $last))
      else
        (map(.lsn) | max) as $highest | [.[] | select(.lsn == $highest).last_applied | values] as $last
        | map(select(.lsn == $highest or IN(.last_applied; $last[])))
      end;
    def describe_loss($origin; $complete): {node, $origin, after: (.received_at_least // 0 | tonumber),
      before: ($complete | map(.received_until // 0 | tonumber) | max)};
    def compare($lost):
      map({node} + .progress[$lost] | .lsn = ([.lsn, .recorded_lsn] | max))
      | map(select(.lsn == null)) as $unknown | find_complete as $complete | ($complete | map(.lsn) | max) as $highest
      | def distance: if .lsn < $highest then "\($highest - .lsn) bytes of WAL behind" else "behind" end;
      if $unknown != [] then
          {incomplete: ., is_unknown: true, finding: "could not determine how much \($unknown | names) received from \($lost)"}
        elif $complete != . then
          (. - $complete) as $behind
          | {incomplete: $behind, losses: ($behind | map(describe_loss($lost; $complete))), finding: (
            "\($complete[0].node) is the most complete copy of \($lost) (last commit \($complete[0] | last_commit)); "
            + ($behind | map("\(.node) is \(distance) (last commit \(last_commit))")
              | join("; ")))}
        else empty end;

    [compare($lost / "," | .[])] as $results
    | {source_node: ((map(.node) - [$results[].incomplete[].node])[0] // (select($will_repair) | .[0].node) // null),
      findings: [$results[].finding],
      losses: (if any($results[]; .is_unknown) then null else [$results[].losses[]] end)}' "$@"
}

# == remove-hosts.jq

# Reads an update request, and removes $hosts and the node $rebuilt from it. A service must not name a node that goes with them.
jq_remove_hosts() {
  jq '
    (.spec | .nodes, .services | arrays) |= map(.host_ids -= $hosts / "," | select(.host_ids != []))
    | del(.spec.nodes[] | select(.name == $rebuilt)) | [.spec.nodes[].name] as $nodes
    | (.spec.services[]?.database_connection.target_nodes | arrays) |= map(select(IN($nodes[])))' "$@"
}

# ---- runtime: the same in every script

# Announces a step and calls its function. A dry run only lists it, with its changes.
step() {
  local title="$1"
  shift
  log "== ${title}"
  # A number such as 2.3 is for plan explain and plan record. The operator goes by the numbers of the scripts.
  if [[ "${title}" =~ ^([1-8]\.[1-4][a-f]?,?\ )+ ]]; then title="${title#"${BASH_REMATCH[0]}"}"; fi
  if is_dry_run; then
    print_line "  ${title}"
    show_changes "${SELF}" "$*"
  else
    print_line "${title}"
    "$@"
  fi
}

# Logs and runs a command that changes something. Its output is shown only if it fails.
run() {
  local running_command # read by report_failure
  printf -v running_command '%q ' "$@"
  debug "run: ${running_command% }"
  "$@" >"${SCRATCH}/output" 2>&1
}

is_dry_run() { [[ -z "${OPTIONS[--apply]:-}" ]]; }

# Reports a command that failed unexpectedly. Statuses 64 to 78 come from `die`, which has reported the error.
report_failure() {
  local status="$1" line="$2"
  local failed_command="${running_command:-}" output retry="run this script again: bash ${COMMAND_LINE}"
  if ((status >= 64 && status <= 78)); then exit "${status}"; fi
  if is_guided; then retry='run recover.sh again'; fi
  if [[ -n "${failed_command}" ]]; then
    output=$(tail -n 20 -- "${SCRATCH}/output")
    if [[ -n "${output}" ]]; then info "${output}"; fi
  elif [[ -n "${etcd_request:-}" ]]; then
    die 75 "etcdctl ${etcd_request} failed" "wait a minute, then ${retry}"
  else
    failed_command=$(sed -n "${line}s/^ */line ${line}: /p" -- "${SELF}")
  fi
  die 1 "command failed with status ${status}: ${failed_command% }" "correct the cause, then ${retry}"
}

report_interrupt() {
  local status="$1"
  advise "Interrupted. To continue, run this script again: bash ${COMMAND_LINE}"
  exit "${status}"
}

# Leaves no process and no secret behind, however the script exits.
clean_up() {
  local status="$1"
  local hook pid
  trap - ERR
  set +e
  if ((status == 70)); then status=1; fi # see `die`
  for pid in $(jobs -p); do kill "${pid}"; done
  for hook in "${EXIT_HOOKS[@]}"; do "${hook}" "${status}"; done
  log "exit status ${status}"
  rm -rf -- "${SCRATCH:?}"
  exit "${status}"
} 2>/dev/null

# Locks the data directory and makes it the working directory. Child processes inherit the lock, so a tool that
# outlives a killed script keeps the next run out.
enter_data_dir() {
  local directory
  directory=$(get_existing_parent "${DATA_DIR}")
  LOCK_FD="${PLAN_LOCK_FD:-}" # a script that starts this one shares its lock
  if [[ ! "/dev/fd/${LOCK_FD:-none}" -ef "${directory}" ]]; then exec {LOCK_FD}<"${directory}"; fi
  if ! flock --timeout 10 "${LOCK_FD}"; then
    die 75 'another recovery script, or a tool that it started, is running on this machine' \
      "wait for it (fuser -v ${directory@Q} lists it), then run this script again"
  fi
  if [[ ! -d "${DATA_DIR}" ]]; then
    directory="${SCRATCH}/empty" # a new machine: no relative path may find anything
    mkdir -- "${directory}"
  fi
  cd -P -- "${directory}"
}

# Nothing is written to disk until the preflight checks have passed.
start_log() {
  local given_options="$1"
  if [[ ! -d "${DATA_DIR}" ]]; then
    mkdir -p -- "${DATA_DIR}"
    enter_data_dir
  fi
  mkdir -p -- plan-recovery
  LOG_FILE="${DATA_DIR}/plan-recovery/log"
  log "All checks passed: ${given_options}"
  cat -- "${SCRATCH}/log" >>"${LOG_FILE}" || true # a rollback must work on a full disk
}

main() {
  parse_options "$@"
  if [[ -n "${OPTIONS[--json]:-}" ]]; then exec 3>&2; fi
  printf -v COMMAND_LINE ' %q' "${SELF}" "$@"
  COMMAND_LINE="${COMMAND_LINE# }"
  if ((EUID != 0)); then die 77 'this script must run as root' "sudo bash ${COMMAND_LINE}"; fi

  SCRATCH=$(mktemp -d /dev/shm/plan.XXXXXXXX) # in memory, because it holds secrets
  LOG_FILE="${SCRATCH}/log"
  trap 'clean_up "$?"' EXIT
  trap 'report_failure "$?" "${LINENO}"' ERR
  trap 'report_interrupt 130' INT
  trap 'report_interrupt 143' TERM
  trap '' HUP PIPE # a dropped SSH session must not interrupt a recovery

  if is_dry_run; then info "${SELF##*/}: dry run"; else info "${SELF##*/}"; fi
  require_no_busybox
  require_commands flock
  enter_data_dir
  use_bundled_tools
  load_new_addresses .
  preflight

  if is_dry_run; then
    info 'Preflight checks passed. With --apply, this script will:'
    apply
    if [[ -n "${IRREVERSIBLE}" ]]; then info "Cannot be undone: ${IRREVERSIBLE}"; fi
    exit 3
  fi
  start_log "$*"
  record_new_addresses
  apply
  if [[ -d "${RUN_DIR}" ]]; then run touch -- "${RUN_DIR}/${SELF##*/}.done"; fi
  advise "Done. Next: ${NEXT}"
}

set -Eeuo pipefail
shopt -s inherit_errexit || exit 69 # needs bash 4.4
umask 077
exec 3>&1
SELF=$(readlink -f -- "$0")
RUN_DIR=''            # plan-recovery/PLAN-N, once a preflight check has found out which recovery this is
EXIT_HOOKS=()         # functions that are called with the exit status
declare -A OPTIONS=() # the command line, by flag
main "$@"
