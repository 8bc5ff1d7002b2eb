# ---- runtime: that of the other scripts, without the parts that make changes

main() {
  begin_run "$@"
  preflight
  present_plan
  exit 3
}

print_title() { if ! is_step_of_another_script; then info "${SCRIPT}"; fi; }

# The check's messages become part of the log of phase 1, if that has started it.
end_run() {
  if [[ -n "${PLAN_SCRATCH}" ]]; then cat -- "${LOG_FILE}" >>"${PLAN_SCRATCH}/log"; fi
}
