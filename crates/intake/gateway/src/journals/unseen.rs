//! Finds out whether the Ingestors that a stored journal has, and the catalog hasn't, are new or deleted.
//!
//! The journal's last holder may have been ahead of this gateway's watch. So their queues wait until the watch brings
//! them, or the API server says that they are gone.

use std::time::Duration;

use kube::Client;
use tracing::{info, warn};

use super::{OpenJournal, specs::SpecRecorder};
use api::{Ingestor, decision::Identity};
use base::planted;
use ops::kube::{call, failure::Failure};

const LOOK_UP_EVERY: Duration = Duration::from_secs(5);

pub(super) async fn look_up(journal: &OpenJournal, specs: &SpecRecorder, client: &Client) -> ! {
    specs.wait_for_catalog().await;
    let statuses = &journal.statuses;
    while !statuses.unseen().is_empty() {
        let mut why = "its watch of Ingestors lags".to_owned();
        for (uid, identity) in statuses.unseen() {
            match exists(client, &identity).await {
                Ok(true) => {}
                Ok(false) => {
                    info!(ingestor = %uid, "Ingestor was deleted while its journal was away");
                    specs.update([(uid.clone(), None)]);
                    statuses.update(vec![(uid, None)]);
                }
                Err(failure) => {
                    why = failure.to_string();
                    break;
                }
            }
        }
        let is_first = statuses.explain_unseen(why);
        if let Some(problem) = statuses.unseen_problem().filter(|_| is_first) {
            warn!(problem, "events of a stored journal wait");
        }
        tokio::time::sleep(LOOK_UP_EVERY).await;
    }
    std::future::pending().await
}

async fn exists(client: &Client, identity: &Identity) -> Result<bool, Failure> {
    if planted!(UnseenMeansDeleted) {
        return Ok(false);
    }
    match call::get::<Ingestor>(client, Some(&identity.namespace), &identity.name).await {
        Ok(found) => Ok(found.metadata.uid.as_deref() == Some(identity.uid.as_str())),
        Err(failure) if failure.cause.is_object_missing() => Ok(false),
        Err(failure) => Err(failure),
    }
}
