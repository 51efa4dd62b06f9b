//! Runs the fan-out of one Destination: decides whose turn it is, and keeps its cursors durable enough.

mod turn;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::sync::Notify;
use tracing::warn;

use self::turn::Turn;
use crate::{
    FanOut, Feed, Listing, Name, REVIEW_EVERY, Rules, Subscriptions,
    batch::has_events,
    namespaces::Namespaces,
    progress::Progress,
    report::Reporter,
    teams::{Sharing, Teams},
};
use base::{QueueId, wait::sleep_until};
use journal::fan_out::Cursors;

/// Shortest time between two writes of the cursors, unless subscribers would run out of keys.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// Wait after the journal has failed.
const JOURNAL_RETRY: Duration = Duration::from_secs(5);

/// Interval at which a team that is behind is asked whether it has room.
const ROOM_POLL: Duration = Duration::from_millis(250);

/// Wait before events are looked at again that should have left, but whose mark or dead letter wasn't stored.
const LEFTOVERS_RETRY: Duration = Duration::from_mins(1);

/// The feeds of a Destination at one moment.
struct Feeds {
    /// Those whose events may be offered.
    open: Vec<(QueueId, Feed)>,
    rules: Option<Arc<Rules>>,
}

pub(crate) struct Worker<'a> {
    fan_out: &'a FanOut,
    name: Name,
    wakeup: Arc<Notify>,
    namespaces: Arc<Namespaces>,
    offered: Cursors,
    teams: Teams,
    last_rules: Option<Arc<Rules>>,
    /// The cursors of a pass that lets the offered events leave which no team lacks any more.
    sweep: Option<Cursors>,
    /// Earliest time of the sweep's next batch.
    sweep_at: Option<Instant>,
    /// When another sweep must begin.
    leftovers_at: Option<Instant>,
    /// The running marks of sent events. Each says whether it is stored.
    marks: FuturesUnordered<BoxFuture<'a, bool>>,
    /// Number of offered events that a restart might offer again.
    unsettled: usize,
    published: Arc<Progress>,
    saved: Arc<Progress>,
    save_at: Option<Instant>,
    /// Seconds that new events have had more than the teams that are behind, while both had work.
    catch_up_credit: f64,
    blocked_until: Option<Instant>,
    reporter: Reporter<'a>,
}

impl<'a> Worker<'a> {
    pub(crate) fn new(fan_out: &'a FanOut, name: Name, saved: Progress, listing: &Listing) -> Self {
        let saved = Arc::new(saved);
        let mut worker = Self {
            fan_out,
            wakeup: fan_out.board.add_worker(&name),
            namespaces: Arc::default(),
            offered: saved.offered.clone(),
            teams: Teams::from_saved(saved.teams.clone()),
            last_rules: None,
            // A crash may have lost marks of events that the saved cursors cover.
            sweep: Some(Cursors::new()),
            sweep_at: None,
            leftovers_at: None,
            marks: FuturesUnordered::new(),
            unsettled: 0,
            published: Arc::clone(&saved),
            saved,
            save_at: None,
            catch_up_credit: 0.0,
            blocked_until: None,
            reporter: Reporter::new(fan_out, name.clone()),
            name,
        };
        worker.review(listing);
        worker
    }

    /// Returns the Destination's name, once it has neither feeds nor subscribers.
    pub(crate) async fn run(mut self) -> Name {
        let (namespaces, wakeup) = (Arc::clone(&self.namespaces), Arc::clone(&self.wakeup));
        tokio::select! {
            biased;
            never = namespaces.keep_current(&*self.fan_out.host, &wakeup) => never,
            () = self.work() => {}
        }
        self.fan_out.board.remove_worker(&self.name);
        self.name
    }

    async fn work(&mut self) {
        loop {
            while let Some(Some(is_stored)) = self.marks.next().now_or_never() {
                self.note_leftovers_unless(is_stored);
            }
            let Some(listing) = self.fan_out.listing() else {
                self.wait(self.now() + REVIEW_EVERY).await;
                continue;
            };
            let feeds = self.review(&listing);
            if self.must_save() && self.save_at <= Some(self.now()) {
                self.save().await;
                continue;
            }
            let is_unused = feeds.rules.is_none() && !listing.contains_key(&self.name);
            if is_unused && self.teams.0.is_empty() && self.saved.teams.is_empty() {
                return;
            }
            if let Some(turn) = self.next_turn(&feeds) {
                self.take_turn(turn, &feeds).await;
                // Other Destinations share this task, and a batch may have needed no wait.
                tokio::task::yield_now().await;
            } else {
                drop(feeds);
                self.wait(self.next_wakeup()).await;
            }
        }
    }

    fn now(&self) -> Instant {
        self.fan_out.clock.instant()
    }

    async fn wait(&mut self, until: Instant) {
        tokio::select! {
            biased;
            Some(is_stored) = self.marks.next() => self.note_leftovers_unless(is_stored),
            () = self.wakeup.notified() => {}
            () = sleep_until(&*self.fan_out.clock, Some(until)) => {}
        }
    }

    fn next_wakeup(&self) -> Instant {
        let now = self.now();
        let retries = self.teams.0.values().filter_map(|team| team.due_at);
        let times = retries.chain(self.reporter.due_at()).chain(self.save_at);
        times
            .filter(|at| *at > now)
            .fold(now + REVIEW_EVERY, Instant::min)
    }

    /// Brings the teams up to date with the manifests, and reports their states.
    fn review(&mut self, listing: &Listing) -> Feeds {
        let (fan_out, none) = (self.fan_out, Subscriptions::default());
        let listed = listing.get(&self.name).unwrap_or(&none);
        let (mut feeds, are_all_read) = fan_out.board.feeds(&self.name, &listed.publishers);
        let rules = feeds.last().map(|(_, feed)| Arc::clone(&feed.rules));
        let sharing = match &rules {
            // Nobody knows whom it was meant to admit, so no team loses its place.
            Some(rules) if rules.selector_fault().is_some() => Sharing::Unread,
            Some(rules) => Sharing::On(rules),
            None if are_all_read => Sharing::Off,
            None => Sharing::Unread,
        };
        let readings = self.namespaces.readings.lock();
        let abandoned =
            (self.teams).update(&listed.subscribers, sharing, &readings, fan_out.clock.now());
        drop(readings);
        for cursors in abandoned {
            self.sweep_from(cursors);
        }
        let has_other_when = (rules.as_ref().zip(self.last_rules.as_ref()))
            .is_some_and(|(new, old)| new.spec.when != old.spec.when);
        let now = self.now();
        let is_sweeping = self.sweep.is_some();
        if has_other_when
            || self
                .leftovers_at
                .take_if(|at| *at <= now && !is_sweeping)
                .is_some()
        {
            self.sweep_from(Cursors::new());
        }
        self.last_rules = rules.clone().or_else(|| self.last_rules.take());
        let nobody = BTreeMap::new();
        let candidates = if rules.is_some() {
            &listed.subscribers
        } else {
            &nobody
        };
        self.namespaces
            .want(self.teams.wanted_namespaces(candidates));
        if self.reporter.is_due(now) {
            self.forget_passed_cursors();
            self.reporter.report(&mut self.teams, listed, sharing, now);
        }
        self.publish();
        let are_valid = matches!(sharing, Sharing::On(rules) if rules.when.is_ok());
        feeds.retain(|(_, feed)| are_valid && feed.is_open && feed.publisher.may_share());
        Feeds { open: feeds, rules }
    }

    fn sweep_from(&mut self, mut from: Cursors) {
        if let Some(running) = &self.sweep {
            // A queue without a cursor begins at its oldest event.
            let lower = |(queue, own): (QueueId, base::Position)| {
                let other = *running.get(&queue)?;
                Some((queue, own.min(other)))
            };
            from = from.into_iter().filter_map(lower).collect();
        }
        self.sweep = Some(from);
    }

    fn note_leftovers_unless(&mut self, have_left: bool) {
        if !have_left {
            let retry_at = self.now() + LEFTOVERS_RETRY;
            self.leftovers_at.get_or_insert(retry_at);
        }
    }

    /// Drops the cursors that have reached those of the queues, and those of queues that are gone.
    fn forget_passed_cursors(&mut self) {
        let queues = self
            .fan_out
            .log
            .queues_for(&self.name.namespace, &self.name.name);
        self.offered
            .retain(|queue, _| queues.iter().any(|(id, _)| id == queue));
        let (journal, offered) = (&*self.fan_out.queues, &self.offered);
        let own = self
            .teams
            .0
            .values_mut()
            .map(|team| &mut team.progress.cursors);
        for cursors in own.chain([&mut self.sweep]) {
            cursors.take_if(|from| {
                !offered
                    .keys()
                    .any(|queue| has_events(journal, queue, from, Some(offered)))
            });
        }
    }

    /// Shows the cursors to ordered queues, and to the next write of their file.
    fn publish(&mut self) {
        self.published = Arc::new(Progress {
            offered: self.offered.clone(),
            teams: self.teams.progress(),
        });
        self.fan_out
            .board
            .set_progress(&self.name, Arc::clone(&self.published));
    }

    /// While no offered event stays in its queue, the queue itself says where to go on.
    fn must_save(&self) -> bool {
        let (now, saved) = (&self.published, &self.saved);
        let keeps_events =
            now.has_team_behind() || self.sweep.is_some() || self.leftovers_at.is_some();
        now.teams != saved.teams || keeps_events && now.offered != saved.offered
    }

    /// Returns whether the file has the cursors now.
    async fn save(&mut self) -> bool {
        let saved = self.fan_out.save_cursors().await;
        let pause = if let Err(error) = &saved {
            warn!(destination = %self.name, %error, "the cursors of subscribers can't be saved; trying again");
            JOURNAL_RETRY
        } else {
            (self.saved, self.unsettled) = (Arc::clone(&self.published), 0);
            SAVE_EVERY
        };
        self.save_at = Some(self.now() + pause);
        saved.is_ok()
    }

    /// Makes sure that a restart wouldn't offer the events so far again. Returns false if the journal fails.
    async fn settle(&mut self) -> bool {
        drop(self.fan_out.queues.commit_deferred());
        while let Some(is_stored) = self.marks.next().await {
            self.note_leftovers_unless(is_stored);
        }
        if self.must_save() {
            return self.save().await;
        }
        self.unsettled = 0;
        true
    }

    /// Teams that are behind take turns with each other, and get half of the time when new events wait.
    fn next_turn(&mut self, feeds: &Feeds) -> Option<Turn> {
        let (now, journal) = (self.now(), &*self.fan_out.queues);
        if feeds.open.is_empty() || self.blocked_until > Some(now) {
            return None;
        }
        let has_new =
            |(queue, _): &(QueueId, Feed)| has_events(journal, queue, &self.offered, None);
        match (feeds.open.iter().any(has_new), self.next_catch_up(now)) {
            (true, Some(_)) if self.catch_up_credit <= 0.0 => Some(Turn::New),
            (true, Some(catch_up)) => Some(catch_up),
            (has_new, catch_up) => {
                self.catch_up_credit = 0.0;
                catch_up.or_else(|| has_new.then_some(Turn::New))
            }
        }
    }

    fn next_catch_up(&mut self, now: Instant) -> Option<Turn> {
        let (host, log) = (&self.fan_out.host, &self.fan_out.log);
        let mut due = Vec::new();
        for (name, team) in &mut self.teams.0 {
            let (Some(cursors), Some(uid), Some(_)) =
                (&team.progress.cursors, &team.uid, &team.namespace)
            else {
                continue;
            };
            if team.due_at > Some(now) {
                continue;
            }
            let has_room = team
                .refusal
                .as_ref()
                .is_none_or(|(_, bytes)| log.has_room(uid, *bytes));
            if has_room && host.inlet(uid).is_some() {
                due.push((team.due_at, name, cursors, team.batch_events));
            } else {
                team.due_at = Some(now + ROOM_POLL);
            }
        }
        let first = due.iter().min_by_key(|(at, ..)| *at);
        let sweep = self.sweep.as_ref().filter(|_| self.sweep_at <= Some(now));
        if let Some(from) = sweep.filter(|_| first.is_none_or(|(at, ..)| self.sweep_at < *at)) {
            return Some(Turn::Sweep(from.clone()));
        }
        // Those with the same cursors share a batch.
        let (_, _, from, max_events) = first?;
        let together = due.iter().filter(|(_, _, cursors, _)| cursors == from);
        Some(Turn::CatchUp {
            from: (*from).clone(),
            teams: together.map(|(_, name, ..)| (*name).clone()).collect(),
            max_events: *max_events,
        })
    }
}
