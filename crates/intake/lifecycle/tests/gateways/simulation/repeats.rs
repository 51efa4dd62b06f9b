//! Decides how often an event may arrive. A fault excuses one repeat, and only of the events that it has met. A second
//! copy excuses one too, and needs an outage of the store.

use std::{ops::Range, time::Duration};

use super::{
    Verdict,
    cluster::SHARED,
    ledger::{Ledger, Sent},
};

/// Time for which a request may be under way, or a delivery unrecorded, and in which gateways notice a fault.
const MARGIN: Duration = Duration::from_secs(6);

/// Time for which a gateway that has released its journal in an outage takes none, and so goes on writing locally.
const REST_AFTER_RELEASE: Duration = Duration::from_secs(10);

struct Fault {
    /// An event that is sent in this time can get into two journals.
    doubles_writes: Range<Duration>,
    /// An event that arrives in this time can lose the mark that it was delivered.
    span: Range<Duration>,
}

pub(super) struct Repeats {
    /// Number of arrivals of each event that the episode has sent and judged.
    earlier: Vec<usize>,
    faults: Vec<Fault>,
    outages: Vec<Range<Duration>>,
    crashes: Vec<Range<Duration>>,
    clusters_lost_at: Vec<Duration>,
}

impl Repeats {
    pub(super) fn after(ledger: &Ledger) -> Self {
        Self {
            earlier: ledger.0.iter().map(|it| it.arrivals.len()).collect(),
            faults: Vec::new(),
            outages: Vec::new(),
            crashes: Vec::new(),
            clusters_lost_at: Vec::new(),
        }
    }

    /// Once gateways have noticed an outage, they write each event to one local journal.
    pub(super) fn note_outage(&mut self, time: Range<Duration>) {
        let without_journal = time.start..time.end + REST_AFTER_RELEASE;
        self.outages.push(with_margins(without_journal));
        self.faults.push(Fault {
            doubles_writes: with_margins(time.start..time.start),
            span: with_margins(time),
        });
    }

    pub(super) fn note_crash(&mut self, time: Range<Duration>) {
        self.crashes.push(with_margins(time.start..time.start));
        self.faults.push(Fault {
            doubles_writes: with_margins(time.clone()),
            span: with_margins(time),
        });
    }

    pub(super) fn note_lost_cluster(&mut self, at: Duration) {
        self.note_crash(at..at);
        self.clusters_lost_at.push(at);
    }

    pub(super) fn verdict(&self, ledger: &Ledger) -> Verdict {
        for (number, event) in ledger.0.iter().enumerate() {
            let earlier = self.earlier.get(number).copied();
            if earlier.is_none() && event.keepers.len() > self.allowed_copies(event) {
                return Err(format!(
                    "an event gets more second copies than it may: {number}, {event:?}"
                ));
            }
            let expected = earlier.unwrap_or(0).max(1 + event.keepers.len());
            if event.arrivals.len() > expected + self.excused(event) {
                return Err(format!(
                    "an event arrives more often than it may: {number}, {event:?}"
                ));
            }
        }
        Ok(())
    }

    /// A gateway that dies during the call may have a copy, and the next one gets another.
    fn allowed_copies(&self, event: &Sent) -> usize {
        if !self.outages.iter().any(|it| it.contains(&event.sent_at)) {
            return 0;
        }
        let meets_crash = self.crashes.iter().any(|it| it.contains(&event.sent_at));
        1 + usize::from(meets_crash)
    }

    fn excused(&self, event: &Sent) -> usize {
        // A shared event has two marks to lose: its publisher's and its team's. The keys that cover the first don't move.
        let met_loss = |at: &&Duration| {
            event
                .arrivals
                .iter()
                .any(|it| (at.saturating_sub(MARGIN)..=**at).contains(it))
        };
        let is_shared = event.ingestor == SHARED || !event.moody_arrivals.is_empty();
        let mut count = self
            .clusters_lost_at
            .iter()
            .filter(|at| is_shared && met_loss(at))
            .count();
        // A later fault can interrupt the move of an event that waits in a local journal.
        let mut may_be_local = false;
        for Fault {
            doubles_writes,
            span,
        } in &self.faults
        {
            let waits = event.arrivals.iter().any(|at| *at >= span.start);
            let is_met = doubles_writes.contains(&event.sent_at)
                || event.arrivals.iter().any(|at| span.contains(at))
                || may_be_local && waits;
            count += usize::from(is_met);
            may_be_local |= span.contains(&event.sent_at);
        }
        count
    }
}

fn with_margins(time: Range<Duration>) -> Range<Duration> {
    time.start.saturating_sub(MARGIN)..time.end + MARGIN
}
