- about: a warning counts, and a pass doesn't
  body:
    metadata: { name: r, namespace: shop }
    scope: { kind: Pod, name: web }
    results: [{ policy: limits, result: warn }, { policy: labels, result: pass }]
  makes: [{ severity: low, details: { policy: limits, result: warn } }]
