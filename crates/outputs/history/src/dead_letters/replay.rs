//! Queues the events of dead letters again.
//!
//! If their Ingestor is deleted, they go to the objects that have the same names now. They never leave their
//! namespace, which is compared by its UID: a later one of the same name is another team's.

use std::{collections::HashMap, sync::Arc};

use admin::{
    audit::Access,
    token::TokenUser,
    wire::{self, NotSelected},
};
use axum::{Extension, Json, body::Bytes, extract::State, http::StatusCode};
use futures::future::join_all;
use ops::admin_port::ErrorResponse;
use parking_lot::Mutex;

use super::{Events, Judge, TIME_PER_REQUEST, event_to_retry, parse_request};
use api::decision::Identity;
use base::{
    Event, IngestorUid, QueueId, SpecDigest,
    time::{Clock as _, SystemClock},
};
use journal::{AppendError, DeadLetter};

/// Bytes of events from which a group is appended. Its events share one sync, and are in memory together.
const GROUP_BYTES: usize = 4 * 1_024 * 1_024;
const GROUP_EVENTS: usize = 256;

/// The queue that gets a replayed event.
#[derive(Clone)]
struct ReplayTarget {
    queue: QueueId,
    spec: SpecDigest,
    spec_text: Arc<str>,
    warning: Option<String>,
}

/// The target of each queue whose dead letters one request replays. Finding one takes a look at all Ingestors.
#[derive(Default)]
pub(crate) struct ReplayTargets(Mutex<HashMap<IngestorUid, Result<ReplayTarget, String>>>);

impl ReplayTargets {
    fn of(
        &self,
        failed: &IngestorUid,
        find: impl FnOnce(&IngestorUid) -> Result<ReplayTarget, String>,
    ) -> Result<ReplayTarget, String> {
        let mut known = self.0.lock();
        known.entry(failed.clone()).or_insert_with_key(find).clone()
    }

    fn into_warnings(self) -> impl Iterator<Item = String> {
        let targets = self.0.into_inner().into_values();
        targets.filter_map(|target| target.ok()?.warning)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct ReplayOptions<'a> {
    /// Name of the Destination that gets the event instead of its own.
    pub to: Option<&'a str>,
    /// Replays also a dead letter that was replayed before.
    pub force: bool,
    /// Sends a withheld copy without asking `when`.
    pub ignores_when: bool,
}

impl Events {
    fn target_at(&self, queue: QueueId) -> Option<ReplayTarget> {
        let spec = self.journal.spec_in_force(&queue)?;
        Some(ReplayTarget {
            queue,
            spec: spec.digest,
            spec_text: spec.text,
            warning: None,
        })
    }

    async fn event_for(
        &self,
        target: &ReplayTarget,
        dead_letter: &DeadLetter,
        ignores_when: bool,
    ) -> Result<Event, NotSelected> {
        let queues = self.journal.forward_queues();
        let judge = if ignores_when {
            Judge::Nobody
        } else {
            Judge::Entry(&target.spec_text)
        };
        Ok(Event {
            ingestor: target.queue.clone(),
            ..event_to_retry(&*queues, dead_letter, target.spec, judge).await?
        })
    }

    /// Returns where the dead letters of the Ingestor or queue `failed` go, or why nowhere.
    fn replay_target(
        &self,
        failed: &IngestorUid,
        to: Option<&str>,
    ) -> Result<ReplayTarget, String> {
        if let Some(why) = self.facts.why_incomplete() {
            return Err(why.to_owned());
        }
        match failed.split_forward_queue() {
            Some((_, name)) => self.forward_target(failed, to.unwrap_or(name)),
            None if to.is_some() => Err(
                "it is of an event that made no Observation, so it has no Destination: remove --to"
                    .to_owned(),
            ),
            None => self.mapping_target(failed),
        }
    }

    fn mapping_target(&self, failed: &IngestorUid) -> Result<ReplayTarget, String> {
        // The gateway reports a generation only for Ingestors whose endpoint it serves.
        let ingestor = if self
            .facts
            .facts(failed)
            .is_some_and(|it| it.generation.is_some())
        {
            Some(failed.clone())
        } else {
            let owner = self.owner_of(failed);
            let served = self
                .facts
                .all()
                .into_iter()
                .filter(|(_, state)| state.generation.is_some());
            served.map(|(uid, _)| uid).find(|uid| {
                let both = self.owner_of(uid).zip(owner.as_ref());
                both.is_some_and(|(other, owner)| {
                    is_same_team(&other, owner) && other.name == owner.name
                })
            })
        };
        ingestor.and_then(|uid| self.target_at(uid)).ok_or_else(|| {
            "its Ingestor is disabled, deleted or has no decision spec in force: enable it, or create one of that name in the same namespace".to_owned()
        })
    }

    fn forward_target(
        &self,
        failed: &IngestorUid,
        destination: &str,
    ) -> Result<ReplayTarget, String> {
        let Some(owner) = self.owner_of(failed) else {
            return Err(
                "its Ingestor is deleted, and the journal doesn't know its namespace".to_owned(),
            );
        };
        let states = self.facts.all().into_iter();
        let naming =
            states.filter(|(_, state)| state.entries().any(|entry| entry.name == destination));
        let of_team = naming.filter_map(|(uid, _)| {
            let queue = uid.forward_queue(destination);
            let other = self
                .owner_of(&queue)
                .filter(|other| is_same_team(other, &owner))?;
            Some((other.name != owner.name, queue))
        });
        // The Ingestor of the same name comes first.
        if let Some(target) = of_team.min().and_then(|(_, queue)| self.target_at(queue)) {
            return Ok(target);
        }
        let namespace = &owner.namespace;
        let nobody = format!(
            "no Ingestor of the event's namespace names the Destination {namespace}/{destination}"
        );
        // A queue goes on sending after its entry was removed, as long as the Destination exists.
        let is_own_queue = failed
            .split_forward_queue()
            .is_some_and(|(_, name)| name == destination);
        let Some(own) = self.target_at(failed.clone()).filter(|_| is_own_queue) else {
            return Err(format!(
                "{nobody}: add it to output.destinations, or name another with --to. A namespace that was deleted and created again is another one"
            ));
        };
        let warning = format!(
            "{nobody}. Unless it exists, its events become dead letters again: name another with --to"
        );
        Ok(ReplayTarget {
            warning: Some(warning),
            ..own
        })
    }

    /// Replays one dead letter. `None`: `when` is false for it, so it is cancelled instead.
    pub async fn replay(
        &self,
        dead_letter: &DeadLetter,
        options: ReplayOptions<'_>,
    ) -> Result<Option<wire::ReplayedOne>, ErrorResponse> {
        let targets = ReplayTargets::default();
        self.replay_among(&targets, dead_letter, options).await
    }

    /// Replays one of several dead letters that have the same `options`.
    pub(crate) async fn replay_among(
        &self,
        targets: &ReplayTargets,
        dead_letter: &DeadLetter,
        options: ReplayOptions<'_>,
    ) -> Result<Option<wire::ReplayedOne>, ErrorResponse> {
        let name = wire::LetterName(dead_letter.id).to_string();
        let failed = &dead_letter.event.ingestor;
        let target = targets.of(failed, |it| self.replay_target(it, options.to));
        let target =
            target.map_err(|why| ErrorResponse(StatusCode::NOT_FOUND, format!("{name}: {why}")))?;
        let event = match self
            .event_for(&target, dead_letter, options.ignores_when)
            .await
        {
            Ok(event) => event,
            Err(NotSelected::False) => return Ok(None),
            Err(why @ NotSelected::NoAnswer(_)) => return Err(why.into()),
        };
        Ok(Some(wire::ReplayedOne {
            replayed: self.append_replay(&name, event, options.force).await?,
            warning: target.warning,
        }))
    }

    async fn append_replay(
        &self,
        name: &str,
        event: Event,
        force: bool,
    ) -> Result<wire::Replayed, ErrorResponse> {
        let event_id = event.event_id.to_string();
        let appended = self.journal.replay(event, force).await;
        let record = appended
            .map_err(|error| replay_error(name, &error))?
            .to_string();
        Ok(wire::Replayed { record, event_id })
    }
}

fn is_same_team(one: &Identity, other: &Identity) -> bool {
    (&one.namespace, &one.namespace_uid) == (&other.namespace, &other.namespace_uid)
}

/// Replays the first dead letters of a list: as many as time allows, and at least one.
pub(super) async fn many(
    State(events): State<Events>,
    Extension(TokenUser(user)): Extension<TokenUser>,
    body: Bytes,
) -> Result<Json<wire::BatchReplayed>, ErrorResponse> {
    let request: wire::BatchReplay = parse_request(&body)?;
    let deadline = SystemClock.instant() + TIME_PER_REQUEST;
    let mut answer = wire::BatchReplayed::default();
    let targets = ReplayTargets::default();
    let mut ids = request.ids.iter().peekable();
    while ids.peek().is_some() && SystemClock.instant() < deadline {
        let (mut group, mut bytes) = (Vec::new(), 0);
        while bytes < GROUP_BYTES
            && group.len() < GROUP_EVENTS
            && let Some(id) = ids.next()
        {
            let dead_letter = events
                .find_dead_letter(id)
                .await
                .map_err(|ErrorResponse(_, why)| why);
            let with_target = dead_letter.and_then(|dead_letter| {
                let target = targets.of(&dead_letter.event.ingestor, |failed| {
                    events.replay_target(failed, request.to.as_deref())
                });
                Ok((dead_letter, target?))
            });
            bytes += with_target
                .as_ref()
                .map_or(0, |(it, _)| it.event.body.len());
            group.push((id, with_target));
        }
        let found = group.iter().filter_map(|(_, it)| it.as_ref().ok());
        let refs = events.refs_of(found.map(|(it, _)| &it.event));
        Access::before_change(user, "replay").log(&refs);
        let append = async |(id, found): (&String, Result<(DeadLetter, ReplayTarget), String>)| {
            let ((dead_letter, target), ignores_when) = (found?, false);
            let event = events.event_for(&target, &dead_letter, ignores_when).await;
            let event = event.map_err(|why| why.to_string())?;
            let appended = events.append_replay(id, event, request.force).await;
            appended.map_err(|ErrorResponse(_, why)| why)
        };
        answer
            .results
            .extend(join_all(group.into_iter().map(append)).await);
    }
    answer.warnings = targets.into_warnings().collect();
    Ok(Json(answer))
}

/// Returns the HTTP error for a journal that has refused to replay the dead letter `name`.
fn replay_error(name: &str, error: &AppendError) -> ErrorResponse {
    let status = match error {
        AppendError::AlreadyReplayed => {
            let detail = format!("{name} was replayed before; force it to do so again");
            return ErrorResponse(StatusCode::CONFLICT, detail);
        }
        AppendError::UnknownSpec(_) | AppendError::Conflict(_) => {
            let detail = format!("replay {name} again: {error}");
            return ErrorResponse(StatusCode::CONFLICT, detail);
        }
        AppendError::ShareFull => {
            let detail = format!("{error}. Repeat the command when its waiting events have left");
            return ErrorResponse(StatusCode::TOO_MANY_REQUESTS, detail);
        }
        AppendError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        AppendError::Full | AppendError::NoSpace | AppendError::Disk(_) | AppendError::Closing => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    };
    ErrorResponse(status, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_looks_for_the_target_of_each_queue_once() {
        let (targets, mut searches) = (ReplayTargets::default(), 0);
        for queue in ["a/billing", "b/billing", "a/billing", "b/billing"] {
            let found = targets.of(&IngestorUid(queue.into()), |failed| {
                searches += 1;
                Err(failed.0.to_string())
            });
            assert_eq!(found.err().as_deref(), Some(queue));
        }
        assert_eq!(searches, 2);
    }
}
