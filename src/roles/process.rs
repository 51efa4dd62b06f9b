//! Runs a process: starts it, reports its readiness, waits for a signal or a fatal failure, and stops it gracefully.

use std::{convert::Infallible, fs, io, sync::Arc};

use serde::Serialize;
use tracing::{error, info};

use super::{
    error::{Error, write_failed},
    open_files, remove_if_exists,
};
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
    async fn wait_for_failure(&self) -> Error;

    /// Waits until the process is ready, and reports this to the user and in the ready file. Then reports later
    /// changes for ever, and returns only when something could not be written.
    async fn announce_ready(&self, config: &Config, printer: &Printer)
    -> Result<Infallible, Error>;

    /// Stops the parts in the order in which events pass through them.
    async fn stop(self, draining: Draining, config: &Config, budget: &Budget) -> Result<(), Error>;
}

/// Starts a process and announces its readiness. After a signal, or the failure of an essential part, it stops the
/// process within the grace period.
pub(super) async fn run<R: Running>(
    config: &Config,
    sender_connections: usize,
    start: impl Future<Output = Result<R, Error>>,
    printer: &Printer,
) -> Result<(), Error> {
    // A ready file of an earlier process would claim that this one is ready.
    if let Some(path) = &config.ready_file {
        remove_if_exists(path).map_err(write_failed(path))?;
    }
    let telemetry = Telemetry::install(&config.telemetry)?;
    open_files::raise_limit(sender_connections);
    let mut signals = Signals::of_process()?;
    let running = tokio::select! {
        started = start => started?,
        _ = signals.next() => return Ok(()),
    };
    let stop_cause = tokio::select! {
        biased;
        signal = signals.next() => {
            info!(?signal, "asked to stop");
            Ok(())
        }
        broken = running.wait_for_failure() => Err(broken),
        Err(failed) = running.announce_ready(config, printer) => Err(failed),
    };
    if let Err(error) = &stop_cause {
        error!(%error, "stopping");
    }
    // This begins the graceful shutdown, which a further Ctrl-C aborts.
    let draining = signals.stop();
    let time_budget = Budget::of(config.gateway.grace_period, Arc::new(SystemClock));
    let stopped = running.stop(draining, config, &time_budget).await;
    telemetry.flush(time_budget.left()).await;
    stop_cause.and(stopped)
}

/// Writes the process's addresses as JSON to the file of `--ready-file`, if there is one. The file is replaced as a
/// whole, so that nobody reads half of it.
pub(super) fn write_ready_file(config: &Config, ready: &impl Serialize) -> Result<(), Error> {
    let Some(path) = &config.ready_file else {
        return Ok(());
    };
    let text = serde_json::to_vec_pretty(ready).map_err(io::Error::from)?;
    let temporary = path.with_extension("new");
    fs::write(&temporary, text).map_err(write_failed(&temporary))?;
    fs::rename(&temporary, path).map_err(write_failed(path))
}
