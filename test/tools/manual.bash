# shellcheck shell=bash
# For bats: reads commands from the manual, so that a test runs them as they are written.

# get_commands PAGE SECTION [STEP] prints the code blocks of a section, or of one numbered step in it. Fails if it has none.
get_commands() {
  local page="$1" section="$2" step="${3:-}"
  awk -v section="## ${section}" -v step="${step}" '
    /^ *```/ { is_fenced = !is_fenced; is_code = is_fenced && /```(sh|bash)$/; next }
    !is_fenced && /^## / { heading = $0; number = "" }
    !is_fenced && /^[0-9]+\. / { number = $0 + 0 }
    is_code && heading == section && (step == "" || number == step) { sub(/^   /, ""); print; is_found = 1 }
    END { exit !is_found }' "${BATS_TEST_DIRNAME}/../../templates/manual/${page}.md"
}
