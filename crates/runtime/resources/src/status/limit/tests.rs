use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use futures::{FutureExt as _, future::join_all};
use http::{Request, Response};
use kube::{Client, client::Body};
use serde_json::json;

use super::*;
use crate::status::{Target, replace};
use api::{Destination, Ingestor, Owner, RemediationRule};
use ops::kube::call::TIME_LIMIT;

/// Takes turns in a namespace until the next one would have to wait.
fn take_all<K: Resource<DynamicType = ()>>(limit: &WriteLimit, namespace: &str) -> Vec<WriteTurn> {
    std::iter::from_fn(|| limit.turn::<K>(namespace).now_or_never()).collect()
}

#[test]
fn no_namespace_and_no_kind_takes_all_places() {
    let limit = WriteLimit::default();
    let destinations = ["a", "b", "c", "d"].map(|it| take_all::<Destination>(&limit, it));
    assert_eq!(destinations.each_ref().map(Vec::len), [4, 4, 4, 0]);
    let ingestors = take_all::<Ingestor>(&limit, "a");
    assert_eq!(ingestors.len(), 4);
    assert!(take_all::<RemediationRule>(&limit, "a").is_empty());
    drop(ingestors);
    assert_eq!(take_all::<RemediationRule>(&limit, "a").len(), 4);
}

#[test]
fn lines_of_idle_namespaces_are_forgotten() {
    let limit = WriteLimit::default();
    for number in 0..1_000 {
        drop(take_all::<Destination>(&limit, &number.to_string()));
    }
    assert!(limit.lines.lock().unwrap().len() < 10);
}

#[tokio::test(start_paused = true)]
async fn a_late_namespace_does_not_wait_for_the_backlog_of_others() {
    let (limit, served) = (WriteLimit::default(), Mutex::new(Vec::new()));
    let write = async |namespace| {
        let _turn = limit.turn::<Destination>(namespace).await;
        served.lock().unwrap().push(namespace);
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    let floods = ["a", "b", "c", "d"].into_iter().flat_map(|it| [it; 100]);
    join_all(floods.chain(["late"]).map(write)).await;
    let served = served.into_inner().unwrap();
    let before_it = served.iter().position(|it| *it == "late").unwrap();
    // Two rounds of the four namespaces, which have 400 writes.
    assert!(before_it <= 2 * 4 * MAX_OPEN_IN_NAMESPACE, "{before_it}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_gets_few_writes_at_once_and_none_times_out() {
    let counts = Arc::new((AtomicUsize::new(0), AtomicUsize::new(0)));
    let counted = Arc::clone(&counts);
    let server = tower::service_fn(move |_: Request<Body>| {
        let counted = Arc::clone(&counted);
        async move {
            let (open, most_open) = &*counted;
            most_open.fetch_max(open.fetch_add(1, SeqCst) + 1, SeqCst);
            tokio::time::sleep(TIME_LIMIT / 2).await;
            open.fetch_sub(1, SeqCst);
            let object = json!({ "metadata": {}, "spec": {} }).to_string();
            Response::builder().body(Body::from(object.into_bytes()))
        }
    });
    let (client, limit) = (Client::new(server, "default"), WriteLimit::default());
    let owner = Owner {
        holder: "core-0#1".into(),
        pod_uid: "p".into(),
        epoch: 1,
    };
    let write = async |number: usize| {
        let target = Target {
            namespace: format!("team-{}", number % 20),
            name: number.to_string(),
            uid: "u".into(),
            resource_version: "1".into(),
        };
        let _turn = limit.turn::<Destination>(&target.namespace).await;
        replace::<Destination, _>(&client, &target, &owner, (None, &json!({}))).await
    };
    for written in join_all((0..200).map(write)).await {
        written.unwrap();
    }
    assert_eq!(counts.1.load(SeqCst), MAX_OPEN_OF_KIND);
}
