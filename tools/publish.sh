#!/usr/bin/env bash
# Pushes what `make release` has made, to the same REGISTRY: the image as REGISTRY/zen-fabric, and the charts below
# REGISTRY/charts. Log in first, with `docker login` or `skopeo login` and `helm registry login`.
#
#   tools/publish.sh REGISTRY
#
# With $TAG it also puts all files into that tag's release on GitHub, which it makes if there is none.
set -euo pipefail

registry=${1:?which registry}
registry=${registry,,}
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=$(sed -n 's/^appVersion: //p' charts/zen-fabric/Chart.yaml)
helm=$(tools/provide.sh helm)
cd target/publish
sha256sum --quiet --check SHA256SUMS
skopeo copy --all --preserve-digests \
    "oci-archive:zen-fabric-$version-image.tar" "docker://$registry/zen-fabric:$version"
for chart in zen-fabric-crds zen-fabric; do
    "${helm#helm }" push "$chart-$version.tgz" "oci://$registry/charts"
done
[[ -n ${TAG:-} ]] || exit 0
# A tag that was made on GitHub's page has its release already, and so has one whose workflow runs again.
if gh release view "$TAG" >/dev/null 2>&1; then
    gh release upload "$TAG" --clobber -- *
else
    gh release create "$TAG" --verify-tag --notes-file CHANGES.md -- *
fi
