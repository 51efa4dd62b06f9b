//! Queues events of the history again, for one Destination or for the Ingestor's Observations.

mod recipients;

use self::recipients::Recipients;
use crate::{
    Found, History, KeptEvent, Refusal,
    changes::Action,
    deliveries::is_shared,
    filter::count_failure,
    search::{MAX_EVENTS, Step},
};
use admin::{
    audit::Access,
    history::{OBSERVATIONS, Progress, ResendAnswer, ResendRequest, parse_run_name},
    sessions::Scope,
    token::TOKEN_FILE,
};
use api::{DecisionSpec, ingestor::Strategy};
use base::{Event, Group, IngestorUid, LetterId, Origin, SpecDigest};
use decide::{
    forward::{
        self, CompiledQueue,
        owed::{HANDOVER_HEADER, TeamState, with_debts},
    },
    pipeline::WHOLE,
};
use journal::AppendError;
use reports::facts::IngestorState;

/// Number of waiting events above which a queue gets no more from the history, so that Ctrl-C stops a resend soon.
const MAX_BACKLOG: u64 = 1_000;

enum Target {
    /// The Ingestor's own queue, with its decision spec in force.
    Observations(SpecDigest),
    Destination(Box<CompiledQueue>),
}

impl History {
    /// Queues the next events of a selection, all of them or none. A `scope` limits it to one namespace.
    pub async fn resend(
        &self,
        scope: Option<&Scope>,
        request: &ResendRequest,
    ) -> Result<ResendAnswer, Refusal> {
        let user = scope.map_or(TOKEN_FILE, |it| &it.user);
        self.resend_as(user, scope, request).await
    }

    pub(crate) async fn resend_as(
        &self,
        user: &str,
        scope: Option<&Scope>,
        request: &ResendRequest,
    ) -> Result<ResendAnswer, Refusal> {
        let run = request.run.as_deref().map(parse_run_name).transpose();
        let run = run.map_err(|why| Refusal::Invalid(why.to_owned()))?;
        let ingestor = self.find_ingestor(scope, &request.selection.ingestor)?;
        let uid = IngestorUid(ingestor.0.uid.as_str().into());
        let target = self.target(&uid, request)?;
        let wait = |why: String| ResendAnswer {
            waits_for: Some(why),
            ..ResendAnswer::default()
        };
        if let Some(why) = self
            .reason_to_wait(&uid, &target)
            .filter(|_| !request.dry_run)
        {
            return Ok(wait(why));
        }
        let _no_erasure = journal::erasure::hold_off(&*self.gateway.queues, &uid).await;
        let quarter_share = self.gateway.journal.share(&uid).limit / 4;
        let step = Step {
            is_newest_first: false,
            cursor: request.cursor,
            max_events: MAX_EVENTS,
            max_bytes: usize::try_from(quarter_share).unwrap_or(usize::MAX),
        };
        let source = request.from.as_ref().unwrap_or(&request.to);
        let found = self
            .select(scope, &ingestor, &request.selection, Some(source), step)
            .await?;
        if let unsearched @ 1.. = found.progress.unsearched {
            let name = &request.selection.ingestor;
            return Err(Refusal::Unavailable(format!(
                "nothing was resent, since the history of {name} still lacks its newest {unsearched} events: try again in a moment"
            )));
        }
        let (answer, copies) = self.copies_of(found, request, target, uid, run).await?;
        let group = Group::of_all(copies.clone());
        let Some(group) = group.filter(|_| !request.dry_run) else {
            return Ok(answer);
        };
        let resent = copies
            .iter()
            .map(|it| (&request.selection.ingestor, &it.event_id));
        Access::before_change(user, "resend")
            .sending_to(&request.to)
            .log(&resent.collect());
        let remarks: Vec<_> = copies.iter().filter_map(|it| self.remark_on(it)).collect();
        match self.gateway.journal.append(&group, None).await {
            Ok(_) => {
                // A second run then sees that the team's copy waits.
                let teams = request
                    .subscriber
                    .clone()
                    .map(|it| [(TeamState::Unsure, vec![it])].into());
                for mut remark in remarks {
                    remark.line.teams.clone_from(&teams);
                    self.keep(&ingestor.0.namespace, &remark.by(Action::Resent, user));
                }
                Ok(answer)
            }
            // The last one: the Ingestor was changed a moment ago.
            Err(
                error @ (AppendError::ShareFull | AppendError::Full | AppendError::UnknownSpec(_)),
            ) => Ok(wait(error.to_string())),
            Err(error) => Err(Refusal::Unavailable(error.to_string())),
        }
    }

    /// Makes the copies for the Ingestor `uid`, and the answer that names their events.
    async fn copies_of(
        &self,
        found: Found,
        request: &ResendRequest,
        target: Target,
        uid: IngestorUid,
        run: Option<String>,
    ) -> Result<(ResendAnswer, Vec<Event>), Refusal> {
        let mut answer = ResendAnswer {
            progress: found.progress,
            ..ResendAnswer::default()
        };
        let recipients = self.recipients(&uid, &found.events, request).await?;
        let state = self.gateway.ingestors.facts(&uid).unwrap_or_default();
        let handover = (run.is_none() && is_shared(&state, &request.to))
            .then(|| self.gateway.clock.now().0.to_string());
        // A `when` may parse megabytes.
        let copying = base::blocking::run(move || {
            let mut copies = Vec::new();
            for (mut kept, recipients) in found.events.into_iter().zip(recipients) {
                // A deleted predecessor may have accepted it.
                kept.event.ingestor.clone_from(&uid);
                let mut copy = recipients
                    .and_then(|it| target.copy(&kept, &it, run.as_deref(), &mut answer.progress));
                if let (Some(copy), Some(handover)) = (&mut copy, &handover) {
                    copy.headers = copy.headers.with([(HANDOVER_HEADER, handover.as_str())]);
                }
                let ids = if copy.is_some() {
                    &mut answer.queued
                } else {
                    &mut answer.unwanted
                };
                ids.push(kept.id.to_string());
                copies.extend(copy);
            }
            (answer, copies)
        });
        copying
            .await
            .map_err(|error| Refusal::Unavailable(error.to_string()))
    }

    fn target(&self, uid: &IngestorUid, request: &ResendRequest) -> Result<Target, Refusal> {
        let (journal, name, to) = (
            &self.gateway.journal,
            &request.selection.ingestor,
            &request.to,
        );
        let loading = || Refusal::Unavailable(format!("the gateway is loading {name}: try again"));
        let state = self.gateway.ingestors.facts(uid).unwrap_or_default();
        check_other_receiver(request, &state)?;
        if to == OBSERVATIONS {
            let stored = journal.spec_in_force(uid).ok_or_else(loading)?;
            let spec: DecisionSpec =
                serde_json::from_str(&stored.text).map_err(|_unreadable| loading())?;
            let fault = if !spec.makes_observations() {
                "has no normalize, so it makes no Observations"
            } else if spec.dedup.strategy == Strategy::Aggregate {
                "has the dedup strategy aggregate, whose Observations would count events twice"
            } else {
                return Ok(Target::Observations(stored.digest));
            };
            return Err(Refusal::Invalid(format!("{name} {fault}")));
        }
        let names: Vec<_> = state.entries().map(|entry| &*entry.name).collect();
        if !names.contains(&&**to) {
            let others = names.iter().map(|other| format!(", or choose {other}"));
            let others: String = others.collect();
            return Err(Refusal::Invalid(format!(
                "{name} has no entry {to} in spec.output.destinations: add it{others}"
            )));
        }
        let stored = journal
            .spec_in_force(&uid.forward_queue(to))
            .ok_or_else(loading)?;
        let mut queue = CompiledQueue::from_stored(&stored.text).ok_or_else(loading)?;
        let when = queue.spec().forward.when.as_deref();
        if request.from.is_some() && when.is_some_and(forward::is_switched_off) {
            queue = queue.unfiltered();
        }
        Ok(Target::Destination(Box::new(queue)))
    }

    fn reason_to_wait(&self, uid: &IngestorUid, target: &Target) -> Option<String> {
        let (queue, taker) = match target {
            Target::Observations(_) => (uid, "a core"),
            Target::Destination(queue) => (&queue.id, queue.destination()),
        };
        let journal = &self.gateway.journal;
        let (backlog, share) = (journal.tally(queue).backlog, journal.share(uid));
        if backlog > MAX_BACKLOG {
            return Some(format!("{backlog} events wait for {taker}"));
        }
        let half_used = "half of the Ingestor's share of the journal is used";
        (share.used > share.limit / 2).then(|| half_used.to_owned())
    }
}

/// Refuses a request with `from` whose `to` can't stand in for that Destination.
fn check_other_receiver(request: &ResendRequest, state: &IngestorState) -> Result<(), Refusal> {
    let (Some(from), to) = (&request.from, &request.to) else {
        return Ok(());
    };
    let fault = if from == to {
        "it is the same Destination: name another"
    } else if to == OBSERVATIONS {
        "that is no Destination: name an entry of spec.output.destinations"
    } else if is_shared(state, to) || request.subscriber.is_some() {
        "subscribers would get them: name a Destination without subscribers"
    } else {
        return Ok(());
    };
    Err(Refusal::Invalid(format!(
        "cannot resend the events of {from} to {to}, since {fault}"
    )))
}

impl Target {
    /// Returns the event to queue. `None`: the entry's `when` isn't true for it.
    fn copy(
        &self,
        kept: &KeptEvent,
        recipients: &Recipients,
        run: Option<&str>,
        progress: &mut Progress,
    ) -> Option<Event> {
        // A dead letter of the first record counts as replayed, so that `events replay --all` doesn't send it as well.
        let replay_of = |record| Origin::Replay {
            letter: LetterId {
                record,
                index: WHOLE,
            },
        };
        let queue = match self {
            Self::Destination(queue) => &**queue,
            Self::Observations(spec) => {
                return Some(Event {
                    spec: *spec,
                    origin: replay_of(kept.own_record()),
                    ..kept.event.clone()
                });
            }
        };
        let copies = forward::copies(std::slice::from_ref(queue), &kept.event);
        for (_, message) in &copies.errors {
            count_failure(progress, kept, message);
        }
        let mut copy = with_debts(copies.events.first()?, &recipients.teams);
        copy.origin = replay_of(recipients.letter.unwrap_or(kept.id));
        if let Some(run) = run {
            forward::mark_resent(&mut copy, run);
        }
        Some(copy)
    }
}
