//! Checks rules for the source code, such as which files must be pure (without I/O, clocks and randomness) and how
//! long a file may be.
//!
//! Pure code has no async, no clock, no randomness, no sockets, no kube client, no file system, so
//! that tests and the cluster simulation can drive it with time and identity of their own.

use std::{
    fs,
    path::{Path, PathBuf},
};

use sha2::{Digest as _, Sha256};

use crate::common::root;

/// Source files that must be pure: without I/O, clocks and randomness. A trailing `/` stands for all files below.
const PURE: &[&str] = &[
    "crates/api/",
    "crates/base/src/event.rs",
    "crates/base/src/ids.rs",
    "crates/cel/",
    "crates/config/src/bounds.rs",
    "crates/config/src/relations.rs",
    "crates/config/src/relations/",
    "crates/config/src/value.rs",
    "crates/controllers/src/conditions.rs",
    "crates/controllers/src/destinations/status.rs",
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
    "crates/engine/src/status/refused.rs",
    "crates/engine/src/status/silence.rs",
    "crates/engine/src/status/source.rs",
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
    "crates/journal/src/changes.rs",
    "crates/journal/src/totals.rs",
    "crates/journal/src/wal/cache.rs",
    "crates/journal/src/wal/entry.rs",
    "crates/journal/src/wal/entry/",
    "crates/journal/src/wal/format.rs",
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
    "crates/outbound/src/memory.rs",
    "crates/outbound/src/rate_limit.rs",
    "crates/outbound/src/request.rs",
    "crates/pacing/src/hold.rs",
    "crates/pacing/src/pace.rs",
    "crates/pacing/src/storage.rs",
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

/// Returns whether `make proto` has generated the file.
fn is_generated(path: &Path) -> bool {
    fs::read_to_string(path).is_ok_and(|text| text.starts_with("// Generated by"))
}

fn rust_files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|ext| ext == "rs") && !is_generated(&path) {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Returns the Rust source files of the product: those in `src/`, and in `src/` of each crate.
fn sources() -> Vec<PathBuf> {
    let crates = fs::read_dir(root().join("crates")).unwrap();
    let mut files: Vec<_> = crates
        .flat_map(|entry| rust_files(&entry.unwrap().path().join("src")))
        .chain(rust_files(&root().join("src")))
        .collect();
    files.sort();
    files
}

fn relative(path: &Path) -> String {
    path.strip_prefix(root())
        .unwrap()
        .to_string_lossy()
        .into_owned()
}

fn covers(rule: &str, file: &str) -> bool {
    if rule.ends_with('/') {
        file.starts_with(rule)
    } else {
        file == rule
    }
}

/// Returns whether a Rust source file holds only unit tests.
fn is_test_file(file: &str) -> bool {
    file.ends_with("/tests.rs") || file.contains("/tests/")
}

#[test]
fn pure_files_name_nothing_impure() {
    let mut found = Vec::new();
    for path in sources() {
        let file = relative(&path);
        if is_test_file(&file) || !PURE.iter().any(|rule| covers(rule, &file)) {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for (line, code) in code(&text) {
            let forbidden = FORBIDDEN.iter().filter(|(word, _)| code.contains(word));
            found.extend(forbidden.map(|(word, why)| format!("{file}:{line}: `{word}`: {why}")));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn every_entry_of_the_table_exists() {
    let files: Vec<String> = sources().iter().map(|path| relative(path)).collect();
    for rule in PURE {
        assert!(
            files.iter().any(|file| covers(rule, file)),
            "no file is covered by `{rule}`"
        );
    }
}

/// Every architecture decision record (ADR) to which a comment in the code refers exists.
#[test]
fn every_adr_that_is_cited_exists() {
    let folder = root().join("docs/dev/adr");
    let names = fs::read_dir(folder).unwrap();
    let known: Vec<String> = names
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    for path in sources() {
        let text = fs::read_to_string(&path).unwrap();
        for cited in text.split("ADR ").skip(1) {
            let number: String = cited.chars().take_while(char::is_ascii_digit).collect();
            let found = known.iter().any(|name| name.starts_with(&number));
            assert!(found, "{} cites ADR {number}", relative(&path));
        }
    }
}

/// The only source file that may write an Ingestor's status. With each write, its code also sets `status.owner` to
/// the replica that writes, and the write fails if the Ingestor has changed since it was read.
const STATUS_WRITER: &str = "crates/resources/src/status.rs";

/// Texts that code contains if it writes an object's status: the end of the API path, or a method of the Kubernetes
/// client.
const STATUS_WRITES: [&str; 4] = ["/status?", "/status\"", "patch_status(", "replace_status("];

/// Returns whether a source file must not write a status. Exceptions are the embedded API, which serves statuses,
/// and tests, which act as users who edit them.
fn writes_no_status(file: &str) -> bool {
    let exempt = ["crates/embedded/", "src/testing/", STATUS_WRITER];
    !exempt.iter().any(|rule| covers(rule, file)) && !is_test_file(file)
}

#[test]
fn a_status_is_written_in_one_place() {
    let mut found = Vec::new();
    let files = sources();
    for path in files
        .iter()
        .filter(|path| writes_no_status(&relative(path)))
    {
        let text = fs::read_to_string(path).unwrap();
        for (line, code) in code(&text) {
            if STATUS_WRITES.iter().any(|way| code.contains(way)) {
                found.push(format!("{}:{line}", relative(path)));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
    let writer = fs::read_to_string(root().join(STATUS_WRITER)).unwrap();
    assert!(code(&writer).any(|(_, code)| code.contains(STATUS_WRITES[0])));
}

/// Source files stay readable: they have at most 500 lines before their tests.
#[test]
fn files_stay_short() {
    let long: Vec<String> = sources()
        .into_iter()
        .filter(|path| !is_test_file(&relative(path)))
        .filter_map(|path| {
            let lines = code(&fs::read_to_string(&path).unwrap()).count();
            (lines > 500).then(|| format!("{}: {lines} lines", relative(&path)))
        })
        .collect();
    assert!(
        long.is_empty(),
        "more than 500 lines before the tests:\n{}",
        long.join("\n")
    );
}

/// The committed code that `make proto` generates matches the `.proto` files.
#[test]
fn generated_code_matches_proto() {
    for (proto, code) in [
        ("proto/journal.proto", "crates/proto/src/journal.rs"),
        ("proto/fleet.proto", "crates/proto/src/fleet.rs"),
        ("proto/region.proto", "crates/proto/src/region.rs"),
    ] {
        let hash = Sha256::digest(fs::read(root().join(proto)).unwrap());
        let hash: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let code = fs::read_to_string(root().join(code)).unwrap();
        let first = code.lines().next().unwrap();
        assert!(
            first.ends_with(&hash),
            "{proto} was changed: run `make proto`"
        );
    }
}
