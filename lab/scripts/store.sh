#!/usr/bin/env bash
# Becomes a cluster's SeaweedFS, with TLS and the account in s3.json. The file `ready` appears when its bucket takes
# objects. It runs on the router, so it outlives the cluster. Start it in a mount namespace of its own.
set -euo pipefail
cd "${WORK:?only the lab runs this}/$CLUSTER/store"

ip address replace "$STORE_IP/32" dev lo
certificate.sh tls "DNS:s3.storage.svc,DNS:$CLUSTER.s3.example.com"
weed=$(realpath "$LAB/bin/weed")
# SeaweedFS leaves sockets there.
mount -t tmpfs none /tmp
# That hides a lab below /tmp. SeaweedFS looks for free space by this folder's full path, and would find none.
mkdir -p "$PWD"
mount --no-canonicalize --bind . "$PWD"

filer() { # method path flags…
    curl --silent --fail --max-time 30 --output /dev/null --request "$1" "http://$STORE_IP:8888/buckets/$2" "${@:3}"
}

{
    until filer POST acme-webhooks/; do sleep 1; done
    # The first object makes a new master create volumes, for which the next ones wait.
    for name in first second third; do
        until filer PUT "acme-webhooks/$name" --data "$name"; do sleep 1; done
    done
    touch ready
} &

exec "$weed" server -dir=. -ip="$STORE_IP" -master.telemetry=false -master.volumeSizeLimitMB=1024 \
    -volume.max=64 -volume.minFreeSpace=256MiB \
    -s3 -s3.config=s3.json -s3.cert.file=tls.crt -s3.key.file=tls.key -s3.port.iceberg=0
