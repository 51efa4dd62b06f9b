//! Reads a history's folder of any content in all ways that a gateway does, for the fuzzer.

use std::{fmt, sync::Arc, time::Duration};

use crate::{
    KeptEvent, SearchTurns,
    attempts::{AttemptCollector, for_each_line, key_of},
    erasure::Erasure,
    filter::Filter,
    search::{Candidates, Step, scan},
    store::{FileView, Owner, Store},
    summary::Shape,
};
use admin::history::Selection;
use api::decision::Identity;
use base::{IngestorUid, LogId, Millis, disk::Disk, time::Clock};
use journal::Tally;

/// So small that a few events get a summary.
const SHAPE: Shape = Shape {
    covered_bytes: 500,
    stripe_bytes: 400,
    hash_mask: u32::MAX,
};

const KEEP_FOR: Duration = Duration::from_hours(24 * 365);

/// An open history, in which each Ingestor that has files is kept.
pub struct Reader {
    store: Store,
    ingestors: Vec<IngestorUid>,
    log: LogId,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

fn owner(uid: &IngestorUid) -> Owner {
    Owner {
        uid: uid.clone(),
        namespace: "shop".to_owned(),
        publishers_namespace: None,
        identity: Some(Identity {
            uid: uid.to_string(),
            namespace: "shop".to_owned(),
            namespace_uid: "shop".to_owned(),
            name: "hook".to_owned(),
        }),
        keep_for: Some(KEEP_FOR),
        tally: Tally::default(),
        bypassed_at: None,
    }
}

/// Returns a search for everything, and one of each kind that takes another way through the files.
fn selections() -> [Selection; 4] {
    let mut all: [Selection; 4] = Default::default();
    let [_, by_id, by_type, by_text] = &mut all;
    by_id.any_id = vec!["00000000-0000-4000-8000-000000000000".to_owned()];
    by_type.event_type = Some("push".to_owned());
    by_text.contains = Some("00000000-é".to_owned());
    all
}

impl Reader {
    pub fn open(disk: Arc<dyn Disk>, log: LogId, clock: Arc<dyn Clock>) -> Self {
        let mut store = Store::new(Box::new(move || Ok(Arc::clone(&disk))), log, 64 << 20);
        store.shape = SHAPE;
        let mut ingestors = store.begin_round(clock.now());
        ingestors.sort();
        store.review(ingestors.iter().map(owner).collect(), clock.now());
        Self {
            store,
            ingestors,
            log,
            clock,
        }
    }

    /// Builds and stores the next summary of each Ingestor.
    pub fn summarize(&mut self) {
        for _ in 0..self.ingestors.len() {
            if let Some(job) = self.store.next_summary(self.clock.now())
                && let Ok(summary) = job.run()
            {
                self.store.add_summary(&job.name, &summary.to_file()).ok();
            }
        }
    }

    /// Searches each history, reads the attempts of its events, and erases the first. Returns the number of events.
    pub async fn search_and_erase(&mut self) -> usize {
        let mut count = 0;
        for uid in self.ingestors.clone() {
            let events = self.search(&uid).await;
            count += events.len();
            self.read_attempts(&uid, &events);
            let mut erasure = Erasure::new(self.clock.now());
            if let Some(KeptEvent { event, .. }) = events.first() {
                erasure.add(event.accepted_at, &event.event_id, Some(&uid));
            }
            let places = self.store.files_to_erase(&[uid], &erasure);
            for place in places.into_iter().flatten() {
                self.store.erase_in(&place, &erasure).ok();
            }
        }
        self.store.states(self.clock.now());
        count
    }

    /// Deletes what has expired after all Ingestors were removed.
    pub fn expire(self) {
        let mut store = self.store.with_removal(crate::Removal::WhenExpired);
        store.review(Vec::new(), self.clock.now().plus(KEEP_FOR));
    }

    /// Returns what the search for everything finds.
    async fn search(&mut self, uid: &IngestorUid) -> Vec<KeptEvent> {
        let failed = Candidates {
            times: Vec::new(),
            unwritten_attempts: Some(Vec::new()),
        };
        let [all, by_id, by_type, by_text] = selections();
        self.step(uid, &all, Some(&failed)).await;
        for selection in [by_id, by_type, by_text] {
            self.step(uid, &selection, None).await;
        }
        self.step(uid, &all, None).await
    }

    async fn step(
        &mut self,
        uid: &IngestorUid,
        selection: &Selection,
        candidates: Option<&Candidates>,
    ) -> Vec<KeptEvent> {
        let filter = Filter::new(selection, self.log, Millis(0));
        let (Ok(filter), Ok((folder, files))) = (filter, self.store.snapshot(uid)) else {
            return Vec::new();
        };
        let step = Step {
            is_newest_first: candidates.is_none(),
            cursor: None,
            max_events: 16,
            max_bytes: usize::MAX,
        };
        let turn = &mut SearchTurns::default().wait().await;
        let (found, _) = scan(
            &folder,
            files,
            &filter,
            candidates,
            step,
            (turn, &*self.clock),
        );
        found.events
    }

    fn read_attempts(&self, uid: &IngestorUid, events: &[KeptEvent]) {
        let Ok((folder, files)) = self.store.snapshot(uid) else {
            return;
        };
        let mut attempts = AttemptCollector::new(events.iter().map(|it| key_of(&it.event)), 3);
        let companions = files.iter().filter_map(FileView::own_companion);
        for_each_line(&folder, companions, |line| attempts.add(line));
    }
}
