#!/usr/bin/env bash
# Builds the program for one architecture of Linux: linked statically, so that it runs on every distribution.
#
#   tools/program.sh ARCHITECTURE DIR     x86_64 or aarch64; on a machine of either
#
# DIR gets `zen-fabric`, and its debug symbols beside it. $ZEN_FABRIC_BINARY names a binary that is there already.
#
# With PGO=on, the program for this machine's architecture is built twice: first to count which of its code runs under
# `loadtest --train`, then optimized by those counts. That needs `make harness`, Go, and micromamba or conda.
set -euo pipefail
umask 022

architecture=${1:?which architecture} out=$(realpath -m "${2:?which folder}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$architecture-unknown-linux-musl
built=$(realpath -m "${CARGO_TARGET_DIR:-target}")
llvm_tools=$(rustc --print target-libdir)/../bin

build() { # folder, the compiler's flags, and further ones for the last crate and the link
    CARGO_TARGET_DIR=$1 RUSTFLAGS=$2 CARGO_ZIGBUILD_ZIG_PATH=$zig/ziglang/zig \
        "$zig/bin/cargo-zigbuild" rustc --profile dist --locked --bin zen-fabric --target "$target" -- "${@:3}" >&2
}

# Sets `profile` to a file with the counts. It is kept while the program stays the same, since new counts rebuild all.
train() {
    if command -v rustup >/dev/null; then rustup component add llvm-tools >&2; fi
    # These optimizations come after the counters are placed. Without them the build is quicker, and its counts still fit.
    local quick="-C llvm-args=-inline-threshold=0 -C llvm-args=-inlinehint-threshold=0 -C no-vectorize-loops -C no-vectorize-slp"
    # Zig's linker refuses the option that adds the counting code. The link would optimize all crates once more.
    build "$built/pgo" "-C profile-generate -C linker=cc $quick" -C opt-level=0 -C debug-assertions=off
    local counting=$built/pgo/$target/dist/zen-fabric counts=$built/pgo/counts
    profile=$built/pgo/$(cksum <"$counting" | tr ' ' -).profdata
    [[ ! -e $profile ]] || return 0
    rm -rf "$counts" "$built"/pgo/*.profdata
    tools/provide.sh etcd kube-apiserver kubectl seaweedfs >&2
    LLVM_PROFILE_FILE=$counts/%p.profraw \
        "$built/harness/loadtest" --train --binary "$counting" --scratch "$built/loadtest" >&2
    "$llvm_tools/llvm-profdata" merge --output "$counts/merged" "$counts"/*.profraw
    mv "$counts/merged" "$profile"
    rm -r "$counts"
}

binary=${ZEN_FABRIC_BINARY:-}
if [[ -z $binary ]]; then
    zig=$(tools/provide.sh zig)
    zig=${zig#zig }
    # Without rustup the compiler has the target, or says that it lacks it.
    if command -v rustup >/dev/null; then rustup target add "$target" >&2; fi
    profile=
    if [[ ${PGO:-off} == on && $architecture == "$(uname -m)" ]]; then train; fi
    # Without `-pie` Zig's linker makes a program that always lies at the same addresses.
    # The last crate only reads the command line. Its counts don't fit, since `train` hasn't optimized it.
    build "$built" "-C link-arg=-pie${profile:+ -C profile-use=$profile}" -C llvm-args=-no-pgo-warn-mismatch
    binary=$built/$target/dist/zen-fabric
fi

# The compiler's own objcopy knows all architectures, and finds its library only so.
rust=$(rustc --print sysroot)
objcopy() {
    LD_LIBRARY_PATH=$rust/lib "$llvm_tools/rust-objcopy" "$@"
}
version=$(sed -n 's/^appVersion: //p' charts/zen-fabric/Chart.yaml)
symbols=$out/zen-fabric-$version-linux-$architecture.debug
mkdir -p "$out"
objcopy --only-keep-debug --compress-debug-sections=zlib "$binary" "$symbols"
objcopy --strip-all --add-gnu-debuglink="$symbols" "$binary" "$out/zen-fabric"
chmod 755 "$out/zen-fabric"
