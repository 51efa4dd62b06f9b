peerTls:
  builtin: { gatewaySecret: false }
