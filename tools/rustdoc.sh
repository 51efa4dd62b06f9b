#!/usr/bin/env bash
# Stands in for rustdoc in `cargo test --doc`: runs a crate's doc tests, lints its docs, and describes its public items
# in target/api for tests/it/public_api.rs. Unlike `cargo doc`, that uses the crates which were compiled for the tests.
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
# The JSON isn't stable, but rust-toolchain.toml pins its format. The names of earlier releases are hidden items.
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}" -Z unstable-options --output-format json --document-hidden-items \
    --deny warnings --out-dir target/api
