//! Starts the services that every process has: clock, metrics, readiness and the admin port. This port answers from
//! the first moment on, so that a supervisor sees what the process waits for.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use prometheus::Registry;
use tracing::warn;

use super::error::{Error, write_failed};
use admin::token::Token;
use base::{
    backoff::doubled,
    disk::make_dir,
    tasks::Tasks,
    time::{Clock, SystemClock},
};
use config::Config;
use ops::{
    admin_port::{self, Admin, DeferredRouter},
    clock::FleetClock,
    metrics,
    ready::Readiness,
};

/// Time after which a process that is still not ready logs what it waits for, such as caches. It goes on waiting.
const FIRST_WARNING_AFTER: Duration = Duration::from_secs(5);

/// Longest time until the process logs again what it waits for; the time doubles from one message to the next.
const MAX_WARNING_INTERVAL: Duration = Duration::from_mins(10);

/// Interval at which the process checks whether it is ready. The ready file appears by this much later at most.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Parts that every process has, whatever its role.
pub(super) struct ProcessContext {
    pub(super) clock: Arc<dyn Clock>,
    /// The same clock as `clock`, in a type that can be corrected by the API server's time.
    pub(super) fleet_clock: Arc<FleetClock>,
    pub(super) registry: Registry,
    pub(super) readiness: Readiness,
    /// The admin port's routes other than probes and metrics. They answer 503 until the parts that serve them start.
    pub(super) routes: DeferredRouter,
    pub(super) admin_address: SocketAddr,
    pub(super) tasks: Tasks,
}

impl ProcessContext {
    /// Creates the data directory, the metrics and the clock, and opens the admin port. The `readiness_checks` of
    /// `/readyz` all start as failing, so that the process isn't ready before its last part has started.
    pub(super) async fn start(
        config: &Config,
        readiness_checks: impl IntoIterator<Item = &'static str>,
    ) -> Result<Self, Error> {
        make_dir(&config.data_dir).map_err(write_failed(&config.data_dir))?;
        let readiness = Readiness::new();
        for name in readiness_checks {
            readiness.gate(name).shut("not started yet");
        }
        let registry = metrics::registry()?;
        registry.register(Box::new(metrics::gates::Gates::new(readiness.clone())?))?;
        let tasks = Tasks::new();
        let server = Admin::bind(config.admin.bind, config.admin.port).await?;
        let admin = server.address();
        let exported = if config.admin.hide_names {
            metrics::without_object_names(registry.clone())?
        } else {
            registry.clone()
        };
        let probes = admin_port::probes(admin_port::Probes {
            readiness: readiness.clone(),
            registry: exported,
        });
        let deferred = DeferredRouter::default();
        let openapi = admin_port::openapi_route(format!("{:#}\n", manifests::openapi::document()));
        let public = probes.merge(openapi);
        server.serve(public.merge(deferred.routes()), &tasks);
        let fleet_clock = Arc::new(FleetClock::new(Arc::new(SystemClock)));
        Ok(Self {
            clock: Arc::<FleetClock>::clone(&fleet_clock),
            fleet_clock,
            registry,
            readiness,
            routes: deferred,
            admin_address: admin,
            tasks,
        })
    }

    /// Creates the admin port's token, and writes it and the port's address into the data directory, where the
    /// command line reads them. Call this only when no other process uses the data directory.
    pub(super) fn write_token(&self, config: &Config) -> Result<Token, Error> {
        Ok(Token::write(&config.data_dir, self.admin_address)?)
    }

    pub(super) fn admin_url(&self) -> String {
        format!("http://{}", self.admin_address)
    }

    /// Waits until all readiness gates are open. Meanwhile it logs the first shut one, at growing intervals, and again
    /// soon if the shut gates change.
    pub(super) async fn wait_until_ready(&self) {
        let (mut waited, mut warn_after) = (Duration::ZERO, FIRST_WARNING_AFTER);
        let mut last_logged = None;
        loop {
            let shut_gates = self.readiness.failing_checks();
            let Some((gate, why)) = shut_gates.first() else {
                return;
            };
            tokio::time::sleep(POLL_INTERVAL).await;
            waited += POLL_INTERVAL;
            let has_changed = last_logged
                .as_ref()
                .is_some_and(|last_logged| *last_logged != shut_gates);
            if waited >= warn_after || (has_changed && waited >= FIRST_WARNING_AFTER) {
                let more = shut_gates.len() - 1;
                warn!(gate, why, more, "not ready yet");
                if has_changed {
                    warn_after = FIRST_WARNING_AFTER;
                }
                warn_after = doubled(warn_after, 1, MAX_WARNING_INTERVAL);
                waited = Duration::ZERO;
                last_logged = Some(shut_gates);
            }
        }
    }
}
