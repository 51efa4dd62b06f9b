#!/usr/bin/env bash
# Builds the container image without a container engine: an OCI archive with an image for each architecture, whose one
# layer has the program, its licences, and the CA certificates of this machine.
#
#   tools/image.sh [ARCHIVE]     default: target/image/zen-fabric.tar
#   tools/image.sh --root DIR    only the files of the layer, with this machine's release binary and the libraries that
#                                it is linked with, as the Dockerfile takes them
#
# $ARCHITECTURES are x86_64 and aarch64 unless it says otherwise, and $ZEN_FABRIC_BINARY names a binary that is there
# already, whose libraries are added. Equal files give equal bytes. Prints the archive, its size, and the image's digest.
set -euo pipefail
# Another user than the builder reads the files.
umask 022

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# No user of this number exists on a usual machine, and Kubernetes can tell that it isn't root.
user=65532

die() {
    printf 'tools/image.sh: %s\n' "$*" >&2
    exit 1
}

# Puts all files but the program into the folder of a layer.
fill() { # layer
    local layer=$1 bundle
    mkdir -p "$layer"/{etc/ssl/certs,tmp,usr/local/bin}
    ln -s /zen-fabric "$layer/usr/local/bin/zen-fabric"
    for bundle in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt; do
        if [[ -f $bundle ]]; then
            install -m 644 "$bundle" "$layer/etc/ssl/certs/ca-certificates.crt"
            break
        fi
    done
    [[ -s $layer/etc/ssl/certs/ca-certificates.crt ]] || die "no CA certificates: install ca-certificates"
    install -D -m 644 -t "$layer/licenses" "$root/LICENSE" "$root/NOTICE"
    "$root/tools/notices.sh" >"$layer/licenses/THIRD-PARTY-NOTICES"
    printf 'zen:x:%s:%s::/:/zen-fabric\n' "$user" "$user" >"$layer/etc/passwd"
    printf 'hosts: files dns\n' >"$layer/etc/nsswitch.conf"
    chmod 1777 "$layer/tmp"
}

# Puts each library of a binary under the path at which the loader looks for it. A static binary has none.
add_libraries() { # binary layer
    local libraries library
    libraries=$(ldd "$1" 2>&1 || true)
    [[ $libraries != *'not found'* ]] || die "$1 needs libraries that this machine lacks: $libraries"
    for library in $(grep -oE '/[^ ]+ \(0x' <<<"$libraries" | cut -d ' ' -f 1); do
        install -D -m 755 "$(readlink -f "$library")" "$2$library"
    done
}

if [[ ${1:-} == --root ]]; then
    layer=${2:?which folder}
    binary=${ZEN_FABRIC_BINARY:-${CARGO_TARGET_DIR:-$root/target}/release/zen-fabric}
    [[ -x $binary ]] || die "there is no $binary: run 'make build' first"
    ZEN_FABRIC_BINARY=$binary fill "$layer"
    install -m 755 "$binary" "$layer/zen-fabric"
    if command -v strip >/dev/null; then strip "$layer/zen-fabric"; fi
    add_libraries "$binary" "$layer"
    exit 0
fi

archive=${1:-$root/target/image/zen-fabric.tar}
version=$(sed -n 's/^appVersion: //p' "$root/charts/zen-fabric/Chart.yaml")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
image=$work/image
mkdir -p "$image/blobs/sha256"

pack() { # folder archive
    tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -cf "$2" -C "$1" .
}

# Puts a file among the blobs and prints its descriptor, without the last brace.
blob() { # media-type file
    local digest
    digest=$(sha256sum "$2" | cut -d ' ' -f 1)
    printf '{"mediaType":"%s","digest":"sha256:%s","size":%s' "$1" "$digest" "$(stat -c %s "$2")"
    mv "$2" "$image/blobs/sha256/$digest"
}

# GitHub links a package to the repository that this label names. Without the link it refuses the token of its workflows.
repository=${GITHUB_REPOSITORY:-$(git -C "$root" remote get-url origin 2>/dev/null |
    sed -nE 's#[.]git$##; s#.*github[.]com[:/]([-._[:alnum:]]+/[-._[:alnum:]]+)$#\1#p' || true)}
source=${repository:+,\"org.opencontainers.image.source\":\"https://github.com/$repository\"}

oci=application/vnd.oci.image
manifests=
for name in ${ARCHITECTURES:-x86_64 aarch64}; do
    case $name in
    x86_64) architecture=amd64 ;;
    aarch64) architecture=arm64 ;;
    *) die "ARCHITECTURES has $name; images are made for x86_64 and aarch64" ;;
    esac
    layer=$work/$name
    "$root/tools/program.sh" "$name" "$layer"
    rm "$layer"/*.debug
    fill "$layer"
    if [[ -n ${ZEN_FABRIC_BINARY:-} ]]; then add_libraries "$ZEN_FABRIC_BINARY" "$layer"; fi
    pack "$layer" "$work/layer"
    diff=$(sha256sum "$work/layer" | cut -d ' ' -f 1)
    gzip -n "$work/layer"
    layer_blob=$(blob "$oci.layer.v1.tar+gzip" "$work/layer.gz")
    cat >"$work/config" <<JSON
{"architecture":"$architecture","os":"linux",
"config":{"User":"$user:$user","Entrypoint":["/zen-fabric"],"WorkingDir":"/",
"Env":["PATH=/usr/local/bin","MIMALLOC_ALLOW_THP=0","SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt"],
"Labels":{"org.opencontainers.image.title":"zen-fabric","org.opencontainers.image.version":"$version"$source}},
"rootfs":{"type":"layers","diff_ids":["sha256:$diff"]}}
JSON
    config_blob=$(blob "$oci.config.v1+json" "$work/config")
    printf '{"schemaVersion":2,"mediaType":"%s","config":%s},"layers":[%s}]}' \
        "$oci.manifest.v1+json" "$config_blob" "$layer_blob" >"$work/manifest"
    manifests+=${manifests:+,}$(blob "$oci.manifest.v1+json" "$work/manifest")
    manifests+=',"platform":{"architecture":"'$architecture'","os":"linux"}}'
done
printf '{"schemaVersion":2,"mediaType":"%s","manifests":[%s]}' "$oci.index.v1+json" "$manifests" >"$work/index"
index_blob=$(blob "$oci.index.v1+json" "$work/index")
names='"annotations":{"org.opencontainers.image.ref.name":"'$version'","io.containerd.image.name":"docker.io/library/zen-fabric:'$version'"}'
printf '{"schemaVersion":2,"manifests":[%s,%s}]}' "$index_blob" "$names" >"$image/index.json"
printf '{"imageLayoutVersion":"1.0.0"}' >"$image/oci-layout"

mkdir -p "$(dirname "$archive")"
pack "$image" "$archive"
printf '%s %s MiB %s\n' "$archive" "$(($(stat -c %s "$archive") / 1048576))" \
    "$(grep -oE 'sha256:[0-9a-f]+' <<<"$index_blob")"
