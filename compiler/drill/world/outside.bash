# shellcheck shell=bash
# shellcheck source-path=SCRIPTDIR
# Loads the whole simulation for code that runs outside the simulated hosts: the drill and the tests.
shopt -s nullglob
umask 077
WORLD_HOST="${WORLD_HOST:-nobody}"
source "${WORLD_HOME}/suite.bash"
source "${WORLD_HOME}/build.bash"
[[ -e "${WORLD}/uptime" ]] || create_world
source "${WORLD_HOME}/state.bash"
load_model
