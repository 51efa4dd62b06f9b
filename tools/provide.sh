#!/usr/bin/env bash
# Provides what tests take from other projects: the programs of a Kubernetes API server, and test data.
#
#   tools/provide.sh                   etcd, kube-apiserver and kubectl
#   tools/provide.sh NAME…             only those named: programs, kube-controller-manager, kube-scheduler,
#                                      kubelet, kube-proxy, kube-router, coredns, traefik and prometheus (the lab's
#                                      cluster), helm (version 3), helm4, promql (which judges alerts with
#                                      Prometheus' engine), oasdiff and buf (which find breaking changes in
#                                      contracts/ and proto/), actionlint (which checks .github/workflows/), zig
#                                      (which makes programs for other machines), gitea (at which tests register
#                                      hooks), seaweedfs, minio and garage (S3 servers), azurite (an emulator of Azure
#                                      Storage), openapi-client (which generates clients),
#                                      oauth2-proxy and oidc-provider (the login in front of a hosted console),
#                                      mdbook and mermaid (which make the site of the manual),
#                                      kafka (a folder of jars), nats-server, argo-events and bento (the peers of
#                                      `make load`), or the data cel-spec, go-playground, octokit, page, bolt (Slack's framework)
#                                      and receivers (libraries with which services read webhooks)
#   tools/provide.sh --find NAME…      makes nothing, and fails where one is missing
#
# Prints one line for each: its name and path. On failure it says what to install.
#
# A program is taken from $KUBEBUILDER_ASSETS if it is there. Everything else lies in the user's cache,
# in a folder named by the versions that are pinned in tools/pins: checkouts that pin the same
# share it, and others don't disturb them. What is missing there is built or fetched, with Go, npm, pip, Maven or micromamba.
# Several at once make it once.
#
# Kubernetes, Helm and actionlint are conda-forge's binaries. Where those can't be had, or with ZEN_TOOLS=source, they
# are built in the versions of their go.mod, which may be newer.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/pins" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/zen-fabric
programs=(etcd kube-apiserver kubectl)

say() {
    printf 'tools/provide.sh: %s\n' "$*" >&2
}

die() {
    say "$*"
    exit 1
}

# Sets, for a name, the folder in tools/pins that pins it (`pin`), how it is made (`how`), the package that has
# it (`package`), and what of that package is wanted (`part`).
look_up() { # name
    part='' packages=packages.txt
    case $1 in
    etcd) pin=etcd how=build package=go.etcd.io/etcd/server/v3 ;;
    kube-apiserver) pin=kubernetes how=build package=k8s.io/kubernetes/cmd/kube-apiserver ;;
    kube-controller-manager | kube-scheduler | kubectl) pin=kubernetes how=build package=k8s.io/kubernetes/cmd/$1 ;;
    kubelet | kube-proxy) pin=kubernetes how=build_for_node package=k8s.io/kubernetes/cmd/$1 ;;
    kube-router) pin=kube-router how=build_own package=github.com/cloudnativelabs/kube-router/v2/cmd/kube-router ;;
    helm) pin=helm how=build_helm package=helm.sh/helm/v3/cmd/helm ;;
    helm4) pin=helm how=build_helm package=helm.sh/helm/v4/cmd/helm ;;
    promql) pin=promql how=build_own package=. ;;
    oasdiff) pin=oasdiff how=build_own package=github.com/oasdiff/oasdiff ;;
    actionlint) pin=actionlint how=build_own package=github.com/rhysd/actionlint/cmd/actionlint ;;
    nats-server) pin=nats-server how=build_own package=github.com/nats-io/nats-server/v2 ;;
    argo-events | bento) pin=$1 how=build_own package=. ;;
    kafka) pin=kafka how=install_maven ;;
    gitea) pin=gitea how=install_conda part=gitea ;;
    mdbook) pin=mdbook how=install_conda part=mdbook ;;
    seaweedfs) pin=seaweedfs how=install_conda part=weed ;;
    coredns | garage | minio | oauth2-proxy | prometheus | traefik) pin=$1 how=install_conda part=$1 ;;
    zig) pin=zig how=install_pip ;;
    # `page` drives the page in a browser, judges its accessibility, and formats and checks its scripts.
    azurite | bolt | buf | mermaid | oidc-provider | openapi-client | page | receivers) pin=$1 how=install_npm ;;
    # The conformance tests of CEL, by the authors of its specification (Apache-2.0).
    cel-spec) pin=data how=fetch_module package=cel.dev/expr part=tests/simple/testdata ;;
    # Recorded webhooks, by Dean Karn and the contributors of go-playground/webhooks (MIT).
    go-playground) pin=data how=fetch_module package=github.com/go-playground/webhooks/v6 part=testdata ;;
    # GitHub's example payloads, by Gregor Martynus and the contributors of octokit/webhooks (MIT).
    octokit) pin=octokit how=fetch_npm package=@octokit/webhooks-examples part=api.github.com/index.json ;;
    *) die "knows ${programs[*]} kube-controller-manager kube-scheduler kubelet kube-proxy kube-router coredns traefik prometheus helm helm4 promql oasdiff actionlint kafka nats-server argo-events bento gitea seaweedfs minio garage azurite oauth2-proxy oidc-provider mdbook mermaid zig buf openapi-client cel-spec go-playground octokit page receivers bolt, not '$1'" ;;
    esac
}

# Switches from the source that `look_up` has found to conda-forge's binaries: the file that pins them (`packages`), and
# the programs that are taken together (`part`). Fails if there are none. conda-forge's etcd (3.4.16) can't report the
# progress of a watch as Kubernetes needs it, and its Prometheus (2.34) is a major version behind, which only the lab accepts.
look_up_binary() { # name
    [[ ${ZEN_TOOLS:-} != source ]] || return 1
    case $1 in
    kube-router) return 1 ;;
    # All or none, so that a cluster never mixes two versions.
    kube*) part="kube-apiserver kube-controller-manager kube-scheduler kubectl kubelet kube-proxy" ;;
    helm | actionlint) part=$1 ;;
    helm4) part=helm packages=packages4.txt ;;
    *) return 1 ;;
    esac
    how=install_conda
}

# What the folder in the cache is named by. Programs also depend on the machine and on how they are built.
folder_of() { # pin how
    local sum
    sum=$(
        case $2 in
        build_own) cat "$root/$1"/{go.mod,go.sum,*.go} && uname -sm && declare -f build ;;
        build*) cat "$root/$1/go.mod" "$root/$1/go.sum" && uname -sm && declare -f "$2" ;;
        fetch_module) cat "$root/$1/go.mod" "$root/$1/go.sum" ;;
        *_npm) cat "$root/$1/package.json" "$root/$1/package-lock.json" ;;
        *_maven) cat "$root/$1/pom.xml" ;;
        *_pip) cat "$root/$1/requirements.txt" && uname -sm ;;
        *_conda) cat "$root/$1/$packages" && uname -sm ;;
        esac | cksum
    )
    printf '%s/%s-%s' "$cache" "$1" "${sum// /-}"
}

# The next ones make what `look_up` has found, as file or folder `target`. Their steps are joined by &&,
# because `set -e` doesn't hold where a failure is answered with `||`.
build() { # name target
    # Kubernetes learns its own version from the linker; clients read it from /version. The linker also
    # strips what debuggers read, so the compiler needn't make it, which saves a sixth of the time.
    local version minor ldflags="-s -w" component=k8s.io/component-base/version
    if [[ $pin == kubernetes ]]; then
        version=$(sed -n 's|^require k8s.io/kubernetes \(v[0-9.]*\).*|\1|p' "$root/kubernetes/go.mod")
        [[ -n $version ]] || die "tools/pins/kubernetes/go.mod names no version of k8s.io/kubernetes"
        minor=${version#v1.}
        ldflags+=" -X $component.gitVersion=$version -X $component.gitMajor=1"
        ldflags+=" -X $component.gitMinor=${minor%%.*} -X $component.gitTreeState=clean"
    fi
    cd "$root/$pin" &&
        CGO_ENABLED=0 GOFLAGS=-mod=readonly GOWORK=off \
            go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags "$ldflags" -o "$2" "$package"
}

# A node's programs need modules that the others don't, whose sums go.sum lacks. Go adds them to a copy when its
# checksum database confirms them: to add them here would build all programs anew everywhere.
build_for_node() { # name target
    local copy=${2%/*}/source
    mkdir "$copy" &&
        cp -R "$root/kubernetes" "$copy/" &&
        (cd "$copy/kubernetes" && GOFLAGS=-mod=mod GOWORK=off go list -deps "$package" >/dev/null) &&
        root=$copy build "$@"
}

# Helm learns from the linker which Kubernetes it renders for when it has no cluster to ask; without
# that it is 1.20, which the charts refuse.
build_helm() { # name target
    local minor ldflags="-s -w" variable
    cd "$root/$pin" || return
    minor=$(sed -n 's|^\tk8s.io/client-go v0\.\([0-9]*\).*|\1|p' go.mod)
    [[ -n $minor ]] || die "tools/pins/helm/go.mod names no version of k8s.io/client-go"
    for variable in v3/pkg/chartutil v3/pkg/lint/rules v4/pkg/chart/common v4/pkg/chart/v2/lint/rules; do
        ldflags+=" -X helm.sh/helm/$variable.k8sVersionMajor=1 -X helm.sh/helm/$variable.k8sVersionMinor=$minor"
    done
    CGO_ENABLED=0 GOFLAGS=-mod=readonly GOWORK=off \
        go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags "$ldflags" -o "$2" "$package"
}

# A program whose code lies beside its go.mod, or that one names.
build_own() { # name target
    build "$@"
}

# Go keeps its modules without write permission, and a folder without it can't be removed.
fetch_module() { # name target
    local source
    export GOFLAGS=-mod=readonly GOWORK=off
    cd "$root/$pin" &&
        go mod download "$package" &&
        source=$(go list -m -f '{{.Dir}}' "$package") &&
        cp -R "$source/$part" "$2" &&
        chmod -R u+w "$2" &&
        cp "$source/LICENSE" "$2/"
}

fetch_npm() { # name target
    local work=${2%/*}/npm
    mkdir "$work" "$2" &&
        cp "$root/$pin/package.json" "$root/$pin/package-lock.json" "$work/" &&
        cd "$work" &&
        npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null &&
        cp "node_modules/$package/$part" "node_modules/$package/README.md" "$2/"
}

# A folder with a program of npm's, which lies in node_modules/.bin, and all that it needs.
install_npm() { # name target
    mkdir "$2" &&
        cp "$root/$pin/package.json" "$root/$pin/package-lock.json" "$2/" &&
        cd "$2" &&
        npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
}

install_pip() { # name target
    python3 -m pip install --quiet --disable-pip-version-check --root-user-action=ignore --no-deps --only-binary=:all: \
        --require-hashes --requirement "$root/$pin/requirements.txt" --target "$2"
}

# A folder with the jars that a pom.xml depends on.
install_maven() { # name target
    mvn --quiet --batch-mode --strict-checksums --file "$root/$pin/pom.xml" -DoutputDirectory="$2" \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies >&2
}

# A folder with programs from conda-forge that need no file beside them. Gitea uses the machine's git.
install_conda() { # name target
    local prefix=${2%/*}/conda program
    "$client" create --quiet --yes --no-deps --override-channels --channel conda-forge \
        --prefix "$prefix" --file "$root/$pin/$packages" >&2 && mkdir "$2" || return
    for program in $part; do
        mv "$prefix/bin/$program" "$2/" || return
    done
}

# Makes a name's file or folder in one that is removed whatever happens, and moves it when it is whole:
# nothing half-made is ever found under the real name.
make() { # name folder
    local client=go work made=$1
    case $how in *_npm) client=npm ;; *_pip) client=python3 ;; *_maven) client=mvn ;; esac
    [[ $how != *_conda ]] || client=$(command -v micromamba || echo conda) made=bin
    command -v "$client" >/dev/null || die "$1 is missing. $(advice)"
    mkdir -p "$2"
    (
        # Where there is no flock, two at once only cost time.
        if command -v flock >/dev/null && ! flock -n 9; then
            say "waiting for another run, which makes $1 or something beside it"
            flock 9
        fi
        [[ ! -e $2/$made ]] || exit 0
        if [[ $how == build* ]]; then say "building $1 (once; minutes)"; else say "fetching $1 (once)"; fi
        work=$(mktemp -d "$2/.new.XXXXXX") || exit
        trap 'rm -rf "$work"' EXIT
        ("$how" "$1" "$work/$1") || die "$1 could not be had (above). $(advice)"
        [[ -e $2/$made ]] || mv "$work/$1" "$2/$made"
    ) 9>"$2/.lock"
}

# How to get `name`, which `look_up` has found.
advice() {
    case $how in
    build_helm | build_for_node | build_own) echo "'make tools' builds it with Go 1.26 or later, from a Go module proxy." ;;
    build) echo "'make tools' builds it with Go 1.26 or later, from a Go module proxy; or set KUBEBUILDER_ASSETS to a folder with ${programs[*]}. The tests that need no API server run with 'make test'." ;;
    fetch_module) echo "'make data' fetches it with Go 1.26 or later, from a Go module proxy." ;;
    *_npm) echo "'tools/provide.sh $name' fetches it with npm." ;;
    *_maven) echo "'tools/provide.sh $name' fetches it with Maven, and it runs on Java 17 or later." ;;
    *_pip) echo "'tools/provide.sh $pin' fetches it with Python 3 and pip." ;;
    *_conda) echo "'tools/provide.sh $name' fetches it from conda-forge with micromamba or conda: install one of them." ;;
    esac
}

# Prints where the cache has what was looked up; fails if it doesn't have it.
find_cached() { # name
    local path=$1
    [[ $how != *_conda ]] || path=bin/${1/helm4/helm}
    [[ $1 != seaweedfs ]] || path=bin/weed
    path=$(folder_of "$pin" "$how")/$path
    [[ -e $path ]] && echo "$path"
}

# Prints where a name is; fails if it is nowhere.
find_it() { # name
    if [[ $how == build* && -n ${KUBEBUILDER_ASSETS:-} && -x $KUBEBUILDER_ASSETS/$1 ]]; then
        echo "$KUBEBUILDER_ASSETS/$1"
    else
        (look_up_binary "$1" && find_cached "$1") || find_cached "$1"
    fi
}

fetch_binary() ( # name
    command -v micromamba conda >/dev/null && look_up_binary "$1" && make "$1" "$(folder_of "$pin" "$how")"
)

mode='make'
if [[ ${1:-} == --find ]]; then mode="find" && shift; fi
[[ $# -gt 0 ]] || set -- "${programs[@]}"
for name in "$@"; do
    look_up "$name"
done
for name in "$@"; do
    look_up "$name"
    find_it "$name" >/dev/null && continue
    [[ $mode == make ]] || die "$name is missing. $(advice)"
    fetch_binary "$name" || make "$name" "$(folder_of "$pin" "$how")"
done
# Only now, because the binaries that came with a later name take the place of an earlier one's build.
for name in "$@"; do
    look_up "$name"
    path=$(find_it "$name")
    printf '%s %s\n' "$name" "$path"
done
