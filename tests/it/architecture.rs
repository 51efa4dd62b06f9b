//! Checks rules for the source code, such as which files must be pure (without I/O, clocks and randomness), which
//! crates may depend on which, and how long a file may be.
//!
//! Pure code has no async, no clock, no randomness, no sockets, no kube client, no file system, so
//! that tests and the cluster simulation can drive it with time and identity of their own.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
};

use base::text::hex;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::{
    common::root,
    repository::{files, read},
};

/// Source files that must be pure: without I/O, clocks and randomness. A trailing `/` stands for all files below.
const PURE: &[&str] = &[
    "crates/model/api/",
    "crates/model/base/src/event.rs",
    "crates/model/base/src/headers.rs",
    "crates/model/base/src/ids.rs",
    "crates/model/base/src/older_messages.rs",
    "crates/mapping/cel/",
    "crates/runtime/config/src/bounds.rs",
    "crates/runtime/config/src/origins.rs",
    "crates/runtime/config/src/relations.rs",
    "crates/runtime/config/src/value.rs",
    "crates/processing/controllers/src/conditions.rs",
    "crates/processing/controllers/src/kstatus.rs",
    "crates/processing/controllers/src/lost_gateways/losses.rs",
    "crates/processing/controllers/src/destinations/status.rs",
    "crates/processing/controllers/src/destinations/when_failed.rs",
    "crates/processing/controllers/src/ingestors/index.rs",
    "crates/processing/controllers/src/observations/watch_clock.rs",
    "crates/processing/controllers/src/rights.rs",
    "crates/processing/controllers/src/sources/cursor.rs",
    "crates/ha/coordination/",
    "crates/ha/region/src/drift.rs",
    "crates/ha/region/src/failover.rs",
    "crates/ha/remote/src/gateway_ring.rs",
    "crates/intake/lifecycle/src/purge/progress.rs",
    "crates/mapping/decide/",
    "crates/outputs/fan-out/src/writes.rs",
    "crates/outputs/delivery/",
    "crates/runtime/embedded/src/builtin.rs",
    "crates/runtime/embedded/src/definition.rs",
    "crates/runtime/embedded/src/definition/",
    "crates/runtime/embedded/src/discovery.rs",
    "crates/runtime/embedded/src/jsonpath.rs",
    "crates/runtime/embedded/src/kind.rs",
    "crates/runtime/embedded/src/meta.rs",
    "crates/runtime/embedded/src/names.rs",
    "crates/runtime/embedded/src/openapi.rs",
    "crates/runtime/embedded/src/patch.rs",
    "crates/runtime/embedded/src/protobuf.rs",
    "crates/runtime/embedded/src/refusal.rs",
    "crates/runtime/embedded/src/refusal/",
    "crates/runtime/embedded/src/registry.rs",
    "crates/runtime/embedded/src/schema.rs",
    "crates/runtime/embedded/src/schema/",
    "crates/runtime/embedded/src/selector.rs",
    "crates/runtime/embedded/src/store.rs",
    "crates/runtime/embedded/src/store/",
    "crates/runtime/embedded/src/table.rs",
    "crates/runtime/embedded/src/value.rs",
    "crates/runtime/embedded/src/view.rs",
    "crates/runtime/embedded/src/wire.rs",
    "crates/runtime/embedded/src/wire/",
    "crates/intake/endpoint/",
    "crates/processing/engine/src/load/rates.rs",
    "crates/processing/engine/src/owned.rs",
    "crates/processing/engine/src/owned/",
    "crates/processing/engine/src/presence/counts.rs",
    "crates/processing/engine/src/presence/ledger.rs",
    "crates/processing/engine/src/presence/reports.rs",
    "crates/processing/engine/src/presence/stored.rs",
    "crates/processing/engine/src/presence/workloads.rs",
    "crates/processing/engine/src/queue.rs",
    "crates/processing/engine/src/report/budget.rs",
    "crates/processing/engine/src/report/mere_counts.rs",
    "crates/processing/engine/src/report/schedule.rs",
    "crates/processing/engine/src/retention/due.rs",
    "crates/processing/engine/src/retention/tally.rs",
    "crates/processing/engine/src/status.rs",
    "crates/processing/engine/src/status/forward.rs",
    "crates/processing/engine/src/status/history.rs",
    "crates/processing/engine/src/status/incidents.rs",
    "crates/processing/engine/src/status/incidents/notices.rs",
    "crates/processing/engine/src/status/journal_usage.rs",
    "crates/processing/engine/src/status/journals.rs",
    "crates/processing/engine/src/status/journals/",
    "crates/processing/engine/src/status/missing.rs",
    "crates/processing/engine/src/status/outages.rs",
    "crates/processing/engine/src/status/refused.rs",
    "crates/processing/engine/src/status/registration.rs",
    "crates/processing/engine/src/status/repeats.rs",
    "crates/processing/engine/src/status/silence.rs",
    "crates/processing/engine/src/status/source.rs",
    "crates/processing/engine/src/status/truncated.rs",
    "crates/processing/engine/src/status/waiting.rs",
    "crates/processing/controllers/src/destinations/pacing/clocks.rs",
    "crates/processing/controllers/src/destinations/pacing/ordered_queue.rs",
    "crates/processing/engine/src/redelivery.rs",
    "crates/processing/engine/src/verdict.rs",
    "crates/processing/engine/src/writer/finding_state.rs",
    "crates/processing/engine/src/writer/object.rs",
    "crates/runtime/feed/",
    "crates/security/fetch/src/address.rs",
    "crates/security/fetch/src/answers.rs",
    "crates/security/fetch/src/target.rs",
    "crates/security/pki/src/advice.rs",
    "crates/security/pki/src/pem.rs",
    "crates/ha/fleet/src/snapshot.rs",
    "crates/intake/gateway/src/answer.rs",
    "crates/intake/gateway/src/catalog.rs",
    "crates/intake/gateway/src/catalog/",
    "crates/intake/gateway/src/connection/sender_score.rs",
    "crates/intake/gateway/src/control/key_fetcher/schedule.rs",
    "crates/intake/gateway/src/connection/frames.rs",
    "crates/intake/gateway/src/connection/framing.rs",
    "crates/intake/gateway/src/refusals.rs",
    "crates/intake/gateway/src/connection/watched_socket/refusal.rs",
    "crates/outputs/history/src/erasure.rs",
    "crates/outputs/history/src/event.rs",
    "crates/outputs/history/src/filter.rs",
    "crates/outputs/history/src/names.rs",
    "crates/outputs/history/src/outcome.rs",
    "crates/outputs/history/src/rows.rs",
    "crates/outputs/history/src/without_payloads.rs",
    "crates/outputs/hooks/",
    "crates/storage/journal/src/changes.rs",
    "crates/runtime/reports/src/totals.rs",
    "crates/storage/journal/src/wal/cache.rs",
    "crates/storage/journal/src/wal/entry.rs",
    "crates/storage/journal/src/wal/entry/",
    "crates/storage/journal/src/wal/format.rs",
    "crates/storage/journal/src/wal/history.rs",
    "crates/storage/journal/src/wal/index.rs",
    "crates/storage/journal/src/wal/index/",
    "crates/storage/journal/src/wal/options.rs",
    "crates/storage/journal/src/wal/scan.rs",
    "crates/storage/store/src/file.rs",
    "crates/storage/store/src/format.rs",
    "crates/storage/store/src/head.rs",
    "crates/storage/store/src/older_formats.rs",
    "crates/cli/manifests/src/verify/capture.rs",
    "crates/cli/manifests/src/verify/capture/",
    "crates/cli/manifests/src/verify/causes.rs",
    "crates/cli/manifests/src/verify/body_changes.rs",
    "crates/cli/manifests/src/verify/report.rs",
    "crates/cli/manifests/src/judge.rs",
    "crates/intake/mapping-lints/",
    "crates/intake/recovery/src/plan.rs",
    "crates/outputs/fan-out/src/lanes.rs",
    "crates/outputs/fan-out/src/snapshot.rs",
    "crates/outputs/fan-out/src/teams.rs",
    "crates/outputs/fan-out/src/verdict.rs",
    "crates/cli/drill/src/forwarding.rs",
    "crates/cli/drill/src/judge.rs",
    "crates/cli/drill/src/ledger.rs",
    "crates/cli/drill/src/report.rs",
    "crates/cli/operate/src/approve/plan.rs",
    "crates/cli/operate/src/check/regions.rs",
    "crates/cli/operate/src/check/second_copies.rs",
    "crates/cli/operate/src/init.rs",
    "crates/cli/operate/src/send/sign.rs",
    "crates/cli/operate/src/senders.rs",
    "crates/cli/operate/src/status/overview.rs",
    "crates/cli/operate/src/verbs/merged.rs",
    "crates/cli/operate/src/verbs/plan.rs",
    "crates/cli/operate/src/verbs/plan/twins.rs",
    "crates/cli/console/src/findings/listing.rs",
    "crates/cli/console/src/findings/observation.rs",
    "crates/cli/console/src/findings/observations.rs",
    "crates/cli/console/src/findings/paging.rs",
    "crates/cli/console/src/findings/remediation.rs",
    "crates/cli/console/src/findings/remediations.rs",
    "crates/cli/console/src/findings/row.rs",
    "crates/cli/console/src/findings/rules.rs",
    "crates/runtime/admin/src/search_terms.rs",
    "crates/cli/page/src/traffic.rs",
    "crates/runtime/ops/src/clock.rs",
    "crates/runtime/ops/src/kube/failure.rs",
    "crates/runtime/admin/src/sessions/table.rs",
    "crates/outputs/outbound/src/forward/broker/messages.rs",
    "crates/outputs/outbound/src/forward/budget.rs",
    "crates/outputs/outbound/src/forward/health.rs",
    "crates/outputs/outbound/src/forward/http/login.rs",
    "crates/outputs/outbound/src/forward/http/token.rs",
    "crates/outputs/outbound/src/forward/queue/route.rs",
    "crates/outputs/outbound/src/notify/accepted.rs",
    "crates/outputs/outbound/src/notify/message.rs",
    "crates/outputs/outbound/src/target.rs",
    "crates/outputs/outbound/src/target/errors.rs",
    "crates/outputs/outbound/src/target/secrets.rs",
    "crates/outputs/outbound/src/target/sign.rs",
    "crates/processing/pacing/src/hold.rs",
    "crates/processing/pacing/src/pace.rs",
    "crates/processing/pacing/src/storage.rs",
    "crates/processing/pacing/src/storage/surplus.rs",
    "crates/security/peer/src/identity.rs",
    "crates/security/peer/src/refusal.rs",
    "crates/security/peer/src/settling.rs",
    "crates/ha/region/src/codec.rs",
    "crates/ha/region/src/file.rs",
    "crates/ha/region/src/health.rs",
    "crates/ha/region/src/home.rs",
    "crates/ha/region/src/own.rs",
    "crates/processing/remedy/",
    "crates/ha/remote/src/client/backoff.rs",
    "crates/ha/remote/src/client/table.rs",
    "crates/ha/remote/src/codec.rs",
    "crates/ha/remote/src/codec/",
    "crates/ha/remote/src/split.rs",
    "crates/ha/remote/src/resolve/roster.rs",
    "crates/ha/remote/src/server/state_feed/change_tracker.rs",
    "crates/runtime/resources/src/health/conditions.rs",
    "crates/security/signatures/src/algorithm.rs",
    "crates/security/signatures/src/certificate.rs",
    "crates/security/signatures/src/fields.rs",
    "crates/security/signatures/src/jwt.rs",
    "crates/security/signatures/src/keys.rs",
    "crates/security/signatures/src/cache.rs",
    "crates/security/signatures/src/request.rs",
    "crates/security/signatures/src/request/",
    "crates/security/signatures/src/sns.rs",
    "crates/security/verify/",
    "crates/ha/wire/",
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

/// Returns `LINE: WORD: REASON` for each forbidden word in the code of a source file.
fn impurities(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (line, code) in code(text) {
        let forbidden = FORBIDDEN.iter().filter(|(word, _)| code.contains(word));
        found.extend(forbidden.map(|(word, why)| format!("{line}: `{word}`: {why}")));
    }
    found
}

#[test]
fn pure_files_name_nothing_impure() {
    let mut violations = Vec::new();
    for (file, text) in product_sources() {
        if PURE.iter().any(|rule| covers(rule, &file)) {
            violations.extend(impurities(&text).iter().map(|it| format!("{file}:{it}")));
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn the_rules_bite() {
    let impure = "fn f() -> Instant {\n    Instant::now()\n}\n";
    assert_eq!(
        impurities(impure),
        ["2: `Instant::now`: time is a parameter"]
    );
    assert_eq!(
        impurities(&format!("#[cfg(test)]\nmod tests;\n{impure}")).len(),
        1
    );
    assert!(impurities("// async fn in a comment\n").is_empty());
    assert!(impurities(&format!("#[cfg(test)]\nmod tests {{\n{impure}}}\n")).is_empty());
    for (word, _) in FORBIDDEN {
        assert!(
            !impurities(&format!("let x = {word}x;")).is_empty(),
            "{word}"
        );
    }
}

/// Folders of `crates/`. A crate may depend on those in its own folder, and in the folders before it.
const FOLDERS: [&str; 10] = [
    "model",
    "mapping",
    "security",
    "storage",
    "runtime",
    "ha",
    "outputs",
    "intake",
    "processing",
    "cli",
];

/// Returns the position in [`FOLDERS`] of a path below `crates/`; `None` for another path.
fn layer(path: &Value) -> Option<usize> {
    let below = Path::new(path.as_str()?)
        .strip_prefix(root().join("crates"))
        .ok()?;
    let position = FOLDERS.iter().position(|folder| below.starts_with(folder));
    Some(position.unwrap_or_else(|| panic!("{below:?} is in none of {FOLDERS:?}")))
}

#[test]
fn crates_depend_only_on_earlier_folders() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--format-version=1", "--no-deps", "--offline"]);
    let output = cargo.current_dir(root()).output().unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut edges = 0;
    for package in metadata["packages"].as_array().unwrap() {
        let Some(own) = layer(&package["manifest_path"]) else {
            continue;
        };
        let dependencies = package["dependencies"].as_array().unwrap();
        for dependency in dependencies.iter().filter(|it| it["path"].is_string()) {
            let is_allowed = layer(&dependency["path"]).is_some_and(|other| other <= own);
            assert!(
                is_allowed,
                "{} may not depend on {}",
                package["name"], dependency["name"]
            );
            edges += 1;
        }
    }
    assert!(edges > 100, "only {edges} dependencies were seen");
}

/// Every process and command uses `ops`, so a change of the journal or of a mapping must not rebuild it.
#[test]
fn ops_knows_neither_journals_nor_decisions() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "tree",
        "--locked",
        "--package=zen-fabric-ops",
        "--prefix=none",
    ]);
    let tree = cargo.current_dir(root()).output().unwrap().stdout;
    let tree = String::from_utf8(tree).unwrap();
    let has = |name: &str| tree.contains(&format!("\nzen-fabric-{name} v"));
    assert!(has("base"), "{tree}");
    assert!(!has("journal") && !has("decide"), "{tree}");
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
const STATUS_WRITER: &str = "crates/runtime/resources/src/status.rs";

/// The only source file that may write a Pod's status, which has no owner to check.
const POD_STATUS_WRITER: &str = "crates/processing/controllers/src/lost_gateways.rs";

/// Texts that code contains if it writes an object's status: the end of the API path, or a method of the Kubernetes
/// client.
const STATUS_WRITES: [&str; 4] = ["/status?", "/status\"", "patch_status(", "replace_status("];

#[test]
fn a_status_is_written_in_one_place() {
    let is_write = |code: &str| STATUS_WRITES.iter().any(|text| code.contains(text));
    let mut writers = product_sources();
    // The embedded API serves statuses, and the web UI has a view whose address ends alike.
    writers.retain(|file, _| !covers("crates/runtime/embedded/", file));
    writers.remove("crates/cli/console/src/files.rs");
    writers.retain(|_, text| code(text).any(|(_, code)| is_write(code)));
    assert_eq!(
        Vec::from_iter(writers.keys()),
        [POD_STATUS_WRITER, STATUS_WRITER]
    );
    for (_, line) in code(&writers[POD_STATUS_WRITER]) {
        assert!(!is_write(line) || line.contains("/pods/"), "{line}");
    }
}

#[test]
fn files_stay_short() {
    let mut long = product_sources();
    long.retain(|_, text| code(text).count() > 500);
    assert!(long.is_empty(), "over 500 lines: {:?}", long.keys());
}

/// Returns the methods with a default in the traits of a formatted source file, each as its line and its whole text.
fn trait_defaults(text: &str) -> Vec<(usize, String)> {
    let mut defaults = Vec::new();
    let mut lines = code(text).map(|(n, line)| (n, line.trim_end()));
    while let Some((_, line)) = lines.next() {
        let mut words = line.split_whitespace();
        let keyword = words.find(|word| !word.starts_with("pub") && *word != "unsafe");
        if keyword != Some("trait") || line.ends_with('}') {
            continue;
        }
        let indent = &line[..line.len() - line.trim_start().len()];
        let mut method: Option<(usize, String)> = None;
        for (n, line) in lines.by_ref() {
            let inner = line.strip_prefix(indent).unwrap_or(line);
            if inner == "}" || inner == "{}" {
                break;
            }
            if method.is_none() && line.split_whitespace().any(|word| word == "fn") {
                method = Some((n, String::new()));
            }
            let Some((_, text)) = &mut method else {
                continue;
            };
            text.extend([line.trim(), " "]);
            let is_open = text.matches('{').count() > text.matches('}').count();
            if !is_open && line.ends_with([';', '}']) {
                defaults.extend(method.take().filter(|_| line.ends_with('}')));
            }
        }
    }
    defaults
}

/// Returns `LINE: NAME` for each default of a trait's method that does nothing: it drops an argument, or it answers
/// without asking the implementation or an argument. An unused argument begins with `_`, or the compiler warns.
fn idle_defaults(text: &str) -> Vec<String> {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|it: char| !it.is_alphanumeric() && it != '_')
    }
    let mut idle = Vec::new();
    for (line, method) in trait_defaults(text) {
        let (signature, body) = method.split_once('{').unwrap();
        let mut before_colons: Vec<_> = signature.split(": ").collect();
        before_colons.pop();
        let arguments = before_colons.into_iter().filter_map(|it| words(it).last());
        let arguments: Vec<_> = arguments.collect();
        let is_input = |word: &str| ["self", "Self"].contains(&word) || arguments.contains(&word);
        if arguments.iter().any(|it| it.starts_with('_')) || !words(body).any(is_input) {
            let name = words(signature).skip_while(|word| *word != "fn").nth(1);
            idle.push(format!("{line}: {}", name.unwrap()));
        }
    }
    idle
}

/// A wrapper that forgets to pass such a method on compiles, and silently turns a feature off.
#[test]
fn no_trait_has_a_default_that_does_nothing() {
    let mut idle = Vec::new();
    for (file, text) in product_sources() {
        idle.extend(idle_defaults(&text).iter().map(|it| format!("{file}:{it}")));
    }
    assert!(
        idle.is_empty(),
        "these defaults do nothing; make the methods required:\n{}",
        idle.join("\n")
    );
}

#[test]
fn idle_defaults_are_found() {
    let found = |method: &str| {
        let required = "    fn len(&self) -> u64;";
        let other = "impl Disk for Real {\n    fn release(&self) {}\n}";
        idle_defaults(&format!(
            "pub(crate) trait Disk: Send {{\n{required}\n    {method}\n{required}\n}}\n{other}\n"
        ))
    };
    assert_eq!(found("fn f(&self) {}"), ["3: f"]);
    for body in [
        "None",
        "false",
        "true",
        "0",
        "Vec::new()",
        "Ok(())",
        "Default::default()",
        "async { Ok(()) }.boxed()",
        "let why = \"unsupported\";\n        Err(why.into())",
    ] {
        let method = format!("fn f(&self) -> T {{\n        {body}\n    }}");
        assert_eq!(found(&method), ["3: f"], "{body}");
    }
    let dropping = "fn f<'a>(\n        &self,\n        _terms: Terms,\n    ) -> u64 {\n        self.len()\n    }";
    assert_eq!(found(dropping), ["3: f"]);
    for fine in [
        "fn f(&self, parts: &[u8; 4]);",
        "fn f(&self) -> bool {\n        self.len() == 0\n    }",
        "fn f(bytes: u64) -> u64 {\n        bytes * 2\n    }",
    ] {
        assert!(found(fine).is_empty(), "{fine}");
    }
}

/// The committed code that `make proto` generates matches the `.proto` files.
#[test]
fn generated_code_matches_proto() {
    for name in ["journal", "fleet", "region"] {
        let hash = hex(&Sha256::digest(read(format!("proto/{name}.proto"))));
        let code = read(format!("crates/model/proto/src/{name}.rs"));
        let is_current = code.lines().next().unwrap().ends_with(&hash);
        assert!(is_current, "{name}.proto was changed: run `make proto`");
    }
}
