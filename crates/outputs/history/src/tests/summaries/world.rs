//! Does to a history what senders, people, crashes and an older release do, in a seeded order.

use super::*;
use crate::{erasure::Erasure, names::SummaryName};
use base::testing::seeded::Seeded;
use decide::forward::{
    records::{DESTINATIONS_NOTE, REQUEST_ID_NOTE},
    webhook_id,
};
use delivery::attempts::AttemptLine;

pub(super) const DESTINATIONS: [&str; 2] = ["billing", "mail"];
pub(super) const TYPES: u64 = 8;

pub(super) struct World {
    pub(super) bench: Bench,
    pub(super) random: Seeded,
    shape: Shape,
    /// All that were accepted, and all ids that any has had.
    pub(super) events: Vec<Event>,
    pub(super) ids: Vec<String>,
    /// The lines in the buffer.
    pub(super) unwritten: Vec<u8>,
    /// A summary that is built, and not stored yet.
    built: Option<(SummaryName, Vec<u8>)>,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let mut bench = Bench::new(64 * MIB, &[HOOK]);
        bench.disk = SimDisk::new(seed);
        bench.keep_for = 4 * HOUR;
        // The salt would otherwise be random.
        let format = FileName::Format {
            format: 1,
            log: LOG,
            salt: seed,
        };
        bench.disk.create(&format.to_string(), 0).unwrap();
        let mut world = Self {
            bench,
            random: Seeded::new(seed),
            shape: Shape {
                covered_bytes: 2_000,
                stripe_bytes: 400,
                hash_mask: if seed % 4 == 3 { 0xF } else { u32::MAX },
            },
            events: Vec::new(),
            ids: Vec::new(),
            unwritten: Vec::new(),
            built: None,
        };
        world.restart();
        world.append();
        world
    }

    pub(super) fn step(&mut self) -> Verdict {
        match self.random.below(24) {
            0..6 => self.append(),
            6..9 => self.add_late_attempts(),
            9..12 => self.bench.wait(Duration::from_mins(self.random.below(60))),
            12..15 => self.bench.summarize(),
            15 => self.build(),
            16 => self.publish(),
            17 => {
                self.build();
                self.erase();
                self.publish();
                self.check_hashes()?;
            }
            18 => self.crash(),
            19 => self.corrupt(),
            _ => (0..4).try_for_each(|_| self.check_search())?,
        }
        Ok(())
    }

    fn restart(&mut self) {
        self.built = None;
        self.bench.store = store_on(&self.bench.disk, LOG, 64 * MIB);
        self.bench.store.shape = self.shape;
        self.bench.review();
    }

    fn crash(&mut self) {
        self.bench.disk.crash();
        self.unwritten.clear();
        if self.random.chance(15) {
            self.open_as_older_release();
        }
        self.restart();
        self.add_late_attempts();
    }

    /// Release 0.4.0 deletes what it takes for attempts without events.
    fn open_as_older_release(&self) {
        let names = self.bench.disk.list().unwrap();
        for name in &names {
            if let Some(FileName::Attempts(uid, file)) = FileName::parse(name)
                && !names.contains(&FileName::Events(uid.clone(), file).to_string())
            {
                self.bench
                    .disk
                    .remove(&FileName::Attempts(uid, file).to_string())
                    .unwrap();
            }
        }
        self.bench.disk.sync_dir().unwrap();
        assert_eq!(self.bench.summaries(), [""; 0]);
    }

    /// Damages a summary, or the last file, which has none yet.
    fn corrupt(&mut self) {
        let (_, files) = self.bench.store.snapshot(&uid(HOOK)).unwrap();
        let mut names = self.bench.summaries();
        names.extend(files.last().map(|it| it.name.clone()));
        if let Some(name) = names.get(self.random.index(names.len().max(1))) {
            self.bench.disk.damage(name, self.random.index(200));
        }
        self.restart();
    }

    fn new_uuid(&mut self) -> String {
        let id = format!("00000000-0000-4000-8000-{:012x}", self.ids.len());
        self.ids.push(id.clone());
        id
    }

    pub(super) fn any_event(&mut self) -> Event {
        let newest = self.events.len().min(30);
        self.events[self.events.len() - 1 - self.random.index(newest)].clone()
    }

    fn new_event(&mut self) -> Event {
        let body = format!(r#"{{"type":"type-{}"}}"#, self.random.below(TYPES));
        let accepted_at = self
            .bench
            .now
            .minus(Duration::from_millis(self.random.below(40)));
        let mut event = event(HOOK, body, accepted_at);
        let padding = if self.random.chance(20) { 300 } else { 0 };
        let id = format!("evt/{}{}", self.events.len(), "x".repeat(padding));
        event.event_id = format!("header/{id}").into();
        self.ids.extend([id, event.event_id.to_string()]);
        let (names, request_id) = (DESTINATIONS.join(","), self.new_uuid());
        event.headers = event.headers.with([
            (DESTINATIONS_NOTE, &*names),
            (REQUEST_ID_NOTE, &*request_id),
        ]);
        self.events.push(event.clone());
        event
    }

    fn append(&mut self) {
        self.bench.wait(Duration::from_millis(20));
        let mut batch = self.bench.accept(HOOK, 1 + self.random.below(5), 0);
        for (_, stored) in &mut batch.events {
            let event = self.new_event();
            *stored = crate::tests::stored(&event);
            self.attempt(&event, false);
        }
        if self.random.chance(15) {
            // The journal hands the batch out again, and its file is begun again.
            self.bench.store.append(&uid(HOOK), &batch, self.bench.now);
            self.bench.summarize();
            self.crash();
        }
        if self.random.chance(30) {
            // Attempts of moved copies can come first, and then lie in the previous file's companion.
            self.write_attempts();
        }
        assert!(self.bench.write(HOOK, &batch));
        self.write_attempts();
    }

    fn attempt(&mut self, event: &Event, resent: bool) {
        let destination = DESTINATIONS[self.random.index(2)];
        let mut line = AttemptLine::begin(event, destination, 1, self.bench.now);
        line.webhook_id = if resent && self.random.chance(50) {
            self.new_uuid()
        } else {
            webhook_id(event, "shop", "hook", destination)
        };
        self.ids.push(line.webhook_id.clone());
        line.resent = resent;
        line.gave_up = self.random.chance(25);
        line.sent = !line.gave_up && self.random.chance(80);
        line.millis = self.random.below(3);
        serde_json::to_writer(&mut self.unwritten, &line).unwrap();
        self.unwritten.push(b'\n');
    }

    /// Retries, resends, and senders' repeats, which have a later time.
    fn add_late_attempts(&mut self) {
        for _ in 0..self.random.below(12) {
            let mut event = self.any_event();
            let is_repeat = self.random.chance(20);
            if is_repeat {
                event.accepted_at = self.bench.now.plus(Duration::from_millis(1));
            }
            self.attempt(&event, !is_repeat);
        }
        if self.random.chance(70) {
            self.write_attempts();
        }
    }

    fn write_attempts(&mut self) {
        let lines = std::mem::take(&mut self.unwritten);
        assert!(
            self.bench
                .store
                .append_attempts(&uid(HOOK), &lines, self.bench.now)
        );
    }

    fn build(&mut self) {
        let job = self.bench.store.next_summary(self.bench.now);
        self.built = job.map(|it| (it.name.clone(), it.run().unwrap().to_file()));
    }

    fn publish(&mut self) {
        if let Some((name, content)) = self.built.take() {
            self.bench.store.add_summary(&name, &content).unwrap();
        }
    }

    fn erase(&mut self) {
        let event = self.any_event();
        let mut erasure = Erasure::new(self.bench.now);
        erasure.add(event.accepted_at, &event.event_id, Some(&uid(HOOK)));
        let store = &mut self.bench.store;
        for place in store.files_to_erase(&[uid(HOOK)], &erasure).unwrap() {
            store.erase_in(&place, &erasure).unwrap();
        }
    }
}
