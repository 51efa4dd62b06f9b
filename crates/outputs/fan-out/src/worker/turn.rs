//! Carries out one batch: stores its events for the teams, moves the cursors, and only then lets events leave.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _, future::join_all};
use tokio::sync::Mutex;
use tracing::warn;

use super::{Feeds, JOURNAL_RETRY, ROOM_POLL, Worker};
use crate::{
    Name, REVIEW_EVERY,
    batch::{Batch, MAX_EVENTS, Read},
    offer::{Bystander, Fate, Offer, Recipient, Shortfall},
};
use base::{
    Position, QueueId,
    mistakes::{Mistake, is_planted},
};
use journal::{fan_out::Cursors, forward::MAX_DEFERRAL};

pub(super) enum Turn {
    /// The next events, for all teams that aren't behind.
    New,
    CatchUp {
        from: Cursors,
        teams: BTreeSet<Name>,
        max_events: usize,
    },
    /// Events that were offered before, for nobody.
    Sweep(Cursors),
}

impl Worker<'_> {
    pub(super) async fn take_turn(&mut self, turn: Turn, feeds: &Feeds) {
        let began_at = self.now();
        if let Err(error) = self.offer_batch(&turn, feeds).await {
            warn!(destination = %self.name, error, "events for subscribers wait; trying again");
            self.reporter.note_failure(Some(error));
            self.blocked_until = Some(self.now() + JOURNAL_RETRY);
        }
        // A batch that takes no measurable time still counts.
        let seconds = self
            .now()
            .saturating_duration_since(began_at)
            .as_secs_f64()
            .max(1e-6);
        self.catch_up_credit += if matches!(turn, Turn::New) {
            seconds
        } else {
            -seconds
        };
    }

    async fn offer_batch(&mut self, turn: &Turn, feeds: &Feeds) -> Result<(), String> {
        let fan_out = self.fan_out;
        let (recipients, bystanders) = self.cast(turn);
        let (from, end, max_events) = match turn {
            Turn::New => (self.offered.clone(), None, MAX_EVENTS),
            Turn::CatchUp {
                from, max_events, ..
            } => (from.clone(), Some(&self.offered), *max_events),
            Turn::Sweep(from) => (from.clone(), Some(&self.offered), MAX_EVENTS),
        };
        let batch = Batch::choose(
            &*fan_out.queues,
            &feeds.open,
            (&from, end),
            (max_events, recipients.len()),
        );
        let offers = if recipients.is_empty() {
            0
        } else {
            batch.events.len()
        };
        if offers > 0 && batch.exceeds_keys_after(self.unsettled) && !self.settle().await {
            return Err("their cursors can't be saved".to_owned());
        }
        let member = fan_out.memory.member_in(&self.name.namespace);
        let _memory = member.take(batch.memory_bytes(recipients.len())).await;
        let (now, after) = (
            fan_out.clock.now(),
            batch.cursors_after(&from, batch.events.len()),
        );
        let next_time = fan_out
            .log
            .first_new_after(&self.name.namespace, &self.name.name, &after);
        let no_erasure = match batch.events.first() {
            Some(first) => journal::erasure::hold_off(&*fan_out.queues, &first.queue).await,
            None => None,
        };
        let events = batch
            .read(fan_out, next_time.unwrap_or(now))
            .await
            .map_err(|it| it.to_string())?;
        let offer = Offer {
            events,
            recipients,
            bystanders,
        };
        let when = feeds.rules.as_ref().and_then(|it| it.when.clone().ok()?);
        let large_bodies = fan_out.host.large_body_lock();
        let deciding = offer.decide(when, now, large_bodies, &self.name.namespace);
        let (mut fates, offer) = deciding.await.map_err(|it| it.to_string())?;
        if is_planted(Mistake::CursorSavedBeforeAppends) && matches!(turn, Turn::New) {
            self.offered.clone_from(&after);
            self.publish();
            self.save().await;
        }
        self.unsettled += offers;
        let line = Mutex::default();
        let stores = offer
            .recipients
            .iter()
            .map(|it| it.store(&offer.events, fan_out, &line));
        let shortfalls = join_all(stores).await;
        drop(no_erasure);
        for (recipient, shortfall) in offer.recipients.iter().zip(shortfalls) {
            for index in shortfall
                .iter()
                .flat_map(|it| recipient.wanted_from(it.index))
            {
                if let Some(fate) = fates.get_mut(index) {
                    *fate = Fate::Stays;
                }
            }
            self.move_team(&recipient.name, (&batch, &from), shortfall);
        }
        self.move_past(turn, &batch, after);
        self.reporter.note_failure(None);
        self.release(offer.events.iter().zip(&fates), feeds).await;
        Ok(())
    }

    /// Divides the teams into those whose turn it is, and the others.
    fn cast(&self, turn: &Turn) -> (Vec<Recipient>, Vec<Bystander>) {
        let (mut recipients, mut bystanders) = (Vec::new(), Vec::new());
        for (name, team) in &self.teams.0 {
            let has_turn = match turn {
                Turn::New => team.progress.cursors.is_none(),
                Turn::CatchUp { teams, .. } => teams.contains(name),
                Turn::Sweep(_) => false,
            };
            let (name, namespace) = (name.clone(), team.namespace.clone());
            if has_turn {
                let inlet = team.uid.as_ref().and_then(|it| self.fan_out.host.inlet(it));
                recipients.push(Recipient::new(name, namespace, inlet));
            } else {
                let cursors = team.progress.cursors.clone();
                bystanders.push(Bystander {
                    name,
                    namespace,
                    cursors,
                });
            }
        }
        (recipients, bystanders)
    }

    fn move_team(
        &mut self,
        name: &Name,
        (batch, from): (&Batch, &Cursors),
        shortfall: Option<Shortfall>,
    ) {
        let now = self.now();
        let Some(team) = self.teams.0.get_mut(name) else {
            return;
        };
        let passed = shortfall.as_ref().map_or(batch.events.len(), |it| it.index);
        if shortfall.is_some() || team.progress.cursors.is_some() {
            team.progress.cursors = Some(batch.cursors_after(from, passed));
            // Without progress, the journal fails, or the team's next events are in a queue that is held.
            team.due_at = Some(if passed == 0 { now + ROOM_POLL } else { now });
            team.batch_events = (2 * passed).clamp(1, MAX_EVENTS);
        }
        team.refusal = shortfall.and_then(|it| it.refusal);
    }

    fn move_past(&mut self, turn: &Turn, batch: &Batch, after: Cursors) {
        let now = self.now();
        match turn {
            Turn::New => self.offered = after,
            Turn::CatchUp { .. } => self.forget_passed_cursors(),
            Turn::Sweep(_) => {
                self.sweep = Some(after);
                self.sweep_at = Some(if batch.events.is_empty() {
                    now + REVIEW_EVERY
                } else {
                    now
                });
                self.forget_passed_cursors();
            }
        }
        self.publish();
    }

    /// Takes the events that no team lacks out of their queues. The marks wait for a commit that happens anyway.
    async fn release<'e>(
        &mut self,
        fates: impl Iterator<Item = (&'e Option<Read>, &'e Fate)>,
        feeds: &'e Feeds,
    ) {
        let (mut sent, mut letters) = (BTreeMap::<QueueId, Vec<Position>>::new(), Vec::new());
        for (read, fate) in fates {
            let Some(Read { record, copy, .. }) = read else {
                continue;
            };
            let Some((queue, feed)) = feeds.open.iter().find(|(queue, _)| *queue == copy.ingestor)
            else {
                continue;
            };
            match fate {
                Fate::Stays => {}
                Fate::Sent => {
                    feed.publisher.note_sent(copy);
                    sent.entry(queue.clone()).or_default().push(record.position);
                }
                Fate::Failed(why) => {
                    letters.push(feed.publisher.store_dead_letter(record.position, copy, why));
                }
            }
        }
        // Another pass over these events must find them gone, or it would count them twice.
        let is_alone = self.sweep.is_none() && !self.published.has_team_behind();
        let deferral = if is_alone {
            MAX_DEFERRAL
        } else {
            Duration::ZERO
        };
        for (queue, positions) in sent {
            let queues = Arc::clone(&self.fan_out.queues);
            let marking = async move {
                queues
                    .mark_sent_deferred(&queue, &positions, deferral)
                    .await
                    .is_ok()
            };
            self.marks.push(marking.boxed());
        }
        while !is_alone && let Some(is_stored) = self.marks.next().await {
            self.note_leftovers_unless(is_stored);
        }
        let have_left = join_all(letters).await.into_iter().all(|it| it);
        self.note_leftovers_unless(have_left);
    }
}
