//! Tests that an API server handles many requests at the same time correctly.

use std::collections::BTreeSet;

use futures::future::join_all;
use serde_json::json;

use crate::bench::{Bench, name_of, names, small_widget, text, version};

/// If many clients create an object of the same name at once, one succeeds, and the others get AlreadyExists.
pub(crate) async fn one_name_is_created_once(t: &Bench) {
    let body = small_widget("a");
    let path = t.widgets();
    let answers = join_all((0..16).map(|_| t.post(&path, &body))).await;
    let (made, others): (Vec<_>, Vec<_>) = answers.into_iter().partition(|a| a.code == 201);
    assert_eq!(made.len(), 1);
    for other in others {
        other.refused(409, "AlreadyExists");
    }
}

/// No increment is lost if many clients read a number, add one and write it with the resource version, and try
/// again on a conflict.
pub(crate) async fn no_update_is_lost(t: &Bench) {
    t.make("a", 0).await;
    let path = t.widget("a");
    let add = async || {
        loop {
            let mut object = t.get(&path).await.ok();
            let size = object["spec"]["size"].as_u64().unwrap();
            object["spec"]["size"] = (size + 1).into();
            let answer = t.put(&path, &object).await;
            if answer.code == 200 {
                return;
            }
            answer.refused(409, "Conflict");
        }
    };
    join_all((0..8).map(|_| add())).await;
    let after = t.get(&path).await.ok();
    assert_eq!(after["spec"]["size"], 8);
    assert_eq!(after["metadata"]["generation"], 9);
}

/// Parallel patches without a resource version all succeed: the API server itself retries on a conflict.
pub(crate) async fn patches_of_different_fields_all_hold(t: &Bench) {
    t.make("a", 1).await;
    let path = t.widget("a");
    let patches: Vec<_> = (0..4)
        .map(|n| json!({ "spec": { "tags": { format!("k{n}"): "v" } } }))
        .collect();
    let answers = join_all(patches.iter().map(|patch| t.merge(&path, patch))).await;
    for answer in answers {
        answer.ok();
    }
    let after = t.get(&path).await.ok();
    assert_eq!(after["spec"]["tags"].as_object().unwrap().len(), 4);
}

/// Every watch shows every change once, in the order of the resource versions.
pub(crate) async fn watchers_see_one_order(t: &Bench) {
    let start = version(&t.get(&t.widgets()).await.ok());
    let query = format!("&resourceVersion={start}");
    let mut watches = [
        t.watch(&t.widgets(), &query).await,
        t.watch(&t.widgets(), &query).await,
    ];
    let path = t.widgets();
    let bodies: Vec<_> = (0..20).map(|n| small_widget(&format!("w{n}"))).collect();
    let answers = join_all(bodies.iter().map(|body| t.post(&path, body))).await;
    let mut made: Vec<(u64, String)> = answers
        .into_iter()
        .map(|answer| {
            let object = answer.created();
            (version(&object), name_of(&object))
        })
        .collect();
    made.sort();
    let versions: BTreeSet<u64> = made.iter().map(|(version, _)| *version).collect();
    assert_eq!(versions.len(), made.len(), "no version is given twice");
    for watch in &mut watches {
        let mut seen = Vec::new();
        for _ in 0..made.len() {
            let event = watch.next().await;
            assert_eq!(event["type"], "ADDED");
            let object = &event["object"];
            seen.push((version(object), name_of(object)));
        }
        assert_eq!(seen, made);
    }
}

/// A list and a watch from the list's resource version together show every object exactly once, even while objects
/// are created.
pub(crate) async fn list_and_watch_leave_no_gap(t: &Bench) {
    let path = t.widgets();
    let bodies: Vec<_> = (0..20).map(|n| small_widget(&format!("w{n}"))).collect();
    let writes = join_all(bodies.iter().map(|body| t.post(&path, body)));
    let follow = async {
        let list = t.get(&path).await.ok();
        let mut seen: BTreeSet<String> = names(&list).into_iter().collect();
        let mut watch = t
            .watch(&path, &format!("&resourceVersion={}", version(&list)))
            .await;
        while seen.len() < bodies.len() {
            let event = watch.next().await;
            assert!(
                seen.insert(text(&event["object"]["metadata"]["name"])),
                "listed or shown before: {event}"
            );
        }
    };
    let (answers, ()) = futures::join!(writes, follow);
    for answer in answers {
        answer.created();
    }
}
