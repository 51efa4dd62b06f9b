//! Keeps what the owner of one Destination has heard from the gateways, and what it tells them. It does no I/O.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use ::delivery::shares::{Dealer, Limit};
use ::feed::Now;

use super::{gateways::Gateways, order::Order};
use api::Destination;
use base::{DestinationUid, Epoch, Holder, LogId, pace::Share};
use reports::pace::{PaceAnswer, Subject};

/// Time without an answer to its bounds after which a core doesn't count as coordinating. It asks every 200 ms.
const COORDINATES_FOR: Duration = Duration::from_secs(1);

pub(in crate::destinations) struct PacedDestination {
    uid: DestinationUid,
    started_at: Instant,
    dealer: Option<(Limit, Dealer)>,
    pub(in crate::destinations) order: Order,
    /// The name and the epoch under which this core has last owned the bucket.
    owner: Option<(Holder, Epoch)>,
    /// `None` while this core owns the bucket. Afterwards, the journals that answer it with no marks any more.
    refusing: Option<BTreeSet<LogId>>,
    has_bounds: bool,
    /// When a journal last took bounds.
    coordinated_at: Option<Instant>,
    /// Rises with each loop that takes it over.
    pub(super) loop_number: u64,
}

impl PacedDestination {
    pub(super) fn new(uid: DestinationUid, now: Instant) -> Self {
        Self {
            uid,
            started_at: now,
            dealer: None,
            order: Order::default(),
            owner: None,
            refusing: None,
            has_bounds: false,
            coordinated_at: None,
            loop_number: 0,
        }
    }

    pub(in crate::destinations) fn set_limit(&mut self, destination: &Destination) {
        let http = destination.spec.http.as_ref();
        let limit = http.and_then(|it| it.rate_limit.as_ref()).map(Limit::of);
        if self.dealer.as_ref().map(|(limit, _)| *limit) != limit {
            self.dealer = limit.map(|limit| (limit, Dealer::new(limit)));
        }
    }

    pub(in crate::destinations) fn is_needed(&self) -> bool {
        self.dealer.is_some() || self.order.is_needed()
    }

    /// Takes the bucket's present owner, if that is this core. Returns the name and the epoch under which to ask.
    pub(super) fn note_owner(&mut self, owner: Option<(Holder, Epoch)>) -> Option<(Holder, Epoch)> {
        if owner.is_none() {
            self.refusing.get_or_insert_default();
            return self.owner.clone();
        }
        // Another core may have dealt the limit meanwhile.
        if self.refusing.take().is_some()
            && let Some((limit, dealer)) = &mut self.dealer
        {
            *dealer = Dealer::new(*limit);
        }
        self.owner.clone_from(&owner);
        owner
    }

    /// Returns whether the ordered events would have no coordinator without this core.
    pub(in crate::destinations) fn awaits_successor(&self) -> bool {
        self.owner.is_some() && self.order.has_queues() && !self.has_successor()
    }

    /// Returns whether all journals take their bounds from a later owner.
    fn has_successor(&self) -> bool {
        let refusing = self.refusing.as_ref().filter(|it| !it.is_empty());
        refusing.is_some_and(|it| self.order.served().all(|log| it.contains(&log)))
    }

    pub(super) fn coordinates_order(&self, now: Instant) -> bool {
        self.coordinated_at
            .is_some_and(|at| now < at + COORDINATES_FOR)
            && !self.has_successor()
    }

    /// Returns what to ask a journal, and to tell it. With `only_busy`, about the queues whose ordered events move.
    pub(super) fn subjects(
        &mut self,
        gateway: LogId,
        gateways: &Gateways,
        only_busy: bool,
        now: Now,
    ) -> Vec<Subject> {
        let mut subjects = self.order.subjects(gateway, gateways, only_busy, now);
        if only_busy {
            return subjects;
        }
        self.has_bounds = subjects
            .iter()
            .any(|it| matches!(it, Subject::Order(_, Some(_))));
        if let Some((_, dealer)) = self.dealer.as_mut().filter(|_| self.refusing.is_none()) {
            let elapsed = now.instant.saturating_duration_since(self.started_at);
            subjects.insert(0, Subject::Limit(offer(dealer, gateway, gateways, elapsed)));
        }
        subjects
    }

    /// Takes its part of a journal's answer.
    pub(super) fn record(&mut self, gateway: LogId, answer: &PaceAnswer, now: Now) {
        let usage = answer.usages.iter().find(|(uid, _)| *uid == self.uid);
        if let Some(((_, dealer), (_, usage))) = self.dealer.as_mut().zip(usage) {
            dealer.record(gateway, *usage);
        }
        let has_marks = self.order.record(gateway, &answer.marks, now);
        if has_marks && self.has_bounds {
            self.coordinated_at = Some(now.instant);
        }
        if let Some(refusing) = &mut self.refusing {
            if has_marks {
                refusing.remove(&gateway);
            } else {
                refusing.insert(gateway);
            }
        } else {
            // A gateway that takes its journal back waits to be found only by the present owners.
            for lapsed in &answer.lapsed {
                self.order.record_lapsed(lapsed, answer.time, now);
            }
        }
    }
}

/// Divides the limit among the gateways that may forward. A quiet one has to give up what it had, since it would send
/// at that rate with its next event. It raises an empty share to the minimum by itself.
fn offer(dealer: &mut Dealer, gateway: LogId, gateways: &Gateways, now: Duration) -> Option<Share> {
    if gateways.quiet.contains(&gateway) {
        return Some(Share {
            requests_per_second: 0.0,
            open_requests: 0,
        });
    }
    let recent = gateways.recent.keys().copied();
    let awaited: Vec<_> = recent.filter(|log| !gateways.quiet.contains(log)).collect();
    dealer.offer(gateway, &awaited, now)
}
