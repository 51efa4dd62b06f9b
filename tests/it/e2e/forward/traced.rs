//! Tests the span `deliver` as a collector decodes it, against the requests that a service has got.

use base::text::hex;
use http::{HeaderMap, Uri};
use opentelemetry_proto::tonic::{
    common::v1::any_value::Value,
    trace::v1::{Span, span::SpanKind, status::StatusCode},
};
use serde_json::json;

use super::{Service, Shop};
use crate::{
    common,
    e2e::traces::{Received, traced_dev},
};

const TRACE_ID: &str = "0af7651916cd43dd8448eb211c80319c";

/// Starts `dev` with a collector, and forwards to `service` one event whose `traceparent` has these flags.
async fn forward_traced(service: &Service, trace_flags: &str) -> (Shop, Received) {
    let (dir, dev, received) = traced_dev().await;
    common::namespace(&dev.client().await, "shop").await;
    let shop = Shop { dir, dev };
    let url = format!("{}?key=confidential", service.url);
    shop.destination("billing", json!({ "url": url })).await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let traceparent = format!("00-{TRACE_ID}-b7ad6b7169203331-{trace_flags}");
    shop.post("", &[("traceparent", &traceparent)], r#"["confidential"]"#)
        .await;
    (shop, received)
}

fn attribute(span: &Span, key: &str) -> Option<Value> {
    let pair = span.attributes.iter().find(|pair| pair.key == key)?;
    pair.value.clone()?.value
}

/// Returns the span that the `traceparent` of a request names.
fn span_of<'a>(spans: &'a [Span], request: &HeaderMap) -> &'a Span {
    let traceparent = |span: &Span| format!("00-{}-{}-01", hex(&span.trace_id), hex(&span.span_id));
    let is_named = |span: &&Span| request["traceparent"] == traceparent(span);
    spans.iter().find(is_named).unwrap()
}

#[tokio::test]
async fn each_attempt_is_a_child_of_the_request() {
    let service = Service::start(Some(""));
    let (mut shop, received) = forward_traced(&service, "01").await;
    service.first_refused().await;
    service.mend();
    let (accepted, _) = service.until_it_has(1).await.remove(0);
    shop.until_entry("billing", |entry| entry.sent == 1).await;
    shop.dev.stop().await;

    let mut spans = received.lock().unwrap().clone();
    spans.retain(|span| hex(&span.trace_id) == TRACE_ID);
    let parent = spans.iter().find(|span| span.name == "request").unwrap();
    let refused = service.refused();
    let deliveries = spans.iter().filter(|span| span.name == "deliver");
    assert_eq!(deliveries.count(), refused.len() + 1);

    let text = |text: &str| Value::StringValue(text.to_owned());
    let port = service.url.parse::<Uri>().unwrap().port_u16().unwrap();
    let failures = refused.iter().map(|it| (it, 500, Some("ReceiverFails")));
    let attempts = failures.chain([(&accepted, 204, None)]);
    for (number, (request, status, error)) in (1..).zip(attempts) {
        let span = span_of(&spans, request);
        assert_eq!((&*span.name, span.kind()), ("deliver", SpanKind::Client));
        assert_eq!(span.parent_span_id, parent.span_id);
        let webhook_id = request["webhook-id"].to_str().unwrap();
        for (key, expected) in [
            ("zen.destination", text("shop/billing")),
            ("zen.webhook.id", text(webhook_id)),
            ("zen.attempt", Value::IntValue(number)),
            ("server.address", text("127.0.0.1")),
            ("server.port", Value::IntValue(port.into())),
            ("http.response.status_code", Value::IntValue(status)),
        ] {
            assert_eq!(attribute(span, key), Some(expected), "{key}");
        }
        assert_eq!(attribute(span, "error.type"), error.map(text));
        let code = span.status.clone().unwrap_or_default().code();
        assert_eq!(code == StatusCode::Error, error.is_some());
        // The path, the query and the body of the request, and the service's answer.
        for hidden in ["/in", "confidential", "out of"] {
            assert!(!format!("{span:?}").contains(hidden), "{span:?}");
        }
    }
}

#[tokio::test]
async fn attempts_of_an_unsampled_trace_keep_the_stored_traceparent() {
    let service = Service::start(Some(""));
    let (mut shop, received) = forward_traced(&service, "00").await;
    let refused = service.first_refused().await;
    service.mend();
    let (accepted, _) = service.until_it_has(1).await.remove(0);
    shop.dev.stop().await;

    let traceparent = accepted["traceparent"].to_str().unwrap();
    assert_eq!(refused["traceparent"], traceparent);
    assert!(traceparent.contains(TRACE_ID) && traceparent.ends_with("-00"));
    let spans = received.lock().unwrap();
    assert!(spans.iter().all(|span| span.name != "deliver"));
}
