//! Retires a gateway, and stores a marker beside the journal, so that a restarted process accepts no events either.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rustix::process::{Signal, getpid, kill_process};
use tracing::{error, info, warn};

use super::{
    base::ProcessContext,
    gateway_status::StatusReporter,
    ingress::Ingress,
    remove_if_exists,
    stored::{self, MountedStore},
};
use admin::{
    gateway::{Gateway, Status},
    retire::{Retirement, Retiring},
};
use base::{disk::write_private, tasks::Tasks};
use config::Config;
use journal::{port::Log as _, wal::Wal};
use ops::ready::Readiness;

/// Name of the file in the journal's folder that marks its gateway as retired.
const MARKER: &str = "retired";

/// Content of the file that marks the gateway as retired, for people who find it.
const MARKER_TEXT: &str =
    "This gateway is retired: it accepts no events. `zen-fabric retire --undo` ends that.\n";

/// Reason why a retired gateway is not ready, as `/readyz` shows it.
const RETIRED: &str = "retired: it accepts no events; `zen-fabric retire --undo` ends that";

/// Interval at which a retired gateway checks whether events still wait in its journal.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time for which a retired gateway runs on with an empty journal, so that a waiting `zen-fabric retire` sees that.
const EXIT_DELAY: Duration = Duration::from_secs(2);

/// State of a gateway's retirement, after which the gateway can be removed, and the parts that carry it out.
#[derive(Debug)]
pub(super) struct GatewayRetirement {
    gateway: gateway::Handle,
    journal: Arc<Wal>,
    /// `None`: the gateway has no store.
    stored: Option<Arc<MountedStore>>,
    readiness: Readiness,
    tasks: Tasks,
    /// Time for which a retiring gateway still accepts requests.
    shutdown_delay: Duration,
    /// Time for which the requests that are open after that may go on.
    drain_time: Duration,
    journal_dir: PathBuf,
    reporter: StatusReporter,
    is_retiring: AtomicBool,
    /// True if the gateway gets no more events: it accepts no requests, and none is open.
    is_drained: Arc<AtomicBool>,
    exits_when_empty: AtomicBool,
}

/// Returns whether the gateway whose journal is in `journal_dir` was retired.
pub(super) fn is_retired(journal_dir: &Path) -> bool {
    journal_dir.join(MARKER).exists()
}

/// Returns the number of events that keep the gateway from leaving: those in its journal, and after them those that
/// statuses still list, for which it would count as missing.
fn waiting_events(journal: &Wal, gateway: &gateway::Handle) -> u64 {
    let given_up = gateway.given_up_events();
    match journal.stats().backlog.saturating_sub(given_up) {
        0 => gateway.listed_backlog().saturating_sub(given_up),
        backlog => backlog,
    }
}

/// Takes back the retirement of a gateway that doesn't run, so that it accepts events when it is started.
/// Returns whether it was retired.
pub fn remove_marker(journal_dir: &Path) -> io::Result<bool> {
    let was_retired = remove_if_exists(&journal_dir.join(MARKER))?;
    if was_retired {
        File::open(journal_dir)?.sync_all()?;
    }
    Ok(was_retired)
}

impl GatewayRetirement {
    /// Prepares a running gateway for its retirement. One that was retired before its restart stays retired.
    pub(super) fn new(
        config: &Config,
        ingress: &Ingress,
        stored: Option<Arc<MountedStore>>,
        base: &ProcessContext,
    ) -> Self {
        let shutdown_delay = config.gateway.effective_shutdown_delay();
        let retirement = Self {
            reporter: StatusReporter::new(config, ingress, stored.clone(), base),
            gateway: ingress.gateway.clone(),
            journal: Arc::clone(&ingress.local.wal),
            stored,
            readiness: base.readiness.clone(),
            tasks: base.tasks.clone(),
            shutdown_delay,
            drain_time: config.gateway.drain_timeout.saturating_sub(shutdown_delay),
            journal_dir: config.journal_dir(),
            is_retiring: AtomicBool::new(false),
            is_drained: Arc::default(),
            exits_when_empty: AtomicBool::new(false),
        };
        if is_retired(&retirement.journal_dir) {
            warn!("this gateway is {RETIRED}");
            retirement.start_draining(Duration::ZERO);
        }
        retirement
    }

    /// Drains the gateway in the background, after it has accepted requests for another `shutdown_delay`, so that load
    /// balancers notice. Only the first call counts.
    fn start_draining(&self, shutdown_delay: Duration) {
        if self.is_retiring.swap(true, Ordering::Relaxed) {
            return;
        }
        let (gateway, drain_time) = (self.gateway.clone(), self.drain_time);
        let (is_drained, readiness) = (Arc::clone(&self.is_drained), self.readiness.clone());
        let stored = self.stored.clone();
        self.tasks.spawn("retirement", async move {
            let draining = async {
                gateway.leave(shutdown_delay).await;
                gateway.drain(drain_time).await;
            };
            stored::drain(stored.as_deref(), shutdown_delay, draining).await;
            readiness.gate(gateway::GATE).shut(RETIRED);
            is_drained.store(true, Ordering::Relaxed);
        });
    }

    /// Ends the process in the same way as a supervisor does, by SIGTERM.
    fn terminate_process() {
        if let Err(error) = kill_process(getpid(), Signal::TERM) {
            error!(%error, "can't ask this process to end");
        }
    }
}

impl Retiring for GatewayRetirement {
    /// Returns the progress of the retirement: whether the gateway has stopped receiving events (`retired`), the number
    /// of unprocessed events (`waiting`), and the number of dead letters.
    fn standing(&self) -> Retirement {
        let stats = self.journal.stats();
        Retirement {
            retired: self.is_drained.load(Ordering::Relaxed),
            waiting: waiting_events(&self.journal, &self.gateway),
            letters: stats.letters + self.gateway.given_up_events(),
        }
    }

    /// Marks the gateway as retired on disk, and drains it. With `exit_when_empty`, the process exits once its journal
    /// is empty.
    fn retire(&self, exit_when_empty: bool) -> io::Result<()> {
        // The file is checked, not `is_retiring`: after an undo, that flag stays set until the process ends.
        if !is_retired(&self.journal_dir) {
            write_private(&self.journal_dir.join(MARKER), MARKER_TEXT.as_bytes())?;
            File::open(&self.journal_dir)?.sync_all()?;
        }
        if !self.is_retiring.load(Ordering::Relaxed) {
            let notice = self.shutdown_delay;
            info!(
                ?notice,
                "retiring: accepts nothing more once balancers have noticed"
            );
            self.start_draining(notice);
        }
        if !exit_when_empty || self.exits_when_empty.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let (journal, is_drained) = (Arc::clone(&self.journal), Arc::clone(&self.is_drained));
        let gateway = self.gateway.clone();
        self.tasks
            .spawn_until_stopped("retirement: end", async move {
                while !is_drained.load(Ordering::Relaxed) || waiting_events(&journal, &gateway) > 0
                {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                tokio::time::sleep(EXIT_DELAY).await;
                info!("nothing waits in the journal any more: ending");
                Self::terminate_process();
            });
        Ok(())
    }

    /// Takes the retirement back, and ends the process so that it is restarted. Returns whether it was retired.
    fn undo(&self) -> io::Result<bool> {
        let was_retired =
            remove_marker(&self.journal_dir)? || self.is_retiring.load(Ordering::Relaxed);
        if was_retired {
            // A gateway that has drained can't accept again in this process.
            info!("no longer retired: ending, to accept events after the next start");
            Self::terminate_process();
        }
        Ok(was_retired)
    }
}

impl Gateway for GatewayRetirement {
    /// A gateway counts as retired as soon as it begins to retire.
    fn status(&self) -> Status {
        Status {
            retired: self.is_retiring.load(Ordering::Relaxed),
            ..self.reporter.status()
        }
    }
}
