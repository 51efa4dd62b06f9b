//! Runs a process: starts it, reports that it is ready, waits for a stop signal or the failure of an essential
//! part, and lets it finish its work.

use std::sync::Arc;

use tracing::{error, info};

use super::{error::Error, ready};
use base::time::SystemClock;
use config::Config;
use ops::{
    printer::Printer,
    shutdown::{Budget, Draining, Signals},
    telemetry::Telemetry,
};

/// A process of any role, such as a gateway or a core, whose parts have all been started.
pub(super) trait Running: Sized {
    /// Waits until an essential part of the process has failed, and returns why.
    async fn broken(&self) -> Error;

    /// Waits until the process is ready, and reports this to the user and in the ready file. Then reports later
    /// changes for ever, and returns only when something could not be written.
    async fn announce(&self, config: &Config, printer: &Printer) -> Error;

    /// Stops the parts in the order in which events pass through them.
    async fn stop(self, draining: Draining, config: &Config, budget: &Budget) -> Result<(), Error>;
}

/// Runs a process until a signal, or until an essential part has failed.
///
/// # Errors
/// The process could not be started, an essential part of it has failed, or it was ended before its work was
/// finished.
pub(super) async fn run<R: Running>(
    config: &Config,
    start: impl Future<Output = Result<R, Error>>,
    printer: &Printer,
) -> Result<(), Error> {
    ready::remove(config.ready_file.as_deref())?;
    let telemetry = Telemetry::install(&config.telemetry)?;
    let mut signals = Signals::of_process()?;
    let started = tokio::select! {
        started = start => Some(started?),
        _ = signals.next() => None,
    };
    let Some(running) = started else {
        return Ok(());
    };
    let stop_cause = tokio::select! {
        biased;
        signal = signals.next() => {
            info!(?signal, "asked to stop");
            Ok(())
        }
        broken = running.broken() => Err(broken),
        failed = running.announce(config, printer) => Err(failed),
    };
    if let Err(error) = &stop_cause {
        error!(%error, "stopping");
    }
    let draining = signals.stop();
    let budget = Budget::of(config.gateway.grace_period, Arc::new(SystemClock));
    let stopped = running.stop(draining, config, &budget).await;
    telemetry.flush(budget.left()).await;
    stop_cause.and(stopped)
}
