//! Tests that each event is one trace, from the webhook request over the journal to the write of its Observation.

use std::sync::{Arc, Mutex};

use api::{Observation, annotations::TRACEPARENT};
use opentelemetry::{
    Value,
    trace::{SpanKind, Status, TracerProvider as _},
};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{SdkTracerProvider, SpanData, SpanExporter},
};
use ops::telemetry::TRACES;
use tracing::{Dispatch, subscriber::DefaultGuard};
use tracing_subscriber::{
    Layer as _, Registry,
    filter::{LevelFilter, Targets},
    layer::SubscriberExt as _,
};

use super::world::{GITHUB, World, loopback};
use crate::common::{api::ApiExt as _, until};

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const SENDER: &str = "b7ad6b7169203331";

/// Collects the finished OpenTelemetry spans of a test.
#[derive(Clone, Debug, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().unwrap().extend(batch);
        Ok(())
    }
}

impl Spans {
    /// Returns the finished span of this name in the trace that the sender has started. Fails if there are several.
    fn find(&self, name: &str) -> Option<SpanData> {
        let spans = self.0.lock().unwrap();
        let mut found = spans
            .iter()
            .filter(|span| span.name == name && span.span_context.trace_id().to_string() == TRACE);
        let first = found.next().cloned();
        assert!(found.next().is_none(), "{name} twice");
        first
    }
}

fn attribute(span: &SpanData, key: &str) -> Option<Value> {
    let mut attributes = span.attributes.iter();
    let found = attributes.find(|attribute| attribute.key.as_str() == key)?;
    Some(found.value.clone())
}

/// Collects the OpenTelemetry spans of this thread until it is dropped.
struct SpanCollector {
    spans: Spans,
    _subscriber: DefaultGuard,
    _second: Dispatch,
}

impl SpanCollector {
    fn new() -> Self {
        let spans = Spans::default();
        let provider = SdkTracerProvider::builder()
            .with_simple_exporter(spans.clone())
            .build();
        let layer = tracing_opentelemetry::layer()
            .with_tracer(provider.tracer("test"))
            .with_filter(Targets::new().with_target(TRACES, LevelFilter::INFO));
        // `tracing` remembers whether anybody wants a span. With one subscriber in the process it asks only the thread
        // that meets the span first, which may be another test's; with two it asks all.
        let second = Dispatch::new(Registry::default());
        Self {
            spans,
            _subscriber: tracing::subscriber::set_default(Registry::default().with(layer)),
            _second: second,
        }
    }
}

// On one thread, so that the test's subscriber is that of all tasks.
#[tokio::test]
async fn event_is_one_trace() {
    let collector = SpanCollector::new();
    let spans = &collector.spans;
    let (world, _) = World::with_github(loopback()).await;
    world.engine().await;

    let traceparent = format!("00-{TRACE}-{SENDER}-01");
    let headers = [("X-GitHub-Delivery", "one"), ("traceparent", &traceparent)];
    let answer = world.post_signed(GITHUB, &headers, b"{}").await;
    assert_eq!(answer.status, 202);
    until("the write is told", || spans.find("write").is_some()).await;

    let [request, append, decide, write] =
        ["request", "append", "decide", "write"].map(|name| spans.find(name).unwrap());
    assert_eq!(request.parent_span_id.to_string(), SENDER);
    for span in [&append, &decide, &write] {
        let parent = request.span_context.span_id();
        assert_eq!(span.parent_span_id, parent, "{}", span.name);
    }
    assert_eq!(request.span_kind, SpanKind::Server);
    // The append is in the request, which ends with its answer.
    assert!(request.start_time <= append.start_time);
    assert!(append.end_time <= request.end_time);
    // The engine may have the record before the append hears that it is durable.
    assert!(append.start_time <= decide.start_time);
    assert!(decide.end_time <= write.start_time);
    let status = attribute(&request, "http.response.status_code");
    assert_eq!(status, Some(Value::I64(202)));
    let event_id = attribute(&request, "zen.event.id");
    assert_eq!(event_id, Some("github/one".into()));

    let made = world.api::<Observation>().items().await;
    let annotations = made[0].metadata.annotations.as_ref().unwrap();
    let own = request.span_context.span_id();
    assert_eq!(annotations[TRACEPARENT], format!("00-{TRACE}-{own}-01"));
}

#[tokio::test]
async fn a_refused_requests_span_says_why() {
    let collector = SpanCollector::new();
    let spans = &collector.spans;
    let (world, _) = World::with_github(loopback()).await;
    let traceparent = format!("00-{TRACE}-{SENDER}-01");
    let headers = [
        ("X-Hub-Signature-256", "sha256=00"),
        ("traceparent", &traceparent),
    ];
    let answer = world.post(GITHUB, &headers, b"{}").await;
    answer.is_problem(401);
    until("the request is told", || spans.find("request").is_some()).await;
    let request = spans.find("request").unwrap();
    let status = attribute(&request, "http.response.status_code");
    assert_eq!(status, Some(Value::I64(401)));
    let error_type = attribute(&request, "error.type");
    assert_eq!(error_type, Some("unauthorized".into()));
    assert_eq!(request.status, Status::Unset, "the sender's error");
    assert!(spans.find("append").is_none());
}
