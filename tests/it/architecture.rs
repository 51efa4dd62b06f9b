//! Checks rules for the source code, such as which files must be pure (without I/O, clocks and randomness) and how
//! long a file may be.
//!
//! Pure code has no async, no clock, no randomness, no sockets, no kube client, no file system, so
//! that tests and the cluster simulation can drive it with time and identity of their own.

use std::{collections::BTreeMap, path::PathBuf};

use sha2::{Digest as _, Sha256};
use zen_fabric::gateway::sign::hex;

use crate::repository::{files, read};

/// Source files that must be pure: without I/O, clocks and randomness. A trailing `/` stands for all files below.
const PURE: &[&str] = &[
    "crates/api/",
    "crates/base/src/event.rs",
    "crates/base/src/ids.rs",
    "crates/cel/",
    "crates/config/src/bounds.rs",
    "crates/config/src/origins.rs",
    "crates/config/src/relations.rs",
    "crates/config/src/value.rs",
    "crates/controllers/src/conditions.rs",
    "crates/controllers/src/destinations/status.rs",
    "crates/controllers/src/gateway_ring.rs",
    "crates/controllers/src/ingestors/index.rs",
    "crates/controllers/src/rights.rs",
    "crates/controllers/src/sources/cursor.rs",
    "crates/coordination/",
    "crates/decide/",
    "crates/delivery/",
    "crates/embedded/src/builtin.rs",
    "crates/embedded/src/definition.rs",
    "crates/embedded/src/definition/",
    "crates/embedded/src/discovery.rs",
    "crates/embedded/src/jsonpath.rs",
    "crates/embedded/src/kind.rs",
    "crates/embedded/src/meta.rs",
    "crates/embedded/src/names.rs",
    "crates/embedded/src/openapi.rs",
    "crates/embedded/src/patch.rs",
    "crates/embedded/src/protobuf.rs",
    "crates/embedded/src/refusal.rs",
    "crates/embedded/src/refusal/",
    "crates/embedded/src/registry.rs",
    "crates/embedded/src/schema.rs",
    "crates/embedded/src/schema/",
    "crates/embedded/src/selector.rs",
    "crates/embedded/src/store.rs",
    "crates/embedded/src/store/",
    "crates/embedded/src/table.rs",
    "crates/embedded/src/value.rs",
    "crates/embedded/src/view.rs",
    "crates/embedded/src/wire.rs",
    "crates/embedded/src/wire/",
    "crates/endpoint/",
    "crates/engine/src/load/rates.rs",
    "crates/engine/src/owned.rs",
    "crates/engine/src/owned/",
    "crates/engine/src/queue.rs",
    "crates/engine/src/report/schedule.rs",
    "crates/engine/src/retention/due.rs",
    "crates/engine/src/status.rs",
    "crates/engine/src/status/forward.rs",
    "crates/engine/src/status/history.rs",
    "crates/engine/src/status/refused.rs",
    "crates/engine/src/status/registration.rs",
    "crates/engine/src/status/silence.rs",
    "crates/engine/src/status/source.rs",
    "crates/engine/src/status/truncated.rs",
    "crates/engine/src/status/waiting.rs",
    "crates/engine/src/redelivery.rs",
    "crates/engine/src/verdict.rs",
    "crates/engine/src/writer/object.rs",
    "crates/feed/",
    "crates/fetch/src/address.rs",
    "crates/fetch/src/target.rs",
    "crates/fleet/src/snapshot.rs",
    "crates/gateway/src/answer.rs",
    "crates/gateway/src/catalog.rs",
    "crates/gateway/src/catalog/",
    "crates/gateway/src/sender_score.rs",
    "crates/gateway/src/key_fetcher/schedule.rs",
    "crates/gateway/src/frames.rs",
    "crates/gateway/src/framing.rs",
    "crates/gateway/src/refusals.rs",
    "crates/gateway/src/secrets.rs",
    "crates/gateway/src/watched_socket/refusal.rs",
    "crates/history/src/event.rs",
    "crates/history/src/names.rs",
    "crates/hooks/",
    "crates/journal/src/changes.rs",
    "crates/journal/src/totals.rs",
    "crates/journal/src/wal/cache.rs",
    "crates/journal/src/wal/entry.rs",
    "crates/journal/src/wal/entry/",
    "crates/journal/src/wal/format.rs",
    "crates/journal/src/wal/history.rs",
    "crates/journal/src/wal/index.rs",
    "crates/journal/src/wal/index/",
    "crates/journal/src/wal/options.rs",
    "crates/journal/src/wal/scan.rs",
    "crates/manifests/src/verify/capture.rs",
    "crates/manifests/src/verify/capture/",
    "crates/manifests/src/verify/causes.rs",
    "crates/manifests/src/verify/body_changes.rs",
    "crates/manifests/src/verify/report.rs",
    "crates/judge/",
    "crates/mapping-lints/",
    "crates/operate/src/drill/judge.rs",
    "crates/operate/src/drill/ledger.rs",
    "crates/operate/src/drill/report.rs",
    "crates/operate/src/send/sign.rs",
    "crates/ops/src/clock.rs",
    "crates/ops/src/kube/failure.rs",
    "crates/outbound/src/forward/broker/messages.rs",
    "crates/outbound/src/forward/health.rs",
    "crates/outbound/src/forward/queue/route.rs",
    "crates/outbound/src/memory.rs",
    "crates/outbound/src/rate_limit.rs",
    "crates/outbound/src/request.rs",
    "crates/pacing/src/hold.rs",
    "crates/pacing/src/pace.rs",
    "crates/pacing/src/storage.rs",
    "crates/pacing/src/storage/surplus.rs",
    "crates/peer/src/identity.rs",
    "crates/peer/src/refusal.rs",
    "crates/peer/src/settling.rs",
    "crates/region/src/codec.rs",
    "crates/region/src/file.rs",
    "crates/region/src/health.rs",
    "crates/region/src/home.rs",
    "crates/region/src/own.rs",
    "crates/remedy/",
    "crates/remote/src/client/backoff.rs",
    "crates/remote/src/client/table.rs",
    "crates/remote/src/codec.rs",
    "crates/remote/src/codec/",
    "crates/remote/src/split.rs",
    "crates/remote/src/resolve/roster.rs",
    "crates/remote/src/server/state_feed/change_tracker.rs",
    "crates/resources/src/health/conditions.rs",
    "crates/signatures/src/algorithm.rs",
    "crates/signatures/src/certificate.rs",
    "crates/signatures/src/fields.rs",
    "crates/signatures/src/jwt.rs",
    "crates/signatures/src/keys.rs",
    "crates/signatures/src/cache.rs",
    "crates/signatures/src/request.rs",
    "crates/signatures/src/request/",
    "crates/signatures/src/sns.rs",
    "crates/verify/",
    "crates/wire/",
];

/// Texts that a pure source file (without I/O, clocks and randomness) may not contain outside its tests and
/// comments, each with the reason.
const FORBIDDEN: &[(&str, &str)] = &[
    ("async ", "pure code is synchronous"),
    (".await", "pure code is synchronous"),
    ("tokio::", "pure code has no runtime"),
    ("TcpStream", "pure code has no sockets"),
    ("TcpListener", "pure code has no sockets"),
    ("UdpSocket", "pure code has no sockets"),
    ("fs::", "pure code has no files"),
    ("File::", "pure code has no files"),
    ("Instant::now", "time is a parameter"),
    ("SystemTime", "time is a parameter"),
    ("Timestamp::now", "time is a parameter"),
    ("rand::", "randomness is a parameter"),
    ("Uuid::new_v4", "identity is a parameter"),
    ("kube::Client", "pure code knows no API server"),
    ("Api<", "pure code knows no API server"),
    ("kube::runtime", "pure code knows no API server"),
    ("env::", "configuration enters through config.rs"),
    ("thread::", "pure code starts nothing"),
];

/// Returns the numbered lines of a Rust source file without comments and unit tests. Everything after the beginning
/// of a test module is left out, since test modules are at a file's end. A declaration such as `mod tests;` only
/// becomes an empty line.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_marked = false;
    text.lines().enumerate().map_while(move |(n, line)| {
        let is_test = std::mem::replace(&mut is_marked, line.starts_with("#[cfg(test)]"));
        if is_test && !line.ends_with(';') {
            return None;
        }
        let code = line.split("//").next().unwrap_or_default();
        Some((n + 1, if is_test || is_marked { "" } else { code }))
    })
}

/// Returns the hand-written Rust source files of the product by path: those in `src/`, and in `src/` of each crate.
fn sources() -> BTreeMap<String, String> {
    let paths = [files("src", "rs"), files("crates", "rs")].concat();
    let source = |path: &PathBuf| (path.display().to_string(), read(path));
    let mut sources: BTreeMap<_, _> = paths.iter().map(source).collect();
    sources.retain(|file, text| file.contains("src/") && !text.starts_with("// Generated by"));
    sources
}

fn covers(rule: &str, file: &str) -> bool {
    file == rule || (rule.ends_with('/') && file.starts_with(rule))
}

/// Returns the source files without those that hold only unit tests.
fn product_sources() -> BTreeMap<String, String> {
    let mut sources = sources();
    sources.retain(|file, _| !file.ends_with("/tests.rs") && !file.contains("/tests/"));
    sources
}

#[test]
fn pure_files_name_nothing_impure() {
    let mut violations = Vec::new();
    for (file, text) in product_sources() {
        if !PURE.iter().any(|rule| covers(rule, &file)) {
            continue;
        }
        for (line, code) in code(&text) {
            let forbidden = FORBIDDEN.iter().filter(|(word, _)| code.contains(word));
            violations
                .extend(forbidden.map(|(word, why)| format!("{file}:{line}: `{word}`: {why}")));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn every_entry_of_the_table_exists() {
    let sources = sources();
    for rule in PURE {
        let exists = sources.keys().any(|file| covers(rule, file));
        assert!(exists, "no file is covered by `{rule}`");
    }
}

/// Every architecture decision record (ADR) to which a comment in the code refers exists.
#[test]
fn every_adr_that_is_cited_exists() {
    let records = files("docs/dev/adr", "md");
    for (file, text) in sources() {
        for cited in text.split("ADR ").skip(1) {
            let number: String = cited.chars().take_while(char::is_ascii_digit).collect();
            let prefix = format!("docs/dev/adr/{number}");
            let is_cited = |path: &PathBuf| path.to_str().unwrap().starts_with(&prefix);
            assert!(records.iter().any(is_cited), "{file} cites ADR {number}");
        }
    }
}

/// The only source file that may write an Ingestor's status. With each write, its code also sets `status.owner` to
/// the replica that writes, and the write fails if the Ingestor has changed since it was read.
const STATUS_WRITER: &str = "crates/resources/src/status.rs";

/// Texts that code contains if it writes an object's status: the end of the API path, or a method of the Kubernetes
/// client.
const STATUS_WRITES: [&str; 4] = ["/status?", "/status\"", "patch_status(", "replace_status("];

#[test]
fn a_status_is_written_in_one_place() {
    // The embedded API serves statuses, and tests act as users who edit them.
    let exempt = ["crates/embedded/", "src/testing/"];
    let is_write = |code: &str| STATUS_WRITES.iter().any(|text| code.contains(text));
    let mut writers = product_sources();
    writers.retain(|file, _| !exempt.iter().any(|rule| covers(rule, file)));
    writers.retain(|_, text| code(text).any(|(_, code)| is_write(code)));
    assert_eq!(Vec::from_iter(writers.keys()), [STATUS_WRITER]);
}

#[test]
fn files_stay_short() {
    let mut long = product_sources();
    long.retain(|_, text| code(text).count() > 500);
    assert!(long.is_empty(), "over 500 lines: {:?}", long.keys());
}

/// The committed code that `make proto` generates matches the `.proto` files.
#[test]
fn generated_code_matches_proto() {
    for name in ["journal", "fleet", "region"] {
        let hash = hex(&Sha256::digest(read(format!("proto/{name}.proto"))));
        let code = read(format!("crates/proto/src/{name}.rs"));
        let is_current = code.lines().next().unwrap().ends_with(&hash);
        assert!(is_current, "{name}.proto was changed: run `make proto`");
    }
}
