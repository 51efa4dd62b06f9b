- dedup: "Fingerprint { window_end: Millis(1795430784161) }"
  labels:
    zen.io/alert-id: cw83j82ge9zdwjgzs6xc
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: alertmanager
  name: alertmanager-z7wy5m863xptxc3k9h05
  spec:
    category: infrastructure
    count: 1
    details:
      alertname: KubePodCrashLooping
      description: "Pod payments/ledger-6c7f8d9b54-x2k9p (ledger) is in waiting state (reason: \"CrashLoopBackOff\")."
      fingerprint: 082292359a875fd6
      generatorURL: >-
        http://prometheus.monitoring:9090/graph?g0.expr=max_over_time%28kube_pod_container_status_waiting_reason%5B5m%5D%29+%3E%3D+1&g0.tab=1
      id: KubePodCrashLooping
      labels:
        alertname: KubePodCrashLooping
        container: ledger
        namespace: payments
        pod: ledger-6c7f8d9b54-x2k9p
        prometheus: monitoring/k8s
        reason: CrashLoopBackOff
        severity: warning
        uid: 0f1c7c52-6b54-4b4a-8f0c-1f6d0a6a7d11
      receiver: zen-fabric
      runbook: https://runbooks.prometheus-operator.dev/runbooks/kubernetes/kubepodcrashlooping
      startsAt: "2026-11-23T09:58:12.511Z"
      summary: "KubePodCrashLooping: Pod is crash looping."
    detectedAt: "2026-11-23T09:58:12Z"
    ended: false
    eventType: alert_firing
    resource:
      kind: Pod
      name: ledger-6c7f8d9b54-x2k9p
      namespace: payments
    severity: medium
    source: alertmanager
    ttlSecondsAfterCreation: 604800
- dedup: "Fingerprint { window_end: Millis(1795495080870) }"
  labels:
    zen.io/alert-id: pfyx2keh9rvds7zrzwtb
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: alertmanager
  name: alertmanager-g7kf2sbxrjx6bfepyn0q
  spec:
    category: performance
    count: 1
    details:
      alertname: ApiLatencyHigh
      fingerprint: fca6df2ae2301457
      generatorURL: http://prometheus.monitoring:9090/graph?g0.expr=checkout&g0.tab=1
      id: ApiLatencyHigh
      labels:
        alertname: ApiLatencyHigh
        instance: 10.0.3.17:8443
        job: checkout
        prometheus: monitoring/k8s
        severity: page
        team: shop
      receiver: zen-fabric
      startsAt: "2026-11-23T09:31:00Z"
      summary: "ApiLatencyHigh: 99th percentile above 500 ms."
    detectedAt: "2026-11-23T09:59:30Z"
    ended: true
    eventType: alert_resolved
    resource:
      kind: Target
      name: 10.0.3.17:8443
    severity: critical
    source: alertmanager
    ttlSecondsAfterCreation: 604800
