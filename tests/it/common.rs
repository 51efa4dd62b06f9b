//! Provides helpers for tests of all subjects: waiting, assertions and metrics, and in its modules an API server,
//! events of a journal, certificates and an HTTP client.

pub(crate) mod api;
pub(crate) mod impersonation;
pub(crate) mod tls;
pub(crate) mod web;

use std::{path::Path, process::Command};

use ::api::ingestor::Auth;
use base::Millis;
use http::Method;
use ops::metrics;
use prometheus::Registry;
use verify::{Descriptor, Outgoing};

pub(crate) use ::journal::testing::events as journal;
pub(crate) use base::{
    assert_matches,
    testing::checks::{PATIENCE, assert_contains, eventually, found, soon, until},
};

pub(crate) use self::api::{create, install, namespace};

/// Returns the root of the repository.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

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

/// Returns a text of `len` bytes that takes all of those in a journal's quotas, since it doesn't shrink.
pub(crate) fn filler(len: usize) -> String {
    base::testing::seeded::Seeded::new(1).text(len)
}

/// Returns whether a file below `folder` has this text, also inside a compressed body. Files may be removed meanwhile.
pub(crate) fn has_text(folder: &Path, text: &str) -> bool {
    let has_it = |path: &Path| {
        let bytes = std::fs::read(path).unwrap_or_default();
        // Most of a segment is zeros, which a comparison skips faster than a search.
        let end = bytes.chunks(4_096).rposition(|it| it != [0; 4_096]);
        let written = &bytes[..end.map_or(0, |it| bytes.len().min((it + 1) * 4_096))];
        let pattern = regex::bytes::Regex::new(&regex::escape(text)).unwrap();
        let bodies = ::journal::wal::compressed_bodies_in(written);
        pattern.is_match(written) || bodies.iter().any(|it| pattern.is_match(it))
    };
    let mut entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|it| has_text(&it.path(), text) || it.path().is_file() && has_it(&it.path()))
}
