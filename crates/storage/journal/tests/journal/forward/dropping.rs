//! Tests that events with `whenFull: DropOldest` make room before any limit of the journal refuses a sender.

use std::{num::NonZeroUsize, time::Duration};

use base::{testing::clock::ManualClock, time::Clock as _};
use serde_json::json;

use super::*;
use zen_fabric_journal::port::{Endpoints as _, Log as _};

const BODY_BYTES: usize = 4_000;

/// A journal whose queues are named `NAMESPACE.INGESTOR/DESTINATION`.
struct Dropping {
    journal: Stepped,
    clock: ManualClock,
    queues: Vec<IngestorUid>,
}

impl Dropping {
    fn new(queues: impl IntoIterator<Item = String>) -> Self {
        let (disk, clock) = (Arc::new(SimDisk::new(1)), clock());
        let wal = Wal::open_manual(disk, options(), Arc::new(clock.clone()), 7).unwrap();
        Self {
            journal: Stepped {
                queues: wal.forward_queues(),
                wal,
            },
            clock,
            queues: queues
                .into_iter()
                .map(|it| IngestorUid(it.into()))
                .collect(),
        }
    }

    fn accepts(&self, queue: &str) -> bool {
        let (journal, id) = (&self.journal, IngestorUid(queue.into()));
        let text = json!({ "ingestor": { "namespace": queue.split('.').next() }, "id": queue });
        let spec = journal
            .drive(journal.wal.put_spec(&id, text.to_string().into()))
            .unwrap();
        let mut event = event(&id, spec, vec![0; BODY_BYTES]);
        event.accepted_at = self.clock.now();
        journal
            .drive(journal.wal.append(&event.into(), None))
            .is_ok()
    }

    /// Lets a second pass, in which a gateway drops what it must.
    fn tick(&self) {
        self.clock.advance(Duration::from_secs(1));
        let queues = &self.journal.queues;
        queues.divide_spare_room(&self.queues);
        for queue in &self.queues {
            self.journal
                .drive(queues.drop_oldest(queue, NonZeroUsize::MIN))
                .unwrap();
        }
    }

    fn send_to_all(&self, rounds: usize) {
        for round in 0..rounds {
            assert!(
                self.queues.iter().all(|it| self.accepts(&it.0)),
                "round {round}"
            );
            self.tick();
        }
    }

    fn fill_until_refused(&self, queue: &str) {
        while self.accepts(queue) {
            self.tick();
        }
    }

    fn backlog(&self, index: usize) -> u64 {
        self.journal.wal.tally(&self.queues[index]).backlog
    }
}

#[test]
fn many_ingestors_of_any_namespaces_never_fill_the_journal() {
    for namespaces in [1, 3, 10] {
        let dropping = Dropping::new((0..10).map(|n| format!("{}.{n}/lossy", n % namespaces)));
        dropping.send_to_all(130);
        assert!(
            (30..60).contains(&dropping.backlog(0)),
            "{}",
            dropping.backlog(0)
        );
    }
}

#[test]
fn a_share_is_full_only_when_its_droppable_events_are_gone() {
    let dropping = Dropping::new(["shop.hook/lossy".to_owned()]);
    dropping.send_to_all(100);
    assert_eq!(dropping.backlog(0), 100);
    dropping.fill_until_refused("shop.hook/billing");
    assert!(dropping.backlog(0) <= 2, "{}", dropping.backlog(0));
}

#[test]
fn a_namespace_that_fills_the_journal_loses_its_own_droppable_events() {
    let dropping = Dropping::new(["shop.hook/lossy", "bank.hook/lossy"].map(str::to_owned));
    dropping.send_to_all(40);
    for number in 0..4 {
        dropping.fill_until_refused(&format!("shop.{number}/billing"));
    }
    assert_eq!([dropping.backlog(0), dropping.backlog(1)], [1, 40]);
}
