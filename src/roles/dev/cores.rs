//! Runs the cores of `zen-fabric dev`: as child processes, or a single one in the process of `dev` itself.

use std::{collections::VecDeque, fs, path::Path, sync::Arc, time::Duration};

use axum::Router;

use super::{
    api::ApiServer,
    children::{self, ChildEvent, ChildInfo, Children},
    takeover::Takeovers,
};
use crate::roles::{
    base::ProcessContext,
    error::{Error, peer_failed, write_failed},
    ingress::{self, Ingress, JournalPort},
    map::MapWatch,
    remove_if_exists,
    replica::{self, Replica},
};
use admin::token::{Token, URL_FILE};
use base::time::Clock;
use config::{LoadedConfig, Roles};
use gateway::journals::JournalChoice;
use ops::ready::Gate;
use peer::{PeerIdentity, Role};

/// Name of the readiness gate by which `dev` counts as not ready until each of its cores has been ready once.
const CHILD_CORES_CHECK: &str = "cores";

/// The cores that `dev` runs, in its own process or as child processes.
pub(super) enum Cores {
    InProcess(Box<Replica>),
    Children(Box<ChildCores>),
}

/// Cores that run as child processes, and the messages about them on the terminal.
pub(super) struct ChildCores {
    children: Children,
    messages: tokio::sync::Mutex<TakeoverMessages>,
    clock: Arc<dyn Clock>,
    gate: Gate,
}

/// Data for the terminal's messages about restarted cores and their buckets.
struct TakeoverMessages {
    takeovers: Takeovers,
    map: MapWatch,
    web_page: Arc<console::fleet::FleetHistory>,
    lines: VecDeque<String>,
}

/// Returns the names of the readiness checks that `dev` has for its cores. A single core runs in this process and
/// brings its own checks. Several run as child processes, and share one check.
pub(super) fn readiness_checks(fleet: &config::Fleet) -> Vec<&'static str> {
    if fleet.replicas == 1 {
        replica::READINESS_CHECKS.to_vec()
    } else {
        vec![CHILD_CORES_CHECK]
    }
}

impl Cores {
    /// Starts the cores, each with a certificate of a new CA: a single one in this process, several as child processes.
    /// Also returns the port on which they read the journals. A single core needs one only with a store (`choice`).
    pub(super) async fn start(
        loaded: &LoadedConfig,
        base: &ProcessContext,
        api: &ApiServer,
        ingress: &Ingress,
        choice: Option<&Arc<JournalChoice>>,
    ) -> Result<(Self, Option<JournalPort>), Error> {
        // Port 0 picks a free port. Only this process and its cores use these ports.
        let mut config = loaded.config.clone();
        config.fleet.peer_port = 0;
        config.fleet.journal_port = 0;
        config.api.is_trial = api.is_trial();
        let config = &config;
        let authority = peer::ca::Dev::create(&config.data_dir.join("pki")).map_err(peer_failed)?;
        let issue = |role, pod: Option<&str>| {
            let identity = PeerIdentity::new(&config.fleet.name, role, pod).map_err(peer_failed)?;
            authority.issue(&identity).map_err(peer_failed)
        };
        let dir = config.data_dir.join(config::CORES_DIR);
        remove_admin_urls(&dir)?;
        if config.fleet.replicas == 1 {
            let pod = "core-0";
            let uid = children::pod_uid(&dir.join(pod))?;
            let files = issue(Role::Core, Some(pod))?;
            let (client, pod) = (api.client.clone(), (pod, &*uid));
            if choice.is_none() {
                let starting = Replica::start_in_process(config, base, client, pod, files, ingress);
                return Ok((Self::InProcess(Box::new(starting.await?)), None));
            }
            // The metrics go to a throwaway registry: the core's credentials register the same names.
            let registry = prometheus::Registry::new();
            let loading = peer::Credentials::load(issue(Role::Gateway, None)?, &registry);
            let credentials = loading.await.map_err(peer_failed)?;
            let port = ingress
                .serve_journal(config, credentials, choice, base)
                .await?;
            let address = port.address.clone();
            let starting = Replica::start_beside_port(config, base, client, pod, files, address);
            return Ok((Self::InProcess(Box::new(starting.await?)), Some(port)));
        }
        let gate = base.readiness.gate(CHILD_CORES_CHECK);
        gate.shut("waiting for each core to become a member of the fleet");
        let credentials = ingress::load_credentials(issue(Role::Gateway, None)?, base).await?;
        let port = ingress
            .serve_journal(config, credentials, choice, base)
            .await?;
        let mut flags = loaded.flags(Roles::CORE);
        flags.extend(api.core_flags());
        flags.extend([
            format!("--gateways={}", port.address),
            "--peer-port=0".to_owned(),
            "--admin-port=0".to_owned(),
        ]);
        let clock = Arc::clone(&base.clock);
        let children = Children::start(config.fleet.replicas, &dir, clock, |pod| {
            let files = issue(Role::Core, Some(&pod.0))?;
            let peer_flags = [
                format!("--peer-ca={}", files.ca.display()),
                format!("--peer-cert={}", files.certificate.display()),
                format!("--peer-key={}", files.key.display()),
            ];
            Ok([&flags[..], &peer_flags].concat())
        })?;
        let messages = TakeoverMessages {
            takeovers: Takeovers::default(),
            map: port.shard_map.clone(),
            web_page: Arc::clone(&ingress.fleet_view),
            lines: VecDeque::new(),
        };
        let cores = ChildCores {
            children,
            messages: tokio::sync::Mutex::new(messages),
            clock: Arc::clone(&base.clock),
            gate,
        };
        Ok((Self::Children(Box::new(cores)), Some(port)))
    }

    /// Returns the admin port's routes of a core that runs in the process of `dev`. A core in a child process has
    /// an admin port of its own.
    pub(super) fn routes(&self, token: Token) -> Router {
        match self {
            Self::InProcess(replica) => replica.routes(token),
            Self::Children(_) => Router::new(),
        }
    }

    /// Waits until each core has been ready once.
    pub(super) async fn wait_until_ready(&self) {
        // An in-process core needs no wait here: the caller also waits for this process's readiness gates.
        if let Self::Children(cores) = self {
            cores.children.wait_until_ready().await;
            cores.gate.open();
        }
    }

    /// Returns the cores that run as child processes.
    pub(super) fn list(&self) -> Vec<ChildInfo> {
        match self {
            Self::InProcess(_) => Vec::new(),
            Self::Children(cores) => cores.children.list(),
        }
    }

    /// Waits until a core's child process starts or ends.
    pub(super) async fn changed(&self) {
        match self {
            Self::InProcess(_) => std::future::pending().await,
            Self::Children(cores) => cores.children.changed().await,
        }
    }

    /// Returns the next message about the cores for the terminal.
    pub(super) async fn next_message(&self) -> String {
        match self {
            Self::InProcess(_) => std::future::pending().await,
            Self::Children(cores) => cores.next_message().await,
        }
    }

    /// Waits until `dev` can't run its cores any more, for example because a background task has panicked, and
    /// returns why.
    pub(super) async fn wait_for_failure(&self) -> Error {
        match self {
            Self::InProcess(replica) => replica.wait_for_failure().await,
            Self::Children(cores) => Error::Panicked(cores.children.wait_for_panic().await),
        }
    }

    /// Lets the cores finish the events that they process, and ends them within `grace`.
    pub(super) async fn stop(&self, grace: Duration) {
        match self {
            Self::InProcess(replica) => replica.stop(grace).await,
            Self::Children(cores) => cores.children.stop(grace).await,
        }
    }
}

/// Removes the files with the addresses of earlier cores' admin ports. The command line would otherwise send its
/// requests there.
fn remove_admin_urls(dir: &Path) -> Result<(), Error> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Ok(());
    };
    for entry in entries.flatten() {
        let path = entry.path().join(URL_FILE);
        remove_if_exists(&path).map_err(write_failed(&path))?;
    }
    Ok(())
}

impl ChildCores {
    /// Returns the next line about a core that has ended or works again, or about a completed takeover.
    async fn next_message(&self) -> String {
        let mut messages = self.messages.lock().await;
        loop {
            if let Some(line) = messages.lines.pop_front() {
                return line;
            }

            tokio::select! {
                event = self.children.next_event() => return match event {
                    ChildEvent::Died { pod, pid, status, noticed_at, log } => {
                        messages.takeovers.record_death(&pod, noticed_at);
                        let has_failed = status.code().is_some_and(|code| code != 0);
                        let cause = has_failed.then(|| format!(". {} says why", log.display()));
                        format!("{pod} (pid {pid}) ended: {status}{}", cause.unwrap_or_default())
                    }
                    ChildEvent::Restarted { holder, pid } => format!("{holder} (pid {pid}) is running"),
                },
                Ok(()) = messages.map.changed() => {
                    let Some(map) = messages.map.borrow_and_update().clone() else { continue };
                    for takeover in messages.takeovers.observe_map(&map, self.clock.instant()) {
                        messages.web_page.add_takeover(self.clock.now(), takeover.to_string());
                        messages.lines.push_back(takeover.to_string());
                    }
                }
            }
        }
    }
}
