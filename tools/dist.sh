#!/usr/bin/env bash
# Writes an archive for each architecture, for people who have no Rust: the program, which runs on every Linux, shell
# completions, the CRDs, the charts, and what the documentation applies.
#
#   tools/dist.sh [DIR]     default: target/dist
#
# $ARCHITECTURES are x86_64 and aarch64 unless it says otherwise, and $ZEN_FABRIC_BINARY names a binary that is there
# already. Beside the archives lie the programs' debug symbols and the checksums of all. Equal files give equal bytes.
# $ZEN_FABRIC_PUBLISHED names a folder with the charts/ and deploy/ to take, in place of the repository's.
set -euo pipefail
umask 022

cd "$(dirname "${BASH_SOURCE[0]}")/.."
out=${1:-target/dist}
version=$(sed -n 's/^appVersion: //p' charts/zen-fabric/Chart.yaml)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out" "$work/completions"
published=${ZEN_FABRIC_PUBLISHED:-.}
tools/notices.sh >"$work/THIRD-PARTY-NOTICES"

# This machine's program comes first: it writes the completions.
host=$(uname -m)
made=()
all=$(tr ' ' '\n' <<<"$host ${ARCHITECTURES:-x86_64 aarch64}" | awk '!seen[$0]++')
for architecture in $all; do
    name=zen-fabric-$version-linux-$architecture
    files=$work/$name
    tools/program.sh "$architecture" "$files"
    mv "$files/$name.debug" "$out"
    if [[ $architecture == "$host" ]]; then
        for shell in bash fish zsh; do
            "$files/zen-fabric" completions "$shell" >"$work/completions/zen-fabric.$shell"
        done
    fi
    cp -rL "$work"/{completions,THIRD-PARTY-NOTICES} "$published"/{charts,deploy} crds examples LICENSE NOTICE "$files"
    tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -C "$work" -cf - "$name" |
        gzip -n >"$out/$name.tar.gz"
    rm -r "$files"
    made+=("$name.tar.gz" "$name.debug")
    printf '%s/%s.tar.gz %s MiB\n' "$out" "$name" "$(($(stat -c %s "$out/$name.tar.gz") / 1048576))"
done
cd "$out"
sha256sum "${made[@]}" >SHA256SUMS
