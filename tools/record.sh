#!/usr/bin/env bash
# Runs a build, and records beside the program how it was built. `loadtest` and `chaos` publish that with its figures.
#
#   tools/record.sh PROGRAM PROFILE PGO COMMAND...     in the root of the checkout; PGO is on or off
#
# PROGRAM.build.json has the program's checksum, so it doesn't count for another program in the same place.
set -euo pipefail

program=${1:?which program} profile=${2:?which profile} pgo=false
if [[ ${3?with PGO or not} == on ]]; then pgo=true; fi
shift 3

# Nothing is known about sources without Git, or about a binary that `program.sh` only copies.
if [[ ! -e .git || -n ${ZEN_FABRIC_BINARY:-} ]] || ! commit=$(git rev-parse --short=12 HEAD 2>/dev/null); then
    exec "$@"
fi

# Measuring writes to docs/, which is no part of the program.
changes() {
    git diff --name-only "$commit" -- . ':!docs' && git ls-files --others --exclude-standard -- . ':!docs'
}

# A build takes minutes, in which the sources may change.
changed=$(changes)
"$@"
changed+=$(changes)
dirty=false
if [[ -n $changed ]]; then dirty=true; fi

# Cargo's configuration may have put the program elsewhere.
[[ -f $program ]] || exit 0
sum=$(sha256sum <"$program" 2>/dev/null || shasum -a 256 <"$program")
printf '{"sha256":"%s","build":{"commit":"%s","dirty":%s,"profile":"%s","pgo":%s}}\n' \
    "${sum%% *}" "$commit" "$dirty" "$profile" "$pgo" >"$program.build.json"
