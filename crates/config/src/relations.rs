//! Finds settings that contradict each other, although each of them alone is valid.

mod tenant;

use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use super::{Bytes, Config, Problem, Roles, bounds, settings::largest_body};
use api::{
    limits::{LABEL, SUBDOMAIN, WEIGHT},
    names::is_subdomain,
};
use coordination::timing::Timing;
use wire::MEMBER;

/// Returns an error for every pair or group of settings that contradict each other. `is_set` says whether somebody
/// set a value.
pub(super) fn contradictions(config: &Config, is_set: &dyn Fn(&str) -> bool) -> Vec<Problem> {
    let mut problems = Problems(Vec::new());
    check_timeouts(config, is_set, &mut problems);
    check_positive(config, &mut problems);
    check_request_limits(config, &mut problems);
    tenant::check(config, &mut problems);
    check_exposure(config, &mut problems);
    check_api(config, is_set, &mut problems);
    check_journal(config, &mut problems);
    check_urls(config, &mut problems);
    check_fleet(config, &mut problems);
    check_threads(config, &mut problems);
    problems.0
}

/// Returns an error for each setting that a process of `role` needs and was not given.
pub(super) fn missing(role: Roles, config: &Config, is_set: &dyn Fn(&str) -> bool) -> Vec<Problem> {
    let mut problems = Problems(Vec::new());
    if role == Roles::DEV {
        return problems.0;
    }
    problems.require(is_set("data-dir"), "data-dir", || {
        "is needed: the process keeps its own files there".to_owned()
    });
    let fleet = &config.fleet;
    let files = [
        ("peer-ca", &fleet.peer_ca),
        ("peer-cert", &fleet.peer_cert),
        ("peer-key", &fleet.peer_key),
    ];
    for (name, file) in files {
        problems.require(file.is_some(), name, || {
            "is needed: cores and gateways connect by mutual TLS".to_owned()
        });
    }
    if role == Roles::CORE {
        problems.require(fleet.pod_name.is_some(), "pod-name", || {
            "is needed: the name of this core's Pod (metadata.name, by the downward API)".to_owned()
        });
        problems.require(fleet.pod_uid.is_some(), "pod-uid", || {
            "is needed: the UID of this core's Pod (metadata.uid, by the downward API)".to_owned()
        });
        problems.require(
            !fleet.peer_bind.is_unspecified() || fleet.peer_address.is_some(),
            "peer-address",
            || {
                "is needed if peer-bind is 0.0.0.0 or ::, because other cores can't connect to that; \
                 give the Pod's IP (status.podIP, by the downward API) and the port"
                    .to_owned()
            },
        );
        // Of the last quarter, half is for what the engine has in flight, and half for goodbyes.
        let drain = Timing::default();
        problems.require_below(
            ("what a drain takes", drain.drain + drain.late),
            ("3/4 of grace-period", config.gateway.grace_period * 3 / 4),
            "a core must give its buckets away before it is killed",
        );
        problems.require(fleet.gateways.is_some(), "gateways", || {
            "is needed: where events come from, such as zen-fabric-journal:8084".to_owned()
        });
    }
    problems.0
}

/// Checks the settings of the fleet. They become parts of the names of objects and of certificates.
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
        problems.require(text.is_none_or(|text| is_dns_name(text)), name, || {
            "must be a DNS name: lower-case letters, digits, `-` and `.`, 63 characters at most"
                .to_owned()
        });
    }
    let pod = fleet.pod_name.as_ref();
    problems.require(pod.is_none_or(|pod| is_subdomain(pod)), "pod-name", || {
        "must be a Pod's name: lower-case letters, digits, `-` and `.`, 253 characters at most"
            .to_owned()
    });
    let lease = pod.map_or(0, |pod| fleet.name.len() + MEMBER.len() + pod.len());
    problems.require(lease <= SUBDOMAIN, "pod-name", || {
        format!(
            "must leave room for the name of its Lease, {}{MEMBER}POD, which has \
             {SUBDOMAIN} characters at most",
            fleet.name
        )
    });
    problems.require(WEIGHT.contains(&fleet.weight), "weight", || {
        let (least, most) = (WEIGHT.start(), WEIGHT.end());
        format!("must be from {least} to {most}; 100 is usual")
    });
    // The `ShardMap` and the rate of Lease writes are bounded for a fleet of 25. More cores would
    // test the fabric, and not run it on one machine.
    problems.require((1..=25).contains(&fleet.replicas), "replicas", || {
        "must be from 1 to 25".to_owned()
    });
    for (name, addresses) in [
        ("gateways", &fleet.gateways),
        ("peer-address", &fleet.peer_address),
    ] {
        let wrong = addresses
            .iter()
            .flat_map(|text| text.split(','))
            .find(|address| {
                let port = address.trim().rsplit_once(':').map(|(_, port)| port);
                port.is_none_or(|port| port.parse::<u16>().is_err())
            });
        problems.require(wrong.is_none(), name, || {
            format!("`{}` is no HOST:PORT", wrong.unwrap_or_default())
        });
    }
}

fn check_threads(config: &Config, problems: &mut Problems) {
    let right = bounds::THREADS.contains(&config.engine.threads);
    problems.require(right, "worker-threads", || {
        let (least, most) = (bounds::THREADS.start(), bounds::THREADS.end());
        format!("must be from {least} to {most}; 1 is usual")
    });
}

fn is_dns_name(text: &str) -> bool {
    text.len() <= LABEL && is_subdomain(text)
}

struct Problems(Vec<Problem>);

impl Problems {
    fn require(&mut self, holds: bool, place: &str, message: impl FnOnce() -> String) {
        if !holds {
            self.0.push(Problem {
                place: place.to_owned(),
                message: message(),
            });
        }
    }

    fn require_below(&mut self, lower: (&str, Duration), upper: (&str, Duration), why: &str) {
        self.require(
            lower.1 < upper.1,
            &format!("{}, {}", lower.0, upper.0),
            || {
                format!(
                    "{} ({:?}) must be below {} ({:?}): {why}",
                    lower.0, lower.1, upper.0, upper.1
                )
            },
        );
    }
}

fn check_timeouts(config: &Config, is_set: &dyn Fn(&str) -> bool, problems: &mut Problems) {
    let gateway = &config.gateway;
    // By default the delay gives way to shorter drains.
    problems.require(
        !is_set("shutdown-delay") || gateway.notice() == gateway.shutdown_delay,
        "shutdown-delay, drain-timeout",
        || {
            format!(
                "shutdown-delay ({:?}) and body-timeout ({:?}) must fit into drain-timeout ({:?}): a \
                 request that comes last is finished, too",
                gateway.shutdown_delay, gateway.body_timeout, gateway.drain_timeout
            )
        },
    );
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

fn check_positive(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    let engine = &config.engine;
    let times = [
        ("header-timeout", gateway.header_timeout),
        ("body-timeout", gateway.body_timeout),
        ("idle-timeout", gateway.idle_timeout),
        ("sweep-interval", engine.sweep_interval),
        ("journal-letter-age", config.journal.letter_age),
    ];
    for (name, time) in times {
        problems.require(!time.is_zero(), name, || "must be above zero".to_owned());
    }
    let counts = [
        ("max-connections", gateway.max_connections == 0),
        ("max-streams", gateway.max_streams == 0),
        ("max-body-bytes", gateway.max_body_bytes.0 == 0),
        (
            "address-failures-per-second",
            gateway.address_failures_per_second == 0,
        ),
        (
            "address-failures-burst",
            gateway.address_failures_burst == 0,
        ),
        (
            "status-writes-per-second",
            engine.status_writes_per_second == 0,
        ),
        ("max-observations", engine.max_observations == 0),
        ("journal-keys", config.journal.keys == 0),
    ];
    for (name, zero) in counts {
        problems.require(!zero, name, || "must be above zero".to_owned());
    }
}

/// Checks the limits for requests. The gateway checks the same bounds when it starts.
fn check_request_limits(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    let (least, most) = (bounds::HEADERS.start(), bounds::HEADERS.end());
    problems.require(
        bounds::HEADERS.contains(&gateway.max_headers),
        "max-headers",
        || format!("must be from {least} to {most}, the most that the HTTP/1 parser reads"),
    );
    let bytes = gateway.max_header_bytes.as_usize();
    problems.require(
        bounds::HEADER_BYTES.contains(&bytes),
        "max-header-bytes",
        || "must be from 1KiB to 64KiB".to_owned(),
    );
    problems.require(
        gateway.max_waiters <= bounds::WAITERS,
        "max-waiters",
        || format!("must not be above {}", bounds::WAITERS),
    );
    // An idle timeout of zero has its own message.
    problems.require(
        gateway.idle_timeout.is_zero() || gateway.header_timeout <= gateway.idle_timeout,
        "header-timeout, idle-timeout",
        || {
            format!(
                "a connection without a request ({:?}) must have the time that a header has ({:?})",
                gateway.idle_timeout, gateway.header_timeout
            )
        },
    );
}

fn check_exposure(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    problems.require(
        gateway.tls_cert.is_some() == gateway.tls_key.is_some(),
        "tls-cert, tls-key",
        || "TLS needs both files; only one is given".to_owned(),
    );
    let plain = gateway.tls_cert.is_none() && gateway.tls_key.is_none();
    problems.require(
        !plain || gateway.allow_plain_http || is_loopback(gateway.bind),
        "gateway-bind",
        || {
            format!(
                "{} is reachable from other machines without TLS: set tls-cert and tls-key, or \
                 allow-plain-http if a proxy in front terminates TLS",
                gateway.bind
            )
        },
    );
    let header = gateway.client_cert_header.as_deref();
    problems.require(
        header.is_none_or(|name| name.parse::<http::HeaderName>().is_ok()),
        "client-cert-header",
        || "must be the name of a header, such as Client-Cert".to_owned(),
    );
    problems.require(
        header.is_none() || !gateway.trusted_proxies.is_empty(),
        "client-cert-header, trusted-proxies",
        || {
            "a certificate in a header counts only if it comes from a trusted proxy: name its networks"
                .to_owned()
        },
    );
    check_ports(config, problems);
}

/// Checks that no two sockets have the same port where their addresses overlap.
fn check_ports(config: &Config, problems: &mut Problems) {
    let gateway = ("gateway-port", config.gateway.bind, config.gateway.port);
    let admin = ("admin-port", config.admin.bind, config.admin.port);
    // The embedded API listens on the loopback alone; a cluster's is elsewhere.
    let embedded = config.api.kubeconfig.is_none();
    let embedded = embedded.then_some(("api-port", LOOPBACK, config.api.port));
    let fleet = &config.fleet;
    let peer = ("peer-port", fleet.peer_bind, fleet.peer_port);
    let journal = ("journal-port", fleet.journal_bind, fleet.journal_port);
    // Pairs of sockets that one process may have; `dev` picks free ports for its cores.
    let pairs = [
        (gateway, Some(admin)),
        (gateway, embedded),
        (admin, embedded),
        (admin, Some(peer)),
        (admin, Some(journal)),
        (gateway, Some(journal)),
    ];
    for ((name, bind, port), other_socket) in pairs {
        let Some((other_socket, other_bind, other_port)) = other_socket else {
            continue;
        };
        let collides = port == other_port && overlap(bind, other_bind);
        problems.require(
            port == 0 || !collides,
            &format!("{name}, {other_socket}"),
            || format!("both are {port}"),
        );
    }
}

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns whether two sockets on these addresses can't have the same port. A socket on all addresses overlaps with
/// every other.
fn overlap(first: IpAddr, second: IpAddr) -> bool {
    let (first, second) = (first.to_canonical(), second.to_canonical());
    first == second || first.is_unspecified() || second.is_unspecified()
}

fn is_loopback(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}

fn check_api(config: &Config, is_set: &dyn Fn(&str) -> bool, problems: &mut Problems) {
    let cluster = config.api.kubeconfig.is_some();
    problems.require(cluster || !config.api.install_crds, "install-crds", || {
        "only with kubeconfig: the embedded API always has the CRDs".to_owned()
    });
    problems.require(
        !(cluster && is_set("api-port")),
        "api-port, kubeconfig",
        || "give one: with a kubeconfig there is no embedded API".to_owned(),
    );
}

/// Minimum number of segments (files) for which the journal's total size must have room. With fewer, the journal
/// can't free space: it moves the events that still wait out of old segments before it deletes these.
const SEGMENTS_IN_TOTAL: u64 = 8;

/// Smallest and largest size of a journal's segment, which is one file. A smaller one holds no more than its
/// header, and offsets within a segment have 32 bits.
const SEGMENT: (Bytes, Bytes) = (Bytes::kib(4), Bytes::gib(1));

/// Maximum number of idempotency keys that the journal may remember. They take about 7 GiB of memory, at 110 bytes
/// a key.
const MAX_KEYS: u64 = 1 << 26;

fn check_journal(config: &Config, problems: &mut Problems) {
    let journal = &config.journal;
    let share = config.journal_share();
    problems.require(
        share <= journal.total_bytes,
        "journal-share-bytes, journal-total-bytes",
        || {
            format!(
                "a share ({share}) must not be above the total ({})",
                journal.total_bytes
            )
        },
    );
    problems.require(
        journal.segment_bytes.0.saturating_mul(SEGMENTS_IN_TOTAL) <= journal.total_bytes.0,
        "journal-segment-bytes, journal-total-bytes",
        || {
            format!(
                "the total ({}) must hold at least {SEGMENTS_IN_TOTAL} segments ({})",
                journal.total_bytes, journal.segment_bytes
            )
        },
    );
    problems.require(
        (SEGMENT.0..=SEGMENT.1).contains(&journal.segment_bytes),
        "journal-segment-bytes",
        || format!("must be from {} to {}", SEGMENT.0, SEGMENT.1),
    );
    problems.require(journal.keys <= MAX_KEYS, "journal-keys", || {
        format!("must not be above {MAX_KEYS}")
    });
    problems.require(
        journal.letter_bytes.0 <= journal.total_bytes.0 / 2,
        "journal-letter-bytes, journal-total-bytes",
        || {
            format!(
                "dead letters ({}) may take at most half of the total ({})",
                journal.letter_bytes, journal.total_bytes
            )
        },
    );
    let largest = config.gateway.max_body_bytes;
    let most = largest_body();
    problems.require(largest <= most, "max-body-bytes", || {
        format!("is {largest}, and no Ingestor may ask for more than {most}")
    });
    let record = config.largest_record();
    problems.require(
        record.0 <= journal.segment_bytes.0 / 16 * 15,
        "max-body-bytes, journal-segment-bytes",
        || {
            format!(
                "the record of the largest request ({record}) must fit 15/16 of a segment ({})",
                journal.segment_bytes
            )
        },
    );
    problems.require(
        record <= share,
        "max-body-bytes, journal-share-bytes",
        || format!("the record of the largest request ({record}) must fit a share ({share})"),
    );
}

fn check_urls(config: &Config, problems: &mut Problems) {
    if let Some(url) = &config.gateway.public_url {
        let problem = url_problem(url);
        problems.require(problem.is_none(), "public-url", || {
            problem.unwrap_or_default().to_owned()
        });
    }
    if let Some(url) = &config.telemetry.otlp_endpoint {
        let problem = url_problem(url);
        problems.require(problem.is_none(), "otlp-endpoint", || {
            problem.unwrap_or_default().to_owned()
        });
    }
    problems.require(
        config.telemetry.otlp_headers.is_none() || config.telemetry.otlp_endpoint.is_some(),
        "otlp-headers",
        || "only with otlp-endpoint".to_owned(),
    );
    problems.require(
        (0.0..=1.0).contains(&config.telemetry.otlp_sample_ratio),
        "otlp-sample-ratio",
        || "must be from 0 to 1".to_owned(),
    );
    let filter = tracing_subscriber::EnvFilter::builder().parse(&config.telemetry.log_filter);
    problems.require(filter.is_ok(), "log-filter", || {
        format!("`{}` is no filter", config.telemetry.log_filter)
    });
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
