//! Defines the call by which a core passes shares and marks between gateways (ADR 0043).

use std::fmt;

use base::{
    DestinationUid, Epoch, Holder, IngestorUid, LogId, Millis,
    pace::{Bounds, Marks, Share, Usage},
};

/// Maximum number of asks in one call. With all lanes listed, they still fit into a request of 1 MiB.
pub const MAX_ASKS: usize = 64;

#[derive(Clone, Debug, PartialEq)]
pub struct PaceRequest {
    pub holder: Holder,
    pub asks: Vec<Ask>,
}

/// A question of the core that owns the bucket of `destination` under `epoch`.
#[derive(Clone, Debug, PartialEq)]
pub struct Ask {
    pub destination: DestinationUid,
    pub epoch: Epoch,
    pub subject: Subject,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Subject {
    /// Asks for the use of the Destination's `rateLimit`. `None`: the share stays as it is.
    Limit(Option<Share>),
    /// Asks for the marks of the forward queue with this id. `None`: its bounds stay as they are.
    Order(IngestorUid, Option<Bounds>),
}

/// The answers to those asks that the gateway can answer, and whose core has no successor yet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PaceAnswer {
    /// By the Destination's UID.
    pub usages: Vec<(IngestorUid, Usage)>,
    /// By the queue's id.
    pub marks: Vec<(IngestorUid, Marks)>,
    /// By the clock that dates the gateway's events.
    pub time: Millis,
    /// Only from a local journal.
    pub closed: Option<ClosedMarks>,
}

/// The marks of a gateway's own stored journal, which it has had to close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosedMarks {
    pub name: String,
    pub log: LogId,
    /// By the queue's id.
    pub marks: Vec<(IngestorUid, Marks)>,
}

/// A gateway's side of the call.
pub trait Paced: Send + Sync + fmt::Debug + 'static {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer;
}
