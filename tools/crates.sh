#!/usr/bin/env bash
# Keeps compiled registry crates in the user's cache, so that another checkout needn't compile them.
#
#   tools/crates.sh take   into target/, if nothing was built there yet
#   tools/crates.sh keep   from target/, if the cache has none for these versions
#
# Everything is keyed by what decides how a crate is compiled: Cargo.lock, the compiler, the profiles
# and features of the manifests. Only a whole set is ever copied: crates of two builds can't be mixed,
# because the compiler compares what they were linked with. A set that nobody has taken for 30 days goes.
# Crates of this workspace stay out. Whatever fails here only costs time, so it never stops a build.
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/zen-fabric/crates
built=${CARGO_TARGET_DIR:-$root/target}/debug
# Marks a target folder that began empty or with a whole set: only such a one is worth keeping.
mark=$built/.crates

key() {
    {
        cat "$root/Cargo.lock" "$root/Cargo.toml" "$root"/*/Cargo.toml "$root"/support/*/Cargo.toml "$root"/crates/*/*/Cargo.toml
        rustc -vV
        printf '%s\n' "${RUSTFLAGS:-}" "${CARGO_BUILD_TARGET:-}"
    } | cksum | tr ' ' -
}

# The names in a folder of the build that belong to registry crates: what ends in the hash of a unit
# that isn't of this workspace.
units() { # folder
    local own='^(zen-fabric|chaos|harness|lab-|loadtest)'
    find "$built/.fingerprint" -mindepth 1 -maxdepth 1 -printf '%f\n' | grep -vE "$own" |
        sed 's/.*-//' >"$work/hashes"
    find "$1" -mindepth 1 -maxdepth 1 -printf '%f\n' | grep -vE "$own" | grep -Ff "$work/hashes"
}

take() {
    [[ ! -e $built ]] || return 0
    mkdir -p "$built"
    # Backup programs look for this. Cargo writes it only into a folder that it makes itself.
    printf 'Signature: 8a477f597d28d172789f06886806bc55\n' >"$built/../CACHEDIR.TAG"
    local set
    set=$cache/$(key)
    if [[ -d $set ]]; then
        echo "Taking compiled crates from $set"
        touch "$set"
        cp -a --reflink=auto "$set/." "$built/" || rm -rf "$built"
        mkdir -p "$built"
    fi
    key >"$mark"
}

keep() {
    local set
    set=$cache/$(key)
    [[ ! -d $set && -f $mark && $(<"$mark") == "$(key)" ]] || return 0
    mkdir -p "$cache"
    find "$cache" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} +
    # Under a name of its own first: half a set must never be found under the real one.
    work=$(mktemp -d "$cache/.new.XXXXXX") || return 0
    trap 'rm -rf "$work"' EXIT
    local part
    for part in .fingerprint build deps; do
        mkdir -p "$work/set/$part"
        # A folder without any of them is no failure.
        units "$built/$part" >"$work/names" || true
        tar cf - -C "$built/$part" -T "$work/names" | tar xf - -C "$work/set/$part" || return 0
    done
    mv -T "$work/set" "$set" 2>/dev/null && echo "Kept compiled crates in $set"
}

case ${1:-} in
take) take ;;
keep) keep ;;
*)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0" >&2
    exit 2
    ;;
esac
exit 0
