#!/usr/bin/env bash
# Makes what belongs to a version:
#
#   zen-fabric-…-linux-….tar.gz     the program for each architecture, and its debug symbols (tools/dist.sh)
#   zen-fabric-…-image.tar          the container image (tools/image.sh)
#   zen-fabric-….tgz                the chart, which names the image by its digest, and the chart of the CRDs
#   zen-fabric-….cdx.json           the packages in the program, as CycloneDX
#   CHANGES.md                      the version's part of CHANGELOG.md
#   SHA256SUMS                      the checksums of all
#
#   tools/release.sh REGISTRY [DIR]     where tools/publish.sh will push the image, such as ghcr.io/OWNER;
#                                       default: target/publish
#
# $TAG names the git tag that is released; the version must be the tag's.
set -euo pipefail
umask 022

die() {
    printf 'tools/release.sh: %s\n' "$*" >&2
    exit 1
}

registry=${1:-}
[[ $registry == */* ]] || die "name the registry that the chart takes the image from, such as REGISTRY=ghcr.io/OWNER"
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=$(sed -n 's/^appVersion: //p' charts/zen-fabric/Chart.yaml)
[[ ${TAG:-v$version} == "v$version" ]] || die "the tag is $TAG, and the charts have the version $version"
command -v jq >/dev/null || die "there is no jq: install it"
helm=$(tools/provide.sh helm)
helm=${helm#helm }
out=${2:-target/publish}
mkdir -p "$out"
rm -f "$out"/zen-fabric-*
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# What the next release will have stands under "Unreleased" until it gets its number.
changes() { # heading
    awk -v heading="## $1" '/^## / { wanted = index($0 " ", heading " ") == 1; next } wanted' CHANGELOG.md
}
changes "$version" >"$out/CHANGES.md"
if [[ ! -s $out/CHANGES.md ]]; then
    [[ -z ${TAG:-} ]] || die "CHANGELOG.md has no part for $version: give 'Unreleased' its number"
    changes Unreleased >"$out/CHANGES.md"
fi

image=$out/zen-fabric-$version-image.tar
made=$(tools/image.sh "$image")
printf '%s\n' "$made"

# The charts in the archives name the image, too.
cp -rL charts deploy "$work"
repository=${registry,,}/zen-fabric
sed -i "/^image:/,/^$/s|^  repository: .*|  repository: $repository|" \
    "$work/charts/zen-fabric/values.yaml" "$work/deploy/regions/fleet.yaml"
printf 'annotations:\n  zen.io/image: %s\n' "$repository@${made##* }" >>"$work/charts/zen-fabric/Chart.yaml"
ZEN_FABRIC_PUBLISHED=$work tools/dist.sh "$out"
"$helm" package --destination "$out" "$work/charts/zen-fabric" "$work/charts/zen-fabric-crds"

tools/packages.sh | jq --raw-input --null-input --arg version "$version" '
    [inputs | split("|") | { name: .[0], version: .[1], licence: .[2] }]
    | { bomFormat: "CycloneDX", specVersion: "1.6", version: 1,
        metadata: { component: { type: "application", name: "zen-fabric", version: $version } },
        components: map({ type: "library", name, version, purl: "pkg:cargo/\(.name)@\(.version)",
            licenses: [{ expression: .licence | gsub("/"; " OR ") }] }) }' >"$out/zen-fabric-$version.cdx.json"

cd "$out"
rm SHA256SUMS
sha256sum -- * >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" .
