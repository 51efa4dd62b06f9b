//! Tests the crate `informer`, which watches Kubernetes objects, as another project's controller uses it.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use base::time::SystemClock;
use feed::{Feed, FeedSettings, FeedState, Initial, Progress, Scope};
use informer::{Informer, SharedWatches};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Client, client::Body};
use resources::objects::{ObjectReader, ObjectSelector};
use serde_json::{Value, json};

use crate::common::{self, api::Cluster};

async fn create(cluster: &Cluster, name: &str) {
    let object = json!({ "metadata": { "name": name } });
    common::create::<ConfigMap>(&cluster.client, "team-a", object).await;
}

fn informer(client: &Client, stored: Progress) -> Informer {
    let which = ObjectSelector {
        version: "v1".into(),
        resource: "configmaps".into(),
        namespace: Some("team-a".into()),
        ..ObjectSelector::default()
    };
    let following = FeedSettings {
        initial: Initial::Emit,
        scope: Scope::Namespace,
        deletions: false,
    };
    let objects = ObjectReader::own(client.clone(), which);
    Informer::new(Feed::new(following, stored), objects)
}

async fn names(informer: &mut Informer) -> Vec<String> {
    let objects = informer.batch(&SystemClock).await;
    let name = |object: &feed::Object| {
        let body: Value = serde_json::from_slice(&object.body).unwrap();
        body["metadata"]["name"].as_str().unwrap().to_owned()
    };
    objects.iter().map(name).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_repeat_until_handled() {
    let cluster = Cluster::new().await;
    create(&cluster, "first").await;
    let mut one = informer(&cluster.client, Progress::default());
    assert_eq!(names(&mut one).await, ["first"]);
    one.again(&SystemClock, "the handler failed".to_owned());
    assert_eq!(names(&mut one).await, ["first"]);
    one.done(&SystemClock);
    create(&cluster, "second").await;
    assert_eq!(names(&mut one).await, ["second"]);
    assert_eq!(one.feed.state(), FeedState::Follows);
    one.done(&SystemClock);
    let stored = one.feed.progress().clone();
    drop(one);
    create(&cluster, "third").await;
    assert_eq!(
        names(&mut informer(&cluster.client, stored)).await,
        ["third"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_informers_share_a_watch() {
    let cluster = Cluster::new().await;
    create(&cluster, "first").await;
    let watches = Arc::new(AtomicUsize::new(0));
    let (count, client) = (Arc::clone(&watches), cluster.client.clone());
    let counting = tower::service_fn(move |request: http::Request<Body>| {
        let is_watch = request.uri().to_string().contains("watch=true");
        count.fetch_add(usize::from(is_watch), Ordering::SeqCst);
        let client = client.clone();
        async move { client.send(request).await }
    });
    let client = Client::new(counting, "team-a");
    let shared = SharedWatches::default();
    let mut all: Vec<_> = (0..5)
        .map(|_| informer(&client, Progress::default()).sharing(shared.clone()))
        .collect();
    for one in &mut all {
        assert_eq!(names(one).await, ["first"]);
        one.done(&SystemClock);
    }
    for name in ["second", "third"] {
        create(&cluster, name).await;
        for one in &mut all {
            assert_eq!(names(one).await, [name]);
            one.done(&SystemClock);
        }
    }
    assert_eq!(watches.load(Ordering::SeqCst), 1);
    // Whoever opened the watch may go.
    all.remove(0);
    create(&cluster, "fourth").await;
    assert_eq!(names(&mut all[0]).await, ["fourth"]);
    // One that reads too late for the shared watch goes on by itself.
    for number in 0..40 {
        let text = "x".repeat(50_000);
        let object =
            json!({ "metadata": { "name": format!("large-{number}") }, "data": { "a": text } });
        common::create::<ConfigMap>(&cluster.client, "team-a", object).await;
    }
    for one in &mut all[..2] {
        let mut read = Vec::new();
        while !read.iter().any(|name| name == "large-39") {
            one.done(&SystemClock);
            read.extend(names(one).await);
        }
        read.retain(|name| name.starts_with("large"));
        assert_eq!(read.len(), 40);
    }
}
