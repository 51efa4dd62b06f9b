//! Carries out one batch: stores its events for the teams, then their names, and only then moves on.
//!
//! A turn that fails is repeated as a whole. The teams' idempotency keys cover what it has stored.

use std::sync::Arc;

use futures::StreamExt as _;
use tokio::{task::JoinError, time::timeout};
use tracing::warn;

use super::{Feeds, JOURNAL_RETRY, ROOM_POLL, Worker, schedule::Turn};
use crate::{
    Name, REVIEW_EVERY,
    batch::{Batch, Limits, MAX_EVENTS, Waiting},
    lanes::Lane,
    offer::{Offer, Recipient},
    teams::TeamPresence,
    verdict::{Fate, Member},
};
use base::Millis;
use journal::{AppendError, SubscriptionError};

/// Nothing gives way during a turn, in which senders add about as much as it hands over.
const TURNS_IN_HEADROOM: u64 = 8;

#[derive(Debug, thiserror::Error)]
pub(super) enum TurnError {
    #[error(transparent)]
    Journal(#[from] SubscriptionError),
    #[error("the names of the teams that lack them can't be stored: {0}")]
    Amendment(#[from] AppendError),
    #[error("the journal doesn't record that earlier ones were passed on")]
    Unsettled,
    #[error("the journal's volume has no room for the teams' copies")]
    NoSpace,
    #[error(transparent)]
    Panic(#[from] JoinError),
}

impl Worker<'_> {
    pub(super) async fn take_turn(&mut self, turn: &Turn, feeds: &Feeds) {
        let began_at = self.now();
        let result = self.offer_batch(turn, feeds).await;
        if let Err(error) = &result {
            if self.reporter.journal_failure.is_none() {
                warn!(destination = %self.name, %error, "events for subscribers wait; trying again");
            }
            let awaits_compaction = matches!(
                error,
                TurnError::NoSpace | TurnError::Amendment(AppendError::NoSpace)
            );
            let pause = if awaits_compaction {
                REVIEW_EVERY
            } else {
                JOURNAL_RETRY
            };
            let retry_at = Some(self.now() + pause);
            if turn.is_for_new_events() {
                self.new_due_at = retry_at;
            }
            for lane in &turn.lanes {
                self.lanes
                    .0
                    .entry(lane.clone())
                    .and_modify(|it| it.due_at = retry_at);
            }
        }
        self.reporter.journal_failure = result.err().map(|it| it.to_string());
        self.has_just_given_way = turn.gives_way();
        if self.has_just_given_way {
            return;
        }
        // A batch that takes no measurable time still counts.
        let seconds = self
            .now()
            .saturating_duration_since(began_at)
            .as_secs_f64()
            .max(1e-6);
        self.catch_up_credit += if turn.is_for_new_events() {
            seconds
        } else {
            -seconds
        };
    }

    async fn offer_batch(&mut self, turn: &Turn, feeds: &Feeds) -> Result<(), TurnError> {
        let fan_out = self.fan_out;
        let mut offer = self.cast(turn, feeds);
        let recipients = offer.recipients.len();
        let mut limits = Limits::new(turn.max_events, recipients, offer.members.len());
        if !turn.gives_way() && self.lanes.0.contains_key(&Lane::GivesWay) {
            let bytes = fan_out.log.headroom_bytes() / TURNS_IN_HEADROOM;
            limits.bytes = limits
                .bytes
                .min(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        let mut batch = Batch::choose(&*fan_out.queues, turn.spans.clone(), limits);
        let Some(first) = batch.events.first() else {
            return Ok(());
        };
        if recipients > 0 {
            self.reserve_keys(&batch).await?;
        }
        let member = fan_out.memory.member_in(&self.name.namespace);
        let _memory = member
            .take(batch.memory_bytes(recipients, offer.members.len()))
            .await;
        let _no_erasure = journal::erasure::hold_off(&*fan_out.queues, &first.queue).await;
        let next_time = self.next_time(turn, &batch);
        offer.events = batch.read(fan_out, next_time).await?;
        for read in offer.events.iter_mut().flatten().filter(|_| turn.is_late()) {
            read.replay_time = Some(next_time);
        }
        let large_bodies = fan_out.host.large_body_lock();
        let mut offer = offer
            .judge(fan_out.clock.now(), large_bodies, &self.name.namespace)
            .await?;
        offer.store(fan_out).await;
        // Names for the others would take the volume's last room. They are offered again.
        match offer.first_without_space() {
            Some(0) => return Err(TurnError::NoSpace),
            Some(count) => {
                batch.events.truncate(count);
                offer.events.truncate(count);
            }
            None => {}
        }

        let judged = offer.events.into_iter().zip(offer.judgements);
        let judged = judged.filter_map(|(read, judgement)| read.zip(judgement));
        let staying = self.release(judged.collect(), turn, feeds).await?;
        self.move_past(turn, &batch);
        for event in &staying {
            for lane in event.lanes() {
                self.lanes
                    .add(lane, &event.read.copy.ingestor, event.read.record.position);
            }
        }
        self.pace_lanes(turn, &offer.recipients, &batch);
        self.publish();
        Ok(())
    }

    /// Makes sure that a restart would offer no team more events again than it has keys for.
    async fn reserve_keys(&mut self, batch: &Batch) -> Result<(), TurnError> {
        if batch.exceeds_keys_after(self.unsettled) {
            drop(self.fan_out.queues.commit_deferred());
            let settling = timeout(JOURNAL_RETRY, self.marks.by_ref().count());
            settling.await.map_err(|_late| TurnError::Unsettled)?;
        }
        if self.marks.is_empty() {
            self.unsettled = 0;
        }
        self.unsettled += batch.events.len();
        Ok(())
    }

    /// Returns an offer without events, with the roster and those whose turn it is.
    fn cast(&self, turn: &Turn, feeds: &Feeds) -> Offer {
        let mut offer = Offer {
            when: feeds.rules.as_ref().and_then(|it| it.when.clone().ok()?),
            is_first_turn: turn.is_for_new_events(),
            inherited: self.inherited.clone(),
            ..Offer::default()
        };
        for (name, team) in &self.teams.0 {
            let mut member = Member::new(name, team);
            let title = Arc::clone(&member.debt.team);
            let lane = if turn.is_for_new_events() {
                Some(Lane::Owed(Arc::clone(&title))).filter(|it| !self.lanes.0.contains_key(it))
            } else {
                turn.lanes
                    .iter()
                    .find(|it| it.recipient() == Some(&title))
                    .cloned()
            };
            if let Some(lane) = lane.filter(|_| team.presence == TeamPresence::Present)
                && let Some(inlet) = team.uid.as_ref().and_then(|it| self.fan_out.host.inlet(it))
            {
                let served = if turn.is_late() {
                    Fate::Late
                } else {
                    Fate::Owed
                };
                member.turn = Some((served, offer.recipients.len()));
                offer.recipients.push(Recipient::new(lane, inlet));
            }
            offer.members.insert(title, member);
        }
        offer
    }

    /// Returns the time of the next new event that a turn's teams may get. Replays in front of it get that too.
    fn next_time(&self, turn: &Turn, batch: &Batch) -> Millis {
        let teams = turn.lanes.iter().filter_map(Lane::recipient);
        let owed: Vec<_> = teams.cloned().map(Lane::Owed).collect();
        let mut cursors = self.lanes.cursors_before(&owed, &self.read_up_to);
        if !turn.is_late() {
            cursors.extend(batch.ends());
        }
        let next_time = self.fan_out.first_new_after(&self.name, &cursors);
        next_time.unwrap_or_else(|| self.fan_out.clock.now())
    }

    fn move_past(&mut self, turn: &Turn, batch: &Batch) {
        let ends = batch.ends();
        for lane in &turn.lanes {
            self.lanes
                .0
                .entry(lane.clone())
                .and_modify(|it| it.spans.advance(&ends));
        }
        if turn.is_for_new_events() {
            self.read_up_to.extend(ends);
        }
    }

    /// Sets when the lanes of a turn get their next one, and its size.
    fn pace_lanes(&mut self, turn: &Turn, recipients: &[Recipient], batch: &Batch) {
        let now = self.now();
        for lane in &turn.lanes {
            if let Some(state) = self.lanes.0.get_mut(lane) {
                let still_has = |it: &Waiting| {
                    state
                        .spans
                        .0
                        .get(&it.queue)
                        .is_some_and(|span| span.after < Some(it.position))
                };
                let is_stuck = batch.events.first().is_some_and(still_has);
                state.due_at = Some(if is_stuck { now + ROOM_POLL } else { now });
            }
        }
        for team in recipients {
            if let Some(state) = self.lanes.0.get_mut(&team.lane) {
                let passed = team.first_refused().unwrap_or(batch.events.len());
                state.batch_events = Some((2 * passed).clamp(1, MAX_EVENTS));
                state.refusal.clone_from(&team.refusal);
            }
            if let Lane::Late(title) = &team.lane
                && team.stored > 0
                && team.inlet.is_ordered()
                && let Some(team) = self.teams.0.get_mut(&Name::parse(title))
            {
                team.order_broken_at = Some(now);
            }
        }
    }
}
