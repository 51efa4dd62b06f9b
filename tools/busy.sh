#!/usr/bin/env bash
# Runs a command several times beside one busy loop for each CPU, and fails if any of the runs fails.
#
#   tools/busy.sh COUNT COMMAND…
set -uo pipefail

loops=()
trap 'kill "${loops[@]}"' EXIT
for _ in $(seq "$(nproc)"); do
    # A loop also ends if this script is killed.
    while kill -0 $$; do :; done 2>/dev/null &
    loops+=($!)
done
failed=0
for run in $(seq "$1"); do
    "$(dirname "$0")/phase.sh" "run $run beside ${#loops[@]} busy loops" "${@:2}" || failed=1
done
exit "$failed"
