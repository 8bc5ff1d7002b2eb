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

# Earlier releases kept the digest of the original data in the file `seal`, and not in the record of steps.
get_sealed_digest() {
  if [[ -e plan-recovery/seal ]]; then sed -n 's/^data //p' plan-recovery/seal; fi
}

remove_outdated_seal() {
  if [[ -e plan-recovery/seal ]]; then run rm -- plan-recovery/seal; fi
}

# Succeeds if this host's data shows that it has yet to rejoin: it has no etcd WAL, or is still configured as a client.
# Earlier releases did not record that a host had rejoined, so only the data can tell.
has_data_of_unfinished_rejoin() {
  if [[ ! -d etcd/member/wal ]]; then return 0; fi
  [[ -s generated.config.json ]] && is_true -Rs '[fromjson? | .etcd_mode?] == ["client"]' generated.config.json
}
