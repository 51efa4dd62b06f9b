//! Zen Fabric: a webhook gateway for Kubernetes, which can also turn webhooks and cluster events into Observations.
//!
//! ```text
//!  sender ──▶ gateway ──append──▶ journal ──▶ a queue for each Destination ──▶ service, Kafka, NATS
//!             verify, limit;      durable        shape, sign, retry
//!             2xx only after         │
//!             the append             └──subscribe──▶ engine ──▶ Observations in the Kubernetes API
//! ```
//!
//! Pure code has no async, no clock, no sockets and no Kubernetes client. `tests/it/architecture.rs` has the list of
//! pure files.
//!
//! [`api`] is the part to use: it has the kinds. Any release can change any path of this library.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

/// The custom resources, and the digest of a decision spec (the part of an Ingestor's spec that processes events).
pub mod api {
    pub use ::api::{
        CrdFile, DecisionSpec, Destination, DestinationSpec, DestinationStatus, EventSession,
        EventSessionSpec, GROUP, Ingestor, IngestorSpec, IngestorStatus, OBSERVATION_SCHEMA,
        Observation, ObservationSpec, ObservationStatus, Owner, RemediationRule,
        RemediationRuleSpec, RemediationRuleStatus, RemediationStatus, ShardMap, ShardMapText,
        ZenAgentRemediation, ZenAgentRemediationSpec, annotations, condition, crd_files, crds,
        destination, duration, ingestor, limits, names, observation, observation_schema, owner,
        paths, remediation, rule, session, shardmap, tenant,
    };
    pub use base::SpecDigest;

    pub mod decision {
        pub use ::api::decision::{DecisionSpec, Identity, QueueEntry, QueueSpec};
        pub use base::SpecDigest;
    }
}
pub mod cli;
/// Division of the work among cores: the rules, and the code that carries them out.
pub mod coordination {
    pub use ::coordination::{
        assign, buckets, event, explain, layout, message, names, outlook, port, preview, protocol,
        records, replica, ring, text, timing,
    };
    pub use fleet as edge;

    pub mod wire {
        pub use ::wire::{
            FleetNames, MEMBER, MEMBER_LEASE_INFIX, Malformed, Place, Seconds, decode, message,
            resource, swim,
        };
        pub use proto::fleet as proto;
    }
}
/// Processing of accepted events: from a gateway's journal to Observations.
pub mod engine {
    pub use ::engine::{
        backlog, ingestors, metrics, queue, redelivery, retention, sources, specs, start, status,
        twins, writer,
    };
    pub use cel::{self, times};
    pub use decide::{aggregate, body, dedup, names, pipeline, text, vocabulary};
    pub use pacing::{hold, limiter, pace};

    pub mod verdict {
        pub use ::engine::verdict::{
            DeadReason, Verdict, after_plain, verdict, verdict_after_dry_run,
        };
        pub use pacing::hold::HoldReason;
    }
}
/// Acceptance of events: from the HTTP request to the journal, with the signature schemes.
pub mod gateway {
    pub use ::{judge, mapping_lints};
    pub use ::gateway::{
        ACCESS, Error, GATE, Gateway, Handle, JOURNAL, Limits, Options, Prepared, PreparedGateway,
        Surroundings, TlsFiles, catalog, options, secrets, tls,
    };
    #[doc(hidden)]
    pub use ::mapping_lints as hopeless;
    pub use endpoint::{
        address, encoding::ACCEPTED as ACCEPTED_ENCODINGS, limits, prefer, problem, replay, routes,
        tenant,
    };
    pub use verify::{self, sign};
}
/// The journal that makes accepted events durable, its data types, and the protocol by which remote cores read it.
pub mod journal {
    pub use ::journal::{
        AppendError, Appended, Claim, DeadLetter, EarlierDelivery, End, Ended, EventOutcome,
        Fenced, FetchLimit, Fetched, Heard, ItemCounts, ItemTally, Items, Journal,
        LARGE_EVENT_BYTES, LetterSummary, Local, News, NewsCursor, OutcomeKind, Parts, Seen, Share,
        Source, SpecText, Stats, Subscription, SubscriptionError, Tally, batch, changes, facts,
        forward, outgoing, pace, port, source, totals,
    };
    #[cfg(feature = "testing")]
    pub use ::journal::{cases, subscriber};
    pub use base::{
        BUCKETS, Bucket, Epoch, Event, Holder, IngestorUid, Key, KeyHash, Letter, LetterId, LogId,
        Millis, Origin, PayloadDigest, Position, QueueId, Record, RecordId, SpecDigest,
    };

    pub mod remote {
        pub use ::remote::{
            ANSWER, MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, MESSAGE, client, codec, limit, metrics,
            resolve, server, view,
        };
        pub use proto::journal as pb;
    }

    pub mod wal {
        #[cfg(feature = "testing")]
        pub use ::journal::wal::Mutant;
        pub use ::journal::wal::{
            Durability, OpenError, Options, OptionsError, RecoverError, Wal, history,
        };
        pub use base::disk;
    }
}
/// Calls to the Kubernetes API: the client, and a reader or writer for each kind.
pub mod kube {
    pub use ::ops::kube::{
        FIELD_MANAGER, accounts, call, client, date, failure, fence, kubeconfig, lines, sessions,
        trouble, waits,
    };
    pub use resources::{health, logs, objects, observation_limit, observations, status, target};
}
/// Services that every process needs: admin port, metrics, logs, clock, disk and tasks.
pub mod ops {
    pub use crate::kube;
    pub use ::ops::{
        admin, clock, escaped, memory, metrics, printer, process, ready, recent, samples, shutdown,
        tap, telemetry, threads, traffic,
    };
    pub use base::{disk, tasks, time};
}
/// Hands events over to other regions, and takes events from them.
pub mod region {
    pub use ::region::{
        Availability, Dependencies, Error, ForwardedEvent, Handed, OutageTracker, Outcome, Own,
        Placed, PlacementPlan, Ports, RegionState, Regions, Seen, Standing, Taker, Way,
        drain_config_map_name, mark,
    };
}
pub mod roles;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use ::{config, embedded, history, peer};
pub use ::engine::retention;
