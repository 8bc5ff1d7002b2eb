# shellcheck shell=bash
# Simulates docker for the Postgres services, and for the temporary service that queries one of them. A host has at most
# one Postgres service, postgres-HOST. The state file database-service/HOST names the Swarm node that it is bound to.

respond_for_postgres() {
  local host node
  local -a pins=()
  case "$1 $2" in
    'ps '*)
      load cluster
      if [[ "$*" == *plan-recovery-query* ]]; then
        if is "host/${WORLD_HOST}/query-service" running; then echo plan-recovery-query; fi
      elif runs_postgres "${WORLD_HOST}"; then
        printf 'postgres-%s\n' "${WORLD_HOST}"
      fi
      ;;
    'exec --interactive') cat >/dev/null ;;
    'exec --env')
      [[ "$*" == *'pg_ctl stop'*'; pg_ctl status' ]] || unsupported "$*"
      return 3 # not running
      ;;
    'kill '* | 'stop '*) ;; # Swarm replaces it
    'exec '*)
      if [[ "$3" != curl ]]; then run_psql "$@"; else load cluster model/postgres && print_patroni_status; fi
      ;;
    'service ls')
      if [[ "$*" == *'{{.Image}}' ]]; then echo pgedge-postgres:18.4 && return; fi
      for host in "${STATE_DIR}"/database-service/*; do
        host="${host##*/}"
        if [[ "$*" != *pgedge.instance.id=* || "$*" == *"-${host//-/}" ]]; then printf 'postgres-%s\n' "${host}"; fi
      done
      ;;
    'service inspect')
      for host in "${@:3}"; do
        take node "database-service/${host#postgres-}"
        pins+=(--arg "${host}" "node.id==${node}")
      done
      jq -n -L "${WORLD_HOME}/model" "${pins[@]}" 'include "database"; [inputs | .id as $id | .instances[] | service_spec($id)
        | {Spec: (.TaskTemplate.Placement.Constraints[0] = ($ARGS.named[.Name] // empty))}]' \
        /dev/null "${STATE_DIR}"/database/*.json
      ;;
    'run --rm')
      load commands/pg_waldump
      respond "$@"
      ;;
    'service scale')
      [[ "${*: -1}" =~ ^postgres-(.*)=([01])$ ]] || unsupported "$*"
      if ((BASH_REMATCH[2])); then control_patroni start "${BASH_REMATCH[1]}"; else control_patroni stop "${BASH_REMATCH[1]}"; fi
      ;;
    'service update')
      if [[ "$*" =~ --force.*\ postgres-(.*)$ ]]; then
        put "host/${BASH_REMATCH[1]}/unresolved" no
        control_patroni restart "${BASH_REMATCH[1]}"
        return
      fi
      [[ "$*" =~ --constraint-add\ node.id==([^ ]+)\ postgres-(.*)$ ]] || unsupported "$*"
      put "database-service/${BASH_REMATCH[2]}" "${BASH_REMATCH[1]}"
      ;;
    'service create')
      if [[ "$*" == *'--entrypoint sleep'* ]]; then
        put "host/${WORLD_HOST}/query-service" running
      else
        run_psql "$@" >"${STATE_DIR}/query-output"
      fi
      ;;
    'service ps')
      case "$*" in
        *' --quiet '*) echo postgres-task ;;
        *' postgres-'*) echo 'Running 1 second ago' ;;
        *) echo 'Complete 1 second ago' ;;
      esac
      ;;
    'inspect --format') echo shutdown ;; # a task that has been replaced
    'service logs') cat -- "${STATE_DIR}/query-output" ;;
    'service rm')
      case "$3" in
        postgres-*) rm -- "${STATE_DIR}/database-service/${3#postgres-}" ;;
        plan-recovery-query-????????????) rm -- "${STATE_DIR}/host/${WORLD_HOST}/query-service" ;;
        *) rm -- "${STATE_DIR}/query-output" ;;
      esac
      ;;
    *) unsupported "$*" ;;
  esac
}

run_psql() {
  load commands/psql
  respond "$@"
}

control_patroni() {
  local verb="$1" host="$2"
  load_model
  "${verb}_patroni" "app-n1-${host//-/}"
  run_patroni
}
