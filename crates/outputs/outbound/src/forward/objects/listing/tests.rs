//! Opens many queues at once, and checks what they get and how many requests that takes.

use futures::future::join_all;
use http::{Request, Response, Uri};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::*;
use crate::forward::objects::{ObjectCache, UsedObjects, is_absent};
use base::{Millis, testing::clock::ManualClock, time::Clock as _};

const RESPONSE_TIME: Duration = Duration::from_millis(100);

/// The first queues begin their own requests, since they aren't many yet.
const EARLY_GETS: usize = LIST_FROM - 1;

/// An API server whose Destinations in `shop` are named by the numbers below `count`.
#[derive(Default)]
struct Server {
    count: usize,
    generation: i64,
    refuses_lists: bool,
    /// Added to the response time of a page.
    page_delay: Duration,
    pages: usize,
    gets: usize,
}

impl Server {
    fn destination(&self, number: usize) -> Value {
        json!({
            "metadata": { "namespace": "shop", "name": number.to_string(), "generation": self.generation },
            "spec": {},
        })
    }

    fn answer(&mut self, uri: &Uri) -> (u16, Value) {
        let Some(query) = uri.query() else {
            self.gets += 1;
            let number: usize = uri.path().rsplit('/').next().unwrap().parse().unwrap();
            if number < self.count {
                return (200, self.destination(number));
            }
            let absent = json!({
                "kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound", "message": "not found",
                "details": { "kind": "destinations" },
            });
            return (404, absent);
        };
        assert!(!query.contains("resourceVersion"), "{query}");
        self.pages += 1;
        if self.refuses_lists {
            return (403, json!({}));
        }
        let token = query.split_once("continue=");
        let start: usize = token.map_or(0, |(_, it)| it.parse().unwrap());
        let end = self.count.min(start + PAGE_SIZE);
        let mut items = vec![json!({ "spec": "unreadable" })];
        items.extend((start..end).map(|number| self.destination(number)));
        let next = (end < self.count).then(|| end.to_string());
        (
            200,
            json!({ "metadata": { "continue": next }, "items": items }),
        )
    }
}

struct Queue {
    /// `None`: its Destination doesn't exist.
    generation: Option<i64>,
    used: UsedObjects,
}

struct Bench {
    cache: ObjectCache,
    client: Client,
    clock: ManualClock,
    server: Arc<Mutex<Server>>,
}

impl Bench {
    fn with_destinations(count: usize) -> Self {
        let server = Arc::new(Mutex::new(Server {
            count,
            ..Server::default()
        }));
        let answering = Arc::clone(&server);
        let service = tower::service_fn(move |request: Request<Body>| {
            let (status, body) = answering.lock().answer(request.uri());
            let page_delay = request.uri().query().map(|_| answering.lock().page_delay);
            async move {
                tokio::time::sleep(RESPONSE_TIME + page_delay.unwrap_or_default()).await;
                let body = Body::from(body.to_string().into_bytes());
                Response::builder().status(status).body(body)
            }
        });
        let cache = ObjectCache::default();
        cache.watched_scopes.lock().insert(None);
        Self {
            cache,
            client: Client::new(service, "default"),
            clock: ManualClock::at(Millis(0)),
            server,
        }
    }

    fn reader(&self) -> ObjectReader<'_> {
        ObjectReader::of_cache(&self.cache, &self.client, &self.clock, "shop")
    }

    async fn open_queue(&self, number: usize) -> Queue {
        let mut reader = self.reader();
        reader.not_before = Some(self.clock.instant());
        let read = reader.destination(&number.to_string()).await;
        assert!(read.as_ref().err().is_none_or(is_absent));
        Queue {
            generation: read.ok().and_then(|it| it.metadata.generation),
            used: reader.used,
        }
    }

    async fn open_queues(&self, count: usize) -> Vec<Queue> {
        join_all((0..count).map(|number| self.open_queue(number))).await
    }

    fn pages_and_gets(&self) -> (usize, usize) {
        let server = self.server.lock();
        (server.pages, server.gets)
    }
}

fn all_have(queues: &[Queue], generation: Option<i64>) -> bool {
    queues.iter().all(|it| it.generation == generation)
}

#[tokio::test(start_paused = true)]
async fn a_thousand_queues_open_with_one_list_and_idle_without_requests() {
    let bench = Bench::with_destinations(1_000);
    let queues = bench.open_queues(1_000).await;
    assert!(all_have(&queues, Some(0)));
    assert_eq!(bench.pages_and_gets(), (4, EARLY_GETS));

    bench.clock.advance(Duration::from_hours(1));
    bench.cache.sweep();
    for number in 0..queues.len() {
        bench
            .reader()
            .destination(&number.to_string())
            .await
            .unwrap();
    }
    assert_eq!(bench.pages_and_gets(), (4, EARLY_GETS));
}

#[tokio::test(start_paused = true)]
async fn queues_wait_for_a_slow_list_while_its_pages_come() {
    let bench = Bench::with_destinations(2_000);
    bench.server.lock().page_delay = call::TIME_LIMIT / 2;
    assert!(all_have(&bench.open_queues(2_000).await, Some(0)));
    assert_eq!(bench.pages_and_gets(), (8, EARLY_GETS));
}

#[tokio::test(start_paused = true)]
async fn queues_give_up_a_list_that_hangs() {
    let bench = Bench::with_destinations(100);
    bench.server.lock().page_delay = Duration::from_hours(1);
    let opening = tokio::time::timeout(call::TIME_LIMIT * 2, bench.open_queues(100));
    assert!(all_have(&opening.await.unwrap(), Some(0)));
    assert_eq!(bench.pages_and_gets(), (1, 100));
}

#[tokio::test(start_paused = true)]
async fn a_few_queues_cause_no_list() {
    let bench = Bench::with_destinations(1_000);
    assert!(all_have(&bench.open_queues(3).await, Some(0)));
    assert_eq!(bench.pages_and_gets(), (0, 3));
}

#[tokio::test(start_paused = true)]
async fn a_list_that_fails_or_lacks_destinations_is_not_repeated() {
    let refusing = Bench::with_destinations(100);
    refusing.server.lock().refuses_lists = true;
    assert!(all_have(&refusing.open_queues(100).await, Some(0)));
    assert_eq!(refusing.pages_and_gets(), (1, 100));

    let empty = Bench::with_destinations(0);
    assert!(all_have(&empty.open_queues(100).await, None));
    assert_eq!(empty.pages_and_gets(), (1, 100));
}

#[tokio::test(start_paused = true)]
async fn changes_during_a_list_are_read_with_a_second_list() {
    let bench = Bench::with_destinations(100);
    let change = async {
        tokio::time::sleep(GATHER_FOR + RESPONSE_TIME / 4).await;
        bench.server.lock().generation = 1;
        bench.cache.destinations.note_change("shop", None);
    };
    let (queues, ()) = tokio::join!(bench.open_queues(100), change);
    for queue in &queues {
        assert!(queue.generation == Some(1) || queue.used.have_changed());
    }
    assert_eq!(bench.pages_and_gets(), (2, EARLY_GETS + 1));
}

#[tokio::test(start_paused = true)]
async fn a_recreated_namespace_inherits_no_destination() {
    let during_the_list = GATHER_FOR + RESPONSE_TIME / 4;
    for recreated_after in [during_the_list, Duration::from_mins(1)] {
        let bench = Bench::with_destinations(100);
        // The watch lags, and reports none of this.
        let recreate = async {
            tokio::time::sleep(recreated_after).await;
            bench.clock.advance(recreated_after);
            bench.server.lock().count = 50;
            bench.server.lock().generation = 1;
            bench.open_queues(100).await
        };
        let (_old_queues, new_queues) = tokio::join!(bench.open_queues(100), recreate);
        assert_eq!(bench.pages_and_gets().0, 1);
        assert!(all_have(&new_queues[..50], Some(1)));
        assert!(all_have(&new_queues[50..], None));
    }
}
