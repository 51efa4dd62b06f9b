//! Answers the HTTP requests to the embedded API from its object store, and serves watches.

mod bells;
pub(super) mod render;
mod stream;

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use http::Response;
use http_body_util::{BodyExt as _, LengthLimitError, Limited, combinators::UnsyncBoxBody};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use self::{bells::Bells, stream::Begin};
use super::{
    discovery,
    faults::{Fault, Faults},
    log::{Log, Opened},
    openapi,
    refusal::Refusal,
    store::{AsOf, At, List, ObjectChange, Request, Ring, Store},
    wire::{OpenApi, ParsedRequest, ResponseForm, WatchRequest},
};
use base::{tasks::Tasks, time::Clock};

pub(super) type Content = UnsyncBoxBody<Bytes, std::io::Error>;

/// Error that breaks the connection instead of giving an answer.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the connection was closed before the answer")]
pub(super) struct Broken;

/// Returns the answer to a body larger than [`MAX_BODY`].
pub(super) fn too_large() -> Response<Content> {
    let message = format!("Request entity too large: limit is {MAX_BODY}");
    render::refusal(&Refusal::plain(413, "RequestEntityTooLarge", message))
}

/// Maximum size of a request's body in bytes, the same as that of `kube-apiserver`.
pub(super) const MAX_BODY: usize = 3 * 1024 * 1024;

/// Maximum number of requests that are processed at once; further ones are answered 429, as by priority and
/// fairness, whose default is 600 for a whole server. This bounds the memory for bodies and for changes that wait
/// to be written.
const MAX_IN_FLIGHT: usize = 1024;

/// Maximum number of open watches; further ones are answered 429. A watch takes some kilobytes and has no buffer.
const MAX_WATCHES: usize = 4096;

/// Source of random bits, from which UIDs and generated names are made.
pub(super) type Entropy = Box<dyn Fn() -> u128 + Send + Sync>;

/// The embedded API server: its object store, the file that makes objects durable, and the channels that wake
/// watches and requests.
pub(super) struct Api {
    store: Mutex<Store>,
    clock: Arc<dyn Clock>,
    entropy: Entropy,
    pub(super) faults: Faults,
    log: Option<Arc<Log>>,
    /// `resourceVersion` up to which all changes are on disk and so may be shown to clients.
    durable: AtomicU64,
    /// Newest `resourceVersion` that is on disk. Requests wait on it until their own write is durable.
    written: watch::Sender<u64>,
    bells: Arc<Bells>,
    in_flight: Semaphore,
    watches: Arc<Semaphore>,
    stop: CancellationToken,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api")
            .field("durable", &self.durable)
            .finish_non_exhaustive()
    }
}

impl Api {
    pub(super) fn new(
        store: Store,
        clock: Arc<dyn Clock>,
        entropy: Entropy,
        log: Option<Arc<Log>>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let revision = store.revision();
        Arc::new(Self {
            store: Mutex::new(store),
            clock,
            entropy,
            faults: Faults::default(),
            log,
            durable: AtomicU64::new(revision),
            written: watch::Sender::new(revision),
            bells: Arc::default(),
            in_flight: Semaphore::new(MAX_IN_FLIGHT),
            watches: Arc::new(Semaphore::new(MAX_WATCHES)),
            stop,
        })
    }

    /// Starts the thread that writes objects to disk, and ends it when `tasks` is stopped.
    pub(super) fn run_log(self: &Arc<Self>, opened: Opened, tasks: &Tasks) -> std::io::Result<()> {
        let Some(log) = self.log.clone() else {
            return Ok(());
        };
        log.start(opened, self)?;
        let (api, stop) = (Arc::clone(self), tasks.token());
        tasks.spawn("embedded-log", async move {
            stop.cancelled().await;
            let closed = tokio::task::spawn_blocking(move || {
                log.close();
                api.fail();
            });
            if closed.await.is_err() {
                tracing::error!("the object log could not be closed");
            }
        });
        Ok(())
    }

    /// Returns why objects can't be written to disk, or `None` while they can.
    pub(super) fn failure(&self) -> Option<String> {
        Some(self.log.as_ref()?.failure()?.to_string())
    }

    /// Returns a token that is cancelled once objects can't be written to disk any more. An API without a disk
    /// never cancels it.
    pub(super) fn broken(&self) -> CancellationToken {
        let token = self.log.as_ref().map(|log| log.broken.clone());
        token.unwrap_or_default()
    }

    /// Returns a client that calls this API within the process, without a socket.
    pub(super) fn client(self: &Arc<Self>) -> kube::Client {
        let api = Arc::clone(self);
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let api = Arc::clone(&api);
            async move {
                let (parts, body) = request.into_parts();
                let body = match Limited::new(body, MAX_BODY).collect().await {
                    Ok(body) => body.to_bytes(),
                    Err(error) if error.is::<LengthLimitError>() => return Ok(too_large()),
                    Err(error) => return Err(error),
                };
                Ok(api.handle(http::Request::from_parts(parts, body)).await?)
            }
        });
        kube::Client::new(service, "default")
    }

    pub(super) async fn handle(
        self: &Arc<Self>,
        request: http::Request<Bytes>,
    ) -> Result<Response<Content>, Broken> {
        let mut answer = self.handle_authenticated(request).await?;
        // By the clock that also dates objects, whatever the transport's shows.
        if let Some(date) = render::date(self.clock.now()) {
            answer.headers_mut().insert(http::header::DATE, date);
        }
        Ok(answer)
    }

    /// Parses and answers an HTTP request, unless a test has planned a fault for it.
    async fn handle_authenticated(
        self: &Arc<Self>,
        request: http::Request<Bytes>,
    ) -> Result<Response<Content>, Broken> {
        let (parts, body) = request.into_parts();
        let ask = match ParsedRequest::read(&parts.method, &parts.uri, &parts.headers, &body) {
            Ok(ask) => ask,
            Err(refusal) => return Ok(render::refusal(&refusal)),
        };
        drop(body);
        let fault = ask.fault_target().and_then(|(verb, resource, name)| {
            let fault = self.faults.take(verb, resource, name)?;
            Some((fault, fault.refusal(resource, name)))
        });
        match fault {
            Some((_, Some(refusal))) => return Ok(render::refusal(&refusal)),
            Some((Fault::Silence, None)) => {
                self.stop.cancelled().await;
                return Err(Broken);
            }
            Some((Fault::Slow(wait), None)) => tokio::time::sleep(wait).await,
            Some(_) | None => {}
        }
        let answer = self.answer(ask).await;
        if let Some((Fault::AnswerLost, _)) = fault {
            return Err(Broken);
        }
        Ok(answer.unwrap_or_else(|refusal| render::refusal(&refusal)))
    }

    async fn answer(self: &Arc<Self>, ask: ParsedRequest) -> Result<Response<Content>, Refusal> {
        match ask {
            ParsedRequest::Store(request, shown) => self.apply_request(*request, shown).await,
            ParsedRequest::Watch(ask, shown) => self.watch(&ask, shown),
            ParsedRequest::Discovery(which) => {
                let value = discovery::document(self.store.lock().registry(), &which)?;
                Ok(render::discovery(&which, &value))
            }
            ParsedRequest::OpenApi(which) => {
                let document = openapi::document(&self.store.lock(), &which)?;
                Ok(if which == OpenApi::TwoInProtobuf {
                    render::open_api(document)
                } else {
                    render::json(200, document)
                })
            }
            ParsedRequest::Version => {
                Ok(render::json(200, discovery::version().to_string().into()))
            }
            ParsedRequest::Health => Ok(match self.failure() {
                None => render::text(200, "ok"),
                Some(why) => render::text(500, &format!("log: {why}")),
            }),
        }
    }

    /// Carries out a request on the object store, and answers once everything that it has seen is on disk.
    async fn apply_request(
        &self,
        request: Request,
        shown: ResponseForm,
    ) -> Result<Response<Content>, Refusal> {
        let _permit = self
            .in_flight
            .try_acquire()
            .map_err(|_full| Refusal::too_many_requests(1))?;
        if self.log.as_ref().is_some_and(|log| log.is_behind()) {
            return Err(Refusal::too_many_requests(1));
        }
        let at = At {
            now: self.clock.now(),
            entropy: (self.entropy)(),
        };
        let target = request.target.clone();
        let (kind, answer, revision) = {
            let mut store = self.store.lock();
            let kind = store.kind(&target)?;
            let answer = store.apply(&at, request);
            let changes = store.take_changes();
            let revision = store.revision();
            self.commit(&changes, revision)?;
            (kind, answer, revision)
        };
        // Wait for reads and refusals, too: they may show a change that a crash
        // could still take back.
        self.wait_durable(revision).await?;
        Ok(render::answer(&kind, &answer?, shown, at.now))
    }

    /// Queues changes of objects to be written to disk. The caller holds the store's lock, so that they arrive in
    /// order.
    fn commit(&self, changes: &[ObjectChange], revision: u64) -> Result<(), Refusal> {
        if let Some(log) = &self.log {
            return log.append(changes).map_err(|why| not_durable(&why));
        }
        self.publish(revision, &bells::rings(changes));
        Ok(())
    }

    /// Shows clients all changes up to the `resourceVersion` `revision`, and wakes the watches and requests that
    /// wait for it.
    pub(super) fn publish(&self, revision: u64, rings: &[Ring]) {
        self.durable.fetch_max(revision, Ordering::AcqRel);
        if rings.is_empty() {
            return;
        }
        self.bells.ring(revision, rings);
        self.written.send_replace(revision);
    }

    /// Waits until all changes up to the `resourceVersion` `revision` are on disk.
    async fn wait_durable(&self, revision: u64) -> Result<(), Refusal> {
        let Some(log) = &self.log else {
            return Ok(());
        };
        let mut written = self.written.subscribe();
        while self.durable.load(Ordering::Acquire) < revision {
            if let Some(why) = log.failure() {
                return Err(not_durable(&why));
            }
            if written.changed().await.is_err() {
                return Err(not_durable("the server is gone"));
            }
        }
        Ok(())
    }

    /// Returns the newest `resourceVersion` and all objects. `held` runs while the store is locked.
    pub(super) fn snapshot<T>(&self, held: impl FnOnce() -> T) -> (u64, Vec<ObjectChange>, T) {
        let store = self.store.lock();
        let kept = held();
        let (revision, objects) = (store.revision(), store.snapshot());
        drop(store);
        (revision, objects, kept)
    }

    /// Wakes requests that wait until their write is on disk, so that they see that writing has failed.
    pub(super) fn fail(&self) {
        self.written.send_modify(|_| {});
    }

    fn watch(
        self: &Arc<Self>,
        ask: &WatchRequest,
        shown: ResponseForm,
    ) -> Result<Response<Content>, Refusal> {
        let permit = Arc::clone(&self.watches)
            .try_acquire_owned()
            .map_err(|_full| Refusal::too_many_requests(1))?;
        let store = self.store.lock();
        let watch = store.watch(&ask.target, &ask.labels, &ask.fields)?;
        let from = ask.version.filter(|version| *version > 0);
        let begin = match from {
            Some(version) if !ask.initial => Begin::After(version),
            version => {
                let list = List {
                    as_of: version.map_or(AsOf::Newest, AsOf::NotOlderThan),
                    labels: ask.labels.clone(),
                    fields: ask.fields.clone(),
                    ..List::default()
                };
                match store.present(&watch, &list) {
                    Ok((present, version)) => Begin::Present(present, version),
                    Err(refusal) => Begin::Refused(refusal),
                }
            }
        };
        drop(store);
        let events = stream::events(Arc::clone(self), watch, begin, ask, shown, permit);
        Ok(render::stream(events))
    }
}

fn not_durable(why: &str) -> Refusal {
    Refusal::internal(&format!("the write can't be made durable: {why}"))
}
