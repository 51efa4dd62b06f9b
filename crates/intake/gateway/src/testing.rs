//! Starts a gateway without sockets, for a simulation. Requests enter it with their body read.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::{
    Error, Handle, PreparedGateway, Surroundings, body::Payload, metrics::Metrics,
    request::PendingRequest,
};
use base::disk::Disk;
use endpoint::routes::State;
use region::ring::{Ring, RingHost};

#[derive(Debug)]
pub struct SocketlessGateway {
    pub handle: Handle,
    requests: TaskTracker,
    listener_ended: watch::Sender<bool>,
}

impl SocketlessGateway {
    /// `history_disk` takes the place of the local history's folder.
    pub fn start(
        prepared: PreparedGateway,
        address: SocketAddr,
        history_disk: Arc<dyn Disk>,
        process: &Surroundings<'_>,
    ) -> Result<Self, Error> {
        let history = prepared.history.clone().map(|options| history::Options {
            disk: Some(history_disk),
            ..options
        });
        let shared = prepared.into_shared(process, Metrics::register(process.registry)?, None);
        let listener_ended = watch::Sender::new(false);
        let url = format!("http://{address}");
        Ok(Self {
            handle: Handle::start(
                &shared,
                (address, url),
                listener_ended.subscribe(),
                history,
                process,
            )?,
            requests: TaskTracker::new(),
            listener_ended,
        })
    }

    pub fn join_ring(
        &self,
        registry: &Registry,
        start: impl FnOnce(Arc<dyn RingHost>) -> prometheus::Result<Arc<Ring>>,
    ) -> prometheus::Result<Arc<Ring>> {
        crate::ring::join_by(&self.handle, registry, start)
    }

    pub fn serves(&self, path: &str) -> bool {
        let routes = self.handle.shared.intake.routes.load();
        routes
            .find(path)
            .is_ok_and(|route| matches!(route.state, State::Open { .. }))
    }

    /// The error has the reason of a refusal.
    pub async fn accept(
        &self,
        request: http::Request<Bytes>,
        request_id: &str,
    ) -> Result<(), String> {
        let shared = &self.handle.shared;
        let _open = self.requests.token();
        if shared.draining.is_cancelled() {
            return Err("draining".to_owned());
        }
        let (head, body) = request.into_parts();
        let route = shared.intake.routes.load().find(head.uri.path()).cloned();
        let route = route.map_err(|kind| kind.label().to_owned())?;
        let payload = Payload {
            length: body.len(),
            bytes: body,
            memory: None,
        };
        let mut pending = PendingRequest {
            metrics: &shared.metrics,
            span: tracing::Span::none(),
            id: request_id,
            arrived_at: shared.clock.instant(),
            is_counted: false,
        };
        let client = [127, 0, 0, 1].into();
        let accepting = shared
            .intake
            .accept(&head, &route, payload, client, &mut pending);
        accepting
            .await
            .map(drop)
            .map_err(|problem| problem.explained().1.to_owned())
    }

    /// Drains as [`Handle::drain`] does with a listener, which ends after its last request.
    pub async fn drain(&self, deadline: Duration) {
        let listening = async {
            self.requests.close();
            self.requests.wait().await;
            self.listener_ended.send_replace(true);
        };
        tokio::join!(self.handle.drain(deadline), listening);
    }
}
