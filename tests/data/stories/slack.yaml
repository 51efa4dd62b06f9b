- about: Slack adds a preview to an app's message
  body: { type: event_callback, event: { type: message, subtype: message_changed, channel: C1, message: { bot_id: B1, text: "[high] down" } } }
  makes: []
- about: an app's message is deleted
  body: { type: event_callback, event: { type: message, subtype: message_deleted, channel: C1, previous_message: { bot_id: B1 } } }
  makes: []
- about: a person edits a message
  body: { type: event_callback, event: { type: message, subtype: message_changed, channel: C1, message: { user: U1, text: it is back } } }
  makes: [{ details: { summary: it is back, user: U1 } }]
