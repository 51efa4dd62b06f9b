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

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

/// The custom resources, and the digest of a decision spec (the part of an Ingestor's spec that processes events).
pub mod api {
    pub use ::api::*;
    pub use base::SpecDigest;

    #[expect(
        hidden_glob_reexports,
        reason = "its enums gain variants, so no release offers them"
    )]
    mod receiver {}

    pub mod decision {
        pub use ::api::decision::*;
        pub use base::SpecDigest;
    }
}
pub mod cli;
/// Division of the work among cores: the rules, and the code that carries them out.
pub mod coordination {
    pub use ::coordination::*;
    pub use fleet as edge;

    pub mod wire {
        pub use ::wire::*;
        pub use proto::fleet as proto;
    }
}
/// Processing of accepted events: from a gateway's journal to Observations.
pub mod engine {
    pub use ::engine::*;
    pub use cel::{self, times};
    pub use decide::{aggregate, body, dedup, names, pipeline, text, vocabulary};
    pub use pacing::{hold, limiter, pace};

    pub mod verdict {
        pub use ::engine::verdict::*;
        pub use pacing::hold::HoldReason;
    }
}
/// Acceptance of events: from the HTTP request to the journal, with the signature schemes.
pub mod gateway {
    pub use ::{judge, mapping_lints};
    pub use ::gateway::*;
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
    pub use ::journal::*;
    pub use base::{
        BUCKETS, Bucket, Epoch, Event, Holder, IngestorUid, Key, KeyHash, Letter, LetterId, LogId,
        Millis, Origin, PayloadDigest, Position, QueueId, Record, RecordId, SpecDigest,
    };

    pub mod remote {
        pub use ::remote::*;
        pub use proto::journal as pb;
    }

    pub mod wal {
        pub use ::journal::wal::*;
        pub use base::disk;
    }
}
/// Calls to the Kubernetes API: the client, and a reader or writer for each kind.
pub mod kube {
    pub use ::ops::kube::*;
    pub use resources::*;
}
/// Services that every process needs: admin port, metrics, logs, clock, disk and tasks.
pub mod ops {
    pub use crate::kube;
    pub use ::ops::*;
    pub use base::{disk, tasks, time};
}
pub mod roles;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use ::{config, embedded, history, peer, region};
pub use ::engine::retention;
