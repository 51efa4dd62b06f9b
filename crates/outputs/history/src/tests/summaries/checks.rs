//! Holds searches and summaries against what the files themselves say.

use std::collections::BTreeSet;

use super::{
    world::{DESTINATIONS, TYPES},
    *,
};
use crate::{
    attempts::{AttemptCollector, for_each_line, key_of},
    search::Candidates,
    summary::Summary,
};
use base::time::Clock;
use decide::forward::webhook_id;
use delivery::attempts::{AttemptLine, stored_event_id};

/// Advances with each look, so that steps run out of time at any place.
#[derive(Debug)]
struct HastyClock(ManualClock, Duration);

impl Clock for HastyClock {
    fn now(&self) -> Millis {
        self.0.now()
    }

    fn instant(&self) -> std::time::Instant {
        self.0.advance(self.1);
        self.0.instant()
    }

    fn own(&self) -> Millis {
        self.0.own()
    }
}

impl World {
    pub(super) fn check_search(&mut self) -> Verdict {
        let (selection, candidates) = self.any_search();
        let mut filter =
            Filter::new(&selection, LOG, self.bench.now.minus(self.bench.keep_for)).unwrap();
        let is_newest_first = self.random.chance(50);
        let mut with = self.search(&filter, candidates.as_ref(), is_newest_first);
        let (_, mut out_of_range) = self.bench.store.snapshot(&uid(HOOK)).unwrap();
        out_of_range.retain(|file| !filter.may_match_in(file));
        filter.is_for_erasure = true;
        let mut without = self.search(&filter, None, is_newest_first);
        // An erasure uses no summaries, but it also has wider time bounds. The further files that it reads may add
        // reports of damage, and must add no event.
        for file in out_of_range {
            let path = format!("history/{} ", file.name);
            without.1.retain(|message| !message.contains(&path));
        }
        if let Some(candidates) = &candidates {
            for (events, _) in [&mut with, &mut without] {
                events.retain(|it| self.has_outcome(it, candidates));
            }
        }
        if with == without {
            Ok(())
        } else {
            Err(format!(
                "{selection:?} finds {with:?} instead of {without:?}"
            ))
        }
    }

    fn any_search(&mut self) -> (Selection, Option<Candidates>) {
        let mut selection = Selection {
            ingestor: "shop/hook".to_owned(),
            ..Selection::default()
        };
        let mut candidates = None;
        for _ in 0..=self.random.below(2) {
            match self.random.below(9) {
                0..3 => selection
                    .any_id
                    .extend((0..4).map(|_| self.ids[self.random.index(self.ids.len())].clone())),
                3 => selection.event_type = Some(format!("type-{}", self.random.below(TYPES))),
                4 => selection.since = timestamp(self.any_event().accepted_at),
                5 => selection.ids.push(format!(
                    "{LOG}/{}",
                    self.random.below(self.bench.next_position)
                )),
                // A dead letter or a waiting copy, in this journal or moved to another.
                kind => {
                    candidates = Some(Candidates {
                        times: vec![self.any_event().accepted_at],
                        unwritten_attempts: (kind > 6).then(|| self.unwritten.clone()),
                    })
                }
            }
        }
        (selection, candidates)
    }

    /// Returns the events and the damage, read in steps of a random size.
    fn search(
        &mut self,
        filter: &Filter,
        candidates: Option<&Candidates>,
        is_newest_first: bool,
    ) -> (Vec<KeptEvent>, BTreeSet<String>) {
        let mut step = Step {
            is_newest_first,
            cursor: None,
            max_events: 1 + self.random.index(20),
            max_bytes: usize::MAX,
        };
        let clock = HastyClock(
            ManualClock::at(START),
            Duration::from_millis([0, 0, 70, 1_000][self.random.index(4)]),
        );
        let (folder, files) = self.bench.store.snapshot(&uid(HOOK)).unwrap();
        let mut events = Vec::new();
        let mut messages = BTreeSet::new();
        loop {
            let (found, damage) = scan(
                &folder,
                files.clone(),
                filter,
                candidates,
                step,
                (&mut turn(), &clock),
            );
            events.extend(found.events);
            messages.extend(damage.into_iter().map(|it| it.message));
            if found.progress.next.is_none() {
                return (events, messages);
            }
            assert_ne!(found.progress.next, step.cursor);
            step.cursor = found.progress.next;
        }
    }

    /// Judges the attempts as `deliveries` does, with `response.after` for the first Destination.
    fn has_outcome(&self, kept: &KeptEvent, candidates: &Candidates) -> bool {
        let is_in_journal = candidates.times.contains(&kept.event.accepted_at);
        let Some(unwritten) = &candidates.unwritten_attempts else {
            return is_in_journal;
        };
        let (folder, files) = self.bench.store.snapshot(&uid(HOOK)).unwrap();
        let file = files
            .iter()
            .find(|it| it.positions.contains(&kept.id.position))
            .unwrap();
        let read = |each: &mut dyn FnMut(&[u8])| {
            unwritten.split(|it| *it == b'\n').for_each(&mut *each);
            for_each_line(&folder, &file.companions, each);
        };
        let mut attempts = AttemptCollector::new([key_of(&kept.event)].into_iter(), 0);
        read(&mut |line| attempts.add(line));
        let given_up = attempts.given_up_at(DESTINATIONS[0]);
        if !given_up.is_empty() {
            read(&mut |line| attempts.add_repeat(line, DESTINATIONS[0], &given_up));
        }
        is_in_journal
            || attempts
                .of(&kept.event)
                .values()
                .any(|it| it.was_given_up && !it.was_sent)
    }

    /// Each stored hash must stem from an event or an attempt that is still there.
    pub(super) fn check_hashes(&mut self) -> Verdict {
        let (folder, files) = self.bench.store.snapshot(&uid(HOOK)).unwrap();
        let hasher = folder.hasher;
        let mut allowed = BTreeSet::new();
        for kept in self
            .search(
                &Filter::new(&Selection::default(), LOG, Millis(0)).unwrap(),
                None,
                true,
            )
            .0
        {
            allowed.extend(
                [&kept.event.event_id, stored_event_id(&kept.event)]
                    .map(|it| hasher.of_event_id(it)),
            );
            allowed.extend(
                DESTINATIONS.map(|it| hasher.of(&webhook_id(&kept.event, "shop", "hook", it))),
            );
            allowed.extend([
                hasher.of(&kept.event_type().unwrap()),
                hasher.of(&kept.request_id.unwrap()),
            ]);
        }
        for_each_line(
            &folder,
            files.iter().filter_map(|it| it.own_companion()),
            |line| {
                allowed.extend(
                    AttemptLine::parse(line).iter().flat_map(|it| {
                        [hasher.of_event_id(&it.event_id), hasher.of(&it.webhook_id)]
                    }),
                );
            },
        );
        for name in self.bench.summaries() {
            let summary =
                Summary::from_file(self.bench.disk.contents(&name).into()).unwrap_or_default();
            for file in &summary.files {
                let sets = file
                    .stripes
                    .iter()
                    .map(|it| &it.hashes)
                    .chain([&file.attempts.failed, &file.attempts.other_webhook_ids]);
                if !sets
                    .flat_map(|it| it.as_slice())
                    .all(|it| allowed.contains(it))
                {
                    return Err(format!("{name} has the hash of something that is gone"));
                }
            }
        }
        Ok(())
    }
}
