#!/usr/bin/env bash
# Keeps .ci/long-run.txt, the record of the code on which `make test-long` last passed.
#
#   tools/long-run.sh record COMMAND…   runs the suite, and writes the record if all of it passes
#   tools/long-run.sh compare           says whether the record is of this code; an old one is only a warning
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

record=.ci/long-run.txt
# What the long tests are built from, read, or start.
code=(.cargo Cargo.lock Cargo.toml Makefile chaos crates deploy/admission deploy/rbac examples lab loadtest proto
    rust-toolchain.toml src support tests tools ':!*README.md')
# Tests of the measuring tools compare these pages with their data.
code+=(docs/dev/data docs/dev/failover.md docs/dev/performance.md)

# Hashes the names and contents of the files as they are now, so committing or rebasing them keeps the result. Fails
# outside of a git checkout.
fingerprint() {
    local file
    git ls-files -z --cached --others --exclude-standard -- "${code[@]}" 2>/dev/null | LC_ALL=C sort -zu |
        while IFS= read -rd '' file; do [[ ! -f $file ]] || printf '%s\0' "$file"; done |
        xargs -0 sha256sum | sha256sum | cut -d' ' -f1
}

warn() {
    # GitHub shows such a line in the run's summary.
    echo "${GITHUB_ACTIONS:+::warning::}warning: $*"
}

run_and_record() { # command…
    local before narrowing
    before=$(fingerprint) || before=
    narrowing=$(env | grep -oE '^(T=.|ZEN_[A-Z_]+_SEEDS?=)' | cut -d= -f1 | xargs) || true
    PHASES=$(mktemp)
    export PHASES
    trap 'rm "$PHASES"' EXIT
    tools/phase.sh all "$@"
    if [[ -z $before ]]; then
        warn "the tests passed, but $record isn't written: git can't list the files here."
    elif [[ -n $narrowing ]]; then
        warn "the tests passed, but $record isn't written: this run has set $narrowing."
    elif [[ $(fingerprint) != "$before" ]]; then
        warn "the tests passed, but $record isn't written: the code has changed meanwhile. Run them again."
    else
        {
            echo "# Written by 'make test-long' when it passes. Commit it with the code."
            echo "fingerprint $before"
            echo "date $(date -u +%F)"
            cat "$PHASES"
        } >"$record"
        echo "The long tests passed. Commit $record."
    fi
}

compare() {
    local current recorded date
    if ! current=$(fingerprint); then
        warn "can't tell whether 'make test-long' has passed on this code: git can't list the files here."
        return
    fi
    recorded=$(sed -n 's/^fingerprint //p' "$record" 2>/dev/null) || true
    date=$(sed -n 's/^date //p' "$record" 2>/dev/null) || true
    if [[ $recorded == "$current" ]]; then
        echo "'make test-long' passed on this code on $date."
    else
        warn "'make test-long' hasn't passed on this code${date:+, which has changed since the run of $date}. Run it, and commit $record."
    fi
}

case ${1:-} in
compare) compare ;;
record) run_and_record "${2:?record needs a command}" "${@:3}" ;;
*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0" >&2
    exit 2
    ;;
esac
