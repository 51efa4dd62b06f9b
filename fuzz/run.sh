#!/usr/bin/env bash
# Builds the fuzz targets and their seeds, and runs each for some seconds, as many at once as there are CPUs.
#
#   fuzz/run.sh SECONDS [TARGET…]
#
# target/fuzz keeps the inputs for the next run, a log of each target, and each input that has failed. The program
# TARGET in that folder, called with such a file, repeats the failure.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=$1
shift
(($#)) || mapfile -t targets < <(basename --suffix=.rs fuzz/targets/*.rs)
targets+=("$@")
out=$PWD/target/fuzz

if ! command -v cargo-fuzz >/dev/null; then
    echo "cannot fuzz without cargo-fuzz: run 'cargo install --locked cargo-fuzz'" >&2
    exit 1
fi
# Our code has no `unsafe`, so a sanitizer would find nothing, and would need a nightly compiler.
RUSTC_WRAPPER=$PWD/fuzz/rustc.sh cargo fuzz build --dev --sanitizer none --target-dir "$out/build"
programs=$out/build/$(rustc --print host-tuple)/debug

rm -rf "$out/released" "$out/seeds"
for archive in tests/data/released/*.tar.*; do
    folder=$out/released/$(basename "$archive")
    mkdir -p "$folder"
    tar -xf "$archive" -C "$folder"
done
"$programs/seeds" "$out/released" "$out/seeds"
rm -rf "$out/released"

run() {
    local target=$1 max_bytes=32768
    [[ $target != @(cel|forms|json) ]] || max_bytes=8192
    mkdir -p "$out/corpus/$target" "$out/failures"
    ln -sf "$programs/$target" "$out/$target"
    # The stack of the product's workers.
    ulimit -s 1024
    if "$out/$target" -max_total_time="$seconds" -max_len="$max_bytes" -timeout=30 -dict=fuzz/words.dict \
        -rss_limit_mb=1024 -malloc_limit_mb=512 -artifact_prefix="$out/failures/$target-" \
        "$out/corpus/$target" "$out/seeds/$target" >"$out/$target.log" 2>&1; then
        echo "$target: $(grep DONE "$out/$target.log")"
    else
        echo "$target has failed; target/fuzz/$target.log ends with:"
        tail -n 25 "$out/$target.log"
        return 1
    fi
}
export -f run
export seconds out programs
# shellcheck disable=SC2016 # The inner shell expands it.
printf '%s\n' "${targets[@]}" | xargs -P "$(nproc)" -n 1 bash -c 'run "$1"' run
