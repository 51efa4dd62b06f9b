//! Connects the gateway with the tasks that look after registered hooks.

use std::sync::Arc;

use super::{Surroundings, facts::StatusTable, handler::Shared};
use outbound::hooks::{self, GuardedTransport, Registrar};

pub(super) fn registrar(shared: &Shared, process: &Surroundings<'_>) -> Registrar {
    let options = &shared.options;
    Registrar::new(hooks::Surroundings {
        journal: shared.intake.local.id,
        hosts: options.hook_hosts.clone(),
        interval: options.hook_interval,
        transport: Arc::new(GuardedTransport::new(&options.fetch, &options.receivers)),
        reports: Arc::<StatusTable>::clone(&shared.intake.local.statuses),
        clock: Arc::clone(&process.clock),
        tasks: process.tasks.clone(),
    })
}
