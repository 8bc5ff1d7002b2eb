#!/usr/bin/env bash
# The tests that need no machine of their own: checks, unit tests, scripts in a fake world. By default, those that a
# developer runs before each commit; with --ci, all but the exhaustive ones; with --all, every one.
# Ends with one line: tests: N passed, N failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
scope="${1:---quick}"
checks=(types lint unused golden)
case "${scope}" in
  --quick)
    # vitest and bats would load every file only to skip most, and some compile bundles as they load.
    mapfile -t slow_files < <(grep -rlx --include='*.test.ts' '// @module-tag slow' test || true)
    mapfile -t quick_files < <(grep -lw quick test/{scripts,hazards,monitoring}/*.bats || true)
    units=(--tagsFilter '!slow' "${slow_files[@]/#/--exclude=}") scripts=(--filter-tags quick "${quick_files[@]}")
    ;;
  --ci) units=(--tagsFilter '!exhaustive') scripts=(--filter-tags '!exhaustive') installs=() checks+=(bash) ;;
  --all)
    units=() scripts=() installs=(--all) checks+=(bash)
    export PLAN_FUZZ="${PLAN_FUZZ:-150}" PLAN_SEEDS="${PLAN_SEEDS:-1-3}"
    rm -f .cache/matched-changes # or an earlier run would vouch for a change that no test makes now
    ;;
  *)
    echo 'usage: npm test [-- --ci | --all]' >&2
    exit 2
    ;;
esac

bash test/prerequisites.sh
mkdir -p .cache
# Compiling makes many short-lived objects, and a larger young generation collects them in a fraction of the time.
export NODE_OPTIONS="--max-semi-space-size=64 ${NODE_OPTIONS:-}"
passed=0
failed=0
announce() { printf '\n== %s (after %d s)\n' "$1" "${SECONDS}"; }
count() { # PASSED FAILED
  passed=$((passed + $1))
  failed=$((failed + $2))
}

# Most checks keep only one processor busy, so the other compiles the bundles for the scripts' tests.
export GENERATED="${PWD}/.cache/bundles"
test/tools/tsx test/goldens.ts --bundles "${GENERATED}" &
compiling=$!

for part in "${checks[@]}"; do
  announce "check: ${part}"
  if npm run --silent "check:${part}"; then
    count 1 0
  else
    echo "not ok check: ${part}. To see why, run: npm run check:${part}"
    count 0 1
  fi
done

if ! wait "${compiling}"; then
  echo 'not ok the examples do not compile'
  count 0 1
fi

announce compiler
rm -f .cache/vitest.json
npx vitest run --config test/vitest.config.ts "${units[@]}" \
  --reporter=default --reporter=json --outputFile=.cache/vitest.json || true
if [[ -s .cache/vitest.json ]]; then
  totals=$(jq -r '"\(.numPassedTests) \(.numFailedTests)"' .cache/vitest.json)
  files=$(jq '[.testResults[] | select(.status == "failed" and (.assertionResults | length) == 0)]
    | length' .cache/vitest.json) # a file that cannot be loaded
  count "${totals% *}" "$((${totals#* } + files))"
else
  count 0 1
fi

# Installing keeps only one processor busy, so it runs beside the scripts.
if [[ "${scope}" != '--quick' ]]; then bash test/install.sh "${installs[@]}" >.cache/install.out 2>&1 & fi

announce 'scripts in a fake world'
SKIP_COMPILE=yes bash test/scripts/run.sh "${scripts[@]}" | tee .cache/bats.tap || true
if grep -q '^1\.\.' .cache/bats.tap; then
  planned=$(sed -nE 's/^1\.\.([0-9]+).*/\1/p' .cache/bats.tap | head -n 1)
  ok=$(grep -c '^ok ' .cache/bats.tap || true)
  skipped=$(grep -c '^ok .* # skip' .cache/bats.tap || true)
  count "$((ok - skipped))" "$((planned - ok))"
  if ((skipped > 0)); then printf '%d skipped\n' "${skipped}"; fi
else
  count 0 1
fi
# teardown_suite fails on a change that no script lists. It is not among the planned tests.
if grep -q '^not ok .* teardown_suite' .cache/bats.tap; then count 0 1; else count 1 0; fi

if [[ "${scope}" != '--quick' ]]; then
  announce 'the package'
  wait
  cat .cache/install.out
  package=$(sed -nE 's/^install: ([0-9]+) passed, ([0-9]+) failed$/\1 \2/p' .cache/install.out)
  package=${package:-0 1}
  count "${package% *}" "${package#* }"
fi

if [[ "${scope}" == '--all' ]]; then
  announce 'declared changes that no test makes'
  if test/tools/tsx test/changes/check.ts --unmatched; then count 1 0; else count 0 1; fi
fi

announce finished
printf 'tests: %d passed, %d failed\n' "${passed}" "${failed}"
((failed == 0))
