//! Runs one of the replicas that share the work, for the roles `core` and `dev`: it agrees with the others on the
//! owners of the work, and its engine processes what it owns.
//!
//! ```text
//!  coordination ──own, release, drop, gate──▶ engine ──▶ Kubernetes API
//!       ▲   └──────released, fenced, load───────┘ ▲
//!  Leases, ShardMap, peers                        └── logs of gateways
//! ```

mod address;
mod joining;
mod journals;
mod leaving;
mod lost_gateways;
mod work;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use ::kube::Client;
use axum::Router;
use tokio::sync::mpsc;
use tracing::{debug, warn};

use super::{
    base::ProcessContext,
    error::{Error, peer_failed},
    ingress::{self, Ingress},
    listen, peer_files,
};
use ::{
    engine::start::{self as engine, Engine, Notice, Ports},
    fleet::{self as edge, snapshot},
};
use admin::{
    fleet::{self, Fleet, Member, Status},
    token::Token,
};
use base::{BUCKETS, tasks::Tasks};
use config::Config;
use coordination::{
    assign::assign,
    message::PROTOCOL,
    names::{Holder, PodName},
    port::Input,
    replica::Me,
    timing::Timing,
};
use ops::{
    kube::{self, fence},
    ready::Readiness,
    threads::Threads,
    trial,
};
use peer::Credentials;
use resources::observation_limit::DecisionLease;
use wire::FleetNames;

/// A core's readiness checks: it knows all Ingestors, it can process events, and it is a member of the fleet.
pub(super) const READINESS_CHECKS: [&str; 3] = [engine::GATES[0], engine::GATES[1], FLEET_GATE];

const FLEET_GATE: &str = "fleet";

/// Interval at which the API server is asked again for the admission policy, until it answers.
const POLICY_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// A running core: one replica of those that share the work.
#[derive(Debug)]
pub(super) struct Replica {
    engine: engine::Handle,
    admin_view: Arc<AdminView>,
    /// Address at which other replicas reach this one.
    peer_address: String,
    /// Tasks that process events, and that read them from the gateways' journals. They are stopped last.
    tasks: Tasks,
    /// Threads that only process events. `None`: events are processed on the threads that the whole process shares.
    _threads: Option<Threads>,
    /// Tasks that divide the work with other replicas: heartbeats, elections, moves of buckets.
    fleet_tasks: Tasks,
}

/// Two Kubernetes clients, so that requests for events, such as writes of Observations, don't hold up the heartbeats.
struct Clients {
    /// For Leases and the `ShardMap`.
    coordination: Client,
    engine: Client,
}

impl Clients {
    fn sharing(client: Client) -> Self {
        Self {
            coordination: client.clone(),
            engine: client,
        }
    }
}

#[derive(Debug)]
struct AdminView {
    fleet: edge::Handle,
    engine: engine::Handle,
    readiness: Readiness,
    pod: String,
    region: String,
}

impl Replica {
    /// Starts a replica in a process of its own, beside others. It reads events from the journals of the gateways
    /// that the configuration names.
    ///
    /// The engine gets its own threads and its own Kubernetes client, so that processing events never delays the
    /// heartbeats and the answers to other replicas.
    pub(super) async fn start_standalone(
        config: &Config,
        base: &ProcessContext,
        client: Client,
    ) -> Result<Self, Error> {
        let fleet = &config.fleet;
        let pod = (
            fleet.pod_name.as_deref().unwrap_or_default(),
            fleet.pod_uid.as_deref().unwrap_or_default(),
        );
        let threads = Threads::start("zen-engine", config.engine.threads)?;
        let (engine_client, _) = threads
            .run_in_context(async { kube::client::for_settings(&config.api) })
            .await?;
        let clients = Clients {
            coordination: client.clone(),
            engine: engine_client,
        };
        let tls_files = peer_files(fleet);
        let policy_check = warn_without_admission_policy(clients.coordination.clone());
        let (replica, credentials) =
            Self::start(config, base, clients, Some(threads), pod, tls_files).await?;
        let is_in_cluster = config.api.kubeconfig.is_none();
        if is_in_cluster {
            replica
                .fleet_tasks
                .spawn_until_stopped("admission policy", policy_check);
        }
        let gateways = fleet.gateways.iter().flat_map(|text| text.split(','));
        let gateways = gateways.map(|entry| entry.trim().to_owned()).collect();
        let contacts = replica.follow_gateways(gateways, credentials);
        replica.join(base, Some(Arc::clone(&contacts)));
        replica.mark_lost_gateways(config, base, client, contacts)?;
        Ok(replica)
    }

    /// Starts a replica in the same process as the gateway whose journal it reads. It is the only replica of its
    /// fleet.
    pub(super) async fn start_in_process(
        config: &Config,
        base: &ProcessContext,
        client: Client,
        pod: (&str, &str),
        files: peer::Files,
        ingress: &Ingress,
    ) -> Result<Self, Error> {
        let (clients, engine_threads) = (Clients::sharing(client), None);
        let (replica, _) = Self::start(config, base, clients, engine_threads, pod, files).await?;
        replica.engine.attach(Arc::new(ingress.local_source()));
        replica.join(base, None);
        Ok(replica)
    }

    /// Does what [`Self::start_in_process`] does, for a gateway with a store. Its journals come and go, so the replica
    /// reads them by way of its port, as a core in another process does.
    pub(super) async fn start_beside_port(
        config: &Config,
        base: &ProcessContext,
        client: Client,
        pod: (&str, &str),
        files: peer::Files,
        journal_address: String,
    ) -> Result<Self, Error> {
        let (clients, engine_threads) = (Clients::sharing(client), None);
        let (replica, credentials) =
            Self::start(config, base, clients, engine_threads, pod, files).await?;
        let contacts = replica.follow_gateways(vec![journal_address], credentials);
        replica.join(base, Some(contacts));
        Ok(replica)
    }

    /// Starts a replica's engine, which processes events, and its coordination with other replicas (`edge`), and
    /// connects the two. Also returns its TLS credentials, which reload when their files change, for reading journals.
    async fn start(
        config: &Config,
        base: &ProcessContext,
        clients: Clients,
        threads: Option<Threads>,
        (pod, uid): (&str, &str),
        tls_files: peer::Files,
    ) -> Result<(Self, Arc<Credentials>), Error> {
        let tasks = threads.as_ref().map_or_else(Tasks::new, Threads::tasks);
        let fleet_tasks = Tasks::new();
        let dependencies = Ports {
            client: clients.engine,
            clock: Arc::clone(&base.clock),
        };
        let limit_lease = DecisionLease::of_fleet(&config.fleet.namespace, &config.fleet.name);
        let options = engine::Options {
            limit_lease: Some(limit_lease),
            is_trial: config.api.is_trial,
            ..engine::Options::from_config(&config.engine, uid.to_owned(), rand::random())
        };
        let engine = Engine::start(
            options,
            dependencies,
            &base.registry,
            &base.readiness,
            &tasks,
        )?;
        engine.set_region(&config.fleet.region);
        let credentials = ingress::load_credentials(tls_files, base).await?;
        credentials.follow(&fleet_tasks);
        let address = SocketAddr::new(config.fleet.peer_bind, config.fleet.peer_port);
        let (listener, bound) = listen(address, "other replicas", "peer-port").await?;
        let peer_address = config.fleet.peer_address.as_deref();
        let peer_address = peer_address.map_or(bound, address::without_ipv4_brackets);
        let dependencies = edge::Ports {
            client: clients.coordination,
            credentials: Arc::clone(&credentials),
            listener,
            work: Arc::new(work::EngineWork(engine.clone())),
            clock: Arc::clone(&base.clock),
        };
        let options = fleet_options(config, base, (pod, uid), &peer_address);
        let fleet = edge::start(options, dependencies, &base.registry, &fleet_tasks)
            .map_err(peer_failed)?;
        if let Some(notices) = engine.notices() {
            fleet_tasks.spawn("replica: notices", forward_notices(notices, fleet.clone()));
        }
        let admin_view = Arc::new(AdminView {
            fleet,
            engine: engine.clone(),
            readiness: base.readiness.clone(),
            pod: pod.to_owned(),
            region: config.fleet.region.clone(),
        });
        let replica = Self {
            engine,
            admin_view,
            peer_address,
            tasks,
            _threads: threads,
            fleet_tasks,
        };
        Ok((replica, credentials))
    }

    /// Returns the name of this run of the replica, `pod#incarnation`. Each start of the process has another
    /// incarnation.
    pub(super) fn holder(&self) -> String {
        self.admin_view.fleet.snapshot().holder.unwrap_or_default()
    }

    pub(super) fn peer_address(&self) -> &str {
        &self.peer_address
    }

    /// Returns the admin port's routes that show the fleet, and drain and undrain this replica.
    pub(super) fn routes(&self, token: Token) -> Router {
        let admin_view: Arc<dyn Fleet> = Arc::<AdminView>::clone(&self.admin_view);
        fleet::open(Arc::clone(&admin_view), token.clone()).merge(fleet::guarded(admin_view, token))
    }

    /// Waits until an essential part of the process has failed, and returns why.
    pub(super) async fn wait_for_failure(&self) -> Error {
        let engine_stopped = self.engine.stopped();
        tokio::select! {
            biased;
            task = self.tasks.wait_for_panic() => Error::Panicked(task),
            task = self.fleet_tasks.wait_for_panic() => Error::Panicked(task),
            () = engine_stopped.cancelled() => Error::EngineStopped,
        }
    }
}

/// Logs once that the API server lacks the admission policy for statuses. Everything works without it, until a core
/// that was replaced writes a status.
async fn warn_without_admission_policy(client: Client) {
    loop {
        match fence::is_installed(&client).await {
            Ok(true) => return,
            Ok(false) => {
                warn!("{}", fence::missing());
                return;
            }
            Err(failure) if matches!(failure.cause.code(), Some(401 | 403)) => {
                // The core's role may not allow it to read policies. `zen-fabric check` can, with its user's rights.
                debug!(%failure, "it isn't known whether the admission policy is there");
                return;
            }
            Err(failure) => {
                debug!(%failure, "asks again for the admission policy");
                tokio::time::sleep(POLICY_RETRY_INTERVAL).await;
            }
        }
    }
}

/// Returns the options with which this replica joins the fleet: its identity, its admin address, the names of the
/// fleet's Leases and `ShardMap` (`place`), and the function that assigns buckets to replicas (`assign`).
fn fleet_options(
    config: &Config,
    base: &ProcessContext,
    (pod, uid): (&str, &str),
    peer_address: &str,
) -> edge::Options {
    let fleet = &config.fleet;
    let suffix = if config.api.is_trial {
        trial::BUILD_SUFFIX
    } else {
        ""
    };
    edge::Options {
        me: Me {
            fleet: fleet.name.as_str().into(),
            pod: PodName(pod.into()),
            pod_uid: uid.into(),
            address: peer_address.into(),
            region: fleet.region.as_str().into(),
            zone: fleet.zone().into(),
            weight: fleet.weight,
            build: format!("{}{suffix}", env!("CARGO_PKG_VERSION")).into(),
            protocol: PROTOCOL,
            buckets: BUCKETS,
        },
        admin: base.admin_address.to_string().into(),
        place: FleetNames {
            namespace: fleet.namespace.as_str().into(),
            release: fleet.name.as_str().into(),
            // The Pod owns the member Lease only inside a cluster. With a kubeconfig there is no Pod, and the
            // garbage collector would delete a Lease whose owner doesn't exist.
            owned: config.api.kubeconfig.is_none(),
        },
        timing: Timing::default(),
        assign,
        seed: rand::random(),
    }
}

/// Passes the engine's notices, such as that a bucket is released, on to the code that coordinates the replicas.
async fn forward_notices(mut notices: mpsc::Receiver<Vec<Notice>>, fleet: edge::Handle) {
    while let Some(batch) = notices.recv().await {
        for input in batch.into_iter().filter_map(notice_to_input) {
            fleet.input(input);
        }
    }
}

/// Converts a report of the engine to an input of the state machine that assigns buckets. `Fenced` means that a journal
/// or a status names a newer owner. Returns `None` if that owner's id (`holder`) isn't `pod#incarnation`.
fn notice_to_input(notice: Notice) -> Option<Input> {
    Some(match notice {
        Notice::Released { bucket, epoch } => Input::Released { bucket, epoch },
        Notice::Fenced {
            bucket,
            epoch,
            holder,
        } => {
            let Ok(holder) = holder.0.parse::<Holder>() else {
                warn!(holder = %holder.0, bucket = bucket.0, "a store names an owner that is no holder; it is left alone");
                return None;
            };
            Input::Fenced {
                bucket,
                epoch,
                holder,
            }
        }
        Notice::Load(loads) => Input::Load(loads),
    })
}

impl Fleet for AdminView {
    /// Returns the fleet as this replica sees it. Only its own entry says whether it may write (`gate`), and has a
    /// backlog. A `holder` is a `pod#incarnation`, and `link` the state of the connection to it. `missing` are gateways
    /// that don't answer, and `sources` the Ingestors that watch objects or logs.
    fn status(&self) -> Status {
        let snapshot = self.fleet.snapshot();
        let leader = snapshot.leader.as_deref();
        let me = snapshot.holder.as_deref();
        let write_gate = if snapshot.gate_open { "open" } else { "shut" };
        let members = snapshot.members.iter().map(|member| {
            let is_me = Some(&*member.holder) == me;
            Member {
                pod: member.pod.clone(),
                holder: member.holder.clone(),
                state: member_state(member),
                zone: member.zone.clone(),
                build: member.build.clone(),
                leads: Some(&*member.holder) == leader,
                buckets: member.buckets,
                epochs: member.epochs.clone(),
                link: member.link.clone(),
                gate: is_me.then(|| write_gate.to_owned()),
                backlog: is_me.then(|| self.engine.backlog()),
            }
        });
        let failing_checks = self.readiness.failing_checks().into_iter();
        let unready_reasons =
            failing_checks.map(|(check, why)| format!("{} waits for {check}: {why}", self.pod));
        Status {
            fleet: snapshot.fleet.clone(),
            region: self.region.clone(),
            answered_by: snapshot.holder.clone(),
            pod: self.pod.clone(),
            leader: snapshot.leader.clone(),
            term: snapshot.leader_term,
            version: snapshot.version,
            buckets: BUCKETS,
            moving: snapshot.moves.len(),
            members: members.collect(),
            missing: self.engine.missing(),
            observations: self.engine.observations(),
            sources: self.engine.followers(),
            waits: unready_reasons.collect(),
        }
    }

    /// Makes this replica give its buckets away and keep running. `Input::Drain` would also end the process.
    fn drain(&self) {
        self.fleet.input(Input::Vacate);
    }

    fn undrain(&self) {
        self.fleet.input(Input::Undrain);
    }
}

/// Returns a replica's state in the `ShardMap`, or else that in its Lease. A replica with a live Lease that the leader
/// hasn't added to the map yet is `Joining`.
fn member_state(member: &snapshot::Member) -> String {
    match (&member.state, &member.life) {
        (Some(map_state), _) => map_state.clone(),
        (None, Some(lease_state)) if lease_state == "Live" => "Joining".to_owned(),
        (None, Some(lease_state)) => lease_state.clone(),
        (None, None) => "Unknown".to_owned(),
    }
}
