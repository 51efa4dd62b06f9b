//! Connects the gateway with the tasks that take its journal's copies to Destinations and to the history.

use std::sync::Arc;

use super::{
    Error, Handle, PreparedGateway, Surroundings, catalog::Input, facts::StatusTable,
    handler::Shared, journals::OpenJournal,
};
use crate::catalog::secrets::{KeySource, WatchKey};
use base::condition::Condition;
use history::History;
use outbound::forward::{Forwarder, ObjectCache};
use reports::pace::Paced;

/// Starts to send the copies that wait in the journal's forward queues.
pub(super) fn start(
    journal: &Arc<OpenJournal>,
    history: Option<&History>,
    has_lease: Condition,
    shared: &Shared,
    process: &Surroundings<'_>,
) -> Result<Arc<dyn Paced>, Error> {
    let queues = process.journal.forward_queues();
    super::sharing::start(journal, Arc::clone(&queues), shared, process)?;
    let forwarder = Forwarder {
        log: process.journal.log(),
        queues,
        open_writes: Arc::clone(&journal.open_writes),
        ingestors: Arc::<StatusTable>::clone(&journal.statuses),
        client: process.client.clone(),
        objects: Arc::clone(&shared.forward_objects),
        watches_destinations: journal.specs.is_none(),
        attempts: history
            .filter(|_| shared.keeps_history)
            .map(History::attempt_buffer),
        failed_attempts: Arc::clone(&journal.failed_attempts),
        requests: history.map(History::queue_requests).unwrap_or_default(),
        namespaces: shared.options.namespaces.clone(),
        clock: Arc::clone(&process.clock),
        seed: rand::random(),
        tasks: process.tasks.clone(),
        fetch: shared.options.fetch.clone(),
        allowed_networks: shared.options.receivers.clone(),
        allows_loopback_replies: shared.options.allows_loopback_replies,
        own_services: shared.options.own_services.clone(),
        allowed_brokers: shared.options.allowed_brokers.clone(),
        drill_sink: shared.drill_sink,
        pools: journal.pools.forwarding.clone(),
        fan_out: Arc::clone(&journal.fan_out),
        has_lease,
    };
    Ok(forwarder.start(process.registry)?)
}

/// Tells the forward queues of a watch event about an object that they may use.
pub(super) fn note_change(objects: &ObjectCache, input: &Input) {
    match input {
        Input::NamespacesListed(_) => objects.note_namespace_change(None),
        Input::NamespaceApplied(name, _) | Input::NamespaceDeleted(name) => {
            objects.note_namespace_change(Some(name));
        }
        Input::SecretsListed(namespace, _) => objects.note_secret_change(namespace, None),
        Input::Secret((namespace, name), _)
        | Input::SecretsForbidden(WatchKey {
            kind: KeySource::Secret,
            namespace,
            name: Some(name),
        }) => {
            objects.note_secret_change(namespace, Some(name));
        }
        // A refused watch of a whole namespace is replaced by watches of single Secrets.
        Input::SecretsForbidden(_)
        | Input::IngestorsListed(_)
        | Input::IngestorsListedIn(..)
        | Input::IngestorApplied(_)
        | Input::IngestorUnreadable(_)
        | Input::IngestorDeleted(_)
        | Input::ConfigMap(..)
        | Input::ConfigMapsListed(..)
        | Input::Url(..)
        | Input::SpecPut { .. }
        | Input::NotForgotten { .. } => {}
    }
}

/// Starts to move the copies for the history into its files. `None`: the gateway has no folder for them.
pub(super) fn start_history(
    journal: &OpenJournal,
    options: Option<history::Options>,
    shared: &Shared,
    process: &Surroundings<'_>,
) -> Result<Option<Arc<History>>, Error> {
    let Some(options) = options else {
        return Ok(None);
    };
    let gateway = history::Surroundings {
        journal: Arc::clone(&process.journal),
        queues: process.journal.forward_queues(),
        ingestors: Arc::<StatusTable>::clone(&journal.statuses),
        clock: Arc::clone(&process.clock),
    };
    let removal = if shared.options.keep_removed_history {
        history::Removal::WhenExpired
    } else {
        history::Removal::AtOnce
    };
    let options = history::Options {
        removal,
        limit: journal.pools.history.clone(),
        has_default_limit: shared.options.has_default_history_limit,
        ..options
    };
    let history = History::start(options, gateway, process.tasks, process.registry)?;
    Ok(Some(history))
}

impl PreparedGateway {
    /// Gives the gateway a folder for the history of Ingestors with `output.keepFor`.
    #[must_use]
    pub fn with_history(self, options: history::Options) -> Self {
        let history = Some(options);
        Self { history, ..self }
    }
}

impl Handle {
    /// Returns the part that takes the shares of rate limits, and the bounds of ordered queues.
    #[must_use]
    pub fn paced(&self) -> Arc<dyn Paced> {
        self.local.paced()
    }

    /// Returns the newest events of the Ingestors to which somebody listens.
    #[must_use]
    pub fn taps(&self) -> Arc<history::tap::Taps> {
        self.local.taps()
    }

    #[must_use]
    pub fn failed_attempts(&self) -> Arc<admin::traffic::FailedAttempts> {
        self.local.failed_attempts()
    }

    /// Returns the history, if [`PreparedGateway::with_history`] has given it a folder.
    #[must_use]
    pub fn history(&self) -> Option<Arc<History>> {
        self.local.history()
    }

    /// Returns the Destinations for which events wait because of a failure, each as `namespace/name (Reason)`.
    #[must_use]
    pub fn failing_destinations(&self) -> Vec<String> {
        self.local.failing_destinations()
    }
}
