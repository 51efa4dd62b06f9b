#!/usr/bin/env bash
# Wraps rustc, so that only our own crates get libFuzzer's counters and debug assertions. In the others they would slow
# down the build and every run, and would steer the fuzzer towards code that isn't ours.
set -euo pipefail

if [[ ${CARGO_PKG_NAME:-} == zen-fabric-* || ${CARGO_PKG_NAME:-} == fuzz ]]; then
    exec "$@"
fi
kept=()
for argument; do
    [[ $argument == *sancov* || $argument == *sanitizer-coverage* ]] || kept+=("$argument")
done
exec "${kept[@]}" -Cdebug-assertions=off
