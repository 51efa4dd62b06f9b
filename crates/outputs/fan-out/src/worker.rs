//! Runs the fan-out of one Destination: keeps its roster current and durable, and takes one turn after the other.

mod release;
mod schedule;
mod survey;
mod turn;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::sync::Notify;
use tracing::warn;

use crate::{
    FanOut, Feed, Listing, Name, REVIEW_EVERY, Roster, Rules, Subscriptions,
    batch::first_in,
    lanes::{Lane, Lanes},
    namespaces::Namespaces,
    report::{Reporter, Situation},
    snapshot::Snapshot,
    teams::{Sharing, Teams},
};
use base::{Position, QueueId, planted, wait::sleep_until};
use journal::fan_out::Cursors;

/// Shortest time between two writes of the roster.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// Wait after the journal has failed.
const JOURNAL_RETRY: Duration = Duration::from_secs(5);

/// Interval at which a lane that can't go on is asked again.
const ROOM_POLL: Duration = Duration::from_millis(250);

/// The feeds of a Destination at one moment.
struct Feeds {
    /// Those whose events may be offered.
    open: BTreeMap<QueueId, Feed>,
    rules: Option<Arc<Rules>>,
}

pub(crate) struct Worker<'a> {
    fan_out: &'a FanOut,
    name: Name,
    wakeup: Arc<Notify>,
    namespaces: Arc<Namespaces>,
    teams: Teams,
    last_rules: Option<Arc<Rules>>,
    /// Each event up to here is in the lanes of its names, or only waits for its mark.
    read_up_to: Cursors,
    lanes: Lanes,
    /// The newest event that any team has got since the start.
    served_up_to: Option<Position>,
    /// The file that the start has found, while events up to its cursors are unread.
    inherited: Option<Arc<Roster>>,
    /// The running marks of events that never had names.
    marks: FuturesUnordered<BoxFuture<'a, ()>>,
    /// Number of events that were offered since the oldest of those, which a restart would offer again.
    unsettled: usize,
    published: Arc<Snapshot>,
    saved: Roster,
    save_at: Option<Instant>,
    /// Seconds that new events have had more than the lanes, while both had work.
    catch_up_credit: f64,
    has_just_given_way: bool,
    /// Earliest time of the next turn for new events.
    new_due_at: Option<Instant>,
    reporter: Reporter<'a>,
}

impl<'a> Worker<'a> {
    pub(crate) fn new(fan_out: &'a FanOut, name: Name, saved: Roster, listing: &Listing) -> Self {
        let mut worker = Self {
            fan_out,
            wakeup: fan_out.board.add_worker(&name),
            namespaces: Arc::default(),
            teams: Teams::from_saved(&saved.teams),
            last_rules: None,
            read_up_to: Cursors::new(),
            lanes: Lanes::default(),
            served_up_to: None,
            inherited: Some(Arc::new(saved.clone())),
            marks: FuturesUnordered::new(),
            unsettled: 0,
            published: Arc::default(),
            saved,
            save_at: None,
            catch_up_credit: 0.0,
            has_just_given_way: false,
            new_due_at: None,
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
        self.survey().await;
        loop {
            while self.marks.next().now_or_never().flatten().is_some() {}
            let Some(listing) = self.fan_out.listing() else {
                self.wait(self.now() + REVIEW_EVERY).await;
                continue;
            };
            let feeds = self.review(&listing);
            if self.published.roster != self.saved && self.save_at <= Some(self.now()) {
                self.save().await;
                continue;
            }
            let is_unused = feeds.rules.is_none() && !listing.contains_key(&self.name);
            if is_unused && self.teams.0.is_empty() && self.saved.teams.is_empty() {
                return;
            }
            if let Some(turn) = self.next_turn(&feeds) {
                self.take_turn(&turn, &feeds).await;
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
            Some(()) = self.marks.next() => {}
            () = self.wakeup.notified() => {}
            () = sleep_until(&*self.fan_out.clock, Some(until)) => {}
        }
    }

    fn next_wakeup(&self) -> Instant {
        let now = self.now();
        let retries = self.lanes.0.values().filter_map(|lane| lane.due_at);
        let times = retries.chain(self.reporter.due_at()).chain(self.save_at);
        times
            .filter(|at| *at > now)
            .fold(now + REVIEW_EVERY, Instant::min)
    }

    /// Brings the teams up to date with the manifests, and reports their states.
    fn review(&mut self, listing: &Listing) -> Feeds {
        let fan_out = self.fan_out;
        let none = Subscriptions::default();
        let listed = listing.get(&self.name).unwrap_or(&none);
        let mut feeds = fan_out.board.feeds(&self.name);
        let rules = feeds.last().map(|(_, feed)| Arc::clone(&feed.rules));
        let is_unshared = |queue| fan_out.board.is_shared(queue) == Some(false);
        let sharing = match &rules {
            // Nobody knows whom it was meant to admit, so no team loses its place.
            Some(rules) if rules.selector_fault().is_some() => Sharing::Unread,
            Some(rules) => Sharing::On(rules),
            None if listed.publishers.iter().all(is_unshared) => Sharing::Off,
            None => Sharing::Unread,
        };
        let are_valid = matches!(sharing, Sharing::On(rules) if rules.when.is_ok());
        feeds.retain(|(_, feed)| are_valid && feed.is_open && feed.publisher.may_share());

        self.update_teams(listed, sharing, rules.as_ref());
        self.forget_passed_events();
        let now = self.now();
        if self.reporter.is_due(now) {
            let situation = Situation {
                listed,
                sharing,
                open_feeds: &feeds,
                lanes: &self.lanes,
            };
            self.reporter.report(&mut self.teams, &situation, now);
        }
        self.publish();
        Feeds {
            open: feeds.into_iter().collect(),
            rules,
        }
    }

    fn update_teams(
        &mut self,
        listed: &Subscriptions,
        sharing: Sharing<'_>,
        rules: Option<&Arc<Rules>>,
    ) {
        let now = self.fan_out.clock.now();
        let readings = self.namespaces.readings.lock();
        self.teams
            .update(&listed.subscribers, sharing, &readings, now);
        drop(readings);
        let oldest_unjudged = self.fan_out.first_new_after(&self.name, &self.read_up_to);
        self.teams.forget_lapsed(sharing, oldest_unjudged, now);

        let both = rules.zip(self.last_rules.as_ref());
        let has_other_when = both.is_some_and(|(new, old)| new.spec.when != old.spec.when);
        self.last_rules = rules.cloned().or_else(|| self.last_rules.take());
        for (name, team) in &mut self.teams.0 {
            if std::mem::take(&mut team.has_changed) || has_other_when {
                self.lanes.reconsider(&name.title());
            }
        }
        let nobody = BTreeMap::new();
        let candidates = if rules.is_some() {
            &listed.subscribers
        } else {
            &nobody
        };
        self.namespaces
            .want(self.teams.wanted_namespaces(candidates));
    }

    /// Drops what is known of events that have left, also by a command or with their queue.
    fn forget_passed_events(&mut self) {
        let journal = &*self.fan_out.queues;
        self.lanes.0.retain(|_, lane| {
            lane.spans
                .0
                .retain(|queue, span| first_in(journal, queue, span).is_some());
            !lane.spans.0.is_empty()
        });
        self.read_up_to
            .retain(|queue, _| journal.oldest_after(queue, None).is_some());
        let is_read = |(queue, offered): (&QueueId, &Position)| {
            let next = journal.oldest_after(queue, self.read_up_to.get(queue).copied());
            next.is_none_or(|it| it.position > *offered)
        };
        self.inherited
            .take_if(|file| file.offered.iter().all(is_read));
    }

    /// Shows the worker's state to ordered queues, to commands, and to the next write of the file.
    fn publish(&mut self) {
        let inherited = self
            .inherited
            .as_deref()
            .filter(|_| !planted!(CursorsGoBeforeConversion));
        let mut snapshot = Snapshot::new(&self.teams, inherited, &self.read_up_to, &self.lanes);
        snapshot.given_up_events = self.given_up_events().unwrap_or(0);
        self.published = Arc::new(snapshot);
        self.fan_out
            .board
            .set_snapshot(&self.name, Arc::clone(&self.published));
    }

    fn given_up_events(&self) -> Option<u64> {
        let journal = &self.fan_out.queues;
        let given_up = &self.lanes.0.get(&Lane::AwaitsLetter)?.spans.0;
        let is_read = |queue| {
            journal
                .oldest_after(queue, self.read_up_to.get(queue).copied())
                .is_none()
        };
        if self.lanes.0.keys().any(|it| it.recipient().is_some()) || !given_up.keys().all(is_read) {
            return None;
        }
        let tallies = journal
            .tallies()
            .into_iter()
            .filter(|(queue, _)| given_up.contains_key(queue));
        Some(tallies.map(|(_, tally)| tally.backlog).sum())
    }

    async fn save(&mut self) {
        let pause = if let Err(error) = self.fan_out.save_rosters().await {
            warn!(destination = %self.name, %error, "the roster of subscribers can't be saved; trying again");
            JOURNAL_RETRY
        } else {
            self.saved.clone_from(&self.published.roster);
            SAVE_EVERY
        };
        self.save_at = Some(self.now() + pause);
    }
}
