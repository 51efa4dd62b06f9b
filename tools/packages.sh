#!/usr/bin/env bash
# Prints the packages of others that are linked into the program on any of its architectures, one a line:
# name|version|licence|repository
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
cargo tree --quiet --locked --package zen-fabric --edges normal,no-proc-macro --prefix none --format '{p}|{l}|{r}' \
    --target x86_64-unknown-linux-musl --target aarch64-unknown-linux-musl |
    sed -E '/^(zen-fabric|$)/d; s/ \(\*\)$//; s/^([^ ]+) v([^ |]+)[^|]*/\1|\2/' | LC_ALL=C sort -u
