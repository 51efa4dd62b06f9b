//! Records what became of each event, and checks the rules that hold whatever has happened to its journal.

use std::{collections::BTreeSet, time::Duration};

use super::{
    Verdict,
    cluster::{ORDERS, PAIR, SHARED},
};

/// Times count from the start of the history.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Sent {
    pub(super) team: &'static str,
    pub(super) ingestor: String,
    /// The key of an ordered event, and the person whose events an erasure chooses.
    pub(super) customer: usize,
    pub(super) lacks_id: bool,
    /// True if it is sent as an entry of batches.
    pub(super) is_entry: bool,
    /// Each `webhook-id` with which an entry has arrived, behind the Ingestor that has sent it.
    pub(super) webhook_ids: BTreeSet<(String, String)>,
    pub(super) sent_at: Duration,
    /// The gateway that got its last request.
    pub(super) gateway: String,
    pub(super) acknowledged_at: Option<Duration>,
    pub(super) refusal: Option<String>,
    /// Time of its slowest response.
    pub(super) waited: Duration,
    /// The times at which its service has taken it.
    pub(super) arrivals: Vec<Duration>,
    /// Those at its second receiver: a shared event's second subscriber, or the audit.
    pub(super) moody_arrivals: Vec<Duration>,
    pub(super) is_misdirected: bool,
    pub(super) body_bytes: usize,
    /// True if its service has got another body than was sent.
    pub(super) is_altered: bool,
    /// True if its service has rejected it, or a gateway has withheld it, so that it may have a dead letter.
    pub(super) was_rejected: bool,
    /// True if an erasure has chosen it, or it waited in a local journal of a cluster that was lost.
    pub(super) may_be_lost: bool,
    /// True if it has a `reply`, or may not be repeated. It gets no second copy then, and so rests on one volume.
    pub(super) is_command: bool,
    /// Number of calls that have asked a gateway for a second copy.
    pub(super) copy_calls: usize,
    /// The indexes of the gateways that have taken one, or have died during the call.
    pub(super) keepers: BTreeSet<usize>,
    /// Number of losses that have destroyed a local journal with its payload.
    pub(super) losses: usize,
    /// When an erasure of its customer has reported success.
    pub(super) erased_at: Option<Duration>,
}

impl Sent {
    /// Returns whether it must arrive. A 2xx outlasts one loss of a volume, and nothing makes a new second copy then.
    fn is_promised(&self) -> bool {
        let bearable_losses = usize::from(!self.is_command);
        self.acknowledged_at.is_some() && !self.may_be_lost && self.losses <= bearable_losses
    }

    fn is_lost(&self) -> bool {
        let lacks_audit = self.ingestor == PAIR && self.moody_arrivals.is_empty();
        self.is_promised() && (self.arrivals.is_empty() || lacks_audit)
    }
}

/// An event's number is its index.
#[derive(Debug, Default, Hash)]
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
        let lost = self.0.iter().filter(|it| it.is_lost()).count();
        let rule = format!("an acknowledged event is lost, as the first of {lost}");
        self.require(0, &rule, |it| !it.is_lost())?;
        self.require(0, "a command gets a second copy", |it| {
            !it.is_command || it.copy_calls == 0
        })?;
        self.require(0, "an event reaches another team", |it| !it.is_misdirected)?;
        self.require(0, "an event arrives with another body", |it| !it.is_altered)?;
        self.require(0, "an erased event arrives", |it| {
            it.erased_at
                .is_none_or(|erased_at| it.arrivals.iter().all(|at| *at <= erased_at))
        })?;
        self.require_order("an ordered event is overtaken", <[Duration]>::first)?;
        self.require_order(
            "an old event arrives again after a newer one",
            <[Duration]>::last,
        )
    }

    /// Checks that the `chosen` arrival of each ordered event precedes all arrivals of the later events of its key. An
    /// event counts as later if it was sent after the response to this one. A dead letter gives up its place.
    fn require_order(&self, rule: &str, chosen: fn(&[Duration]) -> Option<&Duration>) -> Verdict {
        let ordered = || {
            self.0
                .iter()
                .enumerate()
                .filter(|(_, it)| it.ingestor == ORDERS)
        };
        for (number, event) in ordered().filter(|(_, it)| !it.was_rejected) {
            let Some((acknowledged_at, arrived_at)) =
                event.acknowledged_at.zip(chosen(&event.arrivals))
            else {
                continue;
            };
            let overtakes = |it: &Sent| {
                it.customer == event.customer
                    && it.sent_at > acknowledged_at
                    && it.arrivals.first().is_some_and(|at| at < arrived_at)
            };
            if let Some((later_number, later)) = ordered().find(|(_, it)| overtakes(it)) {
                let mut arrivals = Vec::new();
                for (other, sent) in ordered().filter(|(_, it)| it.customer == event.customer) {
                    arrivals.extend(sent.arrivals.iter().map(|at| (*at, other)));
                }
                arrivals.retain(|(at, _)| (event.sent_at..=*arrived_at).contains(at));
                arrivals.sort_unstable();
                return Err(format!(
                    "{rule}: {number}, {event:?}, comes after {later_number}, {later:?}. The arrivals of their key were {arrivals:?}"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn summary(&self) -> String {
        let count = |counts: fn(&Sent) -> bool| {
            self.0
                .iter()
                .filter(|it| it.acknowledged_at.is_some() && counts(it))
                .count()
        };
        format!(
            "{} acknowledged, {} ordered, {} copied, {} rejected, {} erased",
            count(|_| true),
            count(|it| it.ingestor == ORDERS),
            count(|it| !it.keepers.is_empty()),
            count(|it| it.was_rejected),
            count(|it| it.erased_at.is_some())
        )
    }
}

#[test]
fn an_event_outlasts_one_lost_volume_unless_it_is_a_command() {
    let is_lost = |is_command, losses| {
        let event = Sent {
            acknowledged_at: Some(Duration::ZERO),
            is_command,
            losses,
            ..Sent::default()
        };
        Ledger(vec![event]).verdict().is_err()
    };
    assert_eq!([0, 1, 2].map(|it| is_lost(false, it)), [true, true, false]);
    assert_eq!([0, 1].map(|it| is_lost(true, it)), [true, false]);
}

#[test]
fn an_event_may_arrive_twice_but_not_after_a_newer_one() {
    let event = |sent_at: u64, arrivals: &[u64]| Sent {
        ingestor: ORDERS.to_owned(),
        sent_at: Duration::from_secs(sent_at),
        acknowledged_at: Some(Duration::from_secs(sent_at + 1)),
        arrivals: arrivals.iter().copied().map(Duration::from_secs).collect(),
        ..Sent::default()
    };
    let verdict = |again_at| Ledger(vec![event(0, &[4, again_at]), event(2, &[6])]).verdict();
    assert_eq!(verdict(5), Ok(()));
    assert!(
        verdict(7)
            .unwrap_err()
            .ends_with("[(4s, 0), (6s, 1), (7s, 0)]")
    );
}
