#!/usr/bin/env bash
# Starts two small regions on this machine, each with an API, a gateway, a core and a service of its own, and prints
# what to do. If SeaweedFS is provided, each has a store there. `make run-regions` calls it. Needs curl.
#
#   tools/regions.sh PROGRAM DIR [PORT]   the regions' data lies in DIR; 30 ports from PORT on (default 8180) are used
set -euo pipefail

tools=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
program=$(realpath "$1") dir=$2 port=${3:-8180}
regions=(eu us)
mkdir -p "$(dirname "$dir")"
# It gets keys and passwords. A folder that exists may be a repository, which must not be hidden.
[[ -d $dir ]] || { mkdir "$dir" && echo '*' >"$dir/.gitignore"; }
dir=$(realpath "$dir")

# Each region has ten ports: for senders, operators, its API and other regions.
first() { # region
    [[ $1 == eu ]] && echo "$port" || echo $((port + 10))
}
for region in "${regions[@]}"; do
    echo "$region: { address: \"127.0.0.1:$(($(first "$region") + 5))\", ca: $region/region/tls.crt }"
done >"$dir/regions.yaml"

pids=() store_pid='' store_flags=()
stop() {
    # They have ended already where Ctrl-C has reached them, too.
    kill "${pids[@]}" 2>/dev/null || true
    ((${#pids[@]} == 0)) || wait "${pids[@]}" 2>/dev/null || true
    # It goes last, and keeps its data either way.
    [[ -z $store_pid ]] || kill -KILL "$store_pid" 2>/dev/null || true
    wait 2>/dev/null
}
trap stop EXIT

start_store() {
    local file store_port=$((port + 20))
    for file in keys password; do
        [[ -e $dir/$file ]] || (umask 077 && head -c 32 /dev/urandom | base64 >"$dir/$file")
    done
    AWS_SECRET_ACCESS_KEY=$(<"$dir/password")
    export AWS_ACCESS_KEY_ID=zen AWS_SECRET_ACCESS_KEY AWS_REGION=us-east-1 NO_PROXY=127.0.0.1
    echo "Starting SeaweedFS, which takes some 20 seconds."
    rm -f "$dir/store/ready"
    # In a process group of its own, which Ctrl-C doesn't reach.
    set -m
    # shellcheck disable=SC2046 # one argument for each port
    "$tools/seaweedfs.sh" "$dir/store" $(seq "$store_port" $((store_port + 7))) </dev/null >"$dir/store.log" 2>&1 &
    store_pid=$!
    set +m
    until [[ -e $dir/store/ready ]]; do
        kill -0 "$store_pid" 2>/dev/null || { tail -n 20 "$dir/store.log" >&2; exit 1; }
        sleep 0.1
    done
    store_flags=(--store-endpoint "http://127.0.0.1:$store_port" --store-key-file "$dir/keys" --store-journal gateway-0
        --external-store eu=s3://zen/eu --external-store us=s3://zen/us)
}
if "$tools/provide.sh" --find seaweedfs >/dev/null 2>&1; then start_store; fi

declare -A pid
start() { # region
    local at
    at=$(first "$1")
    rm -f "$dir/$1.json"
    "$program" dev --replicas 1 --data-dir "$dir/$1" --ready-file "$dir/$1.json" --region "$1" \
        --cluster-name local --regions "$dir/regions.yaml" --region-port $((at + 5)) --gateway-port "$at" \
        --admin-port $((at + 1)) --api-port $((at + 2)) \
        ${store_pid:+--store "s3://zen/$1"} "${store_flags[@]}" </dev/null >"$dir/$1.log" 2>&1 &
    pid[$1]=$!
    pids+=($!)
}

api() { # region path [curl's arguments]: asks the region's API
    local region=$1 path=$2 identity=$dir/$1/api/identity
    shift 2
    curl --silent --show-error --cacert "$identity/ca.crt" --header @<(echo "Authorization: Bearer $(<"$identity/token")") \
        "https://127.0.0.1:$(($(first "$region") + 2))$path" "$@"
}

create() { # region path object: leaves an object that is there already as it is
    local code
    code=$(api "$1" "$2" --output /dev/null --write-out '%{http_code}' --header 'Content-Type: application/json' --data "$3")
    [[ $code == 201 || $code == 409 ]] || { echo "$1: $2 answered $code" >&2; exit 1; }
}

apply() { # region resource name object: creates an object in payments, or updates that of an earlier start
    local path=/apis/zen.watcher.io/v1/namespaces/payments/$2
    create "$1" "$path" "$4"
    api "$1" "$path/$3" --fail --output /dev/null --request PATCH --header 'Content-Type: application/merge-patch+json' --data "$4"
}

announce() { # region: reads its log, and prints a line for each request that its service gets
    local line
    while read -r line; do
        if [[ $line == *'webhook-id: '* ]]; then echo "The service in $1 got the event ${line##* }."; fi
    done
}

for region in "${regions[@]}"; do start "$region"; done
for region in "${regions[@]}"; do
    until [[ -e $dir/$region.json ]]; do
        kill -0 "${pid[$region]}" 2>/dev/null || { tail -n 20 "$dir/$region.log" >&2; exit 1; }
        sleep 0.1
    done
done

# The same manifests in every region, and the same secret, since one sender signs for all.
[[ -e $dir/secret ]] || (umask 077 && od -An -N20 -tx1 /dev/urandom | tr -d ' \n' >"$dir/secret")
secret=$(<"$dir/secret")
ingestor='{"apiVersion":"zen.watcher.io/v1","kind":"Ingestor","metadata":{"name":"github"},"spec":{
    "placement":{"regions":["eu","us"],"failover":{"destination":"billing","after":"10s","returnAfter":"10s"}},
    "output":{"destinations":[{"name":"billing"}]},
    "source":{"webhook":{"auth":[{"github":{"secretRef":{"name":"github-webhook"}}}]}},
    "normalize":{"category":{"value":"operations"},"severity":{"value":"info"},
        "eventType":{"expression":"'\''github_'\'' + headers['\''x-github-event'\'']"}}}}'
for region in "${regions[@]}"; do
    create "$region" /api/v1/namespaces '{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"payments"}}'
    create "$region" /api/v1/namespaces/payments/secrets \
        '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"github-webhook"},"stringData":{"secret":"'"$secret"'"}}'
    # Each `dev` has a service that prints its requests, on another port at each start.
    service=$(grep -o -m 1 'http://[0-9.:]*/printed-by-dev' "$dir/$region.log") ||
        { echo "$region: its log names no service, as when the sample was deleted: remove $dir" >&2; exit 1; }
    apply "$region" destinations billing \
        '{"apiVersion":"zen.watcher.io/v1","kind":"Destination","metadata":{"name":"billing"},"spec":{"http":{"url":"'"$service"'"}}}'
    apply "$region" ingestors github "$ingestor"
    apply "$region" destinations slow \
        '{"apiVersion":"zen.watcher.io/v1","kind":"Destination","metadata":{"name":"slow"},"spec":{"http":{"url":"'"$service"'","rateLimit":{"rate":1}}}}'
    apply "$region" ingestors orders '{"apiVersion":"zen.watcher.io/v1","kind":"Ingestor","metadata":{"name":"orders"},"spec":{
        "placement":{"regions":["eu","us"]},"source":{"webhook":{"auth":[{"none":{}}]}},"output":{"destinations":[{"name":"slow"}]}}}'
    tail -n 0 -f "$dir/$region.log" > >(announce "$region") &
    pids+=($!)
done

loss() {
    if [[ -z $store_pid ]]; then
        printf 'Kill eu, and send again: the next events and their Observations are in us.\n\n  kill -9 %s\n\n' "${pid[eu]}"
        echo "The regions have no store, since SeaweedFS can't be had. So what waits in eu stays there."
        return
    fi
    cat <<TEXT
Build a backlog in eu. The Ingestor payments/orders forwards only one event a second:

  for n in \$(seq 90); do curl -so /dev/null -H 'Content-Type: application/json' -d "{\\"order\\":\$n}" http://127.0.0.1:$(first eu)/hooks/payments/orders; done

Destroy eu with its journals' disk, and send again: the next events and their Observations are in us.

  kill -9 ${pid[eu]}; rm -r $dir/eu/{journal,store}

Recover its backlog from the bucket. The service in us gets the remaining events:

  $program recover eu --data-dir $dir/us
TEXT
}

cat <<TEXT
Two regions run, eu and us. Both have the Ingestor payments/github, whose spec.placement prefers eu.
It forwards to the Destination billing, a service in each region. What these get is shown below.

Send an event to us, and the service in eu gets it:

  $program send --url http://127.0.0.1:$(first us)/hooks/payments/github --scheme github --secret $secret --event push

See its Observation in eu:

  kubectl --kubeconfig $dir/eu/kubeconfig --namespace payments get observations

Pause the Destination in eu, and send again: the service in us gets the event. With true, events return to eu.

  kubectl --kubeconfig $dir/eu/kubeconfig --namespace payments patch destination billing --type merge --patch '{"spec":{"enabled":false}}'

$(loss)

Which regions take events, as us knows:

  $program region status --data-dir $dir/us

The logs are $dir/eu.log and $dir/us.log. Ctrl-C stops both regions; started again, everything is still there.
TEXT
wait "${pid[@]}" || true
