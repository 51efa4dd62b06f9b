#!/usr/bin/env bash
# Runs a command, and prints its duration and the CPU time of all processes that it waited for. The line is also added
# to the file $PHASES, if that is set.
#
#   tools/phase.sh NAME COMMAND…
set -uo pipefail

TIMEFORMAT='%0R %0U %0S'
verdict=
{ times=$({ time "${@:2}" >&8 2>&9 8>&- 9>&-; } 2>&1); } 8>&1 9>&2
status=$?
((status == 0)) || verdict=", FAILED"
# The last line, because bash also reports here that a signal has ended the command.
read -r real user system <<<"${times##*$'\n'}"
echo "== $1: $real s, $((user + system)) s of CPU$verdict" | tee -a "${PHASES:-/dev/null}"
exit "$status"
