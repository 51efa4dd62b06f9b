//! Knows the stored journals that a gateway serves, and which journal takes its events now.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::Notify;

use super::OpenJournal;
use base::{condition::Condition, permits::PermitRules, planted};
use config::StoreMode;

/// Says into which journal a gateway accepts events now. The default is that of a gateway without a store.
#[derive(Debug, Default)]
pub struct JournalChoice {
    mode: Option<StoreMode>,
    /// False while the gateway waits for its stored journal at the start. Until then the local one takes nothing.
    has_started: AtomicBool,
    own: ArcSwapOption<OpenJournal>,
    /// All stored journals, adopted ones too.
    stored: ArcSwap<Vec<Arc<OpenJournal>>>,
    /// Wakes the control loop, which gives a new journal its specs.
    pub(crate) journal_added: Notify,
    expects_own_journal: OnceLock<Condition>,
    permit_rules: OnceLock<Box<dyn PermitRules>>,
}

impl JournalChoice {
    #[must_use]
    pub fn new(mode: StoreMode) -> Self {
        Self {
            mode: Some(mode),
            ..Self::default()
        }
    }

    /// Keeps events out of the local journal while `expects_own_journal` holds, as when an adopter hands the stored one
    /// back. They would be only as safe as the disk, although the store works.
    pub fn wait_while(&self, expects_own_journal: Condition) {
        self.expects_own_journal.get_or_init(|| expects_own_journal);
    }

    /// Lets the ring's probes carry permits for the stored journals.
    pub fn set_permit_rules(&self, rules: Box<dyn PermitRules>) {
        self.permit_rules.get_or_init(|| rules);
    }

    pub(crate) fn permit_rules(&self) -> Option<&dyn PermitRules> {
        self.permit_rules.get().map(AsRef::as_ref)
    }

    /// Stops waiting for the stored journal: from now on the local one takes events in an outage.
    pub fn end_start(&self) {
        self.has_started.store(true, Ordering::Relaxed);
    }

    /// Returns whether the gateway's own stored journal is open, has its lease, and commits in time.
    #[must_use]
    pub fn is_store_available(&self) -> bool {
        self.own.load().as_ref().is_some_and(|it| it.is_available())
    }

    #[must_use]
    pub fn accepts_into_store(&self) -> bool {
        self.uses_store() && self.is_store_available()
    }

    #[must_use]
    pub fn accepts_locally(&self) -> bool {
        self.may_use_local() && (!self.uses_store() || self.is_stalled())
    }

    pub(super) fn add(&self, journal: Arc<OpenJournal>) {
        let added = [journal];
        self.stored.rcu(|all| [&all[..], &added].concat());
        self.journal_added.notify_one();
    }

    pub(super) fn set_own(&self, journal: Arc<OpenJournal>) {
        self.own.store(Some(journal));
        self.end_start();
    }

    pub(super) fn remove(&self, journal: &Arc<OpenJournal>) {
        let is_other = |it: &Arc<OpenJournal>| !Arc::ptr_eq(it, journal);
        self.own.rcu(|own| own.clone().filter(is_other));
        self.stored.rcu(|all| {
            all.iter()
                .filter(|it| is_other(it))
                .cloned()
                .collect::<Vec<_>>()
        });
    }

    pub(crate) const fn has_store(&self) -> bool {
        self.mode.is_some()
    }

    /// Returns whether new events belong into the store.
    pub(crate) fn uses_store(&self) -> bool {
        self.mode.is_some_and(|mode| mode != StoreMode::Drain)
    }

    /// Returns whether the local journal takes events only while the store doesn't.
    pub(crate) fn prefers_store(&self) -> bool {
        self.mode == Some(StoreMode::Prefer)
    }

    pub(crate) fn may_use_local(&self) -> bool {
        match self.mode {
            None | Some(StoreMode::Drain) => true,
            Some(StoreMode::Prefer) => self.has_started.load(Ordering::Relaxed),
            Some(_) => false,
        }
    }

    /// Returns whether the store works, so that a journal which is unavailable has moved, or is about to be back.
    pub(crate) fn does_store_work(&self) -> bool {
        let expected = self.expects_own_journal.get();
        expected.is_some_and(Condition::holds) && !planted!(ReturningCountsAsOutage)
    }

    /// Returns whether the own journal takes no events, and waiting for it is in vain.
    pub(crate) fn is_stalled(&self) -> bool {
        !self.is_store_available() && !self.does_store_work()
    }

    /// Returns the gateway's own stored journal, even if it is unavailable.
    pub(crate) fn own(&self) -> Option<Arc<OpenJournal>> {
        self.own.load_full()
    }

    /// Returns the gateway's own stored journal, if that takes new events now.
    pub(crate) fn accepting(&self) -> Option<Arc<OpenJournal>> {
        self.own()
            .filter(|own| self.uses_store() && own.is_available())
    }

    pub(crate) fn stored(&self) -> Arc<Vec<Arc<OpenJournal>>> {
        self.stored.load_full()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_journal_takes_events_as_the_mode_says() {
        for (choice, at_start, in_outage, while_store_works) in [
            (JournalChoice::default(), true, true, true),
            (JournalChoice::new(StoreMode::Drain), true, true, true),
            (JournalChoice::new(StoreMode::Prefer), false, true, false),
            (JournalChoice::new(StoreMode::Require), false, false, false),
        ] {
            assert_eq!(choice.accepts_locally(), at_start, "{choice:?}");
            choice.end_start();
            assert_eq!(choice.accepts_locally(), in_outage, "{choice:?}");
            choice.wait_while(Condition::default());
            assert_eq!(choice.accepts_locally(), while_store_works, "{choice:?}");
            assert!(!choice.accepts_into_store());
        }
    }
}
