- about: a failed check says what it has found
  body:
    metadata: { name: pod-web }
    report: { checks: [{ checkID: KSV001, severity: HIGH, success: false, title: Can gain privileges, messages: [Container web allows it] }] }
  makes: [{ details: { messages: [Container web allows it] } }]
