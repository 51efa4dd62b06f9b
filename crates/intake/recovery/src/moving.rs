//! Makes the plan of one recovery, and carries it out. Its targets take turns, one batch each.

mod order;
mod publishers;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures::future::try_join_all;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    GatewayJournal, Recovery,
    batch::{self, Batch, SourceJournal, SourceQueue},
    plan::{self, Planner, Queue, Stay},
    shared::SharedQueues,
    sources::Sources,
    survey::DeadLetters,
};
use admin::{
    audit::Access,
    recovery::{Progress, QueueProgress, Request, Source},
    token::TOKEN_FILE,
    wire::NotSelected,
};
use base::{Event, LetterId, Millis, QueueId, SpecDigest};
use history::dead_letters::{Judge, event_to_retry};
use journal::{
    AppendError,
    port::{Endpoints as _, Letters as _, Log as _},
};

/// Time without a move after which a recovery ends.
const MAX_STANDSTILL: Duration = Duration::from_mins(1);

/// Pause after a round in which nothing could move.
const BLOCKED_POLL: Duration = Duration::from_millis(200);

pub(crate) const STORE_DOWN: &str = "its own stored journal takes no events: the store is down, that journal is damaged, or --store-mode is drain. `zen-fabric check` says which";

/// The queues of one Ingestor's name and one Destination that share their fate.
struct Route {
    ingestor: String,
    destination: String,
    /// The error says why the events stay.
    target: Result<QueueId, String>,
    stays_by_placement: bool,
    sources: Vec<SourceQueue>,
    dead_letters: VecDeque<(Arc<SourceJournal>, LetterId)>,
    /// Number of further dead letters, which stay since `when` still gives no answer for them.
    withheld: u64,
    moved: u64,
    /// True if it was to move, and can't.
    has_failed: bool,
    is_ordered: bool,
    /// Set if it is a publisher's.
    shared: Option<SharedQueues>,
}

/// Why a route's turn has moved nothing.
enum Obstacle {
    /// The route gets another turn.
    TryAgain(String),
    /// Its events stay.
    GiveUp(String),
}

impl From<batch::Error> for Obstacle {
    fn from(error: batch::Error) -> Self {
        match error {
            // After a failure of the source, the batch may have been appended, so another attempt would repeat it.
            batch::Error::Source(_)
            | batch::Error::TargetDeleted
            | batch::Error::Append(AppendError::TooLarge { .. }) => Self::GiveUp(error.to_string()),
            batch::Error::Append(_) => Self::TryAgain(error.to_string()),
        }
    }
}

/// A selected queue of one journal, with its dead letters.
type Found = (Arc<SourceJournal>, Queue, DeadLetters);

pub(crate) struct Plan<'a> {
    recovery: &'a Recovery,
    request: &'a Request,
    sources: &'a Sources,
    journals: Vec<Arc<SourceJournal>>,
    routes: Vec<Route>,
    /// At first the time of the plan, since an earlier recovery may have ended between two turns.
    publisher_moved_at: Millis,
    awaiting_observation: u64,
    /// Sentences about queues whose owner is unknown.
    unreadable: Vec<String>,
}

impl<'a> Plan<'a> {
    pub(crate) async fn make(
        recovery: &'a Recovery,
        request: &'a Request,
        sources: &'a Sources,
    ) -> Result<Self, String> {
        let mut plan = Self {
            recovery,
            request,
            sources,
            journals: sources.journals(),
            routes: Vec::new(),
            publisher_moved_at: recovery.settings.clock.now(),
            awaiting_observation: 0,
            unreadable: Vec::new(),
        };
        let found = plan.find_queues().await;
        let journals = plan.journals.iter();
        let in_force: Vec<_> = journals.flat_map(|it| it.ingestors_in_force()).collect();
        let with_events = || found.iter().map(|(_, queue, _)| &queue.ingestor);
        for selector in &request.only {
            let mut known = in_force.iter().chain(with_events());
            if !known.any(|it| plan::selects(selector, it)) && sources.left_out().is_empty() {
                return Err(format!("its journals know no {selector}: check --only"));
            }
        }
        let own = recovery.gateway.own_journal().ok_or(STORE_DOWN)?;
        if let Some(why) = own.facts.why_incomplete() {
            return Err(why.to_owned());
        }
        let (targets, region) = (own.targets(), &recovery.settings.region);
        let owners = plan.journals.iter().flat_map(|it| it.owners_of_queues());
        let owners: Vec<_> = owners.collect();
        let rosters = plan.rosters().await;
        let mut planner = Planner::new(request, region, &targets, &in_force, &owners);
        for (team, uid) in rosters
            .values()
            .flat_map(BTreeMap::values)
            .flat_map(fan_out::Roster::namespace_uids)
        {
            planner.note_subscriber(&team.namespace, uid);
        }
        for (_, queue, letters) in &found {
            if letters.has_replaced_namespace {
                planner.note_replaced_namespace(&queue.ingestor);
            }
        }
        plan.routes = routes(&found, request, &planner);
        plan.survey_publishers(&found, &rosters, &own, &planner)
            .await?;
        let awaiting = plan
            .journals
            .iter()
            .flat_map(|it| it.awaiting_observation());
        let selected = awaiting.filter(|(ingestor, _)| plan::is_selected(request, ingestor));
        plan.awaiting_observation = selected.map(|(_, count)| count).sum();
        Ok(plan)
    }

    /// Returns the queues that have events or dead letters, selected or not.
    async fn find_queues(&mut self) -> Vec<Found> {
        let mut found = Vec::new();
        for journal in &self.journals {
            let mut dead_letters = journal.dead_letters().await;
            for (id, waiting) in journal.backlogs() {
                let letters = dead_letters.remove(&id).unwrap_or_default();
                if waiting == 0 && letters.ids.is_empty() {
                    continue;
                }
                match journal.queue(&id) {
                    Some(queue) => found.push((Arc::clone(journal), queue, letters)),
                    None => self.unreadable.push(format!(
                        "journal {} doesn't say whose queue {id} is, so its {waiting} events stay",
                        journal.name
                    )),
                }
            }
        }
        found
    }

    /// Writes the current numbers into `progress`.
    pub(crate) fn report(&self, progress: &mut Progress) {
        progress.journals = self.journals.len();
        progress.queues = self.routes.iter().map(Route::progress).collect();
        progress
            .queues
            .extend(self.routes.iter().flat_map(Route::staying_teams));
        progress.awaiting_observation = self.awaiting_observation;
        progress.left_out = [self.sources.left_out(), self.unreadable.clone()].concat();
    }

    /// Moves events until none is left, or until `stop`. `report` gets the index and the numbers of a changed queue.
    pub(crate) async fn carry_out(
        &mut self,
        stop: &CancellationToken,
        report: impl Fn(usize, QueueProgress),
    ) -> Result<(), String> {
        let (clock, sources) = (&self.recovery.settings.clock, self.sources);
        let mut moved_at = clock.instant();
        let mut open: Vec<usize> = (0..self.routes.len()).collect();
        loop {
            let wants_letters = self.request.dead_letters;
            open.retain(|index| {
                (self.routes.get(*index)).is_some_and(|it| it.has_work(wants_letters))
            });
            if open.is_empty() || stop.is_cancelled() {
                return Ok(());
            }
            self.hold_back_unmoved_teams();
            let mut obstacle = self.awaited_handover(&open).unwrap_or_default();
            let mut has_moved = false;
            for (index, up_to) in &self.next_in_line(&open) {
                if stop.is_cancelled() {
                    return Ok(());
                }
                let _turn = sources.opened.batch_turn.lock().await;
                let route = self.routes.get_mut(*index).ok_or("the plan has changed")?;
                let turn = route.take_turn(self.recovery, self.request, &self.journals, *up_to);
                let turn = timeout(MAX_STANDSTILL, turn).await;
                let hangs = |_| Err(Obstacle::TryAgain("a write to a store hangs".to_owned()));
                match turn.unwrap_or_else(hangs) {
                    Ok(()) => {
                        moved_at = clock.instant();
                        has_moved = true;
                        if route.shared.is_some() {
                            self.publisher_moved_at = clock.now();
                        }
                    }
                    Err(Obstacle::TryAgain(why)) => obstacle = why,
                    Err(Obstacle::GiveUp(why)) => {
                        moved_at = clock.instant();
                        route.target = Err(why);
                        route.has_failed = true;
                    }
                }
                report(*index, route.progress());
                if clock.instant() >= moved_at + MAX_STANDSTILL {
                    break;
                }
            }
            if clock.instant() >= moved_at + MAX_STANDSTILL {
                return Err(format!(
                    "nothing has moved for a minute, because {obstacle}"
                ));
            }
            if !has_moved {
                sleep(BLOCKED_POLL).await;
            }
        }
    }
}

fn routes(found: &[Found], request: &Request, planner: &Planner<'_>) -> Vec<Route> {
    let mut routes = BTreeMap::<(String, &str, Result<QueueId, Stay>), Route>::new();
    for (journal, queue, letters) in found {
        if !plan::is_selected(request, &queue.ingestor) {
            continue;
        }
        let ingestor = format!("{}/{}", queue.ingestor.namespace, queue.ingestor.name);
        let key = (ingestor, &*queue.destination, planner.target_of(queue));
        let route = routes
            .entry(key)
            .or_insert_with_key(|(ingestor, destination, target)| Route {
                ingestor: ingestor.clone(),
                destination: (*destination).to_owned(),
                target: target.clone().map_err(|why| why.to_string()),
                stays_by_placement: target.as_ref().is_err_and(Stay::is_by_placement),
                sources: Vec::new(),
                dead_letters: VecDeque::new(),
                withheld: 0,
                moved: 0,
                has_failed: false,
                is_ordered: false,
                shared: None,
            });
        route
            .sources
            .push(SourceQueue::new(Arc::clone(journal), queue.id.clone()));
        route.is_ordered |= queue.is_ordered();
        let letters = letters.ids.iter().map(|id| (Arc::clone(journal), *id));
        route.dead_letters.extend(letters);
    }
    routes.into_values().collect()
}

/// A cache's events keep their time of acceptance, but their entries in the history stay behind.
fn note_gap_in_history(own: &GatewayJournal, target: &QueueId, copies: &[Event]) {
    if let Some(history) = &own.history
        && let Some((ingestor, _)) = target.split_forward_queue()
        && let Some(newest) = copies.iter().map(|it| it.accepted_at).max()
    {
        history.attempt_buffer().note_gap(ingestor, newest);
    }
}

impl Route {
    fn waiting(&self) -> u64 {
        let backlog = |it: &SourceQueue| it.journal.wal.tally(&it.id).backlog;
        let backlog: u64 = self.sources.iter().map(backlog).sum();
        match &self.shared {
            // The events that stay are listed for each team.
            Some(_) if !self.has_events_left() => 0,
            Some(shared) => backlog.saturating_sub(shared.staying),
            None => backlog,
        }
    }

    fn has_events_left(&self) -> bool {
        self.sources
            .iter()
            .any(|it| it.journal.queues.oldest_after(&it.id, it.after).is_some())
    }

    fn is_subscribers(&self) -> bool {
        self.sources.iter().any(|source| {
            let owner = source.id.split_forward_queue();
            owner.is_some_and(|(uid, _)| source.journal.queues.fan_out().is_subscriber(&uid))
        })
    }

    fn has_work(&self, wants_letters: bool) -> bool {
        self.target.is_ok()
            && (self.has_events_left() || wants_letters && !self.dead_letters.is_empty())
    }

    fn progress(&self) -> QueueProgress {
        QueueProgress {
            ingestor: self.ingestor.clone(),
            destination: self.destination.clone(),
            waiting: self.waiting(),
            dead_letters: self.dead_letters.len() as u64 + self.withheld,
            moved: self.moved,
            stay: self.target.clone().err(),
            stays_by_placement: self.stays_by_placement,
        }
    }

    /// Moves one batch, or retries some dead letters.
    async fn take_turn(
        &mut self,
        recovery: &Recovery,
        request: &Request,
        journals: &[Arc<SourceJournal>],
        up_to: Millis,
    ) -> Result<(), Obstacle> {
        use Obstacle::{GiveUp, TryAgain};
        let settings = &recovery.settings;
        let ingestor = &self.ingestor;
        let target = self.target.clone().map_err(GiveUp)?;
        if let Some(journal) = journals.iter().find(|it| !it.is_held.holds()) {
            let name = &journal.name;
            return Err(TryAgain(format!(
                "the lease of journal {name} can't be renewed"
            )));
        }
        let own = recovery.gateway.own_journal();
        let own = own.ok_or_else(|| TryAgain(STORE_DOWN.to_owned()))?;
        // The question may have stood open for long.
        if let Some(why) =
            plan::changed_target(request, &settings.region, own.target(&target).as_ref())
        {
            return Err(GiveUp(why.to_string()));
        }
        if recovery.gateway.used_bytes() >= settings.journal.total_bytes / 2 {
            let why = "the gateway uses half of --journal-total-bytes. Repeat the command when its Destinations have taken more";
            return Err(TryAgain(why.to_owned()));
        }
        if !batch::has_share_left(&own.wal, &target) {
            return Err(TryAgain(format!(
                "{ingestor} uses half of its share of the journal. Repeat the command when its Destinations have taken more"
            )));
        }
        let (label, accepted_at) = match request.source {
            // With the old time, a restored namespace would hide the event from its team.
            Source::External(_) => ("external", Some(settings.clock.now())),
            Source::Cache(_) => ("cache", None),
        };
        let Some(mut batch) = Batch::next(&self.sources, &own, &target, &settings.journal) else {
            let destination = &self.destination;
            return Err(TryAgain(format!(
                "{ingestor} has whenFull: DropOldest for {destination}, and would drop events. Repeat the command when that has taken more"
            )));
        };
        if batch.is_empty() {
            let entry = own.wal.spec_in_force(&target);
            let entry =
                entry.ok_or_else(|| TryAgain(format!("the gateway is loading {ingestor}")))?;
            return self.retry_dead_letters(&entry.text).await.map_err(TryAgain);
        }
        let announce = |copies: &[Event]| {
            if matches!(request.source, Source::Cache(_)) {
                note_gap_in_history(&own, &target, copies);
            }
            let moved = copies.iter().map(|it| (ingestor, &it.event_id));
            Access::before_change(TOKEN_FILE, "recover").log(&moved.collect());
        };
        batch.keep_up_to(up_to);
        batch.shared = self.shared.as_ref();
        let moved = batch
            .move_to(&own.wal, &target, accepted_at, announce)
            .await?;
        let ends: Vec<_> = self
            .sources
            .iter()
            .map(|it| batch.last_position_in(it))
            .collect();
        for (source, end) in self.sources.iter_mut().zip(ends) {
            source.after = source.after.max(end);
        }
        if let Some(shared) = &mut self.shared {
            shared.staying += moved.in_part;
        }
        self.moved += moved.events;
        recovery
            .moved
            .with_label_values(&[label])
            .inc_by(moved.events);
        Ok(())
    }

    /// Queues one batch of dead letters again in their own journals, which note that durably. `entry` is the spec of
    /// the queue to which they then move.
    async fn retry_dead_letters(&mut self, entry: &str) -> Result<(), String> {
        let (mut retries, mut bytes, mut count) = (Vec::new(), 0, 0);
        for (journal, id) in self.dead_letters.iter().take(batch::MAX_EVENTS) {
            count += 1;
            let letter = journal.wal.letter(*id).await;
            let letter = letter.ok_or_else(|| {
                format!("a dead letter of journal {} can't be read", journal.name)
            })?;
            let spec = journal.queues.spec(&letter.event.ingestor);
            let spec = spec.map_or(letter.event.spec, |text| SpecDigest::of(&text));
            bytes += letter.event.body.len() as u64;
            if !letter.replayed {
                // It returns whether the dead letter stays.
                retries.push(async move {
                    match event_to_retry(&*journal.queues, &letter, spec, Judge::Entry(entry)).await
                    {
                        Ok(event) => journal.wal.replay(event, false).await.map(|_| false),
                        Err(why) => Ok(why != NotSelected::False),
                    }
                });
            }
            if bytes >= batch::MAX_BYTES {
                break;
            }
        }
        let retried = try_join_all(retries).await;
        let stays = retried.map_err(|error| format!("a dead letter can't be retried: {error}"))?;
        self.withheld += stays.into_iter().map(u64::from).sum::<u64>();
        self.dead_letters.drain(..count);
        Ok(())
    }
}
