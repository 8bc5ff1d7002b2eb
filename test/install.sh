#!/usr/bin/env bash
# Installs plan from a fresh clone, and runs the commands from the README and the runbook. Then runs it as another
# user from a read-only directory. --all also installs it from a git URL.
# The last line is: install: N passed, N failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

workdir=$(mktemp -d)
api_pid=''
trap '[[ -z "${api_pid}" ]] || kill "${api_pid}"; chmod -R u+w "${workdir}" && rm -r "${workdir}"' EXIT
chmod 755 "${workdir}"
passed=0
failed=0
check() { # NAME COMMAND...
  # Run in the background, because errexit is ignored inside a condition.
  "${@:2}" >"${workdir}/output" 2>&1 &
  if wait "$!"; then
    passed=$((passed + 1))
    printf 'ok %s\n' "$1"
    [[ -z "${VERBOSE:-}" ]] || sed 's/^/# /' "${workdir}/output"
  else
    failed=$((failed + 1))
    printf 'not ok %s\n' "$1"
    sed 's/^/# /' "${workdir}/output"
  fi
}
export npm_config_prefer_offline=true npm_config_audit=false npm_config_fund=false
export npm_config_update_notifier=false

# Copy the sources only, without anything built or installed.
mkdir "${workdir}/clone"
git ls-files -z --cached --others --exclude-standard \
  | tar --create --null --files-from=- --ignore-failed-read 2>/dev/null \
  | tar --extract --directory "${workdir}/clone"

cp -r "${workdir}/clone" "${workdir}/repository"
git -C "${workdir}/repository" init --quiet
git -C "${workdir}/repository" add --all
git -C "${workdir}/repository" -c user.name=test -c user.email=test@example.com commit --quiet --message=test

# Runs the commands in a Markdown file that match a pattern, and fails if there are none.
run_documented() {
  local file="$1" pattern="$2" commands
  commands=$(awk -F '`' '/^ *```/ { fenced = !fenced; next }
    fenced { print; next }
    { for (i = 2; i < NF; i += 2) print $i }' "${file}" | grep -E -- "${pattern}")
  # Example URLs are redirected to the test's own API and repository.
  commands=$(sed -E "s#git\+[^ ]+#git+file://${workdir}/repository#; s#https?://[^ ]+#${api_url}#" <<<"${commands}")
  while IFS= read -r command; do
    printf '$ %s\n' "${command}"
    bash -o pipefail -c "${command}" </dev/null
  done <<<"${commands}"
}

readme="${workdir}/clone/README.md"
# shellcheck disable=SC2312 # if the server fails, so does the read below
exec {api_output}< <(exec node test/tools/recorded-api.ts "${workdir}/stack.yaml")
api_pid=$!
read -r -t 60 -u "${api_output}" api_url

# generated/ keeps only some files of the example, but the checksums of all.
matches_example() { # BUNDLE [EXAMPLE]
  diff -- "$1/SHA256SUMS" "generated/${2:-three-servers-two-lost}/SHA256SUMS" \
    && (cd "$1" && sha256sum --quiet --check SHA256SUMS)
}

quick_start() {
  cp -r "${workdir}/clone" "${workdir}/unscripted"
  cd "${workdir}/unscripted"
  npm_config_ignore_scripts=true run_documented "${readme}" '^npm ci|^npx plan compile generated/'
  matches_example recovery before-the-incident
}
check 'README: the quick start, even with npm scripts disabled' quick_start

# Follows the README as a new user would, in an empty directory outside the checkout.
use_installation() {
  local prefix="$1" directory
  export PATH="${prefix}/bin:${PATH}"
  directory=$(mktemp -d "${workdir}/user.XXXXXX")
  cd "${directory}"
  cp "${workdir}/stack.yaml" .
  run_documented "${readme}" '^plan init --from'
  sed -i -E 's/"stack": ".*"/"stack": "control-plane"/; s/"\?\? .*"/null/' inventory.json
  run_documented "${readme}" '^plan (compile inventory|pack [a-z]|--help)'
  plan pack acme --out archives
  tar -xzf archives/acme-host-2.tar.gz
  cd acme-????????????
  run_documented REVIEW.md '^(sha256sum|bash review\.sh)'
  run_documented RUNBOOK.md '^sha256sum '
}

install_documented() {
  local prefix="$1" pattern="$2"
  cd "${workdir}/clone"
  npm_config_prefix="${prefix}" run_documented "${readme}" "^npm install --global ${pattern}"
  use_installation "${prefix}"
}
prefix="${workdir}/a read-only place"
check 'README: install from a package, then use it' install_documented "${prefix}" '.*npm pack'
if [[ "${1:-}" == --all ]]; then
  check 'README: install from a git URL, then use it' install_documented "${workdir}/from-git" 'git\+'
fi
package=$(echo "${workdir}"/clone/*.tgz)

contents() {
  local wanted
  wanted=$(cd "${workdir}/clone" && {
    printf '%s\n' CHANGELOG.md LICENSE README.md package.json compiler/start.js generated/{plan.1,restore-plan.schema.json}
    find dist templates compiler/drill/world -type f
  } | sort)
  tar --list --file "${package}" | sed 's#^package/##; /^node_modules\//d' | sort >"${workdir}/found"
  printf '%s\n' "${wanted}" | diff - "${workdir}/found"
}
check 'the package contains exactly the expected files' contents

chmod -R a-w,a+rX "${prefix}"
cp generated/three-servers-two-lost/inventory.json "${workdir}/inventory.json"
home="${workdir}/home of nobody"
mkdir -m 777 "${home}"

# Runs a command as an unprivileged user with an empty environment.
as_nobody() { # COMMAND...
  local -a user=()
  if ((EUID == 0)); then user=(setpriv --reuid=65534 --regid=65534 --clear-groups); fi
  (cd "${home}" && "${user[@]}" env -i PATH="${PATH}" HOME="${home}" "$@")
}
plan() { as_nobody "${prefix}/bin/plan" "$@"; }
version() { plan --version | diff - <(jq -r .version package.json || true); }
check 'plan --version' version
# A fake ShellCheck, to test that a relative path is resolved.
cat >"${home}/lint" <<'LINT'
#!/bin/sh
if [ "$1" = --version ]; then echo 'version: 9'; else echo '{"comments": []}'; fi
LINT
chmod 755 "${home}/lint"
check 'plan compile as another user' plan compile ../inventory.json --out recovery \
  --shellcheck ./lint --strict
check 'the bundle is complete' as_nobody sh -c 'cd recovery && sha256sum --quiet --check SHA256SUMS'
check 'it matches the committed example' matches_example "${home}/recovery"
check 'plan drill plays that bundle as that user' plan drill recovery --play
manual() { man --warnings -E UTF-8 -l "${prefix}/share/man/man1/plan.1" | grep 'plan compile' >/dev/null; }
check 'the manual page is installed' manual
completion() {
  plan completion bash >"${workdir}/completion"
  # shellcheck disable=SC2016  # for that bash
  bash -c 'source "$1"; complete -p plan' _ "${workdir}/completion"
}
check 'completion in bash' completion

on_old_node() {
  local old='Object.defineProperty(process.versions, "node", { value: "24.1.0" })' said
  if said=$(as_nobody node --import "data:text/javascript,${old}" "${prefix}/bin/plan" --version 2>&1); then return 1; fi
  [[ "${said}" == 'plan: Node.js 26 or newer is needed, and this is 24.1.0.' ]]
}
check 'an older Node.js is refused' on_old_node

printf 'install: %d passed, %d failed\n' "${passed}" "${failed}"
((failed == 0))
