//! Makes the calls of `retry`, `erase` and `recover` to the gateways, without their ports.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{BANK, BOT, HOOK, MOODY, ORDERS, SHARED, STEADY},
    fleet::Fleet,
    pod::{LOST_CLUSTER, Pod},
    require,
};
use admin::{
    erasure::{EraseRequest, EventName, PurgeRequest},
    history::{KeptRequest, Outcome, SearchRequest},
    recovery::{Phase, Request, Source, Step},
    sessions::Scope,
    undelivered::{ChangeRequest, ListRequest},
};
use api::session::Level;
use history::{Refusal, Undelivered};
use zen_fabric_lifecycle::ServedJournal;

const POLL: Duration = Duration::from_millis(500);

/// Number of polls after which a purge or a recovery counts as stuck.
const MAX_POLLS: usize = 120;

/// Why a command ends with 1.
#[derive(Debug)]
pub(super) struct Incomplete(pub(super) String);

impl From<Refusal> for Incomplete {
    fn from(refusal: Refusal) -> Self {
        Self(format!("{refusal:?}"))
    }
}

async fn scope_of_bank(fleet: &Fleet, level: Level) -> Scope {
    let client = fleet.world().cluster.client(&Arc::default());
    let mut scope = Scope::read(&client, BANK, "developer", level)
        .await
        .unwrap()
        .unwrap();
    scope.is_for_erasure = level == Level::Erase;
    scope
}

async fn list(
    events: &Undelivered<'_>,
    outcome: Outcome,
    contains: Option<&str>,
) -> Result<Vec<KeptRequest>, Refusal> {
    let mut request = ListRequest::default();
    request.selection.outcome = Some(outcome);
    request.selection.contains = contains.map(str::to_owned);
    let mut all = Vec::new();
    loop {
        let answer = events.list(&request).await?;
        all.extend(answer.events);
        request.cursor = answer.next;
        if request.cursor.is_none() {
            return Ok(all);
        }
    }
}

/// Notes the events that a gateway has withheld, since it has never seen a valid `when`. They give up their place.
pub(super) async fn note_withheld(fleet: &Fleet) {
    for journal in fleet.journals() {
        for letter in journal
            .dead_letters()
            .journal
            .letters(None, usize::MAX)
            .await
        {
            if *letter.letter.reason == *base::letter_kind::WHEN_INVALID {
                let (_, number) = letter.event_id.rsplit_once('-').unwrap();
                fleet.ledger.lock().0[number.parse::<usize>().unwrap()].was_rejected = true;
            }
        }
    }
}

/// Retries the bank's dead letters, and ends the backoff of its waiting events.
pub(super) async fn retry(fleet: &Fleet) -> Result<(), Incomplete> {
    note_withheld(fleet).await;
    let scope = scope_of_bank(fleet, Level::Resend).await;
    for journal in fleet.journals() {
        let history = journal.handle.history().unwrap();
        let letters = journal.dead_letters();
        let events = Undelivered::new(&history, &letters, &scope);
        for outcome in [Outcome::Waiting, Outcome::Failed] {
            let listed = list(&events, outcome, None).await?.into_iter();
            let ids = listed.flat_map(|it| it.deliveries).filter_map(|it| it.id);
            let mut request = ChangeRequest {
                ids: ids.collect(),
                ..ChangeRequest::default()
            };
            while !request.ids.is_empty() {
                let answer = events.retry(&request).await?;
                request.ids.drain(..answer.results.len());
            }
        }
    }
    Ok(())
}

/// Does what `erase --undelivered --contains TEXT` does in the bank's namespace.
pub(super) async fn erase(fleet: &Fleet, text: &str) -> Result<(), Incomplete> {
    let scope = scope_of_bank(fleet, Level::Erase).await;
    let journals = fleet.journals();
    let mut chosen = BTreeSet::new();
    for journal in &journals {
        chosen.extend(find(fleet, journal, &scope, text).await?);
    }
    let mut request = EraseRequest {
        events: Vec::from_iter(chosen),
        undelivered: true,
        ..EraseRequest::default()
    };
    for journal in &journals {
        let history = journal.handle.history().unwrap();
        let letters = journal.dead_letters();
        let events = Undelivered::new(&history, &letters, &scope);
        loop {
            request.cursor = events.erase(&request, &journal.handle.recent()).await?.next;
            if request.cursor.is_none() {
                break;
            }
        }
    }
    let purges = futures::future::join_all(journals.iter().map(|it| purge(it)));
    purges.await.into_iter().collect()
}

async fn find(
    fleet: &Fleet,
    journal: &ServedJournal,
    scope: &Scope,
    text: &str,
) -> Result<Vec<EventName>, Incomplete> {
    let history = journal.handle.history().unwrap();
    let letters = journal.dead_letters();
    let events = Undelivered::new(&history, &letters, scope);
    let mut found = list(&events, Outcome::Waiting, Some(text)).await?;
    found.extend(list(&events, Outcome::Failed, Some(text)).await?);
    for ingestor in [HOOK, ORDERS, SHARED, STEADY, MOODY, BOT] {
        let is_deleted = !fleet.world().cluster.has_ingestor(ingestor);
        let mut request = SearchRequest::default();
        request.selection.ingestor = format!("{BANK}/{ingestor}");
        request.selection.contains = Some(text.to_owned());
        loop {
            let page = match history.answer_search(Some(scope), None, &request).await {
                // A deleted Ingestor has a history only in the journals that took its events.
                Err(Refusal::NotFound(_)) if is_deleted => break,
                page => page?,
            };
            if page.progress.unsearched > 0 {
                return Err(Incomplete("a history is late".to_owned()));
            }
            found.extend(page.events);
            request.cursor = page.progress.next;
            if request.cursor.is_none() {
                break;
            }
        }
    }
    let name = |event: KeptRequest| EventName {
        accepted_at: event.accepted_at,
        ingestor: event.ingestor.split_once('/').unwrap().1.to_owned(),
        event_id: event.event_id,
    };
    Ok(found.into_iter().map(name).collect())
}

async fn purge(journal: &ServedJournal) -> Result<(), Incomplete> {
    let mut request = PurgeRequest::default();
    for _ in 0..MAX_POLLS {
        let mut answer = journal.purging().poll(request);
        if answer.has_ended {
            return answer
                .remains
                .pop()
                .map_or(Ok(()), |why| Err(Incomplete(why)));
        }
        request.up_to = Some(answer.up_to);
        sleep(POLL).await;
    }
    Err(Incomplete(format!(
        "the purge of {} is stuck",
        journal.name
    )))
}

/// Does what `recover --dead-letters --ignore-placement` does. Only events of the `absent` Ingestor may stay.
pub(super) async fn recover(pod: &Pod, absent: Option<&str>) -> Verdict {
    let mut request = Request {
        id: format!("without {absent:?}"),
        source: Source::External(LOST_CLUSTER.to_owned()),
        only: Vec::new(),
        ignore_placement: true,
        dead_letters: true,
        step: Step::Plan,
    };
    for _ in 0..MAX_POLLS {
        let answering = async { pod.stored.recovery().answer(request.clone()) };
        let progress = pod.process.run(answering).await;
        match progress.phase {
            Phase::Planned => request.step = Step::Move,
            Phase::Ended => {
                let is_whole = progress.problem.is_none()
                    && progress.left_out.is_empty()
                    && progress.queues.iter().all(|it| {
                        it.stay.is_none() || absent.is_some_and(|name| it.ingestor.ends_with(name))
                    });
                return require(is_whole, &format!("a recovery fails: {progress:?}"));
            }
            Phase::Waiting | Phase::Downloading | Phase::Moving => {}
        }
        sleep(POLL).await;
    }
    Err("a recovery doesn't end".to_owned())
}
