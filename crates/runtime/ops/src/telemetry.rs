//! Writes logs to standard error and, if an endpoint is configured, sends traces by OTLP.
//!
//! Spans for traces have the target [`TRACES`], which the log's filter turns off. So without an endpoint, a span costs
//! only a load and a branch. With one, finished spans go through a bounded queue to a thread of their own. If the
//! collector is slow or away, spans are dropped, and the data path never waits. A collector behind `https` is trusted
//! by the platform's roots (on Linux also those of `SSL_CERT_FILE`).

pub mod context;

use std::time::Duration;

use opentelemetry::{KeyValue, trace::TracerProvider as _};
use opentelemetry_otlp::{
    WithExportConfig as _, WithTonicConfig as _,
    tonic_types::{metadata::MetadataMap, transport::ClientTlsConfig},
};
use opentelemetry_sdk::{
    Resource,
    trace::{Sampler, SdkTracerProvider},
};
use secrecy::ExposeSecret as _;
use tracing::{Subscriber, warn};
use tracing_subscriber::{
    EnvFilter, Layer, Registry,
    filter::{LevelFilter, ParseError, Targets},
    fmt::MakeWriter,
    layer::SubscriberExt as _,
    registry::LookupSpan,
};

use super::escaped::Escaped;

/// Name of the tracing target of spans that are made for traces only, not for logs.
pub const TRACES: &str = "zen_fabric_traces";

/// Log target of the Kubernetes client, off unless a log filter names it. It has an error for each failed connection,
/// ten a second while a server is away. The caller logs the same failure, with its cause.
const NOISY_TARGET: &str = "kube_client::client::builder";

/// Log target of the audit's lines, which users know as `zen_fabric::ops::audit`. Only a filter that names it turns
/// them off.
pub const AUDIT_TARGET: &str = "zen_fabric_ops::audit";

/// Turns off the logs of the clients of Kafka and NATS, unless a log filter names them. They have errors for each
/// failed connection, and might quote a login. The Destination's status has the same failures.
const BROKER_CLIENTS_OFF: &str = "krafka=off,async_nats=off";

/// Maps the module names that users write in log filters to the crates that contain these modules. If no other
/// entry fits, the last one replaces the beginning of the name: `zen_fabric::journal` becomes `zen_fabric_journal`.
const MODULE_TO_CRATE: [(&str, &str); 5] = [
    ("zen_fabric::cli", "zen_fabric_operate"),
    ("zen_fabric::coordination::edge", "zen_fabric_fleet"),
    ("zen_fabric::journal::remote", "zen_fabric_remote"),
    ("zen_fabric::kube", "zen_fabric_ops::kube"),
    ("zen_fabric::", "zen_fabric_"),
];

/// Crates whose log lines a filter also selects if it names the module or crate that offers their work.
const CRATE_TO_HELPER: [(&str, &str); 5] = [
    ("zen_fabric_engine", "zen_fabric_controllers"),
    ("zen_fabric_gateway::send", "zen_fabric_outbound"),
    ("zen_fabric_gateway=", "zen_fabric_outbound="),
    ("zen_fabric_ops::kube", "zen_fabric_resources"),
    ("zen_fabric_ops=", "zen_fabric_resources="),
];

/// The receiver of the process's spans and log events, which writes or sends them.
type BoxedSubscriber = Box<dyn Subscriber + Send + Sync>;

/// Time limit for sending one batch of spans to the trace collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for sending the last spans to the trace collector when the process ends: one batch.
const FLUSH_TIMEOUT: Duration = EXPORT_TIMEOUT;

/// Error while logs or traces were started.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read the log filter")]
    Filter(#[source] ParseError),
    #[error("build the OTLP exporter for {endpoint}")]
    Exporter {
        endpoint: String,
        #[source]
        source: opentelemetry_otlp::ExporterBuildError,
    },
    /// The trace collector's header with this number isn't `name=value`. Its value may be secret, and isn't shown.
    #[error("a header for the collector is not a list of name=value: entry {0}")]
    Header(usize),
    /// Another subscriber is installed already.
    #[error("install the subscriber")]
    Installed(#[source] tracing::subscriber::SetGlobalDefaultError),
}

/// The exporter of traces. Call [`Telemetry::flush`] when the process ends.
#[derive(Debug)]
#[must_use = "the last spans are lost unless it is flushed"]
pub struct Telemetry {
    tracer_provider: Option<SdkTracerProvider>,
}

impl Telemetry {
    /// Installs the tracing subscriber of this process, which writes logs and sends traces. Needs a running tokio
    /// runtime if `otlp_endpoint` is set.
    ///
    /// # Errors
    /// The log filter, a header or the exporter of traces is invalid, or another subscriber is installed already.
    /// Nothing is installed then.
    pub fn install(config: &config::Telemetry) -> Result<Self, Error> {
        let (subscriber, telemetry) = Self::build(config, || Escaped(std::io::stderr()))?;
        tracing::subscriber::set_global_default(subscriber).map_err(Error::Installed)?;
        Ok(telemetry)
    }

    /// Builds the tracing subscriber, which writes logs to `writer` and exports traces if a collector is configured.
    fn build<W>(config: &config::Telemetry, writer: W) -> Result<(BoxedSubscriber, Self), Error>
    where
        W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
    {
        // Users' log filters name modules, such as `zen_fabric::journal`, but log targets are named after crates. So
        // the filter is applied three times: as written, with crate names, and with the names of their helper crates.
        let rename = |filter: String, (from, to): &(&str, &str)| filter.replace(from, to);
        let by_module = &config.log_filter;
        let by_crate = MODULE_TO_CRATE.iter().fold(by_module.clone(), rename);
        let by_helper = CRATE_TO_HELPER.iter().fold(by_crate.clone(), rename);
        let filter = EnvFilter::builder()
            .parse(format!(
                "{AUDIT_TARGET}=info,{NOISY_TARGET}=off,{BROKER_CLIENTS_OFF},{by_module},{by_crate},{by_helper},{TRACES}=off"
            ))
            .map_err(Error::Filter)?;
        let provider = tracer_provider(config)?;
        let subscriber: BoxedSubscriber = match &provider {
            // Without traces the filter is global, so disabled spans are never created. A per-layer filter would only
            // hide them from its layer.
            None => {
                let logs = log_layer(config.log_format, writer);
                Box::new(Registry::default().with(filter).with(logs))
            }
            Some(provider) => {
                let traces = tracing_opentelemetry::layer()
                    .with_tracer(provider.tracer("zen-fabric"))
                    .with_location(false)
                    .with_threads(false)
                    .with_filter(Targets::new().with_target(TRACES, LevelFilter::INFO));
                let logs = log_layer(config.log_format, writer).with_filter(filter);
                Box::new(Registry::default().with(logs).with(traces))
            }
        };
        Ok((
            subscriber,
            Self {
                tracer_provider: provider,
            },
        ))
    }

    /// Sends the spans that are still queued, for at most five seconds, or for `time_left` if that is shorter.
    pub async fn flush(self, time_left: Duration) {
        let Some(provider) = self.tracer_provider else {
            return;
        };
        // This blocks until the exporter's thread is done, which needs this runtime to send.
        let timeout = time_left.min(FLUSH_TIMEOUT);
        let flushing = tokio::task::spawn_blocking(move || provider.shutdown_with_timeout(timeout));
        if let Ok(Err(error)) = flushing.await {
            warn!(%error, "the last spans did not reach the collector");
        }
    }
}

fn log_layer<S, W>(format: config::LogFormat, writer: W) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'s> LookupSpan<'s>,
    W: for<'w> MakeWriter<'w> + Send + Sync + 'static,
{
    let lines = tracing_subscriber::fmt::layer().with_writer(writer);
    match format {
        config::LogFormat::Json => lines.json().flatten_event(true).boxed(),
        config::LogFormat::Human => lines.with_ansi(false).boxed(),
    }
}

/// Builds the provider that samples traces and exports them by OTLP. Returns `None` if no collector is configured.
fn tracer_provider(config: &config::Telemetry) -> Result<Option<SdkTracerProvider>, Error> {
    let Some(endpoint) = &config.otlp_endpoint else {
        return Ok(None);
    };
    let headers = match &config.otlp_headers {
        Some(text) => parse_headers(text.expose_secret())?,
        None => MetadataMap::new(),
    };
    let mut exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_tonic()
        .with_endpoint(endpoint)
        .with_timeout(EXPORT_TIMEOUT)
        .with_metadata(headers);
    if is_https(endpoint) {
        let roots = ClientTlsConfig::new().with_native_roots();
        exporter = exporter.with_tls_config(roots);
    }
    let exporter = exporter.build().map_err(|source| Error::Exporter {
        endpoint: endpoint.clone(),
        source,
    })?;
    let resource = Resource::builder()
        .with_service_name("zen-fabric")
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .build();
    let by_ratio = Sampler::TraceIdRatioBased(config.otlp_sample_ratio);
    let provider = SdkTracerProvider::builder()
        .with_batch_exporter(exporter)
        .with_sampler(Sampler::ParentBased(Box::new(by_ratio)))
        .with_resource(resource)
        .build();
    Ok(Some(provider))
}

fn is_https(endpoint: &str) -> bool {
    let uri = endpoint.parse::<http::Uri>().ok();
    uri.is_some_and(|uri| uri.scheme() == Some(&http::uri::Scheme::HTTPS))
}

/// Reads the headers for the trace collector from `name=value,name=value`.
fn parse_headers(text: &str) -> Result<MetadataMap, Error> {
    let mut headers = http::HeaderMap::new();
    for (index, entry) in text.split(',').enumerate() {
        let header = entry.trim().split_once('=').and_then(|(name, value)| {
            let name = http::HeaderName::from_bytes(name.trim().as_bytes()).ok()?;
            let mut value = http::HeaderValue::from_str(value.trim()).ok()?;
            value.set_sensitive(true);
            Some((name, value))
        });
        let (name, value) = header.ok_or(Error::Header(index + 1))?;
        headers.append(name, value);
    }
    Ok(MetadataMap::from_headers(headers))
}

#[cfg(test)]
mod tests;
