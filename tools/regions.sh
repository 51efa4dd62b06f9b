#!/usr/bin/env bash
# Starts two small regions on this machine, each with an API, a gateway, a core and a service of its own, and prints
# what to do. `make run-regions` calls it. Needs curl.
#
#   tools/regions.sh PROGRAM DIR [PORT]   the regions' data lies in DIR; ports from PORT on (default 8180) are used
set -euo pipefail

program=$(realpath "$1") dir=$2 port=${3:-8180}
regions=(eu us)
mkdir -p "$dir"
dir=$(realpath "$dir")

# Each region has ten ports: for senders, operators, its API and other regions.
first() { # region
    [[ $1 == eu ]] && echo "$port" || echo $((port + 10))
}
for region in "${regions[@]}"; do
    echo "$region: { address: \"127.0.0.1:$(($(first "$region") + 5))\", ca: $region/region/tls.crt }"
done >"$dir/regions.yaml"

pids=()
stop() {
    # They have ended already where Ctrl-C has reached them, too.
    kill "${pids[@]}" 2>/dev/null || true
    wait
}
trap stop EXIT

declare -A pid
start() { # region
    local at
    at=$(first "$1")
    rm -f "$dir/$1.json"
    "$program" dev --replicas 1 --data-dir "$dir/$1" --ready-file "$dir/$1.json" --region "$1" \
        --regions "$dir/regions.yaml" --region-port $((at + 5)) --gateway-port "$at" \
        --admin-port $((at + 1)) --api-port $((at + 2)) </dev/null >"$dir/$1.log" 2>&1 &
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
    tail -n 0 -f "$dir/$region.log" > >(announce "$region") &
    pids+=($!)
done

cat <<TEXT
Two regions run, eu and us. Both have the Ingestor payments/github, whose spec.placement prefers eu.
It forwards to the Destination billing, a service in each region. What these get is shown below.

Send an event to us, and the service in eu gets it:

  $program send --url http://127.0.0.1:$(first us)/hooks/payments/github --scheme github --secret $secret --event push

See its Observation in eu:

  kubectl --kubeconfig $dir/eu/kubeconfig --namespace payments get observations

Pause the Destination in eu, and send again: the service in us gets the event. With true, events return to eu.

  kubectl --kubeconfig $dir/eu/kubeconfig --namespace payments patch destination billing --type merge --patch '{"spec":{"enabled":false}}'

Kill eu, and send again: the next events and their Observations are in us.

  kill -9 ${pid[eu]}

Which regions take events, as us knows:

  $program region status --data-dir $dir/us

The logs are $dir/eu.log and $dir/us.log. Ctrl-C stops both regions; started again, everything is still there.
TEXT
wait "${pid[@]}" || true
