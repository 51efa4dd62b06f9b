- dedup: Event
  labels:
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: gitlab
  name: gitlab-p9ddfydk923nzktwkfyy
  spec:
    category: operations
    count: 1
    details:
      id: pipeline
      ref: main
      summary: main
      title: main
      url: https://gitlab.example.com/acme/shop/-/pipelines/812
      user: mona
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: gitlab_pipeline_failed
    resource:
      kind: Project
      name: acme/shop
    severity: medium
    source: gitlab
    ttlSecondsAfterCreation: 604800
- dedup: Event
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: gitlab
  name: gitlab-438a04t3ggr4g1f65epk
  spec:
    category: operations
    count: 1
    details:
      id: merge_request
      ref: orders
      summary: Count orders once
      title: Count orders once
      url: https://gitlab.example.com/acme/shop/-/merge_requests/7
      user: mona
    detectedAt: "2026-11-23T10:00:05Z"
    eventType: gitlab_merge_request_merge
    resource:
      kind: Project
      name: acme/shop
    severity: info
    source: gitlab
    ttlSecondsAfterCreation: 604800
- dedup: Event
  labels:
    zen.io/alert-id: kavwnxtyc8ja4z3zzjky
    zen.io/event: z4ejspa38agh35htdavt
    zen.io/source: gitlab
  name: gitlab-2ajcbs916wdkm47mj35a
  spec:
    category: security
    count: 1
    details:
      fingerprint: https://gitlab.example.com/acme/shop/-/security/vulnerabilities/12
      id: vulnerability
      summary: semver takes very long to read some ranges
      title: semver takes very long to read some ranges
      url: https://gitlab.example.com/acme/shop/-/security/vulnerabilities/12
    detectedAt: "2026-11-23T10:00:05Z"
    ended: false
    eventType: gitlab_vulnerability_detected
    resource:
      kind: Project
      name: acme/shop
    severity: high
    source: gitlab
    ttlSecondsAfterCreation: 604800
