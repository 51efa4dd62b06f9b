# after values-ha.yaml
region: eu
clusterName: production
networkPolicy: { apiServer: [10.0.0.1/32] }
regions:
  all:
    eu: { address: "eu.example.com:8085" }
    us: { address: "us.example.com:443", weight: 50, ca: "-----BEGIN CERTIFICATE-----" }
  service: { annotations: { example.com/type: nlb } }
