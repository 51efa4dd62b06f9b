- about: an alarm ends
  body: { event: backup_done, severity: high, name: orders, ended: true }
  makes: [{ severity: high, ended: true }]
