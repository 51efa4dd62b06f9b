//! Has both sides' rules for permits, by which a journal is taken after 4 s without probes. It does no I/O.
//!
//! Only a watcher takes a head early, and the holder knows all watchers. Its 3 s begin before the watcher's 4 s, and a
//! claim prevents their renewal. So leases never overlap (docs/dev/store.md#permits).

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use base::{
    permits::{Permit, ProcessId, Receipt},
    planted,
};

use crate::head::{Head, SILENCE, Watch};

/// Time for which a holder may send, from the sending of a probe that each watcher has confirmed.
const CONFIRMED_FOR: Duration = Duration::from_secs(3);

/// Age of that probe at which the holder revokes. It leaves the write 1.75 s.
pub(crate) const REVOKE_AFTER: Duration = Duration::from_millis(1_250);

/// Time without a permit after which a watcher may take the head. The 1 s beyond the holder's time allows for clocks
/// of different speed, and for open requests.
const RING_SILENCE: Duration = Duration::from_secs(4);

/// A permit outlasts so many writes of the head, which may fall between two probes.
const SPARE_BEATS: u64 = 2;

/// A holder may well be back before an adopter has downloaded more than this.
const MAX_BACKLOG_BYTES: u64 = 256 << 20;

/// Time without permits after a loss by fencing, so that the journal of a starved gateway doesn't flap.
const PAUSE_AFTER_FENCING: Duration = Duration::from_mins(10);

/// Limits for the permits that a watcher keeps. It confirms no others, so their holders revoke them.
const KEEP_FOR: Duration = Duration::from_mins(1);
const MAX_KEPT: usize = 1_024;
const MAX_INCARNATION_BYTES: usize = 64;

/// Returns the highest beat at which a permit of `beat` holds.
const fn limit_of(beat: u64) -> u64 {
    beat.saturating_add(SPARE_BEATS)
}

pub(crate) fn reason_to_withhold(
    backlog_bytes: u64,
    fenced_at: Option<Instant>,
    now: Instant,
) -> Option<&'static str> {
    if backlog_bytes > MAX_BACKLOG_BYTES {
        return Some("its waiting events and dead letters exceed 256 MiB");
    }
    let was_fenced = fenced_at.is_some_and(|at| now < at + PAUSE_AFTER_FENCING);
    was_fenced.then_some("another gateway has replaced this one within the last 10 minutes")
}

/// The holder's side: all processes that may have a permit for one head.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    /// `None`: the holder gives none.
    permit: Option<Permit>,
    by_process: BTreeMap<ProcessId, Watcher>,
}

#[derive(Debug)]
struct Watcher {
    limit: u64,
    /// When its last confirmed probe was sent, or else its first permit.
    counts_from: Instant,
}

impl Watchers {
    pub(crate) fn issue(&mut self, process: ProcessId, now: Instant) -> Option<Permit> {
        let permit = self.permit.clone()?;
        let limit = limit_of(permit.beat);
        let new = Watcher {
            limit,
            counts_from: now,
        };
        self.by_process.entry(process).or_insert(new).limit = limit;
        Some(permit)
    }

    pub(crate) fn note_receipt(&mut self, process: ProcessId, sent_at: Instant, receipt: &Receipt) {
        match receipt {
            Receipt::Ignored => {}
            Receipt::Confirmed(incarnations) => {
                if let Some(permit) = &self.permit
                    && incarnations.contains(&permit.incarnation)
                    && let Some(watcher) = self.by_process.get_mut(&process)
                {
                    watcher.counts_from = watcher.counts_from.max(sent_at);
                }
            }
            Receipt::Resigned => {
                self.by_process.remove(&process);
            }
        }
    }

    pub(crate) fn have_confirmed(&self, now: Instant) -> bool {
        self.oldest_confirmation()
            .is_none_or(|at| now < at + CONFIRMED_FOR)
    }

    pub(crate) fn revocation_due_at(&self) -> Option<Instant> {
        Some(self.oldest_confirmation()? + REVOKE_AFTER)
    }

    /// Returns the beat by which the next write must revoke all permits. `None`: it needn't.
    ///
    /// That includes the permits which are issued while the write is open.
    pub(crate) fn revoking_beat(
        &self,
        stored_beat: u64,
        gives_permits: bool,
        now: Instant,
    ) -> Option<u64> {
        let is_due = now >= self.revocation_due_at()? || !gives_permits;
        is_due.then(|| limit_of(stored_beat).wrapping_add(1))
    }

    pub(crate) fn note_stored(&mut self, head: &Head, gives_permits: bool) {
        self.by_process
            .retain(|_, watcher| head.beat <= watcher.limit);
        self.permit = gives_permits.then(|| Permit {
            incarnation: head.incarnation.clone(),
            beat: head.beat,
        });
    }

    fn oldest_confirmation(&self) -> Option<Instant> {
        let times = self.by_process.values().map(|it| it.counts_from);
        if planted!(OneConfirmationSuffices) {
            return times.max();
        }
        times.min()
    }
}

/// The watcher's side. Confirmations and claims must happen under one lock.
#[derive(Debug, Default)]
pub(crate) struct ReceivedPermits {
    by_incarnation: BTreeMap<String, ReceivedPermit>,
    claims: BTreeMap<String, Claim>,
}

#[derive(Debug)]
struct ReceivedPermit {
    holder: ProcessId,
    limit: u64,
    received_at: Instant,
}

/// An attempt to take a head. Its write may arrive at any later time, also after this gateway has given it up.
#[derive(Debug)]
struct Claim {
    beat: u64,
    /// By then, the holder has no lease unless it has stored a higher beat.
    ends_at: Instant,
}

impl ReceivedPermits {
    /// `is_stopping` must never turn false again.
    pub(crate) fn accept(
        &mut self,
        holder: ProcessId,
        permits: &[Permit],
        is_stopping: bool,
        now: Instant,
    ) -> Receipt {
        self.claims.retain(|_, claim| now < claim.ends_at);
        self.by_incarnation
            .retain(|_, it| now < it.received_at + KEEP_FOR);
        if is_stopping && (self.claims.is_empty() || planted!(ResignsDespiteClaim)) {
            self.by_incarnation.clear();
            return Receipt::Resigned;
        }
        let confirmed = permits.iter().filter(|it| self.confirm(holder, it, now));
        Receipt::Confirmed(confirmed.map(|it| it.incarnation.clone()).collect())
    }

    fn confirm(&mut self, holder: ProcessId, permit: &Permit, now: Instant) -> bool {
        let Permit { incarnation, beat } = permit;
        let may_claim_win = self
            .claims
            .get(incarnation)
            .is_some_and(|it| *beat <= it.beat);
        let has_room =
            self.by_incarnation.len() < MAX_KEPT && incarnation.len() <= MAX_INCARNATION_BYTES;
        if (may_claim_win && !planted!(ConfirmsAfterClaim)) || !has_room {
            return false;
        }
        let earlier_limit = self
            .by_incarnation
            .get(incarnation)
            .map_or(0, |it| it.limit);
        let received = ReceivedPermit {
            holder,
            limit: limit_of(*beat).max(earlier_limit),
            received_at: now,
        };
        self.by_incarnation.insert(incarnation.clone(), received);
        true
    }

    /// The successor of a restarted holder takes its journals back itself.
    pub(crate) fn note_restart(&mut self, ended: ProcessId) {
        self.by_incarnation.retain(|_, it| it.holder != ended);
    }

    /// Returns from when the head may be taken, unless another permit comes.
    pub(crate) fn usable_at(&self, head: &Head, watch: &Watch, now: Instant) -> Option<Instant> {
        let permit = self.by_incarnation.get(&head.incarnation)?;
        let is_revoked = head.beat > permit.limit && !planted!(IgnoresLimit);
        let silent_since = permit.received_at.max(watch.read_steadily_since(now)?);
        (!is_revoked && !head.phase.is_closed()).then_some(silent_since + RING_SILENCE)
    }

    /// Returns when the last permit came. `None`: the head must not be taken early.
    pub(crate) fn claim(&mut self, head: &Head, watch: &Watch, now: Instant) -> Option<Instant> {
        if now < self.usable_at(head, watch, now)? && !planted!(ClaimsWithoutCheck) {
            return None;
        }
        let claim = Claim {
            beat: head.beat,
            ends_at: now + SILENCE,
        };
        self.claims.insert(head.incarnation.clone(), claim);
        Some(self.by_incarnation.get(&head.incarnation)?.received_at)
    }
}
