//! Ends the alarms about a silent sender, a failing hook and failing deliveries when their Ingestor is deleted.
//!
//! Each core that has seen the alarm does so, since the owner may change at that moment. All derive the same name
//! for the Observation, so it is created once.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use tracing::warn;

use super::notify::due_notifications;
use crate::{shared::Shared, status::has_alarm};
use api::{Ingestor, IngestorStatus};
use base::IngestorUid;
use controllers::{
    Context,
    notification::{self, NotCreated},
};

const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Attempts for one alarm: an hour. If the namespace was deleted too, none will ever succeed.
const MAX_ATTEMPTS: u32 = 120;

#[derive(Debug, Default)]
pub(super) struct OpenAlarms {
    /// Ingestors with an alarm, as they were last seen.
    alarmed: HashMap<IngestorUid, Arc<Ingestor>>,
    deleted: Vec<Deleted>,
}

#[derive(Debug)]
struct Deleted {
    ingestor: Arc<Ingestor>,
    attempts: u32,
    retry_at: Option<Instant>,
}

impl OpenAlarms {
    pub(super) fn uids(&self) -> impl Iterator<Item = &IngestorUid> {
        self.alarmed.keys()
    }

    /// Notes the present state of an Ingestor. `None`: it is deleted.
    pub(super) fn track(&mut self, uid: &IngestorUid, ingestor: Option<Arc<Ingestor>>) {
        let Some(ingestor) = ingestor else {
            let deleted = self.alarmed.remove(uid).map(|ingestor| Deleted {
                ingestor,
                attempts: 0,
                retry_at: None,
            });
            self.deleted.extend(deleted);
            return;
        };
        let version = &ingestor.metadata.resource_version;
        // An alarm is raised before the status says so, so only a later version ends it.
        let is_older = |seen: &Arc<Ingestor>| seen.metadata.resource_version != *version;
        if ingestor.status.as_ref().is_some_and(has_alarm) {
            self.alarmed.insert(uid.clone(), ingestor);
        } else if self.alarmed.get(uid).is_some_and(is_older) {
            self.alarmed.remove(uid);
        }
    }

    /// Ends the alarms of a deleted Ingestor: of one in each call, so that statuses don't wait.
    pub(super) async fn end_next(&mut self, shared: &Shared, context: &Context) {
        let now = shared.clock.instant();
        let is_due = |deleted: &Deleted| deleted.retry_at.is_none_or(|at| at <= now);
        let Some(index) = self.deleted.iter().position(is_due) else {
            return;
        };
        let mut deleted = self.deleted.swap_remove(index);
        let ingestor = &deleted.ingestor;
        let Err(why) = create_ends(shared, context, ingestor).await else {
            return;
        };
        deleted.attempts += 1;
        if deleted.attempts < MAX_ATTEMPTS {
            deleted.retry_at = Some(now + RETRY_AFTER);
            self.deleted.push(deleted);
        } else {
            let (namespace, name) = (&ingestor.metadata.namespace, &ingestor.metadata.name);
            warn!(
                ?namespace,
                ?name,
                ?why,
                "the alarm of a deleted Ingestor stays open: end it by hand"
            );
        }
    }
}

async fn create_ends(
    shared: &Shared,
    context: &Context,
    ingestor: &Ingestor,
) -> Result<(), NotCreated> {
    let ends = due_notifications(shared, ingestor, &IngestorStatus::default());
    for (id, spec) in ends {
        notification::create(context, &ingestor.metadata, &id, &spec).await?;
    }
    Ok(())
}
