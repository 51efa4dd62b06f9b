# Two replicas of the console behind a login proxy. Nobody else uses the port for teams.
teams:
  enabled: true
ui:
  enabled: true
  url: https://zen.example.com
  replicas: 2
  login:
    issuer: https://login.example.com
    audience: zen-fabric-ui
    keysUrl: https://login.example.com/keys
    caConfigMap: company-ca
  groups:
    oncall: { claims: [sre] }
    support: { people: ["*@support.example.com"] }
  networkPolicy:
    from: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: login } } }]
    keys: [{ to: [{ ipBlock: { cidr: 203.0.113.7/32 } }], ports: [{ port: 443 }] }]
networkPolicy:
  apiServer: [10.0.0.10/32]
