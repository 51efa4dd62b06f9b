//! Finds settings that contradict each other, although each of them alone is valid.

use std::{
    fmt::Display,
    net::{IpAddr, Ipv4Addr},
    ops::RangeInclusive,
    time::Duration,
};

use tracing_subscriber::EnvFilter;

use super::{Bytes, Config, Problem, Roles, bounds, settings::max_ingestor_body};
use api::{
    duration::IDEMPOTENCY_WINDOW,
    limits::{LABEL, SUBDOMAIN, WEIGHT},
    names::is_subdomain,
    tenant::MAX_RATE_LIMIT,
};
use base::replica::{LONGEST_DRAIN, MEMBER_LEASE_INFIX};

/// Returns an error for every pair or group of settings that contradict each other. `is_set` says whether somebody
/// set a value.
pub(super) fn contradictions(config: &Config, is_set: &dyn Fn(&str) -> bool) -> Vec<Problem> {
    let mut problems = Problems(Vec::new());
    check_timeouts(config, is_set, &mut problems);
    check_positive(config, &mut problems);
    check_request_limits(config, &mut problems);
    check_tenant_limits(config, &mut problems);
    check_exposure(config, &mut problems);
    check_ports(config, &mut problems);
    check_api(config, is_set, &mut problems);
    check_journal(config, &mut problems);
    super::store::check(config, is_set, &mut problems);
    check_urls_and_telemetry(config, &mut problems);
    check_fleet(config, &mut problems);
    let threads = config.engine.threads;
    problems.require_within("worker-threads", threads, bounds::THREADS, "; 1 is usual");
    problems.0
}

/// Returns an error for each setting that `role` needs and lacks, and for a grace period that is too short for a core.
pub(super) fn role_problems(
    role: Roles,
    config: &Config,
    is_set: &dyn Fn(&str) -> bool,
) -> Vec<Problem> {
    let mut problems = Problems(Vec::new());
    if role == Roles::DEV {
        return problems.0;
    }
    let message = "is needed: the process keeps its own files there";
    problems.require(is_set("data-dir"), "data-dir", message);
    let fleet = &config.fleet;
    let files = [
        ("peer-ca", &fleet.peer_ca),
        ("peer-cert", &fleet.peer_cert),
        ("peer-key", &fleet.peer_key),
    ];
    for (name, file) in files {
        let message = "is needed: cores and gateways connect by mutual TLS";
        problems.require(file.is_some(), name, message);
    }
    if role == Roles::CORE {
        let message = "is needed: the name of this core's Pod (metadata.name, by the downward API)";
        problems.require(fleet.pod_name.is_some(), "pod-name", message);
        let message = "is needed: the UID of this core's Pod (metadata.uid, by the downward API)";
        problems.require(fleet.pod_uid.is_some(), "pod-uid", message);
        let has_address = !fleet.peer_bind.is_unspecified() || fleet.peer_address.is_some();
        let message = "is needed if peer-bind is 0.0.0.0 or ::, because other cores can't connect to that; \
                       give the Pod's IP (status.podIP, by the downward API) and the port";
        problems.require(has_address, "peer-address", message);
        // A core must hand its shards ("buckets") to other cores within 3/4 of the grace period. Writes in flight then
        // get 1/8 of that period, and the rest of the shutdown the last 1/8.
        problems.require_below(
            ("what a drain takes", LONGEST_DRAIN),
            ("3/4 of grace-period", config.gateway.grace_period * 3 / 4),
            "a core must give its buckets away before it is killed",
        );
        let message = "is needed: where events come from, such as zen-fabric-journal:8084";
        problems.require(fleet.gateways.is_some(), "gateways", message);
    }
    problems.0
}

/// Returns whether a text can name the cluster in titles and keys. It has no `/`, which ends the name in a key.
fn is_cluster_name(text: &str) -> bool {
    /// EKS allows the longest names.
    const MAX_LENGTH: usize = 100;
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    text.len() <= MAX_LENGTH
        && text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.chars().all(is_allowed)
}

/// Checks the settings of the fleet (all gateways and cores of one installation). Its names must be DNS names, because
/// they become parts of the names of objects and of certificates.
fn check_fleet(config: &Config, problems: &mut Problems) {
    let fleet = &config.fleet;
    let names = [
        ("fleet", Some(&fleet.name)),
        ("namespace", Some(&fleet.namespace)),
        ("region", Some(&fleet.region)),
        // A node without the label of a zone gives an empty one.
        ("zone", Some(&fleet.zone).filter(|zone| !zone.is_empty())),
    ];
    for (name, text) in names {
        let is_valid = text.is_none_or(|text| text.len() <= LABEL && is_subdomain(text));
        let message =
            "must be a DNS name: lower-case letters, digits, `-` and `.`, 63 characters at most";
        problems.require(is_valid, name, message);
    }
    let cluster = config.gateway.cluster_name.as_deref();
    let message = "must begin with a letter or digit, and have only those, `-`, `_` and `.`, 100 characters at most";
    problems.require(cluster.is_none_or(is_cluster_name), "cluster-name", message);
    let pod = fleet.pod_name.as_deref();
    let message =
        "must be a Pod's name: lower-case letters, digits, `-` and `.`, 253 characters at most";
    problems.require(pod.is_none_or(is_subdomain), "pod-name", message);
    let lease_name_length = pod.map_or(0, |pod| {
        fleet.name.len() + MEMBER_LEASE_INFIX.len() + pod.len()
    });
    let message = format!(
        "must leave room for the name of its Lease, {}{MEMBER_LEASE_INFIX}POD, which has \
         {SUBDOMAIN} characters at most",
        fleet.name
    );
    problems.require(lease_name_length <= SUBDOMAIN, "pod-name", message);
    problems.require_within("weight", fleet.weight, WEIGHT, "; 100 is usual");
    // The size of the `ShardMap` and the rate of Lease writes are designed for 25 cores at most.
    problems.require_within("replicas", fleet.replicas, 1..=25, "");
    for (name, addresses) in [
        ("gateways", &fleet.gateways),
        ("ring", &config.ring.gateways),
        ("peer-address", &fleet.peer_address),
    ] {
        let mut addresses = addresses.iter().flat_map(|text| text.split(','));
        if let Some(address) = addresses.find(|address| !has_port(address)) {
            problems.add(name, format!("`{address}` is no HOST:PORT"));
        }
    }
}

fn has_port(address: &str) -> bool {
    let parts = address.trim().rsplit_once(':');
    parts.is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

pub(super) struct Problems(Vec<Problem>);

impl Problems {
    /// Reports a problem. `place` names the settings to correct, such as `tls-cert, tls-key`.
    fn add(&mut self, place: &str, message: impl Into<String>) {
        let (place, message) = (place.to_owned(), message.into());
        self.0.push(Problem { place, message });
    }

    /// Reports a problem with the settings that `place` names, unless the condition holds.
    pub(super) fn require(&mut self, condition: bool, place: &str, message: impl Into<String>) {
        if !condition {
            self.add(place, message);
        }
    }

    /// Reports a problem with the setting `place` unless `value` is in `range`. `hint` is appended to the message.
    fn require_within<T>(&mut self, place: &str, value: T, range: RangeInclusive<T>, hint: &str)
    where
        T: PartialOrd + Display,
    {
        let message = format!("must be from {} to {}{hint}", range.start(), range.end());
        self.require(range.contains(&value), place, message);
    }

    /// Reports a problem unless one duration is shorter than another. Each comes with its name for the message.
    fn require_below(&mut self, lower: (&str, Duration), upper: (&str, Duration), why: &str) {
        let ((name, duration), (limit_name, limit)) = (lower, upper);
        let message =
            format!("{name} ({duration:?}) must be below {limit_name} ({limit:?}): {why}");
        self.require(duration < limit, &format!("{name}, {limit_name}"), message);
    }
}

/// Checks that the stages of a gateway's shutdown fit into each other: open requests into the drain, and the drain
/// into the grace period.
fn check_timeouts(config: &Config, is_set: &dyn Fn(&str) -> bool, problems: &mut Problems) {
    let gateway = &config.gateway;
    // The default delay is shortened silently if it doesn't fit into the drain. A delay that the user has set must fit.
    if is_set("shutdown-delay") && gateway.effective_shutdown_delay() != gateway.shutdown_delay {
        let message = format!(
            "shutdown-delay ({:?}) and body-timeout ({:?}) must fit into drain-timeout ({:?}): a \
             request that comes last is finished, too",
            gateway.shutdown_delay, gateway.body_timeout, gateway.drain_timeout
        );
        problems.add("shutdown-delay, drain-timeout", message);
    }
    problems.require_below(
        ("body-timeout + max-wait", gateway.longest_request()),
        ("drain-timeout", gateway.drain_timeout),
        "a drain must outlast the requests that are open when it begins",
    );
    problems.require_below(
        ("drain-timeout", gateway.drain_timeout),
        ("grace-period", gateway.grace_period),
        "the drain must end before the supervisor kills the process",
    );
}

/// Reports each setting that is zero but must not be.
fn check_positive(config: &Config, problems: &mut Problems) {
    let (gateway, engine) = (&config.gateway, &config.engine);
    let failure_rate = gateway.address_failures_per_second;
    let failure_burst = gateway.address_failures_burst;
    let status_write_rate = engine.status_writes_per_second;
    for (name, is_zero) in [
        ("header-timeout", gateway.header_timeout.is_zero()),
        ("body-timeout", gateway.body_timeout.is_zero()),
        ("idle-timeout", gateway.idle_timeout.is_zero()),
        ("sweep-interval", engine.sweep_interval.is_zero()),
        (
            "journal-letter-age",
            config.journal.letter_age == Some(Duration::ZERO),
        ),
        ("max-connections", gateway.max_connections == 0),
        ("max-streams", gateway.max_streams == 0),
        ("max-body-bytes", gateway.max_body_bytes.0 == 0),
        ("address-failures-per-second", failure_rate == 0),
        ("address-failures-burst", failure_burst == 0),
        ("status-writes-per-second", status_write_rate == 0),
        ("max-observations", engine.max_observations == 0),
        ("journal-keys", config.journal.keys == 0),
    ] {
        problems.require(!is_zero, name, "must be above zero");
    }
}

/// Checks the limits for requests. The gateway checks the same bounds when it starts.
fn check_request_limits(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    let hint = ", the most that the HTTP/1 parser reads";
    problems.require_within("max-headers", gateway.max_headers, bounds::HEADERS, hint);
    if !bounds::HEADER_BYTES.contains(&gateway.max_header_bytes.as_usize()) {
        problems.add("max-header-bytes", "must be from 1KiB to 64KiB");
    }
    if gateway.max_waiters > bounds::WAITERS {
        let message = format!("must not be above {}", bounds::WAITERS);
        problems.add("max-waiters", message);
    }
    let (idle, header) = (gateway.idle_timeout, gateway.header_timeout);
    // An idle timeout of zero has its own message.
    if !idle.is_zero() && header > idle {
        let message = format!(
            "a connection without a request ({idle:?}) must have the time that a header has ({header:?})"
        );
        problems.add("header-timeout, idle-timeout", message);
    }
}

/// Checks the defaults of each namespace's rate limit, and of the time for which repeated deliveries are recognised.
/// Annotations of a Namespace, which override these defaults, have the same bounds.
fn check_tenant_limits(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    let (rate, burst) = (gateway.tenant_requests_per_second, gateway.tenant_burst);
    for (name, value, max) in [
        (
            "tenant-requests-per-second",
            rate,
            MAX_RATE_LIMIT.requests_per_second,
        ),
        ("tenant-burst", burst, MAX_RATE_LIMIT.burst),
    ] {
        problems.require(value <= max, name, format!("must be at most {max}"));
    }
    let message = "says nothing without tenant-requests-per-second";
    problems.require(burst == 0 || rate > 0, "tenant-burst", message);
    let window = gateway.tenant_replay_window;
    if !window.is_zero() && !IDEMPOTENCY_WINDOW.contains(&window) {
        problems.add("tenant-replay-window", "must be from 10s to 168h, or 0s");
    }
}

/// Checks that the gateway is exposed safely: TLS has both files, plain HTTP beyond loopback is explicitly allowed,
/// and client certificates in a header come only from trusted proxies.
fn check_exposure(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    if gateway.tls_cert.is_some() != gateway.tls_key.is_some() {
        let message = "TLS needs both files; only one is given";
        problems.add("tls-cert, tls-key", message);
    }
    let is_plain = gateway.tls_cert.is_none() && gateway.tls_key.is_none();
    if is_plain && !gateway.allow_plain_http && !gateway.bind.to_canonical().is_loopback() {
        let message = format!(
            "{} is reachable from other machines without TLS: set tls-cert and tls-key, or \
             allow-plain-http if a proxy in front terminates TLS",
            gateway.bind
        );
        problems.add("gateway-bind", message);
    }
    if let Some(header) = &gateway.client_cert_header {
        let is_valid = header.parse::<http::HeaderName>().is_ok();
        let message = "must be the name of a header, such as Client-Cert";
        problems.require(is_valid, "client-cert-header", message);
        let has_proxies = !gateway.trusted_proxies.is_empty();
        let message = "a certificate in a header counts only if it comes from a trusted proxy: name its networks";
        problems.require(has_proxies, "client-cert-header, trusted-proxies", message);
    }
}

/// Checks that no two sockets have the same port where their addresses overlap.
fn check_ports(config: &Config, problems: &mut Problems) {
    let gateway = ("gateway-port", config.gateway.bind, config.gateway.port);
    let admin = ("admin-port", config.admin.bind, config.admin.port);
    // Without a kubeconfig, `zen-fabric dev` runs an embedded API server, which listens on loopback.
    let has_embedded_api = config.api.kubeconfig.is_none();
    let embedded = has_embedded_api.then_some(("api-port", LOOPBACK, config.api.port));
    let fleet = &config.fleet;
    let peer = ("peer-port", fleet.peer_bind, fleet.peer_port);
    let journal = ("journal-port", fleet.journal_bind, fleet.journal_port);
    let region = ("region-port", fleet.region_bind, fleet.region_port);
    let with_region = |other| fleet.regions.as_ref().and(other);
    let teams = fleet.teams_port;
    let teams = teams.map(|port| ("teams-port", fleet.teams_bind, port));
    let ring = config.ring.gateways.as_ref();
    let ring = ring.map(|_| ("ring-port", fleet.journal_bind, config.ring.port));
    // Pairs of sockets that one process may have; `dev` picks free ports for its cores.
    let pairs = [
        (gateway, Some(admin)),
        (gateway, embedded),
        (admin, embedded),
        (admin, Some(peer)),
        (admin, Some(journal)),
        (gateway, Some(journal)),
        (region, with_region(Some(gateway))),
        (region, with_region(Some(admin))),
        (region, with_region(Some(journal))),
        (region, with_region(embedded)),
        (gateway, teams),
        (admin, teams),
        (journal, teams),
        (region, with_region(teams)),
        (gateway, ring),
        (admin, ring),
        (journal, ring),
        (region, with_region(ring)),
    ];
    for ((name, bind, port), other_socket) in pairs {
        if let Some((other_name, other_bind, other_port)) = other_socket
            && port != 0
            && port == other_port
            && addresses_overlap(bind, other_bind)
        {
            problems.add(&format!("{name}, {other_name}"), format!("both are {port}"));
        }
    }
}

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns whether two sockets on these addresses can't have the same port. A socket on all addresses overlaps with
/// every other.
fn addresses_overlap(first: IpAddr, second: IpAddr) -> bool {
    let (first, second) = (first.to_canonical(), second.to_canonical());
    first == second || first.is_unspecified() || second.is_unspecified()
}

/// Checks that the settings for a real cluster aren't mixed with those for the embedded API server of `zen-fabric dev`.
fn check_api(config: &Config, is_set: &dyn Fn(&str) -> bool, problems: &mut Problems) {
    let has_cluster = config.api.kubeconfig.is_some();
    if config.api.install_crds && !has_cluster {
        let message = "only with kubeconfig: the embedded API always has the CRDs";
        problems.add("install-crds", message);
    }
    if config.api.context.is_some() && !has_cluster {
        problems.add("context", "only with kubeconfig: name the file that has it");
    }
    if has_cluster && is_set("api-port") {
        let message = "give one: with a kubeconfig there is no embedded API";
        problems.add("api-port, kubeconfig", message);
    }
}

/// Minimum number of segments (files) for which the journal's total size must have room. With fewer, the journal
/// can't free space: it moves the events that still wait out of old segments before it deletes these.
const MIN_SEGMENTS: u64 = 8;

/// Allowed sizes of a segment (one file of the journal). A smaller one holds only its header, and offsets have 32 bits.
const SEGMENT_BYTES: RangeInclusive<Bytes> = Bytes::kib(4)..=Bytes::gib(1);

/// Maximum number of idempotency keys that the journal may remember: about 7 GiB of memory, at 110 bytes a key.
const MAX_KEYS: u64 = 1 << 26;

/// Checks that the sizes of the journal, the gateway's log on disk, fit together. A segment is one of its files. A
/// share is the quota of one Ingestor. `keys` is the number of idempotency keys that it remembers.
fn check_journal(config: &Config, problems: &mut Problems) {
    let journal = &config.journal;
    let (total, segment) = (journal.total_bytes, journal.segment_bytes);
    let (share, letter_bytes) = (config.journal_share(), journal.letter_bytes);
    if share > total {
        let message = format!("a share ({share}) must not be above the total ({total})");
        problems.add("journal-share-bytes, journal-total-bytes", message);
    }
    if segment.0.saturating_mul(MIN_SEGMENTS) > total.0 {
        let message =
            format!("the total ({total}) must hold at least {MIN_SEGMENTS} segments ({segment})");
        problems.add("journal-segment-bytes, journal-total-bytes", message);
    }
    problems.require_within("journal-segment-bytes", segment, SEGMENT_BYTES, "");
    let (least, message) = match config.store.url {
        Some(_) => (
            Duration::from_mins(10),
            "must be at least 10m with --store, since each purge uploads all waiting events again",
        ),
        None => (
            Duration::from_secs(10),
            "must be at least 10s, since each purge copies all waiting events",
        ),
    };
    problems.require(
        config.purge.within >= least,
        "journal-purge-within",
        message,
    );
    if journal.keys > MAX_KEYS {
        problems.add("journal-keys", format!("must not be above {MAX_KEYS}"));
    }
    if letter_bytes.0 > total.0 / 2 {
        let message =
            format!("dead letters ({letter_bytes}) may take at most half of the total ({total})");
        problems.add("journal-letter-bytes, journal-total-bytes", message);
    }
    let (body, max_body) = (config.gateway.max_body_bytes, max_ingestor_body());
    if body > max_body {
        let message = format!("is {body}, and no Ingestor may ask for more than {max_body}");
        problems.add("max-body-bytes", message);
    }
    let record = config.largest_record();
    if record.0 > segment.0 / 16 * 15 {
        let message = format!(
            "the record of the largest request ({record}) must fit 15/16 of a segment ({segment})"
        );
        problems.add("max-body-bytes, journal-segment-bytes", message);
    }
    if record > share {
        let message =
            format!("the record of the largest request ({record}) must fit a share ({share})");
        problems.add("max-body-bytes, journal-share-bytes", message);
    }
}

fn check_urls_and_telemetry(config: &Config, problems: &mut Problems) {
    let telemetry = &config.telemetry;
    for (name, url) in [
        ("public-url", &config.gateway.public_url),
        ("otlp-endpoint", &telemetry.otlp_endpoint),
        ("egress-proxy", &config.gateway.egress_proxy),
    ] {
        if let Some(problem) = url.as_deref().and_then(url_problem) {
            problems.add(name, problem);
        }
    }
    match &config.gateway.egress_proxy {
        Some(url) if url.to_ascii_lowercase().starts_with("https://") => {
            let message = "must begin with http://; TLS to the receiver runs inside the tunnel";
            problems.add("egress-proxy", message);
        }
        None if config.gateway.egress_proxy_auth.is_some() => {
            problems.add("egress-proxy-auth", "only with egress-proxy");
        }
        Some(_) | None => {}
    }
    if telemetry.otlp_headers.is_some() && telemetry.otlp_endpoint.is_none() {
        problems.add("otlp-headers", "only with otlp-endpoint");
    }
    let ratio = telemetry.otlp_sample_ratio;
    problems.require_within("otlp-sample-ratio", ratio, 0.0..=1.0, "");
    let filter = &telemetry.log_filter;
    if EnvFilter::builder().parse(filter).is_err() {
        problems.add("log-filter", format!("`{filter}` is no filter"));
    }
}

/// Returns the fault of a base URL, or `None` if it is valid. The text never repeats the URL, because it may hold a
/// password.
fn url_problem(url: &str) -> Option<&'static str> {
    let Ok(uri) = url.parse::<http::Uri>() else {
        return Some("is no URL");
    };
    let Some(authority) = uri.authority() else {
        return Some("must have a scheme and a host, such as http://host:port");
    };
    if authority.as_str().contains('@') {
        return Some("may not hold a user or a password");
    }
    if !matches!(uri.scheme_str(), Some("http" | "https")) {
        return Some("must begin with http:// or https://");
    }
    if uri.query().is_some() {
        return Some("may not have a query");
    }
    None
}
