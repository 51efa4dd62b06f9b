#!/usr/bin/env bash
# Runs SeaweedFS as an S3 server on the loopback interface, for tests and for `make run-failover`. Needs curl.
#
#   tools/seaweedfs.sh DIR PORT…   eight free ports, of which the first is that of S3; the data lies in DIR
#
# The process becomes SeaweedFS, so its id stops it. DIR/ready appears when the bucket `zen` takes objects. The only
# user is $AWS_ACCESS_KEY_ID with $AWS_SECRET_ACCESS_KEY. It may read, write and list, but can't create buckets.
set -euo pipefail

(($# == 9)) || { echo "usage: tools/seaweedfs.sh DIR PORT… (eight ports)" >&2; exit 2; }
weed=$("$(dirname "${BASH_SOURCE[0]}")/provide.sh" --find seaweedfs | cut -d' ' -f2-)
mkdir -p "$1"
# The path of a socket has at most 107 bytes, so those below are relative.
cd "$1"
shift
rm -f ready

cat >s3.json <<JSON
{"identities": [{"name": "zen", "actions": ["Read", "Write", "List"],
  "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}]}
JSON

declare -A port
flags=() sockets=()
for part in s3 master volume filer; do
    port[$part]=$1
    flags+=("-$part.port=$1" "-$part.port.grpc=$2")
    sockets+=("/tmp/seaweedfs-$part-grpc-$2.sock")
    shift 2
done

ask() {
    curl --silent --fail --noproxy '*' --max-time 30 --output /dev/null "$@"
}

put() { # key
    ask --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --request PUT \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --data-binary "$1" "http://127.0.0.1:${port[s3]}/zen/$1"
}

takes_objects() {
    # A folder below /buckets is a bucket. This fails if it exists.
    ask --request POST "http://127.0.0.1:${port[filer]}/buckets/zen/" || true
    # The first object makes a new master create volumes. That takes some 20 s, for which the next one waits.
    put first && put second && put third
}

{
    while kill -0 $$ 2>/dev/null && ! takes_objects; do sleep 0.2; done
    ! kill -0 $$ 2>/dev/null || touch ready
    # SeaweedFS leaves these behind, however it ends.
    tail --pid=$$ --follow /dev/null
    rm -f "${sockets[@]}"
} &

# 64 volumes of 1 GiB hold the largest benchmark, with the objects that are deleted but not yet compacted.
# By default it takes no more objects when less than 1 % of the disk is free, which can be many gigabytes.
exec env -i HOME="$PWD" "$weed" server -dir=. -ip=127.0.0.1 -master.telemetry=false \
    -master.volumeSizeLimitMB=1024 -volume.max=64 -volume.minFreeSpace=256MiB \
    -volume.preStopSeconds=0 -filer.localSocket=filer.sock \
    -s3 -s3.config=s3.json -s3.localSocket=s3.sock -s3.port.iceberg=0 "${flags[@]}"
