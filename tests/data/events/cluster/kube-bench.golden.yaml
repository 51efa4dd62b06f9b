- dedup: "Fingerprint { window_end: Millis(1795600805000) }"
  labels:
    zen.io/alert-id: y142v1vpe9mdckykx44c
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: kube-bench
  name: kube-bench-y142v1vpe9mdckykx44c
  spec:
    category: compliance
    count: 1
    details:
      check: "4.1.1"
      found: permissions=644
      id: "4.1.1"
      remediation: chmod 600 /lib/systemd/system/kubelet.service
      summary: >-
        Ensure that the kubelet service file permissions are set to 600 or more
        restrictive (Automated)
      title: >-
        Ensure that the kubelet service file permissions are set to 600 or more
        restrictive (Automated)
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: benchmark_failed
    lifecycle:
      id: y142v1vpe9mdckykx44c
      openedAt: "2026-11-23T10:00:05Z"
      state: Open
    resource:
      kind: Node
      name: node-1
    severity: medium
    source: kube-bench
    ttlSecondsAfterCreation: 172800
