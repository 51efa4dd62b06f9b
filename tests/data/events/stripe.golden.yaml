- dedup: Event
  labels:
    zen.io/alert-id: 6tzs1h4wgbms743cp22y
    zen.io/event: bx0t5p24q1pzm0t9hc1f
    zen.io/source: stripe
  name: stripe-p9ddfydk923nzktwkfyy
  spec:
    category: cost
    count: 1
    details:
      amount: 4200
      charge: ch_1PgafuB7WZ01zgkW00000001
      currency: eur
      id: charge.dispute.created
      live: true
      reason: fraudulent
      status: needs_response
      summary: Dispute, 42.00 EUR, fraudulent
    detectedAt: "2026-11-23T10:00:00Z"
    ended: false
    eventType: stripe_charge_dispute_created
    resource:
      kind: dispute
      name: dp_1Pgc71B7WZ01zgkW00000001
    severity: high
    source: stripe
    ttlSecondsAfterCreation: 2592000
- dedup: Event
  labels:
    zen.io/alert-id: vsxavm474fpddy22b6sq
    zen.io/event: dp8yztvhm5w28n7m72f1
    zen.io/source: stripe
  name: stripe-438a04t3ggr4g1f65epk
  spec:
    category: cost
    count: 1
    details:
      amount: 1900
      currency: eur
      customer: cus_QXg1o8vc000001
      id: invoice.payment_failed
      live: true
      status: open
      summary: Invoice not paid, 19.00 EUR
    detectedAt: "2026-11-23T10:00:00Z"
    ended: false
    eventType: stripe_invoice_payment_failed
    resource:
      kind: invoice
      name: in_1PgafvB7WZ01zgkW00000002
    severity: medium
    source: stripe
    ttlSecondsAfterCreation: 2592000
