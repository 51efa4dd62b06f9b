//! Makes the result of a turn durable: each event leaves, becomes a dead letter, is dropped, or stays with its names.

use std::{collections::BTreeMap, sync::Arc};

use futures::{
    FutureExt as _,
    future::{join, join_all},
};

use super::{Feeds, JOURNAL_RETRY, Worker, schedule::Turn, turn::TurnError};
use crate::{
    End, FanOut, Note,
    batch::Read,
    lanes::Lane,
    report::{enumerate, problem},
    verdict::{Fate, Judgement, Verdict},
};
use api::{
    destination::DestinationReason,
    ingestor::{
        FORWARD_MESSAGE, forward_reasons::EVENTS_DROPPED, subscription_reasons::NOT_SHARED,
    },
};
use base::{Letter, Millis, Position, QueueId, planted};
use decide::forward::owed::{UnreadableNames, with_debts};
use journal::forward::MAX_DEFERRAL;
use reports::facts::ForwardProblem;

/// An event of the turn.
pub(super) struct Judged {
    pub(super) read: Read,
    judgement: Judgement,
    end: End,
}

impl Judged {
    const fn queue(&self) -> &QueueId {
        &self.read.copy.ingestor
    }

    fn is_given_up(&self) -> bool {
        self.judgement.open().all(|it| it.fate == Fate::GivenUp)
    }

    fn gives_way(&self) -> bool {
        !self.judgement.has_unreadable_names && self.judgement.open().all(|it| it.gives_way)
    }

    /// Returns the lanes in which it stays.
    pub(super) fn lanes(&self) -> impl Iterator<Item = Lane> {
        let of_teams = self.judgement.open().filter_map(Verdict::lane);
        of_teams
            .chain(self.is_given_up().then_some(Lane::AwaitsLetter))
            .chain(self.gives_way().then_some(Lane::GivesWay))
    }

    fn teams(&self) -> String {
        enumerate(
            self.judgement
                .open()
                .map(|it| it.debt.team.to_string())
                .collect(),
        )
    }

    fn letter(&self) -> ForwardProblem {
        if self.judgement.has_unreadable_names {
            let message =
                format!("{UnreadableNames}: send it with `zen-fabric resend --subscriber`");
            return problem(DestinationReason::Unreadable.as_str(), &message);
        }
        if let Some(failure) = &self.judgement.failure {
            return problem(DestinationReason::SubscribersWhenFailed.as_str(), failure);
        }
        let message = format!(
            "the event is given up for {}: deleted, disabled, or no longer allowed to get it. A retry reaches no other team",
            self.teams()
        );
        problem(NOT_SHARED, &message)
    }

    fn loss(&self) -> ForwardProblem {
        let message = format!(
            "events were dropped for {}, since their dead letters found no room. With keepFor, `zen-fabric resend --subscriber NAMESPACE/NAME` sends them",
            self.teams()
        );
        problem(EVENTS_DROPPED, &message)
    }

    fn tell_publisher(&self, feeds: &Feeds) {
        let is_dropped = matches!(self.end, End::Dropped(_));
        if let Some(feed) = feeds.open.get(self.queue()) {
            feed.publisher.note(&Note {
                copy: &self.read.copy,
                end: &self.end,
                is_judged_now: self.judgement.is_new,
                changes: &|| self.judgement.changes(is_dropped),
            });
        }
    }
}

fn positions_by_queue<'e>(
    events: impl IntoIterator<Item = &'e Judged>,
) -> BTreeMap<QueueId, Vec<Position>> {
    let mut positions = BTreeMap::<_, Vec<_>>::new();
    for event in events {
        positions
            .entry(event.queue().clone())
            .or_default()
            .push(event.read.record.position);
    }
    positions
}

fn to_letter(problem: &ForwardProblem) -> Letter {
    Letter {
        index: 0,
        reason: problem.reason.as_str().into(),
        message: problem.message.clone(),
    }
}

impl Worker<'_> {
    /// Returns the events that stay queued.
    pub(super) async fn release(
        &mut self,
        judged: Vec<(Read, Judgement)>,
        turn: &Turn,
        feeds: &Feeds,
    ) -> Result<Vec<Judged>, TurnError> {
        let mut excess_bytes = BTreeMap::new();
        if turn.gives_way() {
            let queues = turn.spans.0.keys();
            excess_bytes.extend(queues.map(|it| (it, self.fan_out.log.excess_bytes(it))));
        }
        let mut events = Vec::new();
        for (read, judgement) in judged {
            if judgement.verdicts.iter().any(|it| it.fate == Fate::Stored) {
                self.served_up_to = self.served_up_to.max(Some(read.record.position));
            }
            if judgement.failure.is_some() {
                self.reporter.when_failure.clone_from(&judgement.failure);
            }
            let mut event = Judged {
                read,
                judgement,
                end: End::Stays,
            };
            let excess = excess_bytes
                .get_mut(event.queue())
                .filter(|it| **it > 0 && event.gives_way());
            event.end = self.choose_end(&mut event, excess.is_some());
            if let Some(excess) = excess {
                *excess = excess.saturating_sub(event.read.bytes());
            }
            events.push(event);
        }

        let sent: Vec<_> = events.extract_if(.., |it| it.end == End::Sent).collect();
        let dropped: Vec<_> = events
            .extract_if(.., |it| matches!(it.end, End::Dropped(_)))
            .collect();
        store_names(self.fan_out, &mut events, &sent, feeds).await?;
        self.drop_events(&dropped, feeds).await?;
        self.mark_soon(&sent, feeds);
        for letter in events.extract_if(.., |it| it.end != End::Stays) {
            for verdict in letter.judgement.open() {
                if let Some(team) = self.teams.owed_by(&verdict.debt) {
                    team.saved.has_letters = true;
                }
            }
        }
        Ok(events)
    }

    fn choose_end(&self, event: &mut Judged, must_give_way: bool) -> End {
        let position = event.read.record.position;
        if event.judgement.is_settled() || planted!(SentDespiteTeamBehind) {
            return End::Sent;
        }
        if !must_give_way && !event.is_given_up() {
            return End::Stays;
        }
        if self.has_room_for_letter(event.queue(), position) {
            event.judgement.give_way();
            return End::DeadLetter(event.letter());
        }
        let has_expired = event.is_given_up() && self.has_expired(event.read.copy.accepted_at);
        if has_expired || must_give_way && self.may_drop(position) {
            return End::Dropped(event.loss());
        }
        End::Stays
    }

    pub(super) fn has_room_for_letter(&self, queue: &QueueId, position: Position) -> bool {
        let longest = Letter {
            index: 0,
            reason: NOT_SHARED.into(),
            message: " ".repeat(FORWARD_MESSAGE),
        };
        !self
            .fan_out
            .queues
            .lacks_room_for_letter(queue, position, &longest)
    }

    /// Returns whether a dead letter from this time would be gone by now. That of a failing `when` never is.
    pub(super) fn has_expired(&self, accepted_at: Millis) -> bool {
        self.fan_out.clock.now().since(accepted_at) > self.fan_out.log.handled_letter_age()
            && self.reporter.when_failure.is_none()
            && !planted!(GivenUpStaysQueued)
    }

    /// Dropping spares other teams the senders' 429. While no team gets events, it would only lose them. But a failing
    /// `when` must never refuse a sender, who may not retry, and whose next event it may select.
    pub(super) fn may_drop(&self, position: Position) -> bool {
        Some(position) <= self.served_up_to
            || self.reporter.when_failure.is_some()
            || planted!(DropsWhatNobodyGot)
    }

    async fn drop_events(&mut self, dropped: &[Judged], feeds: &Feeds) -> Result<(), TurnError> {
        let journal = self.fan_out.queues.erasure();
        for (queue, positions) in positions_by_queue(dropped) {
            journal.discard_copies(&queue, &positions).await?;
            self.reporter.note_own_drops(&queue, positions.len());
            let now = self.now();
            for event in dropped.iter().filter(|it| *it.queue() == queue) {
                event.tell_publisher(feeds);
                for verdict in event.judgement.open() {
                    if let Some(team) = self.teams.owed_by(&verdict.debt) {
                        team.dropped_at = Some(now);
                    }
                }
            }
        }
        Ok(())
    }

    /// Ends the events that never needed names, with a commit that happens anyway.
    fn mark_soon(&self, sent: &[Judged], feeds: &Feeds) {
        let unnamed = || sent.iter().filter(|it| it.judgement.is_new);
        for event in unnamed() {
            event.tell_publisher(feeds);
        }
        for (queue, positions) in positions_by_queue(unnamed()) {
            let queues = Arc::clone(&self.fan_out.queues);
            let marking = async move {
                // The journal reports its own failures.
                while queues
                    .mark_sent_deferred(&queue, &positions, MAX_DEFERRAL)
                    .await
                    .is_err()
                {
                    tokio::time::sleep(JOURNAL_RETRY).await;
                }
            };
            self.marks.push(marking.boxed());
        }
    }
}

/// Amends the events that teams lack, and ends those whose last name has gone. All share a commit.
async fn store_names(
    fan_out: &FanOut,
    lacked: &mut [Judged],
    sent: &[Judged],
    feeds: &Feeds,
) -> Result<(), TurnError> {
    let named = || sent.iter().filter(|it| !it.judgement.is_new);
    for event in named() {
        event.tell_publisher(feeds);
    }
    let ended = positions_by_queue(named());
    let marks = ended
        .iter()
        .map(|(queue, positions)| fan_out.queues.mark_sent(queue, positions));
    let amendments = lacked.iter_mut().map(|it| amend(fan_out, it, feeds));
    let (marks, amendments) = join(join_all(marks), join_all(amendments)).await;
    marks.into_iter().collect::<Result<(), _>>()?;
    amendments.into_iter().collect()
}

/// Stores an event's names, and then its dead letter, which copies them.
async fn amend(fan_out: &FanOut, event: &mut Judged, feeds: &Feeds) -> Result<(), TurnError> {
    let position = event.read.record.position;
    if event.judgement.needs_amendment() {
        let debts: Vec<_> = event.judgement.open().map(|it| it.debt.clone()).collect();
        fan_out
            .log
            .amend(position, with_debts(&event.read.copy, &debts))
            .await?;
    }
    // Other events of the batch may have taken the room. A lane then tries again, as after a failure.
    if let End::DeadLetter(letter) = &event.end
        && fan_out
            .queues
            .give_up(event.queue(), position, to_letter(letter))
            .await
            != Ok(true)
    {
        event.end = End::Stays;
    }
    event.tell_publisher(feeds);
    Ok(())
}
