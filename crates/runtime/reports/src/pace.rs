//! Defines the call by which a core passes shares and marks between gateways (ADR 0043).

mod holders;

use std::fmt;

pub use self::holders::Holders;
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
    pub lapsed: Vec<LapsedMarks>,
}

/// The marks of a stored journal that the gateway has open, but whose lease it can't renew.
/// They count only if [`Holders`] trusts that gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LapsedMarks {
    pub log: LogId,
    /// By the queue's id.
    pub marks: Vec<(IngestorUid, Marks)>,
}

/// A gateway's side of the call.
pub trait Paced: Send + Sync + fmt::Debug + 'static {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer;

    /// Returns the marks of a queue whose journal can't commit. It changes nothing. `None`: any lane may have events.
    fn lapsed_marks(&self, queue: &IngestorUid) -> Option<Marks>;
}
