//! Writes the states that no event brings, during a sweep: of findings that nothing reports, of a remediation's
//! announcements whose end was missed, and of Observations that 0.7.0 has written.

use std::sync::Arc;

use futures::future::join_all;
use kube::ResourceExt as _;

use super::{Sweeper, Swept, affects_all_writes, due::lapse, sharding_uid, tally::UnsettledSeries};
use crate::{
    status::has_alarm,
    writer::{finding_state, is_refused_update},
};
use api::{
    Ingestor, Observation, ZenAgentRemediation,
    annotations::{ALERT_ID_LABEL, INGESTOR_UID, SUBJECT},
    observation::State,
};
use base::{IngestorUid, Millis};
use controllers::notification;
use ops::kube::{
    call,
    failure::{Failure, Verb},
};
use resources::observations::Aging;

/// Writes at once, of which each takes a place of the limiter. The first sweep after an upgrade writes every open
/// finding, and its list expires after five minutes.
const MAX_WRITES: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Change {
    Lapse,
    EndProposal(State),
    /// 0.7.0 has written the open finding without `lifecycle`.
    AdoptFinding,
    /// 0.7.0 has written the alarm without an id. The next sweep finds its series.
    LabelAlarm,
}

/// Returns the name and the UID of the remediation or Ingestor whose open proposal or alarm this is.
fn open_subject(object: &Aging) -> Option<(&str, &str)> {
    let subject = object.annotation(SUBJECT).filter(|_| object.is_open());
    subject?.split_once('/')
}

impl Sweeper {
    /// Returns whether it is an open proposal, or an open alarm that its Ingestor still has.
    pub(super) fn will_be_ended(&self, object: &Aging) -> bool {
        let Some((_, uid)) = open_subject(object) else {
            return false;
        };
        let ingestors = &self.context.ingestors;
        let is_alarmed = |it: Arc<Ingestor>| it.status.as_ref().is_some_and(has_alarm);
        object.spec.ended.is_none()
            || !ingestors.is_complete()
            || ingestors
                .get(&IngestorUid(uid.into()))
                .is_some_and(is_alarmed)
    }

    /// Writes the states that are due, and notes them in `objects`.
    pub(super) async fn write_states(
        &self,
        objects: &mut [Aging],
        now: Millis,
        swept: &mut Swept,
    ) -> Result<(), Failure> {
        for objects in objects.chunks_mut(MAX_WRITES) {
            let mut writes = Vec::new();
            for object in &mut *objects {
                writes.push(self.write_state(object, now));
            }
            let results = join_all(writes).await;
            for (written, object) in results.into_iter().zip(objects) {
                match written {
                    Err(failure) if affects_all_writes(&failure) => return Err(failure),
                    Err(failure) => self.note_unwritten(sharding_uid(object), failure, swept),
                    Ok(()) => {}
                }
            }
        }
        Ok(())
    }

    /// Notes that a state couldn't be written.
    fn note_unwritten(&self, owner: IngestorUid, failure: Failure, swept: &mut Swept) {
        if is_refused_update(&failure) {
            if self.context.ingestors.get(&owner).is_some() {
                let first = swept.refusals.entry(owner);
                first.or_insert_with(|| failure.to_string());
            } else {
                swept.refused_without_ingestor += 1;
            }
        }
        swept.note(failure);
    }

    async fn write_state(&self, object: &mut Aging, now: Millis) -> Result<(), Failure> {
        let Some(change) = self.due_change(object, now).await? else {
            return Ok(());
        };
        match self.write_change(object, change).await {
            // Somebody else was quicker, and the next sweep looks again.
            Err(failure) if matches!(failure.cause.code(), Some(404 | 409)) => Ok(()),
            written => written,
        }
    }

    async fn due_change(&self, object: &Aging, now: Millis) -> Result<Option<Change>, Failure> {
        if self.is_cleared(object, lapse(object, now)).await {
            return Ok(Some(Change::Lapse));
        }
        let spec = &object.spec;
        let is_unlabelled_alarm = spec.source == notification::SOURCE
            && spec.ended.is_some()
            && object.label(ALERT_ID_LABEL).is_none()
            && object.annotation(INGESTOR_UID).is_none();
        let is_ours = || self.backlog.is_ours(&sharding_uid(object));
        if object.is_open_finding() && spec.lifecycle.is_none() && is_ours() {
            return Ok(Some(Change::AdoptFinding));
        }
        if is_unlabelled_alarm && is_ours() {
            return Ok(Some(Change::LabelAlarm));
        }
        match open_subject(object) {
            Some(subject) if spec.ended.is_none() && is_ours() => {
                let end = self.missed_end(object, subject).await?;
                Ok(end.map(Change::EndProposal))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Returns how a proposal or the announcement of a block has ended, if its remediation was deleted, 0.7.0 has
    /// finished that, or the API server has refused the end.
    async fn missed_end(
        &self,
        proposal: &Aging,
        (name, uid): (&str, &str),
    ) -> Result<Option<State>, Failure> {
        let namespace = proposal.metadata.namespace.as_deref();
        let reading = call::get::<ZenAgentRemediation>(&self.context.client, namespace, name);
        let remediation = match self.writer.call(Verb::Get, reading).await {
            Ok(it) if it.metadata.uid.as_deref() == Some(uid) => it,
            Err(failure) if !failure.cause.is_object_missing() => return Err(failure),
            Ok(_) | Err(_) => return Ok(Some(State::Withdrawn)),
        };
        Ok(notification::missed_end(
            &remediation,
            &proposal.spec.event_type,
        ))
    }

    async fn write_change(&self, object: &mut Aging, change: Change) -> Result<(), Failure> {
        let (Some(namespace), Some(name)) = (&object.metadata.namespace, &object.metadata.name)
        else {
            return Ok(());
        };
        let _permit = Arc::clone(&self.limiter).acquire().await;
        let reading = self.writer.observations().get(namespace, name);
        let mut stored = self.writer.call(Verb::Get, reading).await?;
        // A finding that was renewed since the list must stay open. The bucket may have another owner by now.
        if stored.metadata.resource_version != object.metadata.resource_version
            || !self.backlog.is_ours(&sharding_uid(object))
        {
            return Ok(());
        }
        let now = self.clock.now();
        match change {
            Change::Lapse => finding_state::end(&mut stored, State::Unreported, None, now),
            Change::EndProposal(state) => notification::end_as_news(&mut stored, state, None, now),
            Change::AdoptFinding => finding_state::adopt(&mut stored),
            Change::LabelAlarm => match self.ingestor_of(&stored) {
                Some(ingestor) => notification::identify(&mut stored, &ingestor.metadata),
                None => return Ok(()),
            },
        }
        let lifecycle = stored.spec.lifecycle.clone();
        self.writer.update(stored).await?;
        object.spec.lifecycle = lifecycle;
        Ok(())
    }

    /// Returns the Ingestor that has raised an alarm, unless it was deleted since.
    fn ingestor_of(&self, alarm: &Observation) -> Option<Arc<Ingestor>> {
        let name = alarm.spec.resource.as_ref()?.name.as_ref();
        let ingestors = self.context.ingestors.in_namespace(&alarm.namespace()?);
        ingestors.into_iter().find(|it| {
            it.metadata.name.as_ref() == name
                && it.metadata.creation_timestamp <= alarm.metadata.creation_timestamp
        })
    }

    pub(super) async fn settle(
        &self,
        unsettled: UnsettledSeries,
        swept: &mut Swept,
    ) -> Result<(), Failure> {
        for ((namespace, id), owner) in unsettled.into_found() {
            let _permit = Arc::clone(&self.limiter).acquire().await;
            match self.writer.settle(&namespace, &id).await {
                Err(failure) if affects_all_writes(&failure) => return Err(failure),
                Err(failure) => self.note_unwritten(owner, failure, swept),
                Ok(()) => {}
            }
        }
        Ok(())
    }
}
