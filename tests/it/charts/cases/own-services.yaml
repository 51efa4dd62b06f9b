# Teams deliver to their own Services, through the network policy.
gateway: { deliverToOwnServices: true }
networkPolicy: { enabled: true, apiServer: [10.0.0.10/32] }
