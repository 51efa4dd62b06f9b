//! Declares all settings: each with its flag, its environment variable, its help, its default and its field of the
//! configuration.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
    time::Duration,
};

use ipnet::IpNet;
use secrecy::SecretString;

use super::{
    Bytes, Config, ENV_PREFIX, HostPorts, LogFormat, Origin, Origins, StoreCompression, StoreMode,
    SyncMode, Value, WebOrigin,
};
use api::limits::BODY_BYTES;
use base::with_defaults;

/// Name of the folder, within the data directory of `zen-fabric dev`, in which its cores have their data
/// directories.
pub const CORES_DIR: &str = "cores";

/// Zone name of all replicas on nodes without a zone. They count as being in one zone.
pub(crate) const NO_ZONE: &str = "local";

#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Name of the setting, which is also its flag without the dashes.
    pub name: &'static str,
    /// Placeholder for the setting's value in the help, such as `DIR`.
    pub form: &'static str,
    pub help: &'static str,
    /// True if the setting has a command-line flag. Secrets, and settings that only measurements need, have none.
    pub flag: bool,
    /// Roles of the program that use the setting.
    pub roles: Roles,
    /// Function that returns the field of [`Config`] with the setting's value.
    pub place: fn(&mut Config) -> &mut dyn Value,
}

/// Bit of the role `dev` in a set of [`Roles`]. It is a plain number, so that it can be the const parameter of
/// [`super::flags::RoleFlags`].
pub const DEV_ROLE: u8 = 1;
pub const GATEWAY_ROLE: u8 = 2;
pub const CORE_ROLE: u8 = 4;

/// A set of the program's roles: `dev`, `gateway` and `core`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles(u8);

impl Roles {
    /// Role `dev`, in which one process does the work of all roles.
    pub const DEV: Self = Self(DEV_ROLE);
    pub const GATEWAY: Self = Self(GATEWAY_ROLE);
    pub const CORE: Self = Self(CORE_ROLE);

    pub(super) const fn new(bits: u8) -> Self {
        Self(bits)
    }

    const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns whether the two sets have a role in common.
    #[must_use]
    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

const DEV: Roles = Roles::DEV;
const GATEWAY: Roles = Roles::GATEWAY.union(DEV);
const CORE: Roles = Roles::CORE.union(DEV);
const EVERY: Roles = GATEWAY.union(CORE);
/// Flags of `core` alone: `dev` sets these values itself for the cores that it starts.
const REPLICA: Roles = Roles::CORE;
/// Flags of `gateway` alone: `dev` picks a free port for its gateway and tells it to its cores.
const SERVED: Roles = Roles::GATEWAY;
const PEER: Roles = Roles::CORE.union(Roles::GATEWAY);

impl Setting {
    /// Returns the name of the environment variable, such as `ZEN_FABRIC_GATEWAY_PORT` for `gateway-port`.
    #[must_use]
    pub fn variable(&self) -> String {
        let name = self.name.replace('-', "_").to_ascii_uppercase();
        format!("{ENV_PREFIX}{name}")
    }

    /// Returns whether the setting is a switch, whose flag needs no value.
    #[must_use]
    pub fn is_switch(&self) -> bool {
        self.form == SWITCH
    }
}

const SWITCH: &str = "true|false";

const DATA_DIR: &str = "Directory for the journal, the history and the admin token; with `dev` also for the API's store and the kubeconfig";
const READY_FILE: &str = "File that is written when the process is ready: JSON with its addresses";
const CORE_DUMPS: &str = "Allow core dumps and debuggers, for troubleshooting. Both expose secrets";
const HOOK_INTERVAL: &str = "Time between two checks of a registered hook. Only for tests";
const OTLP_HEADERS: &str =
    "Headers for the collector. Only a variable, because other users of the machine can see flags";
const EGRESS_PROXY_AUTH: &str =
    "Credentials for the proxy. Only a variable, because other users of the machine can see flags";
const JOURNAL_SYNC: &str = "`durable`: a 2xx means that the event survives a power cut. \
    Other values are only for measurements of what that costs";

/// Returns a setting that has a command-line flag. `form` is the placeholder of its value in the help, such as `DIR`.
/// `place` returns the field of [`Config`] that holds the value.
const fn setting(
    name: &'static str,
    roles: Roles,
    form: &'static str,
    help: &'static str,
    place: fn(&mut Config) -> &mut dyn Value,
) -> Setting {
    Setting {
        name,
        form,
        help,
        flag: true,
        roles,
        place,
    }
}

/// Declares the settings, each in one place: its help, its flag, the roles that use it, the form of its value, and its
/// field with the default. Fields with `no flag` are at the end of [`SETTINGS`].
macro_rules! settings {
    ($(
        $(#[$about:meta])*
        pub struct $name:ident in $part:ident {
            $(
                $(#[doc = $help:literal])+
                $flag:literal $roles:ident $form:expr => $field:ident: $type:ty = $default:expr,
            )+
            $(
                no flag:
                $(#[$about_hidden:meta])+
                $hidden:ident: $hidden_type:ty = $hidden_default:expr,
            )*
        }
    )+) => {
        $(
            with_defaults! {
                $(#[$about])*
                pub struct $name {
                    $($(#[doc = $help])+ pub $field: $type = $default,)+
                    $($(#[$about_hidden])+ pub $hidden: $hidden_type = $hidden_default,)*
                }
            }
        )+

        /// All settings of the program, in the order in which the help shows them.
        pub const SETTINGS: &[Setting] = &[
            setting("data-dir", EVERY, "DIR", DATA_DIR, |config| &mut config.data_dir),
            setting("ready-file", EVERY, "FILE", READY_FILE, |config| &mut config.ready_file),
            $($(setting($flag, $roles, $form, concat!($($help),+).trim_ascii_start(), |config| {
                &mut config.$part.$field
            }),)+)+
            setting("core-dumps", EVERY, SWITCH, CORE_DUMPS, |config| &mut config.core_dumps),
            Setting {
                flag: false,
                ..setting("otlp-headers", EVERY, "NAME=VALUE,…", OTLP_HEADERS, |config| {
                    &mut config.telemetry.otlp_headers
                })
            },
            Setting {
                flag: false,
                ..setting("egress-proxy-auth", GATEWAY, "USER:PASSWORD", EGRESS_PROXY_AUTH, |config| {
                    &mut config.gateway.egress_proxy_auth
                })
            },
            Setting {
                flag: false,
                ..setting("hook-interval", GATEWAY, "TIME", HOOK_INTERVAL, |config| {
                    &mut config.gateway.hook_interval
                })
            },
            Setting {
                flag: false,
                ..setting("journal-sync", GATEWAY, "durable", JOURNAL_SYNC, |config| {
                    &mut config.journal.sync
                })
            },
        ];
    };
}

settings! {
    /// Settings of the gateway's HTTP server: its sockets, limits and timeouts.
    #[derive(Clone, Debug)]
    pub struct Gateway in gateway {
        /// Address of the port for senders
        "gateway-bind" GATEWAY "ADDRESS" => bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port for senders; 0 picks a free one
        "gateway-port" GATEWAY "PORT" => port: u16 = 8080,
        /// PEM file with the certificate chain, read again when it changes
        "tls-cert" GATEWAY "FILE" => tls_cert: Option<PathBuf> = None,
        /// PEM file with the private key, read again when it changes
        "tls-key" GATEWAY "FILE" => tls_key: Option<PathBuf> = None,
        /// Serve plain HTTP on an address that other machines can reach
        "allow-plain-http" GATEWAY SWITCH => allow_plain_http: bool = false,
        /// Watch only the Secrets and `ConfigMap`s that objects name, each by itself, so that Roles with
        /// resourceNames are enough
        "secrets-by-name" GATEWAY SWITCH => secrets_by_name: bool = false,
        /// Keep an Ingestor's history until it expires, even if output.keepFor or the Ingestor is removed
        "keep-removed-history" GATEWAY SWITCH => keep_removed_history: bool = true,
        /// URL of the gateway for senders, without /hooks; default: its own address
        "public-url" GATEWAY "URL" => public_url: Option<String> = None,
        /// Name that begins each title in Slack, Teams and PagerDuty, and each key of an incident. Without it, default
        /// keys begin with a hash of the UID of kube-system
        "cluster-name" GATEWAY "NAME" => cluster_name: Option<String> = None,
        /// URL of the hosted console, without a path. Messages in Slack, Teams and PagerDuty link to it
        "ui-url" GATEWAY "URL" => ui_url: Option<WebOrigin> = None,
        /// Networks of proxies whose X-Forwarded-For is trusted, separated by commas
        "trusted-proxies" GATEWAY "CIDRS" => trusted_proxies: Vec<IpNet> = Vec::new(),
        /// Header with the client's certificate. Every trusted proxy must set or remove it
        "client-cert-header" GATEWAY "HEADER" => client_cert_header: Option<String> = None,
        /// Private networks from which public keys may be fetched, separated by commas
        "fetch-allow" GATEWAY "CIDRS" => fetch_allow: Vec<IpNet> = Vec::new(),
        /// PEM file with more CA certificates to trust for key URLs, receivers and the store
        "fetch-ca" GATEWAY "FILE" => fetch_ca: Option<PathBuf> = None,
        /// HTTP proxy through which public receivers and key URLs are reached, such as http://proxy:3128
        "egress-proxy" GATEWAY "URL" => egress_proxy: Option<String> = None,
        /// Private networks to which the Destinations of every namespace may send, separated by commas
        "receiver-networks" GATEWAY "CIDRS" => receiver_networks: Vec<IpNet> = Vec::new(),
        /// Kafka brokers and NATS servers that Destinations may name, each as host:port, separated by commas
        "allowed-brokers" GATEWAY "ADDRESSES" => allowed_brokers: HostPorts = HostPorts::default(),
        /// APIs at which Ingestors may register hooks, each as scheme://host, separated by commas; empty: none
        "hook-hosts" GATEWAY "ORIGINS" => hook_hosts: Origins = Origins::of_public_providers(),
        /// Maximum number of connections
        // About 50 KiB each with TLS and its buffers: 200 MiB when every one is open.
        "max-connections" GATEWAY "COUNT" => max_connections: usize = 4096,
        /// Maximum number of concurrent HTTP/2 streams in a connection
        "max-streams" GATEWAY "COUNT" => max_streams: u32 = 100,
        /// Maximum number of header fields in a request
        "max-headers" GATEWAY "COUNT" => max_headers: usize = 64,
        /// Maximum size of a request's headers
        "max-header-bytes" GATEWAY "SIZE" => max_header_bytes: Bytes = Bytes::kib(32),
        /// Upper limit for the maxBodyBytes of all Ingestors
        // Each Ingestor has its own limit, 1 MiB unless it asks for more; all that it may ask for is served.
        "max-body-bytes" GATEWAY "SIZE" => max_body_bytes: Bytes = max_ingestor_body(),
        /// Time limit for receiving a request's headers
        "header-timeout" GATEWAY "TIME" => header_timeout: Duration = Duration::from_secs(5),
        /// Time limit for receiving a request's body
        "body-timeout" GATEWAY "TIME" => body_timeout: Duration = Duration::from_secs(10),
        /// Time after which a connection without requests is closed
        // A balancer that keeps a connection for longer than we do sends a request into one that is being closed,
        // and answers 502. Google's keep theirs for 600 s, the others for less.
        "idle-timeout" GATEWAY "TIME" => idle_timeout: Duration = Duration::from_secs(620),
        /// Maximum time for which `Prefer: wait` is honored
        "max-wait" GATEWAY "TIME" => max_wait: Duration = Duration::from_secs(10),
        /// Maximum number of requests that wait because of `Prefer: wait`, and of those that wait because of `response.after`
        "max-waiters" GATEWAY "COUNT" => max_waiters: usize = 1000,
        /// Memory for the newest events with their payloads, which the web UI shows; 0: none
        "recent-bytes" GATEWAY "SIZE" => recent_bytes: Bytes = Bytes(0),
        /// Failed requests per second and client address; more get 429
        "address-failures-per-second" GATEWAY "COUNT" => address_failures_per_second: u32 = 200,
        /// Burst of failed requests per client address
        "address-failures-burst" GATEWAY "COUNT" => address_failures_burst: u32 = 400,
        /// Verified requests per second of a namespace; 0: no limit. The Namespace's annotation
        /// zen.io/requests-per-second overrides it
        // Whoever shares a gateway among teams knows what each may have; one who doesn't loses no event to a limit.
        "tenant-requests-per-second" GATEWAY "COUNT" => tenant_requests_per_second: u32 = 0,
        /// Burst of verified requests of a namespace; 0: twice the rate. Annotation: zen.io/burst
        "tenant-burst" GATEWAY "COUNT" => tenant_burst: u32 = 0,
        /// Minimum time for which duplicate deliveries are detected. Annotation: zen.io/replay-window
        "tenant-replay-window" GATEWAY "TIME" => tenant_replay_window: Duration = Duration::ZERO,
        /// Time after SIGTERM for which requests are still accepted, so that load balancers notice first
        // Balancers that ask every 5 s and believe the second answer know after 10 s; kube-proxy takes some
        // seconds.
        "shutdown-delay" GATEWAY "TIME" => shutdown_delay: Duration = Duration::from_secs(15),
        /// Time after SIGTERM at which open connections are closed
        "drain-timeout" GATEWAY "TIME" => drain_timeout: Duration = Duration::from_secs(25),
        /// Shutdown budget after SIGTERM. Keep it below terminationGracePeriodSeconds
        "grace-period" EVERY "TIME" => grace_period: Duration = Duration::from_secs(40),
        no flag:
        /// Credentials for the proxy: `user:password`.
        egress_proxy_auth: Option<SecretString> = None,
        no flag:
        /// Time between two checks of a registered hook.
        hook_interval: Duration = Duration::from_mins(5),
    }

    /// Settings of the admin port, which serves probes, metrics and dead letters.
    #[derive(Clone, Debug)]
    pub struct Admin in admin {
        /// Address of the admin port
        "admin-bind" EVERY "ADDRESS" => bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port for probes, metrics and administration; 0 picks a free one
        "admin-port" EVERY "PORT" => port: u16 = 8081,
        /// Omit the names of Ingestors, Destinations and their namespaces from metrics and from /gateway
        "hide-names" EVERY SWITCH => hide_names: bool = false,
    }

    /// The Kubernetes API that this process uses: the embedded one, or that of a cluster.
    #[derive(Clone, Debug)]
    pub struct ApiServer in api {
        /// Port of the embedded Kubernetes API; 0 picks a free one
        "api-port" DEV "PORT" => port: u16 = 8082,
        /// Kubeconfig of the cluster, or several as in KUBECONFIG; default: the cluster of this Pod, and for `dev` the embedded API
        "kubeconfig" EVERY "FILE" => kubeconfig: Option<PathBuf> = None,
        /// Context of --kubeconfig; default: its current one. Without --kubeconfig, `dev` looks it up as kubectl does
        "context" EVERY "NAME" => context: Option<String> = None,
        /// Install the CRDs into the cluster of --kubeconfig
        "install-crds" DEV SWITCH => install_crds: bool = false,
        /// Send three events to the sample Ingestor, so that the web UI has some to show. In a clone of the repository, also offer a sample scan
        "sample-events" DEV SWITCH => sample_events: bool = false,
        no flag:
        /// The only address that the kubeconfig may name. `dev` gives its cores the one at which it has begun.
        required_server: Option<String> = None,
        no flag:
        /// True for a core of `dev` on a real cluster.
        is_trial: bool = false,
    }

    /// Settings of the journal, which makes accepted events durable.
    #[derive(Clone, Debug)]
    pub struct Journal in journal {
        /// Directory of the journal; default: `journal` in the data directory
        "journal-dir" GATEWAY "DIR" => dir: Option<PathBuf> = None,
        /// Maximum size of the journal; if it is full, senders get 503
        "journal-total-bytes" GATEWAY "SIZE" => total_bytes: Bytes = Bytes::gib(8),
        /// Maximum size of one Ingestor's unprocessed events; default: a quarter of the journal. Beyond it, senders get
        /// 429
        "journal-share-bytes" GATEWAY "SIZE" => share_bytes: Option<Bytes> = None,
        /// Size of one file of the journal
        // Large enough that a new file (two directory syncs) is rare, small enough that trimming, which works on
        // whole files, stays within its bound of two of them.
        "journal-segment-bytes" GATEWAY "SIZE" => segment_bytes: Bytes = Bytes::mib(64),
        /// Number of deliveries that are remembered, to detect duplicates
        "journal-keys" GATEWAY "COUNT" => keys: u64 = 1_000_000,
        /// Maximum size of the dead letters that may give way: retried, cancelled and expired ones, and those of a failing
        /// `when`, of removed subscribers, and of findings without room. Others count towards their Ingestor's share
        "journal-letter-bytes" GATEWAY "SIZE" => letter_bytes: Bytes = Bytes::mib(256),
        /// Age at which a dead letter is deleted, and counted as dropped, although nobody has handled it. Unset: never.
        /// Retried, cancelled and expired ones go after 7 days, or at this age if it is lower
        "journal-letter-age" GATEWAY "TIME" => letter_age: Option<Duration> = None,
        /// Maximum size of the requests that are kept for Ingestors with output.keepFor; 0: none, and kept ones are
        /// deleted. Unset, `gateway` keeps its last limit or takes a twentieth of the journal's, and `dev` takes 256MiB
        "history-bytes" GATEWAY "SIZE" => history_bytes: Bytes = Bytes(0),
        no flag:
        /// Durability of accepted events. Anything but [`SyncMode::Durable`] loses events.
        sync: SyncMode = SyncMode::Durable,
    }

    /// Settings of the purge, which removes delivered payloads from the journal's files.
    #[derive(Clone, Debug)]
    pub struct Purge in purge {
        /// Time after its last delivery within which a payload leaves the journal's files; at least 10s, or 10m with a
        /// store
        "journal-purge-within" GATEWAY "TIME" => within: Duration = Duration::from_hours(7 * 24),
    }

    /// Settings of the object storage in which journals outlive their gateways.
    #[derive(Clone, Debug)]
    pub struct Store in store {
        /// Bucket and prefix for the journals, as s3://BUCKET/PREFIX, gs://… or az://…; one prefix per fleet.
        /// Credentials come from the usual variables
        "store" GATEWAY "URL" => url: Option<String> = None,
        /// URL of an S3-compatible server, which gets path-style requests
        "store-endpoint" GATEWAY "URL" => endpoint: Option<String> = None,
        /// File with one base64 key of 32 bytes per line. The first encrypts, and all decrypt
        "store-key-file" GATEWAY "FILE" => key_file: Option<PathBuf> = None,
        /// prefer: use the local journal while the store is down; require: answer 503 then; drain: always use the
        /// local journal
        "store-mode" GATEWAY "MODE" => mode: StoreMode = StoreMode::Prefer,
        /// Least time between the starts of two commits to the store, from 1ms to 1s
        "store-interval" GATEWAY "TIME" => interval: Duration = Duration::from_millis(50),
        /// Format in which the store is written. Only 3 is possible, and gateways raise older journals to it
        "store-format" GATEWAY "NUMBER" => format: Option<u8> = None,
        /// lz4 compresses each body alone, and sizes show how well. off keeps bodies plain in the store
        "store-compression" GATEWAY "CODEC" =>
            compression: StoreCompression = StoreCompression::Lz4,
        /// Name of this gateway's own journal in the store; default: the host's name
        "store-journal" GATEWAY "NAME" => journal: Option<String> = None,
        /// Store of another cluster, from which `zen-fabric recover NAME` can move events. The URL may have parameters,
        /// such as region, endpoint and account. Repeat the flag, or separate entries by commas
        "external-store" GATEWAY "NAME=URL" => external: Option<String> = None,
    }

    /// Settings of the ring, which gives each delivery one gateway that stores it.
    #[derive(Clone, Debug)]
    pub struct Ring in ring {
        /// Ring addresses of all gateways, or a headless Service, which is resolved every 2 s. A repeated delivery is
        /// then recognised at any gateway. The variable `ZEN_RING` sets it too
        "ring" SERVED "HOST:PORT,…" => gateways: Option<String> = None,
        /// Port for other gateways of the ring, on --journal-bind
        "ring-port" SERVED "PORT" => port: u16 = 8088,
        /// Number of gateways of the ring that store the events of one endpoint; 0 means all
        "ring-gateways-per-endpoint" SERVED "NUMBER" => gateways_per_endpoint: usize = 0,
    }

    /// Settings of the fleet (all gateways and cores of one installation), and of this process within it.
    #[derive(Clone, Debug)]
    pub struct Fleet in fleet {
        /// Name of the fleet, used for its ShardMap, in its certificates, and as the prefix of its Leases
        "fleet" EVERY "NAME" => name: String = "zen-fabric".to_owned(),
        /// Namespace of the fleet's ShardMap and Leases
        "namespace" EVERY "NAMESPACE" => namespace: String = "zen-system".to_owned(),
        /// Region in which this process runs
        "region" EVERY "REGION" => region: String = "local".to_owned(),
        /// Zone in which this core runs. Work is spread over zones
        "zone" CORE "ZONE" => zone: String = NO_ZONE.to_owned(),
        /// This core's share of the work, relative to that of others
        "weight" CORE "COUNT" => weight: u32 = 100,
        /// Name of this core's Pod
        "pod-name" REPLICA "NAME" => pod_name: Option<String> = None,
        /// UID of this core's Pod
        "pod-uid" REPLICA "UID" => pod_uid: Option<String> = None,
        /// Address of the port for other cores
        "peer-bind" REPLICA "ADDRESS" => peer_bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port for other cores; 0 picks a free one
        "peer-port" REPLICA "PORT" => peer_port: u16 = 8083,
        /// Address at which other cores reach this one; default: --peer-bind and --peer-port
        "peer-address" REPLICA "HOST:PORT" => peer_address: Option<String> = None,
        /// Journal addresses of the gateways, or a headless Service, which is resolved every 2 s
        "gateways" REPLICA "HOST:PORT,…" => gateways: Option<String> = None,
        /// All names that the gateways' Pods can have. The leader then marks a lost gateway's Pod as not ready
        "mark-lost-gateways" REPLICA "POD,…" => gateway_pods: Option<String> = None,
        /// Address of the port for cores
        "journal-bind" SERVED "ADDRESS" => journal_bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port on which cores read the journal; 0 picks a free one
        "journal-port" SERVED "PORT" => journal_port: u16 = 8084,
        /// Address of the port for teams
        "teams-bind" SERVED "ADDRESS" => teams_bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port on which teams ask for their own events, through the API server; 0 picks a free one; default: none
        "teams-port" SERVED "PORT" => teams_port: Option<u16> = None,
        /// YAML file with the addresses of all regions, read again when it changes
        "regions" GATEWAY "FILE" => regions: Option<PathBuf> = None,
        /// Address of the port for gateways of other regions
        "region-bind" GATEWAY "ADDRESS" => region_bind: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST),
        /// Port for gateways of other regions; 0 picks a free one
        "region-port" GATEWAY "PORT" => region_port: u16 = 8085,
        /// PEM file with the CA of the fleet's certificates, read again when it changes
        "peer-ca" PEER "FILE" => peer_ca: Option<PathBuf> = None,
        /// PEM file with this process's certificate chain. Its URI is spiffe://zen-fabric/FLEET/ROLE or …/ROLE/POD
        "peer-cert" PEER "FILE" => peer_cert: Option<PathBuf> = None,
        /// PEM file with this process's private key
        "peer-key" PEER "FILE" => peer_key: Option<PathBuf> = None,
        /// Number of cores, each in its own process; 1: in this process
        "replicas" DEV "COUNT" => replicas: u16 = 3,
    }

    /// Settings of the engine, which makes Observations of accepted events and writes the Ingestors' statuses.
    #[derive(Clone, Debug)]
    pub struct Engine in engine {
        /// Threads that process events. More than one helps only if this core uses a whole CPU
        // A replica waits for the API server most of the time; a second thread would be woken for each event, too
        // (ADR 0013).
        "worker-threads" REPLICA "COUNT" => threads: usize = 1,
        /// Maximum number of status writes per second, for all Ingestors together
        // A thousand busy Ingestors are each written once in 50 s; an API server that takes 1,100 small writes a
        // second spends two percent on them.
        "status-writes-per-second" CORE "COUNT" => status_writes_per_second: u32 = 20,
        /// Interval at which expired Observations are removed. Cores take turns; if a round takes long, the interval
        /// grows up to tenfold
        // A sweep a minute: the shortest time that an Observation may ask for; replicas that share the work take
        // turns.
        "sweep-interval" CORE "TIME" => sweep_interval: Duration = Duration::from_mins(1),
        /// Maximum number of Observations in the cluster, where a large one counts once for each 2 KiB; beyond it,
        /// events of the namespaces with the most of them wait. If unset, a cluster that already has more keeps 500000
        // About 2.4 GB of memory in each API server, which keeps all of them decoded, and 0.2 GB in etcd.
        "max-observations" CORE "COUNT" => max_observations: u64 = 100_000,
        no flag:
        /// Origin of `max_observations`; `None` if the user hasn't set it.
        max_observations_origin: Option<Origin> = None,
    }

    /// Settings of logs and traces.
    #[derive(Clone, Debug)]
    pub struct Telemetry in telemetry {
        /// Format of the log
        "log-format" EVERY "json|human" => log_format: LogFormat = LogFormat::Human,
        /// Log level, also per module, such as info,zen_fabric::gateway=debug
        "log-filter" EVERY "FILTER" => log_filter: String = "info".to_owned(),
        /// Collector for traces, by OTLP over gRPC, such as http://collector:4317
        "otlp-endpoint" EVERY "URL" => otlp_endpoint: Option<String> = None,
        /// Share of requests that are traced, unless their sender's traceparent decides it
        "otlp-sample-ratio" EVERY "0…1" => otlp_sample_ratio: f64 = 1.0,
        no flag:
        /// Headers for the trace collector, such as a token: `name=value,name=value`.
        otlp_headers: Option<SecretString> = None,
    }
}

/// Returns the largest `maxBodyBytes` that an Ingestor may set for its endpoint.
pub(crate) fn max_ingestor_body() -> Bytes {
    Bytes(u64::from(BODY_BYTES))
}
