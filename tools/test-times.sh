#!/usr/bin/env bash
# Records how long each test takes, and lists the slowest and the failed ones.
#
#   tools/test-times.sh record PROGRAM ARGUMENT…   Cargo starts each test program through this
#   tools/test-times.sh slowest COUNT              by each test's latest run
#   tools/test-times.sh panics                     why each recorded test that failed has failed
set -euo pipefail

times=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/target/test-times

case ${1:-} in
record)
    # Doc tests come here too, and are no test programs.
    [[ $2 == */deps/* ]] || exec "${@:2}"
    mkdir -p "$times"
    program=${2##*/}
    # The flag isn't stable, but rust-toolchain.toml pins the toolchain.
    RUSTC_BOOTSTRAP=1 "$2" -Z unstable-options --report-time "${@:3}" | tee -a "$times/${program%-*}"
    ;;
slowest)
    cd "$times" 2>/dev/null || { echo "No test has run yet: run 'make test' first." >&2 && exit 1; }
    awk '/^test .* <[0-9.]+s>$/ { seconds[substr(FILENAME, 3) " " $2] = substr($NF, 2) }
        END { for (test in seconds) printf "%7.1f s  %s\n", seconds[test], test }' ./* | sort -rn | sed -n "1,$2p"
    ;;
panics)
    [[ -d $times ]] || exit 0
    awk '/^---- .* stdout ----$/ { test = $2; left = 0 }
        /^thread .* panicked at / { print test; left = 6 }
        /^(note: run with|failures:|$)/ { left = 0 }
        left-- > 0 { print "    " substr($0, 1, 400) }' "$times"/*
    ;;
*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0" >&2
    exit 2
    ;;
esac
