#!/usr/bin/env bash
# A real node for the lab: containerd and a kubelet. `lab --containerd` starts it in the lab's namespaces,
# with which it ends.
#
#   lab/node.sh DIR KUBECONFIG KUBELET NAME=ARCHIVE…   the images of Zen Fabric, each with a tag or a whole reference
#   lab/node.sh --clean DIR    removes the node's control groups when its input and then the node have ended
#
# Nothing of this machine changes: mounts of its own cover the folders that a node writes to, and the kernel's
# settings that a kubelet wants to be different. Nothing is pulled.
set -euo pipefail

plugins=${CNI_PATH:-/usr/lib/cni}
socket=/run/containerd.sock

die() {
    printf 'lab/node.sh: %s\n' "$*" >&2
    exit 1
}

# The control groups of version 2, as this process sees them. Without controllers they only tell which processes
# a container has: nothing is limited, and the groups that this machine has already stay as they are.
mount_groups() {
    # The kernel refuses to mount them over themselves.
    mount -t tmpfs none /sys/fs/cgroup
    mount -t cgroup2 none /sys/fs/cgroup
}

if [[ -z ${ZEN_LAB_STEP:-} ]]; then
    ZEN_LAB_STEP=mounts exec unshare --mount -- "$0" "$@"
fi
if [[ $ZEN_LAB_STEP == mounts ]]; then
    mount_groups
    clean=
    if [[ $1 == --clean ]]; then clean=yes && shift; fi
    group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/zen-lab-$(cksum <<<"$1" | cut -d ' ' -f 1)
    if [[ -n $clean ]]; then
        cat >/dev/null
        # The kernel ends the node's processes a moment after the lab.
        for _ in {1..100}; do
            [[ -d $group ]] || exit 0
            if grep -q 'populated 0' "$group/cgroup.events"; then
                find "$group" -depth -type d -exec rmdir {} +
                exit
            fi
            sleep 0.1
        done
        die "$group is still in use"
    fi
    # All that the node starts lies below this group, which it sees as the topmost one.
    mkdir -p "$group"
    echo $$ >"$group/cgroup.procs"
    ZEN_LAB_STEP=node exec unshare --cgroup -- "$0" "$@"
fi

for program in containerd ctr runc; do
    command -v "$program" >/dev/null || die "$program is missing: install containerd and runc"
done
for plugin in ptp host-local loopback; do
    [[ -x $plugins/$plugin ]] || die "$plugins/$plugin is missing: install containernetworking-plugins, or set CNI_PATH"
done

dir=$1 kubeconfig=$2 kubelet=$3
shift 3
umask 022
mkdir -p "$dir"/{containerd,kubelet,logs,cni,plugins,settings}

mount_groups
for folder in /run /var/lib /var/log; do
    mount -t tmpfs none "$folder"
done
mkdir /var/lib/kubelet /var/log/pods
mount --bind "$dir/kubelet" /var/lib/kubelet
mount --bind "$dir/logs" /var/log/pods
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    name=${setting%=*}
    echo "${setting#*=}" >"$dir/settings/${name//\//.}"
    mount --bind "$dir/settings/${name//\//.}" "/proc/sys/$name"
done

# What keeps a Pod's namespaces, and a shell for trials: programs of this machine with their libraries.
shell() { # archive
    local work program library digest
    work=$(mktemp -d)
    for program in sh sleep seq cat date; do
        program=$(command -v "$program")
        for library in "$program" $(ldd "$program" | grep -oE '/[^ ]+ \(0x' | cut -d ' ' -f 1); do
            install -D -m 755 "$(readlink -f "$library")" "$work/root$library"
        done
    done
    tar -cf "$work/layer.tar" -C "$work/root" .
    digest=$(sha256sum "$work/layer.tar" | cut -d ' ' -f 1)
    printf '{"architecture":"%s","os":"linux","config":{"Env":["PATH=/usr/bin:/bin"],"Cmd":["sleep","infinity"]},
        "rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' "$(go env GOARCH)" "$digest" >"$work/config.json"
    echo '[{"Config":"config.json","RepoTags":["docker.io/library/shell:1"],"Layers":["layer.tar"]}]' >"$work/manifest.json"
    tar -cf "$1" -C "$work" manifest.json config.json layer.tar
    rm -r "$work"
}

cat >"$dir/containerd.toml" <<TOML
version = 2
root = "$dir/containerd"
state = "/run/containerd"
[grpc]
address = "$socket"
[plugins."io.containerd.internal.v1.opt"]
path = "$dir/plugins"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/shell:1"
disable_cgroup = true # there are no controllers
restrict_oom_score_adj = true # as where root isn't allowed everything
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$plugins"
conf_dir = "$dir/cni"
TOML
cat >"$dir/cni/lab.conflist" <<JSON
{"cniVersion": "0.4.0", "name": "lab", "plugins": [{"type": "ptp", "ipam": {
  "type": "host-local", "dataDir": "/run/ipam", "subnet": "10.245.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
cat >"$dir/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow } # nobody but the lab reaches it
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
failSwapOn: false
containerRuntimeEndpoint: unix://$socket
volumePluginDir: $dir/plugins
clusterDNS: [10.0.0.10]
clusterDomain: cluster.local
resolvConf: ""
makeIPTablesUtilChains: false
evictionHard: { nodefs.available: 0%, imagefs.available: 0% } # the disk is this machine's
imageGCHighThresholdPercent: 100 # no image could be had again
containerLogMaxSize: ${ZEN_LAB_LOG_SIZE:-10Mi}
containerLogMaxFiles: 2
containerLogMonitorInterval: 3s
YAML

containerd --config "$dir/containerd.toml" >"$dir/containerd.log" 2>&1 &
for _ in {1..100}; do
    if ctr --address "$socket" version >/dev/null 2>&1; then break; fi
    sleep 0.1
done
images() {
    ctr --address "$socket" --namespace k8s.io images "$@"
}
shell "$dir/shell.tar"
images import "$dir/shell.tar"
for image in "$@"; do
    # An archive names its image by the version that the program tells, which two releases may share.
    name=$(images import "${image#*=}" | sed -n 's/^unpacking \([^ ]*\) .*/\1/p')
    wanted=${image%%=*}
    [[ $wanted == */* ]] || wanted=${name%:*}:$wanted
    if [[ $name != "$wanted" ]]; then images tag --force "$name" "$wanted"; fi
done
exec "$kubelet" --config="$dir/kubelet.yaml" --kubeconfig="$kubeconfig" --node-ip=198.18.0.1 \
    --hostname-override=node-0
