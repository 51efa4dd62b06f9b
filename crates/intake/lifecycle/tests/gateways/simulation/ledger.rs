//! Records what became of each event, and checks the rules that hold whatever has happened to its journal.

use std::time::Duration;

use super::{
    Verdict,
    cluster::{ORDERS, SHARED},
};

/// Times count from the start of the history.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Sent {
    pub(super) team: &'static str,
    pub(super) ingestor: String,
    /// The key of an ordered event, and the person whose events an erasure chooses.
    pub(super) customer: usize,
    pub(super) sent_at: Duration,
    pub(super) acknowledged_at: Option<Duration>,
    pub(super) refusal: Option<String>,
    /// Time of its slowest response.
    pub(super) waited: Duration,
    /// The times at which its service has taken it.
    pub(super) arrivals: Vec<Duration>,
    /// For a shared event, those of its second subscriber.
    pub(super) moody_arrivals: Vec<Duration>,
    pub(super) is_misdirected: bool,
    /// True if its service has rejected it, so that it may have a dead letter.
    pub(super) was_rejected: bool,
    /// True if an erasure has chosen it, or it waited in a local journal whose volume was lost.
    pub(super) may_be_lost: bool,
    /// When an erasure of its customer has reported success.
    pub(super) erased_at: Option<Duration>,
}

/// An event's number is its index.
#[derive(Default, Hash)]
pub(super) struct Ledger(pub(super) Vec<Sent>);

impl Ledger {
    /// Returns the ledger of the ordered subscriber, for which the same rules hold as for an ordered webhook.
    pub(super) fn of_moody(&self) -> Self {
        let own = |event: &Sent| match &*event.ingestor {
            SHARED => Sent {
                ingestor: ORDERS.to_owned(),
                arrivals: event.moody_arrivals.clone(),
                ..event.clone()
            },
            _ => Sent::default(),
        };
        Self(self.0.iter().map(own).collect())
    }

    /// Checks one rule for the events from the number `first` on.
    pub(super) fn require(
        &self,
        first: usize,
        rule: &str,
        holds: impl Fn(&Sent) -> bool,
    ) -> Verdict {
        match self
            .0
            .iter()
            .enumerate()
            .skip(first)
            .find(|(_, it)| !holds(it))
        {
            Some((number, event)) => Err(format!("{rule}: {number}, {event:?}")),
            None => Ok(()),
        }
    }

    /// The fleet must have come to rest, and all dead letters must have been retried.
    pub(super) fn verdict(&self) -> Verdict {
        self.require(0, "an acknowledged event is lost", |it| {
            it.acknowledged_at.is_none() || it.may_be_lost || !it.arrivals.is_empty()
        })?;
        self.require(0, "an event reaches another team", |it| !it.is_misdirected)?;
        self.require(0, "an erased event arrives", |it| {
            it.erased_at
                .is_none_or(|erased_at| it.arrivals.iter().all(|at| *at <= erased_at))
        })?;
        self.require(0, "an ordered event is overtaken", |it| {
            !self.is_overtaken(it)
        })
    }

    /// An event counts as later if it was sent after the response to this one. A dead letter gives up its place.
    fn is_overtaken(&self, event: &Sent) -> bool {
        let Some((acknowledged_at, arrived_at)) = event.acknowledged_at.zip(event.arrivals.first())
        else {
            return false;
        };
        let is_ordered = |it: &Sent| it.ingestor == ORDERS && it.customer == event.customer;
        let overtakes = |it: &Sent| {
            it.sent_at > acknowledged_at && it.arrivals.first().is_some_and(|at| at < arrived_at)
        };
        is_ordered(event)
            && !event.was_rejected
            && self.0.iter().any(|it| overtakes(it) && is_ordered(it))
    }

    pub(super) fn summary(&self) -> String {
        let count = |counts: fn(&Sent) -> bool| {
            self.0
                .iter()
                .filter(|it| it.acknowledged_at.is_some() && counts(it))
                .count()
        };
        format!(
            "{} acknowledged, {} ordered, {} rejected, {} erased",
            count(|_| true),
            count(|it| it.ingestor == ORDERS),
            count(|it| it.was_rejected),
            count(|it| it.erased_at.is_some())
        )
    }
}
