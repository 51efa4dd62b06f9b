#!/usr/bin/env bash
# Starts SeaweedFS, three gateways that keep their journals there, and a core on this machine, and prints what to do.
# `make run-failover` calls it. Needs curl.
#
#   tools/failover.sh PROGRAM DIR [PORT]   the data lies in DIR; 30 ports from PORT on (default 8280) are used
set -euo pipefail
# Ctrl-C then reaches only this script, which stops the gateways before their store.
set -m

tools=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
program=$(realpath "$1") dir=$2 port=${3:-8280}
gateways=(0 1 2)
journal_port=$((port + 3)) ring_port=$((port + 6)) api_port=$((port + 9)) store_port=$((port + 20))
ring=127.0.0.1:$ring_port,127.0.0.1:$((ring_port + 1)),127.0.0.1:$((ring_port + 2))
mkdir -p "$(dirname "$dir")"
# It gets keys and passwords. A folder that exists may be a repository, which must not be hidden.
[[ -d $dir ]] || { mkdir "$dir" && echo '*' >"$dir/.gitignore"; }
dir=$(realpath "$dir")

random() { # file
    [[ -e $1 ]] || (umask 077 && head -c 32 /dev/urandom | base64 >"$1")
}
random "$dir/keys"
random "$dir/password"
AWS_SECRET_ACCESS_KEY=$(<"$dir/password")
export AWS_ACCESS_KEY_ID=zen AWS_SECRET_ACCESS_KEY AWS_REGION=us-east-1 NO_PROXY=127.0.0.1

declare -A pid
frozen=()
stop() {
    local name
    for name in "${gateways[@]/#/gateway-}" core api; do
        [[ $name != api ]] || kill -CONT "${frozen[@]}" 2>/dev/null || true
        # One that was destroyed has ended already.
        if kill "${pid[$name]:-}" 2>/dev/null; then wait "${pid[$name]}" || true; fi
    done
    # SeaweedFS keeps its data either way, and would take many seconds after SIGTERM.
    if kill -KILL "${pid[store]:-}" 2>/dev/null; then wait "${pid[store]}" 2>/dev/null || true; fi
}
trap stop EXIT

start() { # name role [flags]
    local name=$1
    shift
    rm -f "$dir/$name.json"
    "$program" "$@" --data-dir "$dir/$name" --ready-file "$dir/$name.json" --admin-port 0 \
        </dev/null >>"$dir/$name.log" 2>&1 &
    pid[$name]=$!
}

start_peer() { # name role [flags]
    local pki=$dir/pki/$2
    start "$@" --kubeconfig "$dir/api/kubeconfig" --peer-ca "$pki/ca.crt" --peer-cert "$pki/tls.crt" --peer-key "$pki/tls.key"
}

start_gateway() { # number
    start_peer "gateway-$1" gateway --gateway-port $((port + $1)) --journal-port $((journal_port + $1)) \
        --ring "$ring" --ring-port $((ring_port + $1)) \
        --store s3://zen/failover --store-endpoint "http://127.0.0.1:$store_port" --store-key-file "$dir/keys" \
        --store-journal "gateway-$1" --history-bytes 64MiB --receiver-networks 127.0.0.1/32 --shutdown-delay 0s
}

wait_for() { # name file
    until [[ -e $2 ]]; do
        kill -0 "${pid[$1]}" 2>/dev/null || { tail -n 20 "$dir/$1.log" >&2; exit 1; }
        sleep 0.1
    done
}

api() { # method path type body: asks the API about the namespace demo, and prints the status
    local identity=$dir/api/api/identity
    curl --silent --show-error --output /dev/null --write-out '%{http_code}' --cacert "$identity/ca.crt" \
        --header @<(echo "Authorization: Bearer $(<"$identity/token")") --header "Content-Type: application/$3" \
        --request "$1" --data "$4" "https://127.0.0.1:$api_port/apis/zen.watcher.io/v1/namespaces/demo/$2"
}

apply() { # kind name spec: creates an object, or changes the one of an earlier run
    local code object='{"apiVersion":"zen.watcher.io/v1","kind":"'$1'","metadata":{"name":"'$2'"},"spec":'$3'}'
    code=$(api POST "${1,,}s" json "$object")
    [[ $code != 409 ]] || code=$(api PATCH "${1,,}s/$2" merge-patch+json "$object")
    [[ $code == 20? ]] || { echo "the API answered $code for the $1 $2" >&2; exit 1; }
}

echo "Starting SeaweedFS, which takes some 20 seconds."
rm -f "$dir/store/ready" "$dir"/*.log
# shellcheck disable=SC2046 # one argument for each port
"$tools/seaweedfs.sh" "$dir/store" $(seq "$store_port" $((store_port + 7))) </dev/null >"$dir/store.log" 2>&1 &
pid[store]=$!

# `dev` is the API server here, and the service that prints what it gets.
start api dev --replicas 2 --fleet api --gateway-port 0 --api-port "$api_port"
"$program" certify ca --out "$dir/pki/ca" >/dev/null
"$program" certify peer --ca "$dir/pki/ca" --out "$dir/pki/gateway" --role gateway >/dev/null
"$program" certify peer --ca "$dir/pki/ca" --out "$dir/pki/core" --role core --pod-name core-0 >/dev/null
wait_for api "$dir/api.json"
# Its cores read only its own gateway, and would compete with ours for the Ingestors.
mapfile -t frozen < <(cat "$dir"/api/cores/*/ready.json | grep --only-matching '"pid": *[0-9]*' | tr -dc '0-9\n')
kill -STOP "${frozen[@]}"
service=$(grep --only-matching --max-count=1 'http://[0-9.:]*/printed-by-dev' "$dir/api.log")
apply Destination slow '{"http":{"url":"'"$service"'","rateLimit":{"rate":1}}}'
apply Ingestor orders '{"source":{"webhook":{"auth":[{"none":{}}]}},
    "output":{"keepFor":"1h","destinations":[{"name":"slow","key":"'\''all'\''","ordered":true}]}}'

wait_for store "$dir/store/ready"
journals=''
for number in "${gateways[@]}"; do
    start_gateway "$number"
    journals+=,127.0.0.1:$((journal_port + number))
done
start_peer core core --pod-name core-0 --pod-uid core-0 --peer-port 0 --gateways "${journals#,}"
for name in "${gateways[@]/#/gateway-}" core; do wait_for "$name" "$dir/$name.json"; done

instructions() {
    cat <<TEXT

Three gateways form a ring, and keep their journals in SeaweedFS. The Ingestor demo/orders forwards to a service, in
order, and only one event a second.

Watch the events arrive, in a terminal of its own:

  tail -f $dir/api.log | grep '"order"'

Build a backlog of 90 events in gateway-1:

  for n in \$(seq 90); do curl -so /dev/null -H 'Content-Type: application/json' -d "{\\"order\\":\$n}" http://127.0.0.1:$((port + 1))/hooks/demo/orders; done

Destroy that gateway with its data. After about 5 seconds, the remaining events arrive, still one a second:

  kill -9 ${pid[gateway-1]}; rm -r $dir/gateway-1

See how long each step of the takeover took:

  grep Silence $dir/gateway-*.log

See who serves its journal now, which events still wait, and that the cores and Ingestors are healthy. Leave out the directory of a gateway that is gone:

  $program status --data-dir $dir/gateway-0
  $program get events -n demo --waiting --kubeconfig $dir/api/kubeconfig --data-dir $dir/gateway-0 --data-dir $dir/gateway-2
  $program check --kubeconfig $dir/api/kubeconfig

Enter starts the gateways that are gone, and they get their journals back. Ctrl-C stops everything. The logs are in $dir.
TEXT
}

instructions
while read -r; do
    for number in "${gateways[@]}"; do
        kill -0 "${pid[gateway-$number]}" 2>/dev/null && continue
        start_gateway "$number"
        wait_for "gateway-$number" "$dir/gateway-$number.json"
    done
    instructions
done
# Without a terminal. Under job control, a frozen store would end the wait.
set +m
wait "${pid[store]}"
