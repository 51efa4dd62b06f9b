//! Creates Kubernetes Events for Ingestors, about problems that a status can't report or that somebody should
//! notice.

use std::{fmt, time::Duration};

use kube::{
    Client, Resource as _,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use tracing::info;

use api::Ingestor;
use ops::kube::FIELD_MANAGER;

/// Time limit for the API server's answer when a Kubernetes Event is created.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Creates Kubernetes Events in the name of this core.
pub(super) struct Events {
    client: Client,
    reporter: Reporter,
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Events({:?})", self.reporter.instance)
    }
}

impl Events {
    /// Creates a recorder of Kubernetes Events. `instance` names this core in the Events.
    pub(super) fn new(client: Client, instance: String) -> Self {
        Self {
            client,
            reporter: Reporter {
                controller: FIELD_MANAGER.to_owned(),
                instance: Some(instance),
            },
        }
    }

    /// Creates a Kubernetes Event of the type `Warning` for an Ingestor. Returns false if the API server didn't
    /// accept it.
    pub(super) async fn warn(
        &self,
        about: &Ingestor,
        reason: &str,
        action: &str,
        note: impl Into<String>,
    ) -> bool {
        let event = Event {
            type_: EventType::Warning,
            reason: reason.to_owned(),
            note: Some(note.into()),
            action: action.to_owned(),
            secondary: None,
        };
        // The recorder is new each time: one that remembers would look for an Event that is long
        // gone.
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());
        let about = about.object_ref(&());
        let published = recorder.publish(&event, &about);
        match tokio::time::timeout(TIMEOUT, published).await {
            Ok(Ok(())) => true,
            Ok(Err(error)) => {
                info!(reason, %error, "the API server accepts no Event");
                false
            }
            Err(_late) => {
                info!(reason, "the API server didn't answer an Event");
                false
            }
        }
    }
}
