//! Counts the requests that lookups make to an API server.

use futures::future::join_all;
use http::{Request, Response};
use kube::{client::Body, core::PartialObjectMetaExt as _, runtime::watcher::Event};
use serde_json::json;

use super::*;
use base::{Millis, testing::clock::ManualClock};

struct Bench {
    cache: ObjectCache,
    client: Client,
    clock: ManualClock,
    /// The last part of each request's path.
    requests: Arc<Mutex<Vec<String>>>,
    /// `None`: the API server doesn't respond.
    status: Arc<Mutex<Option<u16>>>,
}

impl Bench {
    /// Every object exists, but `forbidden` may not be read.
    fn new() -> Self {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let log = Arc::clone(&requests);
        let status = Arc::new(Mutex::new(Some(200)));
        let next_status = Arc::clone(&status);
        let service = tower::service_fn(move |request: Request<Body>| {
            let name = request.uri().path().rsplit('/').next().unwrap().to_owned();
            let code = if name == "forbidden" {
                Some(403)
            } else {
                *next_status.lock()
            };
            let body = json!({ "metadata": { "name": name }, "spec": {} }).to_string();
            log.lock().push(name);
            async move {
                let Some(code) = code else {
                    return std::future::pending().await;
                };
                Response::builder()
                    .status(code)
                    .body(Body::from(body.into_bytes()))
            }
        });
        Self {
            cache: ObjectCache::default(),
            client: Client::new(service, "default"),
            clock: ManualClock::at(Millis(0)),
            requests,
            status,
        }
    }

    fn reader(&self) -> ObjectReader<'_> {
        ObjectReader::of_cache(&self.cache, &self.client, &self.clock, "shop")
    }

    async fn look_up(&self, destination: &str, secret: &str) -> UsedObjects {
        let mut reader = self.reader();
        reader.destination(destination).await.unwrap();
        reader.secret(secret).await.ok();
        reader.namespace().await.unwrap();
        reader.used
    }

    /// Returns the requests since the last call, and lets time pass.
    fn requests_before(&self, wait: Duration) -> String {
        self.cache.sweep();
        self.clock.advance(wait);
        std::mem::take(&mut *self.requests.lock()).join(" ")
    }
}

const HOUR: Duration = Duration::from_hours(1);

#[tokio::test]
async fn all_queues_share_one_read_until_a_watch_reports_a_change() {
    let bench = Bench::new();
    bench.cache.watched_scopes.lock().insert(None);
    let queues = join_all((0..100).map(|_| bench.look_up("billing", "key"))).await;
    assert_eq!(bench.requests_before(HOUR), "billing key shop");
    bench.look_up("billing", "key").await;
    assert_eq!(bench.requests_before(HOUR), "");
    assert!(!queues.iter().any(UsedObjects::have_changed));

    bench.cache.note_secret_change("shop", Some("other"));
    bench.cache.note_secret_change("shop2", None);
    assert!(!queues[0].have_changed());
    bench.cache.note_secret_change("shop", None);
    assert!(queues.iter().all(UsedObjects::have_changed));
    assert!(!bench.look_up("billing", "key").await.have_changed());
    // The new Secret may be that of a new namespace, whose watch lags.
    assert_eq!(bench.requests_before(HOUR), "key shop");

    let watched = bench.cache.secrets_to_watch();
    assert_eq!(watched.borrow().len(), 1);
    drop(queues);
    bench.cache.sweep();
    assert!(watched.borrow().is_empty());
}

#[tokio::test]
async fn what_no_watch_covers_is_read_again_after_a_while() {
    let bench = Bench::new();
    let _queue = bench.look_up("billing", "forbidden").await;
    assert_eq!(
        bench.requests_before(Duration::from_secs(1)),
        "billing forbidden shop"
    );
    bench.look_up("billing", "forbidden").await;
    assert_eq!(bench.requests_before(RELOAD_EVERY), "");
    bench.look_up("billing", "forbidden").await;
    assert_eq!(bench.requests_before(HOUR), "billing forbidden shop");
    assert!(bench.cache.secrets_to_watch().borrow().is_empty());
}

#[tokio::test]
async fn secret_that_stays_forbidden_is_read_twice_a_minute() {
    let bench = Bench::new();
    let _queue = bench.look_up("billing", "forbidden").await;
    bench.requests_before(HOUR);
    let mut reads = 0;
    for _ in 0..12 {
        bench.look_up("billing", "forbidden").await;
        reads += bench
            .requests_before(Duration::from_secs(5))
            .matches("forbidden")
            .count();
    }
    assert_eq!(reads, 2);
}

#[tokio::test(start_paused = true)]
async fn an_adopted_queue_gets_the_last_service_while_the_api_server_fails() {
    let bench = Bench::new();
    let mut local_queue = bench.reader();
    local_queue.service("ci".to_owned()).await.unwrap();
    local_queue.namespace().await.unwrap();
    assert_eq!(bench.requests_before(HOUR), "ci shop");

    for status in [Some(500), None] {
        *bench.status.lock() = status;
        let mut adopted_queue = bench.reader();
        adopted_queue.service("ci".to_owned()).await.unwrap();
        adopted_queue.namespace().await.unwrap();
        assert!(bench.requests_before(HOUR).starts_with("ci"));
    }

    *bench.status.lock() = Some(500);
    let mut of_new_namespace = bench.reader();
    of_new_namespace.not_before = Some(bench.clock.instant());
    of_new_namespace.service("ci".to_owned()).await.unwrap_err();
    bench.clock.advance(HOUR);

    *bench.status.lock() = Some(403);
    bench.reader().service("ci".to_owned()).await.unwrap_err();
}

#[tokio::test]
async fn a_watch_vouches_for_a_service_until_it_fails_or_reports_the_deletion() {
    let bench = Bench::new();
    let read = async || {
        let mut reader = bench.reader();
        reader.service("ci".to_owned()).await.unwrap();
        reader.service_watch.unwrap()
    };
    let before_list = read().await;
    bench.cache.note_service_event(None, Event::InitDone);
    let watched = read().await;
    assert!(watched.is_current.holds() && !before_list.is_current.holds());
    assert_eq!(bench.requests_before(HOUR), "ci ci");
    read().await;
    assert_eq!(bench.requests_before(HOUR), "");

    let metadata = ObjectMeta {
        namespace: Some("shop".to_owned()),
        name: Some("ci".to_owned()),
        ..ObjectMeta::default()
    };
    let deleted = Event::Delete(metadata.into_response_partial::<Service>());
    bench.cache.note_service_event(None, deleted);
    assert!(watched.is_deleted.holds() && !watched.is_current.holds());
    let created_again = read().await;
    assert!(created_again.is_current.holds() && !created_again.is_deleted.holds());

    bench.cache.service_scopes.lock().clear();
    assert!(!created_again.is_current.holds());
}
