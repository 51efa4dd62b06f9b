//! Serves a gateway with a journal of its own, which counts the stored events and leaves the rest to a `Wal`. It has
//! each method of `Journal` whose types 0.6.0 exports.

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use testbed::recorder::Recorder;
use zen_fabric::{
    api::{Destination, Ingestor, SpecDigest},
    config,
    embedded::Server,
    gateway::{Gateway, Options, Surroundings},
    journal::{
        AppendError, Appended, DeadLetter, Epoch, Event, EventOutcome, Holder, IngestorUid,
        Journal, KeyHash, LetterId, LetterSummary, LogId, Millis, RecordId, Share, SpecText, Stats,
        Subscription, SubscriptionError, Tally,
        batch::{Batch, BatchCounts, BatchError},
        changes::{ChangeSet, Cursor},
        forward::ForwardQueues,
        wal::{self, Wal},
    },
    ops::{ready::Readiness, tasks::Tasks, time::SystemClock},
};

use crate::common::{create, install, until, web::Sender};

type Appending<'a> = BoxFuture<'a, Result<Appended, AppendError>>;

#[derive(Debug)]
struct CountingJournal {
    inner: Arc<dyn Journal>,
    appends: AtomicUsize,
}

impl CountingJournal {
    fn count_append(&self) -> Arc<dyn Journal> {
        self.appends.fetch_add(1, Relaxed);
        Arc::clone(&self.inner)
    }
}

macro_rules! delegate {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $result:ty;)*) => {
        $(fn $name(&self $(, $argument: $type)*) -> $result {
            self.inner.$name($($argument),*)
        })*
    };
}

impl Journal for CountingJournal {
    fn append(&self, event: Event) -> Appending<'_> {
        self.count_append();
        self.inner.append(event)
    }

    fn append_with(
        self: Arc<Self>,
        event: Event,
        headers: &[(&str, Cow<'_, str>)],
    ) -> Appending<'static> {
        self.count_append().append_with(event, headers)
    }

    fn append_group(self: Arc<Self>, copies: &[Event], event: &Event) -> Appending<'static> {
        self.count_append().append_group(copies, event)
    }

    fn append_filtered_group(
        self: Arc<Self>,
        copies: &[Event],
        event: &Event,
    ) -> Appending<'static> {
        self.count_append().append_filtered_group(copies, event)
    }

    delegate! {
        fn log(&self) -> LogId;
        fn put_spec(&self, ingestor: &IngestorUid, text: Arc<str>) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;
        fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>>;
        fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;
        fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>>;
        fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;
        fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;
        fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;
        fn tally(&self, ingestor: &IngestorUid) -> Tally;
        fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>);
        fn share(&self, ingestor: &IngestorUid) -> Share;
        fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;
        fn highest_epoch(&self) -> Epoch;
        fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;
        fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;
        fn unsettled(&self, record: RecordId) -> Vec<LetterId>;
        fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
        fn stats(&self) -> Stats;
        fn close(&self) -> BoxFuture<'_, ()>;
    }
}

const SECRET: &str = "shared with the sender";

async fn create_webhook(client: &kube::Client, service_url: &str) {
    install(client, &["shop"]).await;
    let secret = json!({ "metadata": { "name": "hook" }, "stringData": { "current": SECRET } });
    create::<Secret>(client, "shop", secret).await;
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": "billing" },
        "spec": { "http": { "url": format!("{service_url}/") } },
    });
    create::<Destination>(client, "shop", destination).await;
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "metadata": { "name": "github" },
        "spec": {
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "hook" } } }] } },
            "output": { "destinations": [{ "name": "billing" }] },
        },
    });
    create::<Ingestor>(client, "shop", ingestor).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_forwards_an_event_through_the_programs_journal() {
    let (tasks, clock) = (Tasks::new(), Arc::new(SystemClock));
    let api = Server::in_memory(clock.clone(), &tasks);
    let service = Recorder::start(None, |_| ()).unwrap();
    create_webhook(&api.client(), &service.url).await;

    let dir = tempfile::tempdir().unwrap();
    let journal = Arc::new(CountingJournal {
        inner: Wal::open(dir.path(), wal::Options::default(), clock.clone()).unwrap(),
        appends: AtomicUsize::new(0),
    });
    let options = Options {
        fetch: Options::from_config(&config::Gateway::default()).fetch,
        receivers: vec!["127.0.0.1/32".parse().unwrap()],
        ..Options::loopback()
    };
    let readiness = Readiness::new();
    let surroundings = Surroundings {
        client: api.client(),
        journal: journal.clone(),
        clock,
        registry: &prometheus::Registry::new(),
        readiness: &readiness,
        tasks: &tasks,
    };
    let gateway = Gateway::start(options, surroundings).await.unwrap();
    until("the gateway is ready", || {
        readiness.failing_checks().is_empty()
    })
    .await;

    let url = format!("{}/hooks/shop/github", gateway.url());
    let body = r#"{"ref":"refs/heads/main"}"#;
    let sender = Sender::new();
    let response = sender.push(&url, SECRET, "first", body).await.unwrap();
    assert_eq!(response.status, 202, "{}", response.text());
    assert_eq!(journal.appends.load(Relaxed), 1);

    until("the service has the event", || {
        !service.accepted().is_empty()
    })
    .await;
    let forwarded = service.accepted().remove(0);
    assert_eq!(forwarded.body(), body);
    assert_eq!(forwarded.headers()["x-github-event"], "push");
    let queues = journal.forward_queues().unwrap();
    until("no event waits", || {
        let mut ids = queues.tallies().into_iter().map(|(id, _)| id);
        ids.all(|id| queues.oldest_after(&id, None).is_none())
    })
    .await;

    tasks.stop(Duration::from_mins(1)).await.unwrap();
    journal.close().await;
}
