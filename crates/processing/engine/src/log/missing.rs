//! Keeps the last known state of gateways that can't be reached, such as their numbers of unfinished events.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{GatewayJournal, Journals, KnownJournals};
use crate::status::{
    journals::{JournalReport, ReportedCounts},
    waiting::{MISSING, UNSERVED, step},
};
use base::{IngestorUid, LogId};
use controllers::{
    Gateway as _, JournalLink, JournalRole, KnownJournal, LOCAL_SUFFIX, RecentGateway,
};
use reports::facts::IngestorState;

/// Last known state of a journal whose gateway has left, such as the number of its unfinished events.
#[derive(Debug)]
pub(super) struct DetachedJournal {
    pub(super) detached_at: Instant,
    /// Since when the journal can't be reached. Its gateway may have disappeared from the cluster only later.
    unreachable_since: Instant,
    gateway: Arc<str>,
    role: JournalRole,
    /// True if its gateway has come back with another journal, so that nobody needs to wait for a restart.
    is_replaced: bool,
    /// Last counts of each Ingestor that has had events in the journal.
    counts: HashMap<IngestorUid, ReportedCounts>,
}

impl DetachedJournal {
    pub(super) fn from_journal(journal: &GatewayJournal, now: Instant) -> Self {
        let tallies = journal.states.tallies().into_iter().map(|(uid, _)| uid);
        let uids = tallies.chain(journal.states.all_facts().into_iter().map(|(uid, _)| uid));
        let counts = uids.map(|uid| (uid.clone(), journal.counts(&uid)));
        Self {
            detached_at: now,
            unreachable_since: now.checked_sub(journal.unreachable_for(now)).unwrap_or(now),
            gateway: journal.gateway_name(),
            role: journal.role(),
            is_replaced: false,
            counts: counts.filter(|(_, it)| !it.is_empty()).collect(),
        }
    }

    fn unreachable_for(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.unreachable_since)
    }

    fn is_missing(&self, now: Instant) -> bool {
        self.is_replaced || self.unreachable_for(now) >= MISSING
    }
}

impl KnownJournals {
    /// Marks the journals as replaced that were on the volume of a `new` one's gateway before.
    pub(super) fn note_replacement_by(&mut self, new: &GatewayJournal) {
        let name = new.gateway_name();
        let Some(pod) = pod_with_volume(&name, new.role()) else {
            return;
        };
        for journal in self.detached.values_mut() {
            journal.is_replaced |= pod_with_volume(&journal.gateway, journal.role) == Some(pod);
        }
    }
}

/// Returns the Pod on whose volume the journal of this name is. `None`: it is in the store.
fn pod_with_volume(name: &str, role: JournalRole) -> Option<&str> {
    if role.is_stored() {
        return None;
    }
    let pod = name.strip_suffix(LOCAL_SUFFIX).filter(|_| role.has_store());
    Some(pod.unwrap_or(name))
}

impl GatewayJournal {
    /// Returns for how long the journal has been unreachable; zero if it can be reached.
    fn unreachable_for(&self, now: Instant) -> Duration {
        let since = self.reachability.lock().unreachable_since;
        now.saturating_duration_since(since.unwrap_or(now))
    }

    /// Returns whether the journal has been unreachable for so long that its gateway counts as missing.
    pub(crate) fn is_missing(&self, now: Instant) -> bool {
        self.unreachable_for(now) >= MISSING
    }

    fn counts(&self, uid: &IngestorUid) -> ReportedCounts {
        ReportedCounts::new(&self.states.tally(uid), self.states.facts(uid).as_ref())
    }

    /// Returns for how long the journal has been unreachable. `None`: it can be reached.
    pub(crate) fn outage(&self, now: Instant) -> Option<Duration> {
        let is_away = self.is_unreachable() && !self.queues.is_local();
        is_away.then(|| self.unreachable_for(now))
    }

    /// Returns an Ingestor's state, without what another journal of the gateway speaks for: the trouble of new events
    /// if those go elsewhere, and the hook, whose registrar runs beside the local journal.
    pub(crate) fn current_facts(&self, uid: &IngestorUid) -> Option<IngestorState> {
        let mut facts = self.states.facts(uid)?;
        let role = self.role();
        if role.refuses_events() {
            (facts.share_full, facts.single) = (false, false);
        }
        if role.is_stored() {
            facts.registration = None;
        }
        Some(facts)
    }

    pub(crate) fn gateway_name(&self) -> Arc<str> {
        let name = self.states.gateway();
        name.unwrap_or_else(|| format!("journal-{}", self.id).into())
    }
}

impl Journals {
    /// Returns what each journal has last reported about an Ingestor.
    pub(crate) fn reports(&self, uid: &IngestorUid, now: Instant) -> Vec<JournalReport> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().map(|journal| JournalReport {
            log: journal.id,
            gateway: journal.gateway_name(),
            counts: journal.counts(uid),
            outage: journal.outage(now),
            is_local: journal.queues.is_local(),
            has_store: journal.role().has_store(),
            is_replaced: false,
        });
        let detached = detached.iter().map(|(id, journal)| JournalReport {
            log: *id,
            gateway: Arc::clone(&journal.gateway),
            counts: journal.counts.get(uid).cloned().unwrap_or_default(),
            outage: Some(journal.unreachable_for(now)),
            is_local: false,
            has_store: journal.role.has_store(),
            is_replaced: journal.is_replaced,
        });
        attached.chain(detached).collect()
    }

    /// Lists the backlogs, with one entry per Ingestor and journal. Gateways that are missing (unreachable for
    /// [`MISSING`]) are left out, since the Ingestors' statuses say how many events wait there.
    pub(crate) fn backlogs(&self, now: Instant) -> Vec<(IngestorUid, u64)> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().filter(|journal| !journal.is_missing(now));
        let attached = attached.flat_map(|journal| journal.states.tallies());
        let attached = attached.map(|(uid, tally)| (uid, tally.backlog));
        let detached = detached.values().filter(|journal| !journal.is_missing(now));
        let detached = detached.flat_map(|journal| &journal.counts);
        let detached = detached.map(|(uid, counts)| (uid.clone(), counts.backlog()));
        let backlogs = attached.chain(detached);
        backlogs.filter(|(_, events)| *events > 0).collect()
    }

    /// Sums one Ingestor's unfinished events over the connected journals and, as last seen, over those that have left.
    /// Gateways that are missing (unreachable for [`MISSING`]) are left out.
    pub(crate) fn backlog(&self, uid: &IngestorUid, now: Instant) -> u64 {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().filter(|journal| !journal.is_missing(now));
        let attached = attached.map(|journal| journal.states.tally(uid).backlog);
        let detached = detached.values().filter(|journal| !journal.is_missing(now));
        let detached =
            detached.filter_map(|journal| journal.counts.get(uid).map(ReportedCounts::backlog));
        attached.chain(detached).sum()
    }

    /// Returns each journal's outage stage: how many of the three outage durations that change a status have passed
    /// (see [`step`]). The last entry, without an id, is for gateways that were never reached since this core's start.
    pub(crate) fn outage_stages(&self, now: Instant) -> Vec<(Option<LogId>, u8)> {
        let outages = self.outage_durations(now).into_iter();
        let stages = outages.map(|(id, lost_for)| (Some(id), step(lost_for)));
        stages.chain([(None, step(self.uptime(now)))]).collect()
    }

    /// Returns for how long each attached or detached journal has been unreachable; zero for a reachable one.
    pub(crate) fn outage_durations(&self, now: Instant) -> Vec<(LogId, Duration)> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached
            .iter()
            .map(|(id, journal)| (*id, journal.unreachable_for(now)));
        let detached = detached
            .iter()
            .map(|(id, journal)| (*id, journal.unreachable_for(now)));
        attached.chain(detached).collect()
    }

    /// Returns the gateways that aren't missing: they can be reached, or could within [`MISSING`]. Nobody waits for
    /// a journal that was idle when it left.
    pub(crate) fn recent_gateways(&self, now: Instant) -> Vec<RecentGateway> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().filter(|journal| !journal.is_missing(now));
        let attached = attached.map(|journal| RecentGateway {
            log: journal.id,
            name: journal.gateway_name(),
            role: journal.role(),
            gateway: Some(Arc::clone(journal) as _),
        });
        let detached = detached
            .iter()
            .filter(|(_, journal)| !journal.is_missing(now) && !journal.role.is_idle());
        let detached = detached.map(|(id, journal)| RecentGateway {
            log: *id,
            name: Arc::clone(&journal.gateway),
            role: journal.role,
            gateway: None,
        });
        attached.chain(detached).collect()
    }

    pub(crate) fn known(&self) -> Vec<KnownJournal> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().map(|journal| KnownJournal {
            log: journal.id,
            name: journal.gateway_name(),
            role: journal.role(),
            link: if journal.queues.is_local() {
                JournalLink::InProcess
            } else if journal.is_unreachable() || !journal.is_connected() {
                JournalLink::Unreachable
            } else {
                JournalLink::Reachable
            },
        });
        let detached = detached.iter().map(|(id, journal)| KnownJournal {
            log: *id,
            name: Arc::clone(&journal.gateway),
            role: journal.role,
            link: JournalLink::Left,
        });
        attached.chain(detached).collect()
    }

    /// Returns whether no gateway has been reachable for at least [`UNSERVED`], so that senders get no answer either.
    pub(crate) fn are_all_unreachable(&self, now: Instant) -> bool {
        let mut outages = self.outage_durations(now).into_iter();
        self.uptime(now) >= UNSERVED && outages.all(|(_, lost_for)| lost_for >= UNSERVED)
    }

    /// Returns whether a gateway became unreachable less than [`MISSING`] ago. It may have events unknown to this core.
    pub(crate) fn has_recent_outage(&self, now: Instant) -> bool {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let attached = attached.values().map(|it| it.unreachable_for(now));
        let detached = detached.values().filter(|it| !it.role.is_idle());
        let mut outages = attached.chain(detached.map(|it| it.unreachable_for(now)));
        outages.any(|lost_for| !lost_for.is_zero() && lost_for < MISSING)
    }

    /// Returns how long ago this core was started, and so began to look for gateways.
    pub(crate) fn uptime(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.started_at)
    }
}
