//! Has gateways copy events from their histories, and asks them beforehand which ones they would leave out.

use std::collections::HashSet;

use kube::Api;

use super::{DeliveryChange, Progress, Verb, Watcher};
use crate::{
    history::resend::Run,
    process::{Client, Error},
    verbs::{
        find::Finder,
        plan::{Batch, LeftOut},
    },
};
use admin::{
    history::{Outcome, ResendRequest},
    undelivered::MAX_IDS,
};
use api::Destination;
use command::{Exit, Failure};
use decide::forward::owed::RECEIVER_NAME;

/// Returns the ids for which a request would queue nothing.
async fn unwanted(
    client: &Client,
    mut request: ResendRequest,
    ids: &[String],
) -> Result<HashSet<String>, Error> {
    let mut unwanted = HashSet::new();
    request.dry_run = true;
    for ids in ids.chunks(MAX_IDS) {
        request.selection.ids = ids.to_vec();
        loop {
            let answer = client.resend_history(&request).await?;
            unwanted.extend(answer.unwanted);
            request.cursor = answer.progress.next;
            if request.cursor.is_none() {
                break;
            }
        }
    }
    Ok(unwanted)
}

/// Returns the names of the namespace's Destinations that have `subscribers`.
pub(super) fn shared_destinations(finder: &Finder) -> HashSet<String> {
    let hosts = finder.ingestors.iter().flat_map(|it| &it.hosts);
    let shared = hosts.filter(|(_, host)| *host == RECEIVER_NAME);
    shared.map(|(name, _)| name.clone()).collect()
}

/// Returns the namespace's Destinations of which `team` is a ready subscriber. A mistyped name would otherwise turn
/// every event into a dead letter.
pub(super) async fn destinations_of(
    team: &str,
    finder: &Finder,
) -> Result<HashSet<String>, Failure> {
    let namespace = &finder.namespace.name;
    let api = Api::<Destination>::namespaced(finder.namespace.api.clone(), namespace);
    let mut names = HashSet::new();
    for name in &shared_destinations(finder) {
        let found = api.get_opt(name).await;
        let found = found.map_err(|error| {
            format!("cannot read the subscribers of the Destination {name}: {error}")
        })?;
        let status = found.and_then(|it| it.status).unwrap_or_default();
        names.extend(
            status
                .subscribers
                .iter()
                .any(|it| it == team)
                .then(|| name.clone()),
        );
    }
    if names.is_empty() {
        return Err(format!("nothing was resent, since no Destination in the namespace {namespace} has {team} in status.subscribers: check the name and -n, and that the subscriber is Ready").into());
    }
    Ok(names)
}

impl DeliveryChange {
    fn request_for(&self, ingestor: &str, batch: &Batch) -> ResendRequest {
        let mut request = ResendRequest {
            to: self.receiver_of(batch).to_owned(),
            from: self
                .request
                .other_receiver()
                .map(|_| batch.destination.clone()),
            run: self.request.run_name.clone(),
            subscriber: self.request.subscriber.clone(),
            ..ResendRequest::default()
        };
        ingestor.clone_into(&mut request.selection.ingestor);
        request
    }

    /// Takes out of the plan what only the gateways can tell, so that the question has the true number.
    pub(super) async fn leave_out_unwanted(&mut self, finder: &mut Finder) -> Result<(), Failure> {
        let states = self.plan.states();
        let is_in_doubt = [Outcome::Skipped, Outcome::Waiting]
            .iter()
            .any(|it| states.contains_key(it.as_str()));
        let why = if self.request.subscriber.is_some() {
            LeftOut::NotLacking
        } else if self.request.other_receiver().is_some() {
            LeftOut::ReceiverDeclines
        } else if self.request.verb == Verb::Resend && is_in_doubt {
            LeftOut::WhenFalse
        } else {
            return Ok(());
        };
        for (batch, ids) in self.plan.batches.clone() {
            let client = finder.journals.clients.get(batch.journal);
            let Some((client, ingestor)) = client.zip(batch.history_of.as_ref()) else {
                continue;
            };
            let result = unwanted(client, self.request_for(ingestor, &batch), &ids).await;
            if let Some(unwanted) = finder.report.answer((batch.journal, client), result)? {
                self.plan.leave_out(&batch, &unwanted, why);
            }
        }
        Ok(())
    }

    pub(super) async fn copy_from_history(
        &mut self,
        client: &Client,
        ingestor: &str,
        batch: &Batch,
        newest_first: &[String],
        watcher: Watcher<'_>,
    ) -> Result<(), Failure> {
        let (clients, mut request) = (
            std::slice::from_ref(client),
            self.request_for(ingestor, batch),
        );
        for ids in newest_first.rchunks(MAX_IDS) {
            request.selection.ids = ids.to_vec();
            let mut run = Run::new(clients, &request, ids);
            while !run.has_ended() {
                let status = run.step().await?;
                if run.has_ended() {
                    run.note_omissions(clients, &request, !run.has_lost_gateway);
                }
                watcher(Progress {
                    done: self.changed_count() + run.queued,
                    status,
                    notes: run.notes.take(),
                })?;
            }
            self.count_changed(batch, run.queued);
            self.has_failed |= run.exit_code() != Exit::Success;
            self.is_uncertain |= run.has_lost_gateway;
        }
        Ok(())
    }
}
