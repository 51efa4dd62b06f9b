use std::{io, sync::Arc};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, request::Parts};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{SpanData, SpanExporter},
};
use parking_lot::Mutex;
use tracing::{debug, info};

use super::*;
use base::tasks::Tasks;
use config::LogFormat;

const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

fn head() -> Parts {
    let request = Request::post("/hooks/team/github").header("traceparent", PARENT);
    request.body(()).unwrap().into_parts().0
}

/// Collects finished spans.
#[derive(Clone, Debug, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().extend(batch);
        Ok(())
    }
}

/// Runs `work`, and returns what it has logged.
fn logged(log_format: LogFormat, log_filter: &str, work: impl FnOnce()) -> String {
    let config = config::Telemetry {
        log_format,
        log_filter: log_filter.to_owned(),
        ..config::Telemetry::default()
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    let (subscriber, _telemetry) = Telemetry::build(&config, file.reopen().unwrap()).unwrap();
    tracing::subscriber::with_default(subscriber, work);
    io::read_to_string(file).unwrap()
}

#[test]
fn json_lines_are_one_object_each() {
    let text = logged(LogFormat::Json, "info", || {
        info!(ingestor = "github", "accepted\nnot two lines");
        info!("second");
    });
    let objects: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(objects.len(), 2);
    assert_eq!(objects[0]["ingestor"], "github");
}

#[test]
fn a_filter_names_modules_of_the_library() {
    let filter =
        "info,zen_fabric::gateway=debug,zen_fabric::kube=warn,zen_fabric::engine::sources=debug";
    let text = logged(LogFormat::Human, filter, || {
        debug!(target: "zen_fabric_gateway::handler", "refused");
        debug!(target: "zen_fabric_engine::worker", "fetched");
        info!(target: "zen_fabric_ops::kube::call", "called");
        info!(target: "zen_fabric_ops::admin", "listening");
        info!(target: "zen_fabric_resources::status", "patched");
        debug!(target: "zen_fabric_controllers::sources::run", "followed");
    });
    let messages: Vec<_> = text
        .lines()
        .flat_map(|line| line.rsplit(' ').next())
        .collect();
    assert_eq!(messages, ["refused", "listening", "followed"], "{text}");
}

#[test]
fn context_propagates_without_a_collector() {
    logged(LogFormat::Human, "trace", || {
        let span = context::request_span(&head());
        assert!(span.is_disabled());
        assert_eq!(
            context::traceparent_to_store(&span, Some(PARENT)).unwrap(),
            PARENT
        );
        assert_eq!(context::traceparent_to_store(&span, Some("nonsense")), None);
        assert_eq!(context::traceparent_to_store(&span, None), None);
    });
}

#[test]
fn a_request_span_continues_the_senders_trace() {
    let spans = Spans::default();
    let provider = SdkTracerProvider::builder()
        .with_simple_exporter(spans.clone())
        .build();
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("test"))
        .with_filter(Targets::new().with_target(TRACES, LevelFilter::INFO));
    let carried = tracing::subscriber::with_default(Registry::default().with(layer), || {
        let span = context::request_span(&head());
        let _entered = span.enter();
        context::traceparent_to_store(&span, Some(PARENT)).unwrap()
    });
    let spans = spans.0.lock();
    assert_eq!(spans.len(), 1);
    let own = &spans[0].span_context;
    assert_eq!(
        own.trace_id().to_string(),
        "0af7651916cd43dd8448eb211c80319c"
    );
    assert_eq!(spans[0].parent_span_id.to_string(), "b7ad6b7169203331");
    let carried = context::parse_traceparent(&carried).unwrap();
    assert_eq!(carried.trace_id(), own.trace_id());
    assert_eq!(carried.span_id(), own.span_id());
}

#[test]
fn only_a_well_formed_traceparent_is_read() {
    assert!(context::parse_traceparent(PARENT).is_some());
    for wrong in [
        "",
        "00",
        "01-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        "00-0AF7651916CD43DD8448EB211C80319C-b7ad6b7169203331-01",
        "00-00000000000000000000000000000000-b7ad6b7169203331-01",
        "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
        "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-x",
        "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-+1",
        "00-0af7651916cd43dd8448eb211c80319ä-b7ad6b7169203331-01",
    ] {
        assert!(context::parse_traceparent(wrong).is_none(), "{wrong}");
    }
}

#[test]
fn bad_otlp_header_is_not_quoted() {
    let error = parse_headers("a=b, secret token").unwrap_err();
    assert_eq!(
        error.to_string(),
        "a header for the collector is not a list of name=value: entry 2"
    );
    let headers = parse_headers("x-api-key = abc=,b=c").unwrap();
    assert_eq!(headers.get("x-api-key").unwrap(), "abc=");
}

type Calls = Arc<Mutex<Vec<(Parts, Bytes)>>>;

/// Starts a simulated trace collector, which does what OTLP over gRPC needs: HTTP/2, an empty message, a status in
/// the trailers. Returns its address and the calls that it gets.
async fn collector() -> (String, Calls) {
    let calls = Calls::default();
    let keep = Arc::clone(&calls);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    Tasks::new().spawn("collector", async move {
        let (stream, _) = listener.accept().await.unwrap();
        let service = service_fn(move |request: Request<Incoming>| {
            let calls = Arc::clone(&keep);
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.unwrap().to_bytes();
                calls.lock().push((head, body));
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", HeaderValue::from_static("0"));
                let body = Full::new(Bytes::from_static(&[0; 5]))
                    .with_trailers(async { Some(Ok(trailers)) });
                let response = Response::builder().header("content-type", "application/grpc");
                response.body(body)
            }
        });
        http2::Builder::new(TokioExecutor::new())
            .serve_connection(TokioIo::new(stream), service)
            .await
            .unwrap();
    });
    (endpoint, calls)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flush_exports_spans() {
    let (endpoint, calls) = collector().await;
    let traced = config::Telemetry {
        otlp_endpoint: Some(endpoint),
        otlp_headers: Some("x-api-key=hunter2".into()),
        ..config::Telemetry::default()
    };
    let (subscriber, telemetry) = Telemetry::build(&traced, io::sink).unwrap();
    tracing::subscriber::with_default(subscriber, || {
        let span = context::request_span(&head());
        assert!(!span.is_disabled());
    });
    telemetry.flush(FLUSH_TIMEOUT).await;
    let calls = calls.lock();
    let (head, body) = calls.first().unwrap();
    let export = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
    assert_eq!(head.uri.path(), export);
    assert_eq!(head.headers["x-api-key"], "hunter2");
    let parent = context::parse_traceparent(PARENT).unwrap();
    let trace = parent.trace_id().to_bytes();
    assert!(body.windows(trace.len()).any(|window| window == trace));
}

#[test]
fn only_a_filter_that_names_the_audit_trail_ends_it() {
    let has_line = |filter| {
        logged(
            LogFormat::Human,
            filter,
            || tracing::info!(target: AUDIT_TARGET, "access to events"),
        )
        .contains("access to events")
    };
    for filter in [
        "off",
        "warn",
        "zen_fabric::gateway=debug",
        "zen_fabric=error",
        "zen_fabric::ops=off",
    ] {
        assert!(has_line(filter), "{filter}");
    }
    assert!(!has_line("info,zen_fabric::ops::audit=off"));
}
