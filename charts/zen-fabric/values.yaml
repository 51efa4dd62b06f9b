# Values of Zen Fabric. Set gateway.store.url, or gateway.persistence.onlyCopy. With a store, the defaults are for
# production (docs/production.md). The chart decides each value that is `auto`, and what you write instead wins.
# docs/install.md explains certificates and upgrades, docs/sizing.md sizing.

image:
  # Where the image is, with its registry: `global.imageRegistry` of a parent chart isn't read. A published chart names
  # it. Until there is one, docs/install.md says how to build and load the image.
  repository: zen-fabric
  # Default: the chart's appVersion. A published chart takes its own image by digest.
  tag: ""
  # Digest of the image, such as sha256:…. Overrides the tag.
  digest: ""
  pullPolicy: IfNotPresent

# Secrets with credentials for the image's registry, each as {name: …}.
imagePullSecrets: []

# Name of the fleet: of its ShardMap, in its certificates, and at the beginning of its Leases' names.
fleet: zen-fabric
# Region in which the fleet runs.
region: local
# Name that begins each title in Slack, Teams and PagerDuty, and each key of an incident: up to 100 letters, digits,
# `-`, `_` and `.`. Regions need it, and share one. Empty: default keys begin with a hash of the UID of kube-system.
clusterName: ""

# Overrides the full name of all resources.
fullnameOverride: ""

# Labels for all Pods, and for all other objects but the CRDs and volume claims.
commonLabels: {}
# For all Pods. Those of `gateway`, `core`, `ui` and `jobs` are added, and win.
podLabels: {}
podAnnotations: {}

# Settings for the Pods that run to completion: the Job that creates the CA, drills, and `helm test`. If a service mesh's
# sidecar would keep these Pods running, disable it with their annotations or labels.
jobs:
  podLabels: {}
  podAnnotations: {}

# Address to which all ports are bound. IPv6-only clusters need "::".
bindAddress: 0.0.0.0

# DNS domain of the cluster.
clusterDomain: cluster.local

# fsGroup of the gateways, which gives them write access to their volumes. 0: none. The chart omits it on OpenShift,
# which chooses a group for each namespace.
fsGroup: 65532

log:
  # json or human.
  format: json
  # Log level, also per module, such as info,zen_fabric::gateway=debug.
  filter: info

crds:
  # Whether to install the chart zen-fabric-crds with this one.
  enabled: true

# Whether to add the kinds of Zen Fabric to Kubernetes' roles view, edit and admin (docs/tenants.md).
aggregateClusterRoles: true

# Teams see and resend the events of their own namespaces, with `zen-fabric get events` and `retry`
# (docs/tenants.md).
teams:
  # Whether gateways serve the port for teams, which the API server must reach.
  enabled: false
  # Number of that port in the Pods. The firewalls of many managed clusters already let the API server reach 10250.
  port: 8087
  # Who may reach that port, as in a RoleBinding, such as [{kind: Group, name: developers}]; required if enabled,
  # unless only the console needs it. What they see there depends on their roles in each namespace.
  subjects: []

# The console for a whole company, behind your login proxy (docs/ui.md). The chart adds a Deployment and a Service, but
# no Ingress.
ui:
  # Whether the chart hosts the console. Needs teams.enabled.
  enabled: false
  # Address at which people open the console, on a host of its own and without a path, such as https://zen.example.com;
  # required if enabled. Whenever it is set, messages in Slack, Teams and PagerDuty link to it.
  url: ""
  # Replicas share nothing, and need no sticky sessions.
  replicas: 1
  # The signed token (JWT) that the proxy adds to each request. No other header is believed.
  login:
    # Header that has the token.
    header: Authorization
    # The token's claim `iss`; required if enabled.
    issuer: ""
    # The token's claim `aud`; required if enabled. Never use the client id with which people log in to the API server:
    # the console's Pod could then act there as each of its visitors.
    audience: ""
    # HTTPS URL of the keys (JWKS) that sign the tokens; required if enabled.
    keysUrl: ""
    # ConfigMap in the release's namespace whose entry ca.crt has further CA certificates for keysUrl.
    caConfigMap: ""
    # JSON pointer to the person's name in the token.
    nameClaim: /email
    # JSON pointer to the person's groups in the token.
    groupsClaim: /groups
    # Let `people` match tokens that lack `email_verified: true`. Set it only if nobody can choose their own address at
    # the issuer.
    trustAddresses: false
  # Who may log in; required if enabled. Each entry becomes the group zen-fabric:ui:NAME, to which teams bind roles
  # (docs/tenants.md). Its members have one of its `claims` among their groups, or a name among its `people`:
  #   { oncall: { claims: [sre] }, support: { people: [ann@example.com, "*@support.example.com"] } }
  groups: {}
  # HTTP proxy through which keysUrl is reached, such as http://proxy:3128.
  egressProxy: ""
  # Both are required if the chart installs network policies.
  networkPolicy:
    # NetworkPolicy peers that may reach the console: your login proxy.
    from: []
    # Egress rules that lead to keysUrl or egressProxy, each with its ports, such as [{ports: [{port: 443}]}].
    keys: []
  service:
    # For a cloud's load balancer that logs people in.
    annotations: {}
  # Overrides `image` for the console.
  image: {}
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 1Gi }
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # Empty: spread over zones and nodes as far as possible.
  topologySpreadConstraints: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

gateway:
  # At least 1, and with a store at most 8. Without one, each gateway keeps accepted events on its own volume: run
  # `zen-fabric retire` in a Pod before you scale down (docs/scaling.md). With autoscaling, it is only the initial number.
  # Empty: as many as are running, at least defaultReplicas, and with a store at least 3.
  replicas: ""
  # Least number of gateways if `replicas` is empty. Unlike that value, it never makes Helm remove a gateway.
  defaultReplicas: 1
  # Let an upgrade restart the other gateways while one has no working node, although fewer than two then stay ready.
  upgradeWhileDegraded: false
  ring:
    # Whether gateways hand each event to the one that owns its delivery id, so that a sender's retry is delivered once,
    # whichever gateway it reaches. It costs CPU, and traffic between gateways on the port 8088 (docs/ring.md).
    # auto: with a store, which needs it for second copies, unless persistence.onlyCopy is true.
    enabled: auto
    # Number of gateways that store the events of one webhook. 0: all. Set 3 if 100 or more webhooks share more than
    # three gateways with a store (docs/sizing.md).
    gatewaysPerEndpoint: 0
  # Object storage for the gateways' journals. If a gateway is lost with its volume, another one sends its events
  # (docs/store.md).
  store:
    # Bucket and prefix, such as s3://acme-webhooks/prod-eu, or with gs:// or az://. Each fleet needs a prefix of
    # its own. Empty: no store, which needs persistence.onlyCopy.
    url: ""
    # URL of an S3-compatible server, such as https://s3.example.com. Empty: the cloud's own.
    endpoint: ""
    # Secret whose entry `keys` has the output of `openssl rand -base64 32`, which encrypts the journals; required with
    # a store. Keep a copy: without it, no stored event can be read.
    keySecret: ""
    # Secret whose entries become variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. Empty:
    # workload identity, by serviceAccount.annotations.
    credentialsSecret: ""
    # While the store is down, prefer accepts events on the volumes of two gateways, or on one if they may not be
    # repeated or have a reply, and require answers 503. drain always uses one volume, so that the store empties before
    # you turn it off.
    mode: prefer
    # Least time between two writes of a journal to the store, from 1ms to 1s. A longer one costs less, and senders
    # wait longer.
    interval: 50ms
    # Format in which the store is written: empty or 3. Gateways raise older journals to it (docs/store.md#formats).
    format: ""
    # Compress each body alone, and upload an event's copies as one. The sizes of objects then show how well a body
    # compresses (docs/security.md).
    compression: true
  # Stores of other clusters by name, such as {eu: "s3://acme-dublin/eu?region=eu-west-1"}. When such a cluster is lost,
  # `zen-fabric recover eu` moves its waiting events here. Listing one moves nothing (docs/recovery.md).
  externalStores: {}
  serviceAccount:
    # For workload identity, such as {eks.amazonaws.com/role-arn: …}.
    annotations: {}
  autoscaling:
    # Needs a store, and the API metrics.k8s.io, which metrics-server provides.
    enabled: false
    minReplicas: 3
    # At most 8. The memory limits of gateways and cores follow it.
    maxReplicas: 6
    # In percent of the requested CPU.
    targetCPUUtilization: 70
    # Additional metrics as in autoscaling/v2.
    extraMetrics: []
  # Overrides `image` for gateways, such as `tag` during a staged upgrade.
  image: {}
  # URL of the gateways for senders, without /hooks. Default: the host of the Ingress or HTTPRoute, or the Service.
  publicUrl: ""
  # Namespaces whose Secrets and ConfigMaps gateways may read, to verify signatures. They must exist; for later ones
  # apply deploy/rbac/secrets.yaml. Don't list the release's own namespace: with peerTls.mode builtin it has the key
  # of the fleet's CA, with which a compromised gateway could pose as a core.
  secretNamespaces: []
  # Read and watch only the Secrets and ConfigMaps that objects name, each by itself. A team's own Role with
  # resourceNames is then enough, in place of secretNamespaces: the object's status has the command. auto: with a
  # store.
  secretsByName: auto
  # Let each namespace deliver to its own Services, as NAME.NAMESPACE.svc, without an administrator. Gateways may then
  # read Services, and the network policy lets them reach the Pods of teams. See docs/security.md.
  deliverToOwnServices: false
  # Whether gateways may read Destinations. False: nothing is sent to chats, PagerDuty or webhooks.
  deliveries: true
  # Default limits of a namespace, which its annotations override (docs/tenants.md).
  tenants:
    # Verified requests per second for all endpoints of the namespace together, in each gateway. 0: no limit.
    requestsPerSecond: 0
    # Burst of such requests. 0: twice the rate.
    burst: 0
    # Minimum time for which repeated deliveries are recognised, such as 72h. Default: what each Ingestor says.
    replayWindow: ""
  # Networks of proxies whose X-Forwarded-For is trusted. Without them, all senders behind a proxy count as one
  # client and share its limits.
  trustedProxies: []
  # Kafka brokers and NATS servers that Destinations of any namespace may name, such as [main.kafka.svc:9093]
  # (docs/brokers.md).
  allowedBrokers: []
  tls:
    # Secret with tls.crt and tls.key for senders. Empty: plain HTTP, for senders in the cluster or behind a proxy
    # that terminates TLS.
    secretName: ""
  # CA certificates (PEM) that gateways trust for receivers and key URLs, in addition to the public ones: an entry of a
  # ConfigMap or of a Secret in the release's namespace.
  trustedCa: { configMapName: "", secretName: "", key: ca.crt }
  service:
    # ClusterIP, NodePort or LoadBalancer.
    type: ClusterIP
    # Default: 443 with TLS, otherwise 80.
    port: null
    # Local keeps the senders' addresses. Cluster hides them, so that all count as one client. Not for ClusterIP.
    externalTrafficPolicy: Local
    # Networks that may reach a LoadBalancer. Empty: all.
    loadBalancerSourceRanges: []
    # For the cloud's load balancer.
    annotations: {}
  ingress:
    enabled: false
    className: ""
    # Host name for senders; required if enabled.
    host: ""
    # Secret with the certificate. Empty: plain HTTP, or the controller's default certificate.
    tlsSecretName: ""
    # The chart adds a body limit of 25m for ingress-nginx and for F5's controller, unless you set it here.
    annotations: {}
  httpRoute:
    enabled: false
    # Gateways of the Gateway API, each as {name: …, namespace: …, sectionName: …}; required if enabled.
    parentRefs: []
    hostnames: []
    annotations: {}
  persistence:
    # True says that one volume is enough for an accepted event, because your volumes are replicated or this is a first
    # try. A lost volume then loses its waiting events. Required without a store. With one, it needs `replicas: 1`, and
    # lets that gateway accept events while the store is away.
    onlyCopy: false
    # False: gateways have an emptyDir in place of a claim, and request `size` as ephemeral storage. It needs
    # store.mode require, and an upgrade can't change it (docs/production.md).
    enabled: true
    # Size of each gateway's volume, in Mi, Gi or Ti; at least 1Gi. The journal uses up to 5/6 of it. An upgrade can't
    # change it: docs/scaling.md says how to grow a volume.
    size: 10Gi
    # Default: the cluster's default class.
    storageClass: ""
  # Part of each gateway's volume for the requests of Ingestors with output.keepFor, in Mi, Gi or Ti, such as 2Gi. The
  # journal gets that much less. 0: no history, and gateways delete the one that they have. Empty: they keep their last
  # limit, or take 1/24 of the volume beside the journal. See docs/history.md.
  historyBytes: ""
  # Time after its last delivery within which a payload leaves the journal's files, such as 24h. At least 10s, or 10m
  # with a store. Empty: 7d. All waiting events are copied twice in that time. If you set it, set deadLetterAge too.
  purgeWithin: ""
  # Age at which unhandled dead letters are deleted and counted as dropped, such as 30d, or never. Empty: never. Those
  # that were retried, cancelled or have expired stay for 7 days, or for this age if it is shorter.
  deadLetterAge: ""
  # Keep a history until it expires, even if its keepFor or its Ingestor is removed, as by a revert in Git.
  # `zen-fabric history erase --all-gateways` erases those at once. False: such a removal erases the history.
  keepRemovedHistory: true
  # APIs at which Ingestors of any namespace may register hooks, such as [https://git.example.com]. Unset:
  # https://api.github.com and https://gitlab.com. []: none. See docs/hooks.md.
  hookHosts: null
  # Seconds for which a terminating gateway keeps accepting events, until load balancers have noticed. Must be longer
  # than the interval of their health checks times the number of failures that they wait for.
  preStopSeconds: 15
  # Seconds that it may take to finish after that. With a store, the chart adds 10 for handing its journals over.
  gracePeriodSeconds: 40
  # docs/sizing.md#choose-a-size has what auto comes to. Set no CPU limit: other Pods take a throttled process for dead.
  resources:
    # auto: 50m and 128Mi, or with a store 500m and 512Mi.
    requests: { cpu: auto, memory: auto }
    # auto: 2Gi, or 3Gi with the ring. With a store 4Gi, and 256Mi more for each gateway above six that may run.
    limits: { memory: auto }
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # Empty: spread over zones and nodes as far as possible.
  topologySpreadConstraints: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  # Additional flags, such as --journal-keys=2000000; `zen-fabric gateway --help` lists them.
  extraArgs: []
  # Additional environment variables, such as ZEN_FABRIC_OTLP_HEADERS from a Secret.
  extraEnv: []
  # Additional volumes of the Pod, and their mounts in the gateway's container.
  extraVolumes: []
  extraVolumeMounts: []

core:
  # At most 24: a fleet has up to 25 cores, and an update needs one more. Ignored with autoscaling. Null: another
  # autoscaler sets the number, such as KEDA.
  replicas: 3
  # Overrides `image` for cores.
  image: {}
  autoscaling:
    # Needs the API metrics.k8s.io, which metrics-server provides.
    enabled: false
    minReplicas: 3
    maxReplicas: 10
    # Initial number of cores. Default: minReplicas. Set it only if Argo CD renders the chart and ignores the number
    # after that, as in deploy/regions/applicationset.yaml.
    initialReplicas: null
    # In percent of the requested CPU.
    targetCPUUtilization: 70
    # Additional metrics as in autoscaling/v2, such as the number of waiting events (docs/sizing.md).
    extraMetrics: []
  # The leader marks the Pod of a gateway on a dead node as not ready, so that senders' requests fail for seconds instead
  # of a minute. Needs a store. A compromised core could interrupt intake with this permission (docs/security.md).
  markLostGateways: false
  # Seconds in which a core hands its work to others and ends.
  gracePeriodSeconds: 40
  # docs/sizing.md has what an event costs a core. Set no CPU limit: other cores take a throttled one for dead, and
  # take over its work.
  resources:
    # auto: 100m, or with a store 250m.
    requests: { cpu: auto, memory: 96Mi }
    # auto: 1Gi. With a store 2Gi, and 256Mi more for each gateway above six that may run.
    limits: { memory: auto }
  # This and `tolerations` also apply to the chart's Jobs.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # Empty: spread over zones and nodes as far as possible.
  topologySpreadConstraints: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  # Additional flags, such as --worker-threads=2; `zen-fabric core --help` lists them.
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# A PriorityClass for gateways, cores and consoles that have no priorityClassName, so that other Pods make room for them.
priorityClass:
  create: false
  value: 1000000

observations:
  # How many the cluster may have, of all namespaces together; a large one counts once for each 2 KiB. Beyond it the
  # events of namespaces with the most of them wait. One takes an estimated 2 KB in etcd, and 24 KB of memory in each
  # API server (docs/sizing.md). null: 100000, or 500000 in a cluster that had more than that when it was upgraded.
  max: null

# What the Ingestors of a namespace may follow, objects or logs (pods, pods/log), in their namespace or, with
# allNamespaces, in all: {namespace: …, group: …, resources: […]}. The core group needs no `group`. For a
# scanner's reports add `workloads: true`, which grants get on Deployments, StatefulSets, DaemonSets and CronJobs.
sources: []

# Remediations: changes of objects, which somebody approves (docs/remediation.md).
remediation:
  # Whether cores carry out remediations.
  enabled: false
  # What the remediations of a namespace may change, there or, with allNamespaces, in all, and for kinds without
  # namespaces: {namespace: …, group: …, resources: […], verbs: […]}. `verbs` is [get, patch] unless you say
  # otherwise; deletions need get and delete. Rules that start Jobs need get for cronjobs, and create and list for
  # jobs, of the group batch.
  grants: []

# Certificates for mutual TLS between cores and gateways.
peerTls:
  # builtin: a Job creates a CA, and each Pod renews its own certificate. Whoever can read the CA's Secret can pose as
  # any Pod of the fleet. certManager: cert-manager's CSI driver issues them. existing: you provide them.
  mode: builtin
  builtin:
    # Secret of the CA, with tls.crt and tls.key. The chart creates it if it is missing, and keeps it on uninstall.
    # Default: the full name with the suffix -peer-ca.
    secretName: ""
    # Whether gateways share a certificate in the Secret with the suffix -peer-gateway, which a CronJob renews daily.
    # False: each gateway's Pod issues its own certificate, and for that holds the key of the CA.
    gatewaySecret: true
  certManager:
    # Issuer of the kind CA; the name is required in this mode.
    issuer: { name: "", kind: Issuer, group: cert-manager.io }
    duration: 168h
    renewBefore: 56h
  existing:
    # Volume source with ca.crt, tls.crt and tls.key, such as {csi: {…}}; required in this mode. Each core needs a
    # certificate that names its Pod, so several cores can't share a Secret.
    core: {}
    gateway: {}

# Several regions: gateways hand events over to the region that spec.placement names (docs/regions.md).
regions:
  # All regions by name, including this one. `address` is that of the region's Service below, and `ca` the CA
  # certificate of its gateways. Empty: there is only this region.
  #   eu: { address: "eu.example.com:8085", weight: 100, ca: "-----BEGIN CERTIFICATE-----…" }
  all: {}
  # Service for gateways of other regions. Its load balancer must not terminate TLS.
  service:
    type: LoadBalancer
    # For the cloud's load balancer.
    annotations: {}

networkPolicy:
  # Whether to restrict ingress and egress of all Pods. Your network plugin must enforce it. auto: if you name
  # `apiServer`, and gateways may then reach public addresses on port 443. true: they reach only what you list.
  enabled: auto
  # Address of the Service `kubernetes`, and the control plane's subnets, such as [10.96.0.1/32, 10.0.0.0/24]. Naming
  # them turns the policies on. Managed clusters replace their API servers. These commands show the present addresses:
  #   kubectl get service kubernetes -n default
  #   kubectl get endpointslices -n default -l kubernetes.io/service-name=kubernetes
  apiServer: []
  # Ports of the API server: of the Service and of the Pods behind it, because plugins differ.
  apiServerPorts: [443, 6443]
  # Further NetworkPolicy peers from which the API server's requests to Pods come, such as the konnectivity agents of
  # GKE and AKS. They may reach the port for teams and the metrics. []: only `apiServer`.
  apiServerPeers:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
  # NetworkPolicy peers that answer DNS queries. Empty: any address, since many clusters resolve names on the node.
  dns: []
  # Ports of DNS: of the Service and of the Pods behind it, which have 5353 on OpenShift.
  dnsPorts: [53, 5353]
  # NetworkPolicy peers that may send events. Empty: all.
  senders: []
  # NetworkPolicy peers that may read metrics. Empty: every Pod of the cluster.
  monitoring: []
  # Additional egress rules for gateways, cores and drills, such as for a trace collector.
  extraEgress: []
  # Egress rules that lead gateways to a store at a private address or on another port than 443, or to the cloud's
  # service that issues its credentials (docs/store.md).
  storeEgress: []
  # Additional egress rules for gateways: to the receivers of Destinations, to URLs from which gateways fetch keys
  # (docs/schemes.md), and to the APIs at which they register hooks. For the Pods of one namespace:
  #   [{ to: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: billing } } }] }]
  gatewayEgress: []
  # False: Helm refuses to put these policies on gateways that already run. True confirms that gatewayEgress names all
  # their private receivers. Null: no such check.
  receiversListed: null

tests:
  # `helm test` lets each gateway forward an event (docs/drills.md). Its Pod may then create Ingestors, Destinations
  # and Secrets in this namespace.
  forward: false

# CronJob that evicts a Pod and reports what senders and a receiver noticed (docs/drills.md). To start a drill at once:
#   kubectl create job drill --from=cronjob/zen-fabric-drill
drill:
  enabled: false
  # Such as "0 10 * * 2". Empty: only on demand.
  schedule: ""
  # leader, core, gateway or gateway-loss.
  kind: leader
  # Additional flags, such as --url=http://zen-fabric-gateway; `zen-fabric drill --help` lists them.
  extraArgs: []

# For each part, `enabled: auto` adds it where the cluster has the Prometheus operator.
monitoring:
  # `labels` must match the selectors of your Prometheus. kube-prometheus-stack needs {release: NAME OF ITS RELEASE}.
  podMonitor:
    enabled: auto
    labels: {}
    interval: 30s
  rules:
    enabled: auto
    labels: {}
    # URL of docs/runbooks.md, for the links in alerts.
    runbookUrl: docs/runbooks.md
    # Service level objectives in percent, at least 94 (docs/monitoring.md).
    objectives:
      # Valid requests that gateways accept.
      answers: 99.8
      # Forwarded events that reach their receiver within 10 s, for each namespace.
      delivery: 99
      # Events that become Observations within 250 ms.
      latency: 95
      # Minutes in which no event waits longer than a minute.
      backlog: 99
  dashboard:
    enabled: auto
    # Grafana's sidecar looks for this label.
    labels: { grafana_dashboard: "1" }
    annotations: {}
