#!/usr/bin/env bash
# Makes the Git repository in which a user follows deploy/regions/README.md, and fills in the values.
set -euo pipefail
cd "${WORK:?only the lab runs this}"

mkdir -p fleet/{charts,deploy}
cp -rL charts/zen-fabric fleet/charts/
cp -r "$REPOSITORY/deploy/regions" fleet/deploy/
git init --quiet --initial-branch=main fleet
cd fleet/deploy/regions
cp "$WORK"/tls.{crt,key} .

# Both use the S3 server of eu, which outlives that cluster.
sed -i fleet.yaml \
    -e 's|https://s3.example.com|https://eu.s3.example.com:8333|' \
    -e '/^gateway:/a\  trustedCa: { configMapName: company-ca, key: ca.crt }' \
    -e '/^networkPolicy:/a\  storeEgress: [{ to: [{ ipBlock: { cidr: 10.0.0.20/32 } }], ports: [{ protocol: TCP, port: 8333 }] }]'

for role in core gateway; do
    sed -n "/^$role:/,/^[a-z]/{/^  /p}" "$WORK/one-node.yaml" >"$WORK/one-node-$role.yaml"
done
for region in eu us; do
    cp "$WORK/$region/kubeconfig" "$region.kubeconfig"
    sed -i "$region.yaml" \
        -e 's|10.0.0.0/24|198.18.0.1/32, 198.18.1.1/32|' \
        -e "/^core:/r $WORK/one-node-core.yaml" -e "/^gateway:/r $WORK/one-node-gateway.yaml"
done

git config user.name lab
git config user.email lab@example.com
git add --all
git commit --quiet --message 'Fill in the values'
