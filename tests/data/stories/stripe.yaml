- about: a dispute begins
  body: { type: charge.dispute.created, created: 1795428000, data: { object: &dispute { object: dispute, id: dp_1, amount: 4200, currency: eur, status: needs_response } } }
  makes: [{ severity: high, ended: false, resource: { name: dp_1 }, details: { summary: "Dispute, 42.00 EUR" } }]
- about: it is lost
  body: { type: charge.dispute.closed, created: 1795428000, data: { object: { <<: *dispute, status: lost } } }
  makes: [{ severity: high, ended: true, resource: { name: dp_1 }, details: { summary: "Dispute lost, 42.00 EUR" } }]
- about: an invoice isn't paid
  body: { type: invoice.payment_failed, created: 1795428000, data: { object: &invoice { object: invoice, id: in_1, amount_due: 500, currency: jpy, attempt_count: 1 } } }
  makes: [{ severity: medium, ended: false }]
- about: the second attempt pays it
  body: { type: invoice.paid, created: 1795428000, data: { object: { <<: *invoice, attempt_count: 2 } } }
  makes: [{ severity: medium, ended: true }]
- about: an invoice that is paid at once ends nothing
  body: { type: invoice.paid, created: 1795428000, data: { object: { <<: *invoice, id: in_2 } } }
  makes: [{ severity: info, ended: null }]
- about: a review is closed
  body: { type: review.closed, created: 1795428000, data: { object: { object: review, id: prv_1, reason: approved } } }
  makes: [{ severity: medium, ended: true, details: { summary: "Review closed, approved" } }]
- about: a warning has no amount
  body: { type: radar.early_fraud_warning.created, created: 1795428000, data: { object: { object: radar.early_fraud_warning, id: issfr_1, fraud_type: made_with_stolen_card } } }
  makes: [{ severity: high, details: { summary: made_with_stolen_card } }]
