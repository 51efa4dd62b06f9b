#!/usr/bin/env bash
# Prints the licences of all that is linked into the program. MIT, BSD, ISC and others want their text in each copy.
# A text that several packages have is printed once. With $ZEN_FABRIC_BINARY, musl is left out: it comes with our build.
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."
packages=$(tools/packages.sh)
declare -A printed

echo "Zen Fabric contains the following software of others, and Rust's standard library (MIT OR Apache-2.0,"
echo "Copyright The Rust Project Contributors)."
while IFS='|' read -r name version licence repository; do
    printf '\n==== %s %s (%s) %s\n' "$name" "$version" "$licence" "$repository"
    folders=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-$version")
    folder=${folders[0]}
    if [[ ! -d $folder ]]; then
        echo "tools/notices.sh: Cargo's folder has no source of $name $version: run 'cargo fetch'" >&2
        exit 1
    fi
    # Also in subfolders, where a crate keeps the C library that it builds.
    sums=$(cd "$folder" && find . -type f -iregex '.*/\(licen[cs]e\|copying\|copyright\|notice\|unlicense\)[^/]*' \
        ! -name '*.rs' -exec sha256sum {} + | sort -k 2)
    if [[ -z $sums ]]; then
        echo "The package has no file with its licence."
        sed -n '/^authors = /,/\]$/{p;/\]$/q}' "$folder/Cargo.toml"
        continue
    fi
    while read -r sum file; do
        if [[ -n ${printed[$sum]:-} ]]; then
            printf -- '---- %s: as %s\n' "${file#./}" "${printed[$sum]}"
        else
            printed[$sum]="${file#./} of $name $version"
            printf -- '---- %s\n%s\n' "${file#./}" "$(<"$folder/$file")"
        fi
    done <<<"$sums"
done <<<"$packages"

if [[ -z ${ZEN_FABRIC_BINARY:-} ]]; then
    zig=$(tools/provide.sh zig)
    printf '\n==== musl (MIT) https://musl.libc.org\n'
    cat "${zig#zig }/ziglang/lib/libc/musl/COPYRIGHT"
fi
