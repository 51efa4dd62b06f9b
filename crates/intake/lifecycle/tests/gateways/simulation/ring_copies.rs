//! Carries the calls that ask for a second copy, and notes in the ledger which volumes get one.

use std::{
    collections::VecDeque,
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::{Request, Response};
use http_body_util::{BodyStream, StreamBody};
use parking_lot::Mutex;
use tokio::time::sleep;
use tonic::{Status, body::Body};
use tower::ServiceExt as _;

use super::{ledger::Ledger, network::RingServer, traffic::number_in};

const LATENCY: Duration = Duration::from_millis(1);

/// Bytes a second. The largest body takes twice the time after which a caller leaves a small one.
const BANDWIDTH: u64 = 8 << 20;

/// The times that the parts of one call take in addition. Probes aren't delayed, so the peer stays a candidate.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delay {
    pub(super) first_piece: Duration,
    pub(super) later_pieces: Duration,
    pub(super) response: Duration,
    /// True if the caller loses its connection at once, while the call is still on its way.
    pub(super) breaks: bool,
}

#[derive(Debug)]
pub(super) struct Copies {
    ledger: Arc<Mutex<Ledger>>,
    /// Those of the next calls.
    pub(super) delays: Mutex<VecDeque<Delay>>,
    pub(super) calls: AtomicUsize,
}

impl Copies {
    pub(super) fn new(ledger: Arc<Mutex<Ledger>>) -> Self {
        Self {
            ledger,
            delays: Mutex::default(),
            calls: AtomicUsize::default(),
        }
    }

    pub(super) async fn carry(
        self: Arc<Self>,
        request: Request<Body>,
        server: RingServer,
    ) -> Result<Response<Body>, Infallible> {
        self.calls.fetch_add(1, Relaxed);
        let delay = self.delays.lock().pop_front().unwrap_or_default();
        let carrying = self.carry_with(delay, request, server);
        if !delay.breaks {
            return carrying.await;
        }
        tokio::spawn(carrying);
        Ok(Status::unavailable("connection reset").into_http())
    }

    async fn carry_with(
        self: Arc<Self>,
        delay: Delay,
        request: Request<Body>,
        server: RingServer,
    ) -> Result<Response<Body>, Infallible> {
        let (head, body) = request.into_parts();
        let frames: Vec<_> = BodyStream::new(body).try_collect().await.unwrap();
        let pieces = frames.iter().filter_map(|it| it.data_ref());
        let number = number_in(&Vec::from_iter(pieces.take(2).flatten().copied()));
        let is_new = {
            let sent = &mut self.ledger.lock().0[number];
            sent.copy_calls += 1;
            sent.keepers.insert(server.index)
        };
        let arriving = stream::iter(frames)
            .enumerate()
            .then(move |(index, frame)| async move {
                let bytes = frame.data_ref().map_or(0, |it| it.len() as u64);
                let late = delay.later_pieces * u32::from(index == 1);
                sleep(late + Duration::from_millis(1_000 * bytes / BANDWIDTH)).await;
                Ok::<_, Infallible>(frame)
            });
        let request = Request::from_parts(head, Body::new(StreamBody::new(arriving)));
        sleep(LATENCY + delay.first_piece).await;
        let response = server.process.run(server.routes.oneshot(request)).await;
        // The volume decides, and not what the gateway says.
        if is_new && !server.volume.local_payloads().contains(&number) {
            self.ledger.lock().0[number].keepers.remove(&server.index);
        }
        sleep(delay.response).await;
        response
    }
}
