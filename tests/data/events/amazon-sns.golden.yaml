- dedup: Event
  labels:
    zen.io/alert-id: gn3fq3rb306j7as5cpgz
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: amazon-sns
  name: amazon-sns-p9ddfydk923nzktwkfyy
  spec:
    category: infrastructure
    count: 1
    details:
      account: "123456789012"
      dimensions:
      - name: QueueName
        value: orders
      fingerprint: arn:aws:cloudwatch:eu-west-1:123456789012:alarm:orders-queue-is-long
      id: orders-queue-is-long
      metric: ApproximateNumberOfMessagesVisible
      region: EU (Ireland)
      subject: "ALARM: \"orders-queue-is-long\" in EU (Ireland)"
      summary: "orders-queue-is-long: More than 1,000 orders wait"
      text: "Threshold Crossed: 1 datapoint [1234.0 (23/11/26 09:59:00)] was greater than the threshold (1000.0)."
      topic: arn:aws:sns:eu-west-1:123456789012:alerts
    detectedAt: "2026-11-23T09:59:58Z"
    ended: false
    eventType: cloudwatch_alarm
    resource:
      kind: Alarm
      name: orders-queue-is-long
    severity: high
    source: amazon-sns
    ttlSecondsAfterCreation: 2592000
- dedup: Event
  labels:
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: amazon-sns
  name: amazon-sns-438a04t3ggr4g1f65epk
  spec:
    category: security
    count: 1
    details:
      account: "123456789012"
      id: UnauthorizedAccess:EC2/SSHBruteForce
      region: eu-west-1
      summary: 198.51.100.7 is trying passwords on i-0123456789abcdef0.
      text: i-0123456789abcdef0 is the target of an SSH brute force attack.
      topic: arn:aws:sns:eu-west-1:123456789012:alerts
      type: UnauthorizedAccess:EC2/SSHBruteForce
    detectedAt: "2026-11-23T09:55:00Z"
    eventType: guardduty_finding
    resource:
      kind: Account
      name: "123456789012"
    severity: high
    source: amazon-sns
    ttlSecondsAfterCreation: 2592000
- dedup: Event
  labels:
    zen.io/event: z4ejspa38agh35htdavt
    zen.io/source: amazon-sns
  name: amazon-sns-2ajcbs916wdkm47mj35a
  spec:
    category: operations
    count: 1
    details:
      id: sns_notification
      summary: The nightly export is done.
      text: The nightly export is done.
      topic: arn:aws:sns:eu-west-1:123456789012:alerts
    detectedAt: "2026-11-23T10:00:00Z"
    eventType: sns_notification
    resource:
      kind: Topic
      name: alerts
    severity: info
    source: amazon-sns
    ttlSecondsAfterCreation: 2592000
