//! Provides helpers for tests of all subjects: waiting, assertions and metrics, and in its modules an API server,
//! events of a journal, certificates and an HTTP client.

pub(crate) mod api;
pub(crate) mod journal;
pub(crate) mod tls;
pub(crate) mod web;

use std::{path::Path, process::Command, time::Duration};

use http::Method;
use prometheus::Registry;
use zen_fabric::{
    api::ingestor::Auth,
    gateway::verify::{Descriptor, Outgoing},
    journal::Millis,
    ops::metrics,
};

pub(crate) use self::api::{create, install, namespace};

/// Maximum time that a test waits for a condition: enough for a debug build on a busy machine. A passing test
/// doesn't wait that long.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the root of the repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Waits until a future has a result, and fails if that takes longer than [`PATIENCE`].
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(PATIENCE, future).await {
        Ok(value) => value,
        Err(_) => panic!("waited {PATIENCE:?} in vain: {what}"),
    }
}

/// Calls `ask` until it returns a value, and returns the value. Fails after [`PATIENCE`].
pub(crate) async fn found<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let asking = async {
        loop {
            let asked = tokio::time::Instant::now();
            if let Some(answer) = ask().await {
                return answer;
            }
            // A question can be a request or a whole process. Asked without rest, it takes more CPU than what is tested.
            let (least, most) = (Duration::from_millis(10), Duration::from_millis(250));
            tokio::time::sleep((asked.elapsed() * 20).clamp(least, most)).await;
        }
    };
    soon(what, asking).await
}

/// Calls `holds` until it returns true. Fails after [`PATIENCE`].
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    found(what, async || holds().then_some(())).await;
}

/// Awaits `holds` until it returns true. Fails after [`PATIENCE`].
pub(crate) async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    found(what, async || holds().await.then_some(())).await;
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// Asserts that a value matches a pattern, and shows the value if it doesn't.
macro_rules! assert_matches {
    ($value:expr, $pattern:pat $(if $guard:expr)? $(,)?) => {
        match &$value {
            $pattern $(if $guard)? => {}
            other => panic!("{other:?} is not {}", stringify!($pattern)),
        }
    };
}
pub(crate) use assert_matches;

/// Runs a program that must succeed, and returns its output.
#[track_caller]
pub(crate) fn stdout_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}: {out}{err}");
    out.into_owned()
}

/// Returns the sum of a Prometheus metric over all series whose labels contain `label`. An empty label matches all
/// series.
pub(crate) fn counter(registry: &Registry, name: &str, label: &str) -> u64 {
    let text = String::from_utf8(metrics::text(registry).unwrap()).unwrap();
    let samples = text.lines().filter_map(|line| line.rsplit_once(' '));
    let ours = samples.filter(|(series, _)| {
        let (of, labels) = series.split_once('{').unwrap_or((series, ""));
        of == name && labels.contains(label)
    });
    ours.map(|(_, value)| value.parse::<u64>().unwrap()).sum()
}

/// Returns the headers by which the sender of a POST request proves that it has the secret of an entry in `auth`.
pub(crate) fn proof(
    auth: &Auth,
    secret: &str,
    now: Millis,
    url: &str,
    id: &str,
    (content_type, body): (&str, &[u8]),
) -> Vec<(String, String)> {
    let outgoing = Outgoing {
        method: &Method::POST,
        uri: &url.parse().unwrap(),
        body,
        content_type: content_type.as_bytes(),
        id,
        request_id: "78bfb51f-9a0b-41c7-96d7-76ff504772a8",
        event: None,
        now: now.0 / 1_000,
    };
    let scheme = Descriptor::find(auth).unwrap();
    let headers = scheme.sign(auth, secret.as_bytes(), &outgoing).unwrap();
    let headers = headers.iter();
    headers
        .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()))
        .collect()
}

/// Returns whether a file below `folder` has this text. Files may be removed meanwhile.
pub(crate) fn has_text(folder: &Path, text: &str) -> bool {
    let has_it = |path: &Path| {
        let bytes = std::fs::read(path).unwrap_or_default();
        // Most of a segment is zeros, which a comparison skips faster than a search.
        let end = bytes.chunks(4_096).rposition(|it| it != [0; 4_096]);
        let written = &bytes[..end.map_or(0, |it| bytes.len().min((it + 1) * 4_096))];
        let pattern = regex::bytes::Regex::new(&regex::escape(text)).unwrap();
        pattern.is_match(written)
    };
    let mut entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|it| has_text(&it.path(), text) || it.path().is_file() && has_it(&it.path()))
}
