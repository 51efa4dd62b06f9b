//! Writes the `EventSource` and the `Sensor`s of Argo Events, with placeholders for a peer's addresses.
//!
//! A route takes one request at a time, and a trigger that delivers at least once waits for each response. So only
//! more routes, each with its own trigger, let Argo Events keep a slow service busy.

use std::ops::Range;

use serde_json::{Value, json};

use super::path_of;

fn name_of(route: usize) -> String {
    format!("route-{route}")
}

/// It has no API token, so it registers no hook.
pub(super) fn source(routes: usize) -> Value {
    let event = |route| {
        let settings = json!({
            "repositories": [{ "owner": "load", "names": ["shop"] }],
            "webhookSecret": { "name": "github", "key": "token" },
            "webhook": { "endpoint": path_of(route), "port": "$PORT", "method": "POST" },
        });
        (name_of(route), settings)
    };
    let events: Value = (0..routes).map(event).collect();
    json!({ "metadata": { "name": "github", "namespace": "shop" }, "spec": { "github": events } })
}

pub(super) fn sensor(routes: Range<usize>) -> Value {
    let names = || routes.clone().map(name_of);
    let dependency = |name| json!({ "name": name, "eventSourceName": "github", "eventName": name });
    json!({
        "metadata": { "name": name_of(routes.start), "namespace": "shop" },
        "spec": {
            "dependencies": names().map(dependency).collect::<Value>(),
            "triggers": names().map(|name| trigger(&name)).collect::<Value>(),
        },
    })
}

fn trigger(name: &str) -> Value {
    let body = json!({ "dependencyName": name, "dataKey": "body", "useRawData": true });
    let id = json!({ "dependencyName": name, "dataKey": "body.X-GitHub-Delivery" });
    json!({
        "template": {
            "name": name,
            "conditions": name,
            "http": {
                "url": "$RECEIVER",
                "method": "POST",
                "payload": [{ "src": body, "dest": "body" }],
                "dynamicHeaders": [{ "src": id, "dest": "X-GitHub-Delivery" }],
            },
        },
        // By default an event is acknowledged before it is sent, any status is a success, and nothing is retried.
        "atLeastOnce": true,
        "policy": { "status": { "allow": [202] } },
        // The route's other events wait for a retry, so it comes soon.
        "retryStrategy": { "steps": 10, "duration": "100ms" },
    })
}
