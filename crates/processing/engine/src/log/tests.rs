use tokio::sync::watch;

use super::*;
use base::{
    IngestorUid, Millis,
    testing::{clock::ManualClock, disk::SimDisk},
};
use journal::{
    changes::{ChangeSet, Cursor},
    wal::{Options, Wal},
};
use reports::{
    Local,
    facts::{FactSource, HookReport, IngestorState},
};

const STORED: JournalRole = JournalRole::Stored {
    is_accepting: true,
    is_withdrawn: false,
};
const IDLE: JournalRole = JournalRole::Local {
    is_accepting: false,
    is_idle: true,
};
const ACCEPTING: JournalRole = JournalRole::Local {
    is_accepting: true,
    is_idle: false,
};

/// A gateway at which every Ingestor has a hook and a full share, and stored its last event in one region only.
#[derive(Debug, Default)]
struct Troubled(watch::Sender<u64>);

impl FactSource for Troubled {
    fn facts(&self, _: &IngestorUid) -> Option<IngestorState> {
        Some(IngestorState {
            share_full: true,
            single: true,
            registration: Some(HookReport::default()),
            ..IngestorState::default()
        })
    }

    fn all(&self) -> Vec<(IngestorUid, IngestorState)> {
        Vec::new()
    }

    fn why_incomplete(&self) -> Option<&'static str> {
        None
    }

    fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<IngestorState>)>) {
        (cursor, ChangeSet::All)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.0.subscribe()
    }
}

fn start() -> (Journals, Instant) {
    let now = ManualClock::at(Millis(0)).instant();
    (Journals::new(now), now)
}

/// Attaches a journal whose id follows from `seed`.
fn attach(journals: &Journals, seed: u64, name: &str, role: JournalRole) -> Arc<GatewayJournal> {
    let (disk, clock) = (SimDisk::new(seed), ManualClock::at(Millis(0)));
    let wal = Wal::open_on(Arc::new(disk), Options::default(), Arc::new(clock), seed).unwrap();
    let source = Local::new(wal, Arc::<Troubled>::default()).of_gateway(name.into());
    let (role, stop) = (RoleSource(Box::new(move || role)), CancellationToken::new());
    let journal = Arc::new(GatewayJournal::new(Arc::new(source), role, journals, &stop));
    journals.attach(Arc::clone(&journal));
    journal
}

fn uid() -> IngestorUid {
    IngestorUid("i".into())
}

#[test]
fn detached_log_is_awaited_for_an_hour() {
    let (logs, began) = start();
    let all = |now| logs.attached_unless_awaiting(&[LogId(7)], now).is_some();
    assert!(!all(began));
    assert!(!all(began + GONE_AFTER - Duration::from_secs(1)));
    assert!(all(began + GONE_AFTER));
    let none_needed = logs.attached_unless_awaiting(&[], began);
    assert!(none_needed.is_some(), "another is away");
}

#[tokio::test]
async fn only_another_journal_on_the_same_pods_volume_replaces_one() {
    let only = JournalRole::Only;
    for (before, after, is_replaced) in [
        (("gw-0", only), ("gw-0", only), true),
        (("gw-0-local", IDLE), ("gw-0-local", IDLE), true),
        (("gw-0", only), ("gw-0-local", IDLE), true),
        (("gw-0-local", IDLE), ("gw-0", only), true),
        (("gw-0", only), ("gw-0", STORED), false),
        (("gw-0", STORED), ("gw-0", only), false),
        (("gw-0-local", IDLE), ("gw-0", STORED), false),
        (("gw-0-local", only), ("gw-0", only), false),
    ] {
        let (journals, now) = start();
        let old = attach(&journals, 1, before.0, before.1);
        journals.detach(old.id, now);
        attach(&journals, 2, after.0, after.1);
        let reports = journals.reports(&uid(), now);
        let found = reports.iter().any(|report| report.is_replaced);
        assert_eq!(found, is_replaced, "{before:?}, then {after:?}");
    }
}

#[tokio::test]
async fn nobody_waits_for_a_journal_that_was_idle_when_it_left() {
    for (role, is_awaited) in [(IDLE, false), (ACCEPTING, true), (STORED, true)] {
        let (journals, now) = start();
        let journal = attach(&journals, 1, "gw-0", role);
        assert_eq!(journals.recent_gateways(now).len(), 1);
        journals.detach(journal.id, now);
        let soon = now + Duration::from_secs(20);
        assert_eq!(
            journals.recent_gateways(soon).len(),
            usize::from(is_awaited)
        );
        assert_eq!(journals.has_recent_outage(soon), is_awaited);
        assert_eq!(journals.reports(&uid(), soon).len(), 1, "it has counts");
    }
}

#[tokio::test]
async fn a_journal_that_accepts_nothing_reports_no_trouble_with_new_events() {
    for (role, is_shown) in [(IDLE, false), (STORED, true), (JournalRole::Only, true)] {
        let journal = attach(&start().0, 1, "gw-0", role);
        let facts = journal.current_facts(&uid()).unwrap();
        assert_eq!((facts.share_full, facts.single), (is_shown, is_shown));
    }
}

#[tokio::test]
async fn a_stored_journal_is_offered_no_hook() {
    for (role, is_able) in [(IDLE, true), (STORED, false)] {
        let facts = attach(&start().0, 1, "gw-0", role).current_facts(&uid());
        assert_eq!(facts.unwrap().registration.is_some(), is_able);
    }
}

#[test]
fn journals_of_gateways_with_a_store_share_two_budgets() {
    let budgets = SharedBudgets::default();
    let share = |one, other| Arc::ptr_eq(&budgets.for_journal(one), &budgets.for_journal(other));
    assert!(share(STORED, STORED) && share(IDLE, ACCEPTING));
    assert!(!share(STORED, ACCEPTING));
    assert!(!share(JournalRole::Only, JournalRole::Only));
}
