#!/usr/bin/env bash
# What `make check`, `make handover`, `make promote` and `make rollback` do.
#
#   wave.sh check REGION
#   wave.sh handover
#   wave.sh promote WAVE CORE-VERSION GATEWAY-VERSION    one of the versions is empty
#   wave.sh rollback
#
# Variables: MINUTES (how long earlier waves must stay healthy), PROBE (a command that must succeed, too,
# for each region, whose name is in $REGION), PROMETHEUS (the address of each region's, with $REGION for its name),
# HELM, KUBECTL, NAMESPACE.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

HELM=${HELM:-helm} KUBECTL=${KUBECTL:-kubectl} CURL=${CURL:-curl} NAMESPACE=${NAMESPACE:-zen-system}
chart=../../charts/zen-fabric
mark='Promote wave'

die() {
    printf '%s\n' "$*" >&2
    exit 1
}

field() { # region name: a value under `global`
    sed -n "s/^  $2: *//p" "$1.yaml"
}

regions() { # those whose wave compares so: -lt 2
    local file region
    for file in *.yaml; do
        region=${file%.yaml}
        [[ -n $(field "$region" wave) ]] || continue
        if test "$(field "$region" wave)" "$1" "$2"; then echo "$region"; fi
    done
}

tag() { # region role
    sed -n "s/.*{ tag: \"\(.*\)\" } # $2\$/\1/p" "$1.yaml"
}

# Runs `zen-fabric check` in the region's cluster, in the Pod that `helm test` has. It needs no release of
# Helm, so it works with Argo CD and Flux, too. A healthy fleet of another version proves nothing.
check() { # region
    local kubectl phase='' tries=0 role runs
    kubectl=("$KUBECTL" --context "$(field "$1" context)" --namespace "$NAMESPACE")
    for role in core gateway; do
        runs=$("${kubectl[@]}" get deployments,statefulsets --selector "app.kubernetes.io/name=zen-fabric,app.kubernetes.io/component=$role" \
            --output 'jsonpath={.items[0].spec.template.spec.containers[0].image}')
        if [[ $runs != *:$(tag "$1" "$role") ]]; then
            echo "$1: the $role is ${runs:-missing} and $1.yaml wants $(tag "$1" "$role"): push the commit, or run make apply R=$1" >&2
            return 1
        fi
    done
    "${kubectl[@]}" delete pod zen-fabric-check --ignore-not-found >/dev/null
    "$HELM" template zen-fabric "$chart" --namespace "$NAMESPACE" \
        --values "fleet.yaml,$1.yaml" --show-only templates/tests/check.yaml |
        "${kubectl[@]}" apply --filename - >/dev/null
    until [[ $phase == Succeeded || $phase == Failed ]]; do
        ((++tries <= 240)) || die "$1: the Pod zen-fabric-check doesn't end: ${phase:-unknown}"
        phase=$("${kubectl[@]}" get pod zen-fabric-check --output 'jsonpath={.status.phase}')
        [[ $phase == Succeeded || $phase == Failed ]] || sleep 1
    done
    "${kubectl[@]}" logs zen-fabric-check | sed "s/^/$1: /"
    [[ $phase == Succeeded ]]
}

# Stops where the region's Prometheus says that it does worse than in the hour before.
compare() { # region wave
    local answer worse
    answer=$("$CURL" --fail --silent --show-error --max-time 30 --get --data-urlencode query@worse.promql \
        "${PROMETHEUS//'$REGION'/$1}/api/v1/query") || die "$1: Prometheus can't be asked, so wave $2 stays as it is"
    worse=$(grep -oE '"why":"[^"]*"' <<<"$answer" | cut -d '"' -f 4) || return 0
    die "$1: ${worse//$'\n'/, }, so wave $2 stays as it is"
}

promote() { # wave core gateway
    local wave=$1 role=core version=$2 minutes=${MINUTES:-} region deadline
    [[ $wave =~ ^[0-9]+$ && (-z $2 || -z $3) && -n $2$3 ]] || die "want WAVE=2 and either CORE=0.8.0 or GATEWAY=0.8.0"
    [[ -n $2 ]] || role=gateway version=$3
    [[ $version =~ ^[A-Za-z0-9_][A-Za-z0-9_.-]*$ ]] || die "'$version' is no tag of an image"
    [[ -n $(regions -eq "$wave") ]] || die "no region is in wave $wave"
    git diff --quiet HEAD -- . || die "deploy/regions has changes that aren't committed"
    if [[ $role == gateway ]]; then
        for region in $(regions -eq "$wave"); do
            grep -q "{ tag: \"$version\" } # core$" "$region.yaml" || die "$region: cores come first: make promote WAVE=$wave CORE=$version"
        done
    fi
    # The first wave is watched for an hour: it meets what no test has shown.
    [[ -n $minutes ]] || minutes=$((wave == 2 ? 60 : 15))
    if [[ -n $(regions -lt "$wave") ]]; then
        deadline=$((SECONDS + minutes * 60))
        while true; do
            for region in $(regions -lt "$wave"); do
                check "$region" || die "$region isn't healthy, so wave $wave stays as it is"
                [[ -z ${PROMETHEUS:-} ]] || compare "$region" "$wave"
                [[ -z ${PROBE:-} ]] || REGION=$region bash -c "$PROBE" || die "$region: the probe failed, so wave $wave stays as it is"
            done
            ((SECONDS < deadline)) || break
            sleep 60
        done
    fi
    for region in $(regions -eq "$wave"); do
        sed "s/{ tag: \".*\" } # $role\$/{ tag: \"$version\" } # $role/" "$region.yaml" >"$region.new"
        mv "$region.new" "$region.yaml"
        git add "$region.yaml"
    done
    git diff --cached --quiet -- . && die "wave $wave has $role $version already"
    git commit --quiet --message "$mark $wave: $role $version" -- .
    git log -1 --format='%h %s'
}

# Writes where gateways of each region are reached, and the certificate by which the others know them.
handover() {
    local region address weight ca line text
    local begin='^  # BEGIN of what `make handover`' end='^  # END of what `make handover`'
    if ! grep -q "$begin" fleet.yaml || ! grep -q "$end" fleet.yaml; then
        die 'fleet.yaml needs the lines "# BEGIN of what `make handover` writes" and "# END of what `make handover` writes" around regions.all'
    fi
    text=$'  all:\n'
    for region in $(regions -ge 0); do
        address=$(field "$region" address) weight=$(field "$region" weight)
        [[ -n $address ]] || die "$region.yaml has no address under global: where do gateways of other regions reach this one?"
        ca=$("$KUBECTL" --context "$(field "$region" context)" --namespace "$NAMESPACE" get secret zen-fabric-peer-ca \
            --output 'go-template={{index .data "tls.crt" | base64decode}}')
        [[ $ca == *'BEGIN CERTIFICATE'* ]] || die "$region: the Secret zen-fabric-peer-ca has no certificate: install the fleet there first"
        printf -v line '    %s:\n      address: "%s"\n      weight: %s\n      ca: |\n' "$region" "$address" "${weight:-100}"
        text+=$line$(sed 's/^/        /' <<<"$ca")$'\n'
    done
    { sed "/$begin/q" fleet.yaml && printf '%s' "$text" && sed -n "/$end/,\$p" fleet.yaml; } >fleet.new
    mv fleet.new fleet.yaml
    git diff --stat -- fleet.yaml
}

# The newest promotion that no later commit has reverted: gateways go back before cores.
rollback() {
    local commit reverted
    reverted=$(git log --format=%b --grep 'This reverts commit' | sed -n 's/^This reverts commit \([0-9a-f]*\).*/\1/p')
    for commit in $(git log --format=%H --grep "^$mark " -- .); do
        # A revert has the subject in quotes, which the pattern doesn't match.
        if ! grep -q "$commit" <<<"$reverted"; then
            git revert --no-edit "$commit" >/dev/null
            git log -1 --format='%h %s'
            return
        fi
    done
    die "there is no promotion to revert"
}

case ${1:-} in
check | handover | promote | rollback) "$@" ;;
*) die "want check, handover, promote or rollback" ;;
esac
