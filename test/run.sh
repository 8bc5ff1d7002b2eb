#!/usr/bin/env bash
# The tests that need no machine of their own: checks, unit tests, scripts in a fake world. By default, those that a
# developer runs before each commit; with --ci, all but the exhaustive ones; with --all, every one.
# Ends with one line: tests: N passed, N failed, N skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
scope="${1:---quick}" only_part="${2:-}"
if [[ ! "${scope} ${only_part}" =~ ^--(quick|ci|all)\ (|checks|unit|scripts|package)$ ]]; then
  echo 'usage: npm test [-- --quick|--ci|--all [checks|unit|scripts|package]]' >&2
  exit 2
fi

parts=(checks unit scripts package) checks=(types lint unused golden bash)
units=() scripts=() installs=() slow_files=() slow_bats_files=()
bats_files=(test/{scripts,hazards,monitoring}/*.bats)
case "${scope}" in
  --quick)
    # vitest and bats would load every file only to skip most, and some compile bundles as they load.
    mapfile -t slow_files < <(grep -rlx --include='*.test.ts' '// @module-tag slow' test || true)
    mapfile -t slow_bats_files < <(grep -Lw quick "${bats_files[@]}" || true)
    mapfile -t bats_files < <(grep -lw quick "${bats_files[@]}" || true)
    units=(--tagsFilter '!slow' "${slow_files[@]/#/--exclude=}") scripts=(--filter-tags quick)
    parts=(checks unit scripts) checks=(types lint unused golden)
    ;;
  --ci) units=(--tagsFilter '!exhaustive') scripts=(--filter-tags '!exhaustive') ;;
  *)
    installs=(--all) parts+=(declarations)
    export PLAN_FUZZ="${PLAN_FUZZ:-150}" PLAN_SEEDS="${PLAN_SEEDS:-1-3}"
    rm -f .cache/matched-changes # or an earlier run would vouch for a change that no test makes now
    ;;
esac
if [[ -n "${only_part}" ]]; then parts=("${only_part}"); fi

announce() { printf '\n== %s (after %d s)\n' "$1" "${SECONDS}"; }

count() { # PASSED FAILED [SKIPPED]
  passed=$((passed + $1)) failed=$((failed + $2)) skipped=$((skipped + ${3:-0}))
}

run_checks() {
  local check
  for check in "${checks[@]}"; do
    announce "check: ${check}"
    if npm run --silent "check:${check}"; then
      count 1 0
    else
      echo "not ok check: ${check}. To see why, run: npm run check:${check}"
      count 0 1
    fi
  done
}

run_unit() {
  local status=0 totals good bad pending
  announce 'unit tests and drills'
  rm -f .cache/vitest.json
  npx vitest run --config test/vitest.config.ts "${units[@]}" \
    --reporter=default --reporter=json --outputFile=.cache/vitest.json || status=$?
  totals=$(jq -r '"\(.numPassedTests) \(.numFailedTests) \(.numPendingTests)"' .cache/vitest.json) || totals='0 1 0'
  read -r good bad pending <<<"${totals}"
  if ((status != 0 && bad == 0)); then bad=1; fi # such as a file that cannot be loaded
  count "${good}" "${bad}" "${pending}"
  unloaded_files="${#slow_files[@]}"
}

run_scripts() {
  local status=0 all good bad
  announce 'scripts in a fake world'
  if ! wait "${compiling}"; then
    echo 'not ok the examples do not compile'
    count 0 1
    return
  fi
  SKIP_COMPILE=yes bash test/scripts/run.sh "${scripts[@]}" "${bats_files[@]}" | tee .cache/bats.tap || status=$?
  all=$(BATS_LIB_PATH="${PWD}/node_modules" node_modules/bats/bin/bats --count "${bats_files[@]}")
  good=$(grep -cP '^ok (?!.* # skip)' .cache/bats.tap) || true
  bad=$(grep -c '^not ok ' .cache/bats.tap) || true
  if ((status != 0 && bad == 0)); then bad=1; fi
  count "${good}" "${bad}" "$((all > good + bad ? all - good - bad : 0))"
  unloaded_files=$((unloaded_files + ${#slow_bats_files[@]}))
}

run_package() {
  local totals
  announce 'the package'
  bash test/install.sh "${installs[@]}" 2>&1 | tee .cache/install.out || true
  totals=$(sed -nE 's/^install: ([0-9]+) passed, ([0-9]+) failed$/\1 \2/p' .cache/install.out)
  totals="${totals:-0 1}"
  count "${totals% *}" "${totals#* }"
}

run_declarations() {
  announce 'declared changes that no test makes'
  if test/tools/node test/changes/check.ts --unmatched; then count 1 0; else count 0 1; fi
}

bash test/prerequisites.sh
mkdir -p .cache
# Compiling makes many short-lived objects, and a larger young generation collects them in a fraction of the time.
export NODE_OPTIONS="--max-semi-space-size=64 ${NODE_OPTIONS:-}"
passed=0 failed=0 skipped=0 unloaded_files=0

# Most checks keep only one processor busy, so the other compiles the bundles for the scripts' tests.
if [[ "${only_part:-scripts}" == 'scripts' ]]; then
  export GENERATED="${PWD}/.cache/bundles"
  test/tools/node test/goldens.ts --bundles "${GENERATED}" &
  compiling=$!
fi
for part in "${parts[@]}"; do "run_${part}"; done

announce finished
summary="tests: ${passed} passed, ${failed} failed, ${skipped} skipped"
if ((unloaded_files > 0)); then summary+=", and ${unloaded_files} slow files left to CI"; fi
echo "${summary}"
((failed == 0))
