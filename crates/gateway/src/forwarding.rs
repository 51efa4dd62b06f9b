//! Connects the gateway with the tasks that send its journal's copies to Destinations.

use std::{collections::BTreeSet, sync::Arc};

use super::{Error, Handle, Surroundings, facts::StatusTable, handler::Shared};
use api::decision::QueueSpec;
use outbound::forward::Forwarder;

/// Starts to send the copies that wait in the journal's forward queues.
pub(super) fn start(shared: &Shared, process: &Surroundings<'_>) -> Result<(), Error> {
    let Some(queues) = process.journal.forward_queues() else {
        return Ok(());
    };
    let forwarder = Forwarder {
        queues,
        ingestors: Arc::<StatusTable>::clone(&shared.intake.statuses),
        client: process.client.clone(),
        clock: Arc::clone(&process.clock),
        tasks: process.tasks.clone(),
        fetch: shared.options.fetch.clone(),
        allowed_networks: shared.options.receivers.clone(),
    };
    Ok(forwarder.start(process.registry)?)
}

impl Handle {
    /// Returns the Destinations for which events wait because of a failure, each as `namespace/name (Reason)`.
    #[must_use]
    pub fn failing_destinations(&self) -> Vec<String> {
        let intake = &self.shared.intake;
        let queues = intake.store.journal.forward_queues();
        let describe = |(queue, reason)| {
            let QueueSpec { ingestor, forward } =
                serde_json::from_str(&queues.as_ref()?.spec(&queue)?).ok()?;
            Some(format!(
                "{}/{} ({reason})",
                ingestor.namespace, forward.destination
            ))
        };
        let failing = intake.statuses.failing_queues().into_iter();
        let unique: BTreeSet<String> = failing.filter_map(describe).collect();
        unique.into_iter().collect()
    }
}
