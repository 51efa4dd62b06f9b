//! Makes the gateway unready if the API server refuses for too long to show it Ingestors.
//!
//! An API server that is away shows nothing to any gateway, and all go on with what they know. One that
//! refuses this gateway goes on without it: the gateway learns neither of new Ingestors nor of secrets
//! that were rotated out. It then says so to senders of paths that it doesn't know, and after a while it
//! isn't ready any more, so that others are asked, which see more.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use kube::{Api, Client, api::ListParams, runtime::watcher};
use tokio::sync::watch;
use tracing::info;

use super::options::Options;
use crate::control::watch::REFUSAL_GRACE;
use api::Ingestor;
use base::tasks::Tasks;
use ops::{
    kube::trouble::{code, explained},
    ready::Gate,
};

/// Name of the `/readyz` condition that fails if the API server refuses to show Ingestors to the gateway.
pub(super) const GATE: &str = "access";

/// Interval at which a refused gateway tries to list Ingestors again. Its watch is silent while no Ingestor changes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// State of the watch of Ingestors: whether it has ever worked, and whether the API server refuses it now.
#[derive(Debug, Default)]
pub(super) struct WatchHealth {
    forbidden_reason: watch::Sender<Option<String>>,
    has_listed: AtomicBool,
}

impl WatchHealth {
    /// Records that the gateway's watch of Ingestors works, because the API server has answered it.
    pub(super) fn record_success(&self) {
        self.has_listed.store(true, Ordering::Relaxed);
        self.forbidden_reason
            .send_if_modified(|refusal| refusal.take().is_some());
    }

    /// Records a failed watch of Ingestors if an administrator must fix the cause, as with status 401 or 403.
    pub(super) fn record_failure(&self, error: &watcher::Error) {
        let http_status = code(error);
        // `explained` returns advice for such errors, and `None` for transient ones.
        let Some(advice) = explained("Ingestors", http_status) else {
            return;
        };
        self.forbidden_reason.send_if_modified(|reason| {
            let is_new = reason.is_none();
            *reason = Some(advice);
            is_new
        });
    }

    /// Returns whether the API server refuses the watch of Ingestors, so that this gateway may not know all of them.
    pub(super) fn is_refused(&self) -> bool {
        self.forbidden_reason.borrow().is_some()
    }

    /// Starts a task, stopped with `tasks`, that keeps the gateway unready while it can't watch Ingestors.
    pub(super) fn spawn_readiness_check(
        self: &Arc<Self>,
        client: Client,
        options: &Options,
        gate: Gate,
        tasks: &Tasks,
    ) {
        // A gateway that watches only some namespaces may lack the right to list Ingestors in the whole cluster.
        let api: Api<Ingestor> = match options.namespaces.first() {
            Some(namespace) => Api::namespaced(client, namespace),
            None => Api::all(client),
        };
        let (health, stop) = (Arc::clone(self), tasks.token());
        tasks.spawn("gateway-access", async move {
            stop.run_until_cancelled(health.run(api, gate)).await;
        });
    }

    /// Keeps a `/readyz` check up to date (`open`: ready, `shut`: unready). The check fails once the watch of Ingestors
    /// has been forbidden for the grace period, or at once if the gateway has never listed them.
    async fn run(&self, api: Api<Ingestor>, readiness: Gate) {
        let mut reason = self.forbidden_reason.subscribe();
        loop {
            readiness.open();
            if reason.wait_for(Option::is_some).await.is_err() {
                return;
            }
            let grace = if self.has_listed.load(Ordering::Relaxed) {
                REFUSAL_GRACE
            } else {
                Duration::ZERO
            };
            let becoming_unready = async {
                tokio::time::sleep(grace).await;
                if let Some(why) = self.forbidden_reason.borrow().clone() {
                    readiness.shut(why);
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = becoming_unready => {}
                _ = reason.wait_for(Option::is_none) => {}
                () = self.poll_until_allowed(&api) => {}
            }
            info!("the API server shows Ingestors to this gateway");
        }
    }

    /// Lists Ingestors until the API server allows it, and then clears the recorded refusal.
    async fn poll_until_allowed(&self, api: &Api<Ingestor>) {
        let first_item = ListParams::default().limit(1);
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if api.list_metadata(&first_item).await.is_ok() {
                self.forbidden_reason.send_replace(None);
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use http::{Request, Response};
    use kube::{client::Body, core::Status};

    use super::*;
    use ops::ready::Readiness;

    fn unauthorized() -> Status {
        Status::failure("Unauthorized", "Unauthorized").with_code(401)
    }

    /// Creates a Kubernetes client for a fake API server, which answers 401 while `refuses` is set, and with an
    /// empty list otherwise.
    fn server(refuses: &Arc<AtomicBool>) -> Client {
        let refuses = Arc::clone(refuses);
        let service = tower::service_fn(move |_: Request<Body>| {
            let (code, body) = if refuses.load(Ordering::SeqCst) {
                (401, serde_json::to_vec(&unauthorized()).unwrap())
            } else {
                (200, br#"{"metadata":{},"items":[]}"#.to_vec())
            };
            let response = Response::builder().status(code).body(Body::from(body));
            std::future::ready(Ok::<_, std::io::Error>(response.unwrap()))
        });
        Client::new(service, "default")
    }

    #[tokio::test(start_paused = true)]
    async fn long_refusal_makes_gateway_unready() {
        let refuses = Arc::new(AtomicBool::new(true));
        let (readiness, tasks) = (Readiness::new(), Tasks::new());
        let health = Arc::new(WatchHealth::default());
        let gate = readiness.gate(GATE);
        health.spawn_readiness_check(server(&refuses), &Options::loopback(), gate, &tasks);
        let after = async |seconds| {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            readiness.failing_checks().pop().map(|(_, why)| why)
        };
        assert_eq!(after(1).await, None);
        health.record_success();

        health.record_failure(&watcher::Error::WatchError(Box::new(unauthorized())));
        assert!(health.is_refused());
        assert_eq!(after(REFUSAL_GRACE.as_secs() - 1).await, None);
        let why = after(2).await.unwrap();
        assert!(
            why.contains("doesn't accept this process's credentials"),
            "{why}"
        );

        refuses.store(false, Ordering::SeqCst);
        assert_eq!(after(3).await, None);
        assert!(!health.is_refused());
        tasks.stop(Duration::from_secs(1)).await.unwrap();
    }
}
