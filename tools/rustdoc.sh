#!/usr/bin/env bash
# Stands in for rustdoc in `cargo test --doc`: runs a crate's doc tests, and lints its docs. Unlike `cargo doc`, that
# uses the crates which were compiled for the tests.
set -euo pipefail

rustdoc "$@"
[[ " $* " == *" --test "* ]] || exit 0
arguments=()
while (($# > 0)); do
    case $1 in
    --test) ;;
    --test-*) shift ;;
    *) arguments+=("$1") ;;
    esac
    shift
done
# JSON is quicker to write than HTML, and nothing reads either. It isn't stable, so it needs RUSTC_BOOTSTRAP.
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}" -Z unstable-options --output-format json --document-hidden-items \
    --deny warnings --out-dir target/doc-lints
