#!/usr/bin/env bash
# Runs MinIO, Garage or Azurite on the loopback interface, for tests. Needs curl, and for Azurite openssl and Node.js.
#
#   tools/store-server.sh minio|garage|azurite DIR PORT PORT   two free ports, of which the first is that of the API
#
# The process becomes the server, so its id stops it. DIR/ready appears when it has the bucket or container `zen`. The
# only user is $STORE_USER with $STORE_SECRET: `GK` and 24 hex digits, and 64 hex digits, as Garage demands.
set -euo pipefail

(($# == 4)) || { echo "usage: tools/store-server.sh minio|garage|azurite DIR PORT PORT" >&2; exit 2; }
kind=$1 port=$3 other_port=$4
program=$("$(dirname "${BASH_SOURCE[0]}")/provide.sh" --find "$kind" | cut -d' ' -f2-)
mkdir -p "$2"
cd "$2"

put() {
    curl --silent --fail --noproxy '*' --max-time 30 --output /dev/null --request PUT "$@"
}

create_in_minio() {
    put --aws-sigv4 aws:amz:us-east-1:s3 --user "$STORE_USER:$STORE_SECRET" \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://127.0.0.1:$port/zen"
}

create_in_garage() {
    local node garage=("$program" --config garage.toml)
    "${garage[@]}" status >/dev/null 2>&1 &&
        node=$("${garage[@]}" node id --quiet) &&
        "${garage[@]}" layout assign --zone here --capacity 1G "${node%@*}" &&
        "${garage[@]}" layout apply --version 1 &&
        "${garage[@]}" key import --yes "$STORE_USER" "$STORE_SECRET" &&
        "${garage[@]}" bucket create zen &&
        "${garage[@]}" bucket allow --read --write zen --key "$STORE_USER"
}

# The account is `acme`, and its key is the secret read as base64. The signature is Azure's "Shared Key".
create_in_azurite() {
    local now key signature
    now=$(LC_ALL=C date -u '+%a, %d %b %Y %H:%M:%S GMT')
    key=$(base64 -d <<<"$STORE_SECRET" | od -An -v -tx1 | tr -d ' \n')
    signature=$(printf 'PUT\n\n\n\n\n\n\n\n\n\n\n\nx-ms-date:%s\nx-ms-version:2023-11-03\n/acme/acme/zen\nrestype:container' "$now" |
        openssl dgst -sha256 -mac HMAC -macopt "hexkey:$key" -binary | base64)
    put --header "x-ms-date: $now" --header 'x-ms-version: 2023-11-03' --header "authorization: SharedKey acme:$signature" \
        "http://127.0.0.1:$port/acme/zen?restype=container"
}

[[ $kind != garage ]] || cat >garage.toml <<TOML
metadata_dir = "meta"
data_dir = "data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:$other_port"
rpc_public_addr = "127.0.0.1:$other_port"
rpc_secret = "$STORE_SECRET"

[s3_api]
s3_region = "us-east-1"
api_bind_addr = "127.0.0.1:$port"
TOML

{
    while kill -0 $$ 2>/dev/null && ! "create_in_$kind"; do sleep 0.2; done
    ! kill -0 $$ 2>/dev/null || touch ready
} &

case $kind in
minio)
    exec env -i HOME="$PWD" MINIO_ROOT_USER="$STORE_USER" MINIO_ROOT_PASSWORD="$STORE_SECRET" MINIO_UPDATE=off \
        MINIO_BROWSER=off "$program" server data --address "127.0.0.1:$port"
    ;;
garage) exec env -i "$program" --config garage.toml server ;;
azurite)
    exec env -i AZURITE_ACCOUNTS="acme:$STORE_SECRET" "$(command -v node)" "$program/node_modules/.bin/azurite-blob" \
        --inMemoryPersistence --disableTelemetry --skipApiVersionCheck --silent --blobHost 127.0.0.1 --blobPort "$port"
    ;;
esac
