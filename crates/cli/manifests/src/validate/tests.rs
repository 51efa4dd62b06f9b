use super::*;

const VALID: &str = "\
apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: { name: github, namespace: demo }
spec:
  output: { observation: { ttlSecondsAfterCreation: 60 } }
  source:
    webhook:
      auth:
        - github: { secretRef: { name: hook } }
  normalize:
    category: { value: security }
    severity: { value: HIGH }
    eventType: { expression: \"'github_' + headers['x-github-event']\" }
";

const TYPE: &str = "{ expression: \"'github_' + headers['x-github-event']\" }";
const GITHUB: &str = "github: { secretRef: { name: hook } }";

fn input(name: &str, text: &str) -> Input {
    let (name, text) = (name.to_owned(), text.to_owned());
    Input { name, text }
}

fn check(text: &str) -> Report {
    validate(&[input("f.yaml", text)])
}

#[track_caller]
fn only_finding(text: &str) -> Finding {
    let mut report = check(text);
    assert_eq!(report.unreadable, [], "{report}");
    assert_eq!(report.findings.len(), 1, "{report}");
    report.findings.remove(0)
}

/// Asserts the level of the only finding, and that its printed form has `part`.
#[track_caller]
fn assert_finds(text: &str, level: Level, part: &str) -> Finding {
    let finding = only_finding(text);
    assert_eq!(finding.level, level, "{finding}");
    assert!(finding.to_string().contains(part), "{part}: {finding}");
    finding
}

#[track_caller]
fn assert_clean(text: &str) {
    let report = check(text);
    assert_eq!(report.findings, [], "{text}");
    assert_eq!(report.exit(), Exit::Success, "{report}");
}

/// Returns [`VALID`] with more lines at its end, in `spec` or in `normalize`.
fn with(more: &str) -> String {
    format!("{VALID}{more}\n")
}

/// Returns [`VALID`] with one more field of `webhook`, in line 8.
fn with_webhook(field: &str) -> String {
    VALID.replace("      auth:", &format!("      {field}\n      auth:"))
}

fn with_filter(keep_if: &str) -> String {
    with(&format!(
        "  filters:\n    - {{ name: f, keepIf: \"{keep_if}\" }}"
    ))
}

/// Runs the subcommand, and returns its outcome and output.
fn run_with(args: &Args, stdin: &str) -> Result<(Exit, String), Failure> {
    let mut out = Vec::new();
    let mut streams = Streams {
        input: &mut stdin.as_bytes(),
        out: &mut out,
        told: Box::new(io::sink()),
        err: &mut io::sink(),
    };
    let exit = run(args, &mut streams)?;
    Ok((exit, String::from_utf8(out).unwrap()))
}

#[test]
fn destination_that_can_make_no_request_is_an_error() {
    for (field, part) in [
        ("path: '[body'", "spec.http.path"),
        (
            "headers: [{ name: Host, value: a }]",
            "gateways and proxies",
        ),
        (
            "sign: { sns: { topicArns: ['arn:aws:sns:eu-west-1:123456789012:a'] } }",
            "can't be sns",
        ),
    ] {
        let head = "apiVersion: zen.watcher.io/v1\nkind: Destination\nmetadata: { name: a }";
        let text = format!("{head}\nspec:\n  http: {{ url: 'https://a.test/', {field} }}\n");
        assert_finds(&text, Level::Error, part);
    }
}

#[test]
fn notifications_are_warned_of_unguarded_fields_and_of_a_pace_that_teams_lacks() {
    let teams = |field: &str| {
        let head = "apiVersion: zen.watcher.io/v1\nkind: Destination\nmetadata: { name: a }";
        format!("{head}\nspec:\n  teams: {{ secretRef: {{ name: a }} }}\n  {field}\n")
    };
    let guarded = "event.?details.?team.orValue('')";
    assert_finds(
        &teams("when: event.details.team == 'a'"),
        Level::Warning,
        guarded,
    );
    assert_clean(&teams(&format!("when: {guarded} == 'a'")));
    assert_finds(&teams("every: 10s"), Level::Warning, "one message in 15s");
    assert_clean(&teams("every: 15s"));
}

#[test]
fn valid_document_has_no_findings() {
    assert_clean(VALID);
    assert_eq!(check(VALID).to_string(), "1 valid, 0 invalid\n");
}

#[test]
fn finding_names_file_document_line_and_field() {
    let text = format!(
        "{VALID}---\n{}",
        VALID
            .replace("name: github,", "name: b,")
            .replace("{ value: HIGH }", "{ value: a, expression: b }")
    );
    let finding = only_finding(&text);
    assert_eq!(
        finding.to_string(),
        "f.yaml:26: document 2, Ingestor demo/b: spec.normalize.severity: Invalid value: exactly one of value and expression must be set"
    );
}

#[test]
fn mistakes_are_errors_at_their_fields() {
    let error_at = |text: &str, place: &str| assert_finds(text, Level::Error, place).line;
    let unknown_field = with_webhook("greeting: slack");
    let line = error_at(&unknown_field, " spec.source.webhook.greeting: ");
    assert_eq!(line, Some(8));
    let broken = VALID.replace("'github_' + ", "'github_' ++ ");
    let line = error_at(&broken, " spec.normalize.eventType.expression: ");
    assert_eq!(line, Some(13));
    let twice = with(&format!("---\n{VALID}"));
    error_at(&twice, "document 2, Ingestor demo/github: metadata.name: ");
    for (from, to) in [("Ingestor", "Ingester"), ("io/v1", "io/v1alpha1")] {
        error_at(&VALID.replace(from, to), "no matches for kind");
    }
}

#[test]
fn doubtful_settings_are_warnings() {
    let warns = |text: &str, part: &str| assert_finds(text, Level::Warning, part).message;
    let no_ttl = VALID.replace("  output:", "# output:");
    warns(&no_ttl, "fill etcd");
    let constant = VALID.replace(TYPE, "{ value: body.action }");
    let message = warns(&constant, " spec.normalize.eventType.value: ");
    assert!(message.contains("`expression: body.action`"), "{message}");
    warns(&with("  explode: body.items"), " spec.explode: ");
    let open = VALID.replace("- github", "- none: {}\n        - github");
    warns(&open, " spec.source.webhook.auth[0]: ");
    let twilio = VALID.replace("- github", "- twilio");
    warns(&twilio, " spec.source.webhook.contentTypes: ");
    let forms = with_webhook("contentTypes: [application/x-www-form-urlencoded]");
    assert_clean(&forms.replace("- github", "- twilio"));
}

#[test]
fn an_unknown_field_hides_no_other_mistake() {
    let fields = |text: &str| -> Vec<String> {
        let findings = check(&format!("{text}  bogus: 1\n")).findings;
        findings.into_iter().map(|finding| finding.field).collect()
    };
    // The last one is the server's remark that it has left out rules.
    let refused = fields(&with("  enabled: 7"));
    assert_eq!(refused, ["spec.bogus", "spec.enabled", ""]);
    let linted = fields(&VALID.replace("'github_' + ", "'github_' ++ "));
    assert_eq!(
        linted,
        ["spec.bogus", "spec.normalize.eventType.expression"]
    );
}

#[test]
fn missing_field_has_line_of_its_parent() {
    let report = check(&VALID.replace("    category: { value: security }\n", ""));
    let finding = &report.findings[0];
    assert_eq!(finding.field, "spec.normalize.category");
    assert_eq!(finding.line, Some(11), "{finding}");
}

#[test]
fn keys_that_kubectl_renames_warn() {
    let with_keys = |keys: &[&str], quote: &str| {
        let entries = keys.iter().map(|key| format!("{quote}{key}{quote}: high,"));
        let map = String::from_iter(entries);
        let severity = format!("{{ expression: body.state, map: {{ {map} }} }}");
        VALID.replace("{ value: HIGH }", &severity)
    };
    let keys = ["on", "Yes", "n", "010", "0x10", "1_000", "1.10", "+5"];
    let names = ["true", "true", "false", "8", "16", "1000", "1.1", "5"];
    let report = check(&with_keys(&keys, ""));
    assert_eq!(report.exit(), Exit::Success, "{report}");
    assert_eq!(report.findings.len(), keys.len(), "{report}");
    for ((finding, key), name) in report.findings.iter().zip(keys).zip(names) {
        assert_eq!((finding.level, finding.line), (Level::Warning, Some(12)));
        let part =
            format!(" spec.normalize.severity.map.{key}: kubectl reads this name as {name},");
        assert!(finding.to_string().contains(&part), "{finding}");
    }
    assert_clean(&with_keys(&keys, "\""));
    assert_clean(&with_keys(
        &[
            "true",
            "50",
            "1.5",
            "o",
            "1.2.3",
            "2026-12-21",
            "_1",
            "inf",
            "error",
        ],
        "",
    ));
    // A value without quotes is no text then, and a server refuses it.
    let report = check(&VALID.replace("HIGH", "off")).to_string();
    assert!(report.contains("of type string: \"boolean\""), "{report}");
}

#[test]
fn invalid_source_is_an_error() {
    let with_source = |source: &str| {
        let webhook = format!("webhook:\n      auth:\n        - {GITHUB}");
        let text = VALID.replace(TYPE, "{ value: changed }");
        text.replace(&webhook, source)
    };
    let pods = |more: &str| {
        with_source(&format!(
            "informer: {{ version: v1, resource: pods, {more} }}"
        ))
    };
    let why = "informer.labelSelector: no server can read this selector: found 'app in (a'";
    assert_finds(&pods("labelSelector: 'app in (a'"), Level::Error, why);
    let why = "logs.podSelector: no server can read this selector";
    let logs = with_source("logs: { podSelector: 'app in (' }");
    assert_finds(&logs, Level::Error, why);
    let why = "informer.group: the core group has no name";
    assert_finds(&pods("group: core"), Level::Error, why);
    assert_clean(&pods("labelSelector: 'app in (a,b),!c,n>3'"));
    for name in ["image", "image.*"] {
        for empty in ["", "null", "''", "' '"] {
            let text = pods(&format!("onChangeOf: {{ a: body.a, {name}: {empty} }}"));
            assert_finds(&text, Level::Error, &format!("onChangeOf.{name}: "));
        }
    }
}

#[test]
fn constant_filters_are_found() {
    for never in [
        "false",
        "1 > 2",
        "event.severity == 'low'",
        "event.severity in ['low', 'info'] && body.action == 'opened'",
        "body.action == 'opened' && event.category != 'security'",
        "event.source == 'gitlab'",
        "event.severity.startsWith('c')",
    ] {
        let finding = assert_finds(&with_filter(never), Level::Error, "never true");
        assert_eq!(finding.line, Some(15), "{never}");
    }
    for always in ["true", "event.severity == 'high' || body.action == 'a'"] {
        assert_finds(&with_filter(always), Level::Warning, "always true");
    }
    let text = with_filter("'yes'");
    assert_finds(&text, Level::Error, "neither true nor false");
}

#[test]
fn variable_filters_pass() {
    for filter in [
        "body.action == 'opened'",
        "event.eventType == 'github_push'",
        "event.severity == 'high' && body.action == 'opened'",
        "event.?resource.?name.orValue('') == 'x'",
        "has(event.resource)",
        "'resource' in event",
        "event.size() > 3",
        "event.details.size() > 1",
        "event.detectedAt < now",
        "headers['x'] == 'event'",
    ] {
        let resource = "    resource: { kind: { value: Repository }, name: { value: x } }\n";
        assert_clean(&with_filter(filter).replace("  filters:", &format!("{resource}  filters:")));
    }
}

#[test]
fn two_ingestors_of_one_path_conflict_across_files() {
    let other = with_webhook("path: github").replace("name: github,", "name: other,");
    let report = validate(&[input("a.yaml", VALID), input("b.yaml", &other)]);
    let finding = &report.findings[0];
    assert_eq!(report.findings.len(), 1, "{report}");
    assert_eq!((finding.file.as_str(), finding.line), ("b.yaml", Some(8)));
    assert!(finding.message.contains("/hooks/demo/github"), "{finding}");
    let elsewhere = other.replace("namespace: demo", "namespace: team");
    assert_clean(&format!("{VALID}---\n{elsewhere}"));
}

#[test]
fn secret_refs_are_checked() {
    let text = |reference: &str, namespace: &str, data: &str| {
        let ingestor = VALID.replace("name: hook", &format!("name: hook{reference}"));
        let metadata = format!("metadata: {{ name: hook, namespace: {namespace} }}");
        format!("{ingestor}---\napiVersion: v1\nkind: Secret\n{metadata}\nstringData: {{ {data} }}")
    };
    assert_clean(&text(", key: current", "demo", "current: x"));
    let field = " spec.source.webhook.auth[0].github.secretRef.key: ";
    let other_key = text(", key: current", "demo", "old: x");
    assert_finds(&other_key, Level::Error, field);
    assert_finds(&text("", "team", "a: x"), Level::Warning, "namespace team");

    let one_short = "hook: 5ff1a6c1f0a8d0c2b7b1f0d9a3a9c4e1d2f3b4a5, id: '48213377'";
    let finding = assert_finds(&text("", "demo", one_short), Level::Warning, "key is hook");
    for part in ["its key is hook", "1 of its values", "name the keys"] {
        assert!(finding.message.contains(part), "{finding}");
    }
    assert_clean(&text(", key: [hook, id]", "demo", one_short));
    for keys in ["[hook, old]", "{ a: b }", "[]", "'a b'"] {
        let finding = only_finding(&text(&format!(", key: {keys}"), "demo", one_short));
        assert_eq!(finding.level, Level::Error, "{finding}");
    }
}

#[test]
fn lists_and_json_are_read() {
    let item = VALID.replace("HIGH", "purple").replace('\n', "\n  ");
    let finding = only_finding(&format!("apiVersion: v1\nkind: List\nitems:\n- {item}"));
    assert_eq!((finding.document, finding.line), (1, Some(15)), "{finding}");

    let json = serde_saphyr::from_str::<Value>(VALID).unwrap().to_string();
    let other = json.replace("\"github\",\"namespace", "\"b\",\"namespace");
    let report = check(&format!("{json}\n{other}"));
    assert_eq!((report.checked, report.findings.len()), (2, 0), "{report}");
    assert_eq!(only_finding(&json.replace("HIGH", "purple")).line, None);
}

#[test]
fn foreign_kinds_are_listed_as_unchecked() {
    let report = check("apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: a }\n");
    assert_eq!(report.foreign, ["Deployment a"]);
    assert_eq!(report.exit(), Exit::Success);
    assert!(report.to_string().contains("not checked"), "{report}");
}

#[test]
fn non_object_is_an_error() {
    for text in ["[1, 2]\n", "just text\n", "a: b\n"] {
        assert_eq!(check(text).exit(), Exit::Failure, "{text}");
    }
    assert_eq!(check("# nothing\n").exit(), Exit::Success);
    assert_eq!(check("").exit(), Exit::Success);
}

#[test]
fn unreadable_file_exits_with_2() {
    let broken = ["a: [1\n", "a: 1\na: 2\n", "{\"a\": ", "a: &x [*x]\n"].map(str::to_owned);
    // Deep nesting must not overflow the stack.
    let nested = [("[", 100_000), ("{\"a\":", 100_000), ("- ", 10_000)];
    let nested = nested.map(|(level, depth)| level.repeat(depth));
    for text in broken.iter().chain(&nested) {
        let report = check(text);
        assert_eq!(report.exit(), Exit::Usage, "{report}");
        assert_eq!(report.unreadable[0].file, "f.yaml");
    }
}

#[test]
fn too_large_file_names_the_limit() {
    for (text, limit) in [
        (
            "---\na: 1\n".repeat(1_025),
            "more than 1024 documents: split",
        ),
        ("- 1\n".repeat(250_001), "more than 250000 keys and values"),
    ] {
        let message = &check(&text).unreadable[0].message;
        assert!(message.contains(limit), "{message}");
    }
}

#[test]
fn many_objects_and_many_keys_are_checked() {
    let destination = |number| {
        format!(
            "---\napiVersion: zen.watcher.io/v1\nkind: Destination\nmetadata: {{ name: d{number} }}\n\
             spec: {{ webhook: {{ url: 'https://a.test' }} }}\n"
        )
    };
    let report = check(&(0..1_000).map(destination).collect::<String>());
    assert_eq!(report.exit(), Exit::Success, "{report}");
    let keys: String = (0..50_000).map(|key| format!("k{key}: 1\n")).collect();
    let report = check(&format!("{keys}k7: 2\n"));
    assert!(report.unreadable[0].message.contains("k7"), "{report}");
}

#[test]
fn the_subcommand_reads_files_and_standard_input() {
    let folder = tempfile::tempdir().unwrap();
    let good = folder.path().join("good.yaml");
    fs::write(&good, VALID).unwrap();
    let run = |files, stdin: &str| {
        run_with(
            &Args {
                output: Format::Text,
                files,
                tried: None,
            },
            stdin,
        )
        .unwrap()
    };
    let bad = VALID.replace("HIGH", "purple");
    let bad = bad.replace("name: github,", "name: b,");
    let (exit, out) = run(vec![good.clone(), "-".into()], &bad);
    assert_eq!(exit, Exit::Failure);
    let place = "-:12: document 1, Ingestor demo/b: spec.normalize.severity.value: ";
    assert!(out.starts_with(place), "{out}");
    assert!(out.ends_with("1 valid, 1 invalid\n"), "{out}");
    // As older shells of Windows write it.
    let wide = format!("\u{feff}{VALID}");
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let marked = format!("\u{feff}{VALID}").into_bytes();
    let malformed = [VALID.as_bytes(), b"# \xfc"].concat();
    for (bytes, exit) in [
        (wide, Exit::Success),
        (marked, Exit::Success),
        (malformed, Exit::Usage),
    ] {
        let path = folder.path().join("encoded.yaml");
        fs::write(&path, bytes).unwrap();
        assert_eq!(run(vec![path], "").0, exit);
    }
    let (exit, out) = run(vec![folder.path().join("none.yaml"), good], "");
    assert_eq!(exit, Exit::Usage);
    assert!(out.contains("none.yaml"), "{out}");
}

#[test]
fn invalid_endpoint_names_its_field() {
    let hmac = |template: &str| {
        let fields = format!("header: X-Sig, secretRef: {{ name: s }}, template: '{template}'");
        VALID.replace(GITHUB, &format!("hmac: {{ {fields} }}"))
    };
    let signature_as_id = with_webhook("idempotency: { header: X-Hub-Signature-256 }");
    for (text, field) in [
        (hmac("{nonce}.{body}"), "auth[0].hmac.template"),
        (hmac("{timestamp}.{body}"), "auth[0].hmac"),
        (with_webhook("allowedCIDRs: [10.0.0.0/40]"), "allowedCIDRs"),
        (signature_as_id, "idempotency.header"),
    ] {
        let report = check(&text);
        let field = format!("spec.source.webhook.{field}");
        let is_named = report.errors().any(|error| error.field.starts_with(&field));
        assert!(is_named, "{field}: {report}");
    }
}

#[test]
fn namespace_limits_are_checked() {
    let namespace = |annotation: &str| {
        let metadata = format!("{{ name: team, annotations: {{ {annotation} }} }}");
        format!("apiVersion: v1\nkind: Namespace\nmetadata: {metadata}")
    };
    let text = namespace("zen.io/requests-per-second: 1k");
    let finding = assert_finds(&text, Level::Error, "\"1k\" is not a whole number");
    assert_eq!(finding.field, "metadata.annotations");
    assert_clean(&namespace("zen.io/requests-per-second: '500'"));
    assert_clean(&namespace("zen.io/replay-window: 72h, other: x"));
}

#[test]
fn remediation_actions_are_checked() {
    let text = |kind: &str, more: &str, action: &str| {
        format!(
            "apiVersion: zen.watcher.io/v1\nkind: {kind}\nmetadata: {{ name: a }}\nspec:\n  \
             target: {{ apiVersion: v1, kind: ConfigMap, name: {more} }}\n  action: {{ {action} }}\n"
        )
    };
    let one = |action: &str| text("ZenAgentRemediation", "b", action);
    let good = check(&one("patch: \"data: { a: b }\""));
    assert_eq!(good.to_string(), "1 valid, 0 invalid\n");
    let finding = only_finding(&one("patch: \"data: { a\""));
    assert!(finding.message.contains("is not valid YAML"), "{finding}");
    let finding = only_finding(&one("patch: \"a: b\", delete: {}"));
    assert!(finding.message.contains("exactly one action"), "{finding}");
    let rule = text("RemediationRule", "{ expression: event. }", "delete: {}");
    let finding = only_finding(&format!("{rule}  match: {{ ingestor: c }}\n"));
    assert_eq!(finding.field, "spec.target.name.expression");
}

#[test]
fn destination_refuses_mtls() {
    let text = |sign: &str| {
        format!(
            "apiVersion: zen.watcher.io/v1\nkind: Destination\nmetadata: {{ name: siem }}\nspec:\n  \
             webhook: {{ url: 'https://a.test/', sign: {{ {sign} }} }}\n"
        )
    };
    let good = check(&text("zen: { secretRef: { name: key } }"));
    assert_eq!(good.to_string(), "1 valid, 0 invalid\n");
    let finding = only_finding(&text("mtls: { ca: { configMapRef: { name: ca } } }"));
    assert_eq!(finding.field, "spec.webhook.sign");
}

#[test]
fn tried_capture_needs_a_body() {
    let folder = tempfile::tempdir().unwrap();
    let try_with = |header: &str| {
        let path = folder.path().join("push.http");
        let capture = format!("POST /hooks/demo/github HTTP/1.1\n{header}\n\n");
        fs::write(&path, capture).unwrap();
        let (files, tried) = (vec!["-".into()], Some(path));
        run_with(
            &Args {
                output: Format::Text,
                files,
                tried,
            },
            VALID,
        )
    };
    for header in ["Content-Length: 17", "Content-Type: application/json"] {
        let failure = try_with(header).unwrap_err();
        assert_eq!(failure.exit(), Exit::Usage);
        let why = "push.http: the capture has no body";
        assert!(failure.to_string().contains(why), "{failure}");
    }
    assert_eq!(try_with("Content-Length: 0").unwrap().0, Exit::Success);
}

#[test]
fn a_trial_drops_null_fields_as_a_server_does() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("push.http");
    let capture = "POST /hooks/demo/github HTTP/1.1\nX-GitHub-Event: push\nContent-Type: application/json\n\n{}";
    fs::write(&path, capture).unwrap();
    let args = Args {
        output: Format::Text,
        files: vec!["-".into()],
        tried: Some(path),
    };
    for more in ["  filters:", "    details: { id: }"] {
        let (_, said) = run_with(&args, &with(more)).unwrap();
        assert!(said.contains("github_push"), "{more}: {said}");
    }
}

#[test]
fn question_mark_in_flow_style_needs_quotes() {
    let severity = |field: &str| VALID.replace(" { value: HIGH }", field);
    let finding = only_finding(&severity(" { expression: body.?a }"));
    assert_eq!((finding.level, finding.line), (Level::Error, Some(12)));
    assert_eq!(finding.field, "spec.normalize.severity.expression");
    let dedup = with("  dedup: { strategy: fingerprint, fields: [body.?a] }");
    let finding = only_finding(&dedup);
    assert_eq!(finding.field, "spec.dedup.fields[0]");
    for readable in [" { expression: 'body.?a' }", "\n      expression: body.?a"] {
        assert_clean(&severity(readable));
    }
    let mixed = "  filters:\n  - { name: a, keepIf: body.a == 1 }\n  - name: b\n    keepIf: body.?b.hasValue()\n";
    assert_clean(&with(mixed));
}

#[test]
fn a_reply_needs_a_service_and_a_fallback_that_fits_its_type() {
    let manifests = |body: &str, receiver: &str| {
        format!(
            "\
apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: {{ name: slack }}
spec:
  output: {{ destinations: [{{ name: bot }}] }}
  source:
    webhook:
      auth: [{{ {GITHUB} }}]
      response: {{ after: bot }}
      reply: {{ fallback: {{ body: '{body}' }} }}
---
apiVersion: zen.watcher.io/v1
kind: Destination
metadata: {{ name: bot }}
spec: {{ {receiver} }}
"
        )
    };
    let service = "http: { url: 'https://bot.test/', retryOn: AnyFailure }";
    assert_clean(&manifests("{}", service));
    assert_finds(&manifests("Soon", service), Level::Error, "is no JSON");
    assert_finds(
        &manifests(&"ä".repeat(2_049), service),
        Level::Error,
        "4096 bytes",
    );
    let broker = "kafka: { brokers: ['kafka:9092'], topic: commands }";
    assert_finds(
        &manifests("{}", broker),
        Level::Error,
        "no response to pass on",
    );
}

#[test]
fn a_host_that_can_match_no_receiver_is_an_error() {
    let namespace = |hosts| {
        format!(
            "apiVersion: v1\nkind: Namespace\nmetadata: {{ name: shop, annotations: {{ zen.io/deliver-to: '{hosts}' }} }}"
        )
    };
    assert_clean(&namespace("a.shop.svc:80, 10.0.0.1:443,[fd00::1]:80,"));
    for hosts in [
        "*.shop.svc",
        "*.shop.svc:80",
        "a.shop.svc",
        "http://a:80",
        "a:80 b:80",
        "10.0.0.0/8",
    ] {
        assert_finds(&namespace(hosts), Level::Error, "matches no receiver");
    }
}

#[test]
fn replies_that_come_late_never_or_after_a_second_run_have_a_warning() {
    let files = |timeout, reply, http| {
        format!(
            "apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: {{ name: bot }}
spec:
  source:
    webhook:
      auth: [{{ slack: {{ secretRef: {{ name: key }} }} }}]
      response: {{ after: bot, timeout: {timeout} }}
      reply: {reply}
  output: {{ destinations: [{{ name: bot }}] }}
---
apiVersion: zen.watcher.io/v1
kind: Destination
metadata: {{ name: bot }}
spec: {{ http: {{ url: 'https://bot.test/'{http} }} }}
"
        )
    };
    let once = ", retryOn: ConnectFailure";
    for timeout in ["2s", "2.5s", "2999ms"] {
        assert_clean(&files(timeout, "{}", once));
    }
    for timeout in ["3s", "3.1s", "3000ms"] {
        assert_finds(
            &files(timeout, "{}", once),
            Level::Warning,
            "too long for Slack",
        );
    }
    assert_finds(&files("500ms", "{}", once), Level::Error, "at least 1s");
    assert_finds(&files("2s", "", once), Level::Warning, "turns replies off");
    assert_finds(&files("2s", "{}", ""), Level::Warning, "retryOn");
}

fn shared_with(subscribers: &str) -> String {
    format!(
        "apiVersion: zen.watcher.io/v1\nkind: Destination\nmetadata: {{ name: teams }}\nspec:\n  subscribers: {subscribers}\n"
    )
}

#[test]
fn a_selector_that_loses_a_term_is_refused_and_an_empty_one_is_named() {
    for (selector, level, words) in [
        (
            "{ matchLabels: { team: null } }",
            Level::Error,
            "has no value",
        ),
        (
            "{ matchLabels: { a: b }, matchExpressions: null }",
            Level::Error,
            "may be null",
        ),
        ("{ matchExpressions: [] }", Level::Error, "has no terms"),
        ("{}", Level::Warning, "admits all"),
    ] {
        let text = shared_with(&format!("{{ namespaceSelector: {selector} }}"));
        assert_finds(&text, level, words);
    }
}

#[test]
fn an_owners_when_that_can_work_for_no_event_is_refused() {
    let with_when = |when: &str| shared_with(&format!("{{ namespaces: [hr], when: \"{when}\" }}"));
    for (when, words) in [
        ("body.repo == subscriber.name", "subscriber has no name"),
        ("'body.repo' == 'subscriber.namespace'", "never true"),
        ("'body.public'", "never true"),
        (
            "body.items.exists(item, item == subscriber.subscriberId)",
            "has no subscriberId",
        ),
    ] {
        assert_finds(&with_when(when), Level::Error, words);
    }
    for when in [
        "false",
        "false && body.public",
        "subscriber.namespace == 'hr' || has(subscriber.team)",
        "body.subscriber.name in subscriber.labels",
        "body.items.exists(item, item.team == subscriber.namespace)",
    ] {
        assert_clean(&with_when(when));
    }
    for header in ["authorization", "x-forwarded-for"] {
        let destination = with_when(&format!("headers['{header}'] != ''"));
        let report = check(&format!("{destination}---\n{PUBLISHER}")).to_string();
        assert!(
            report.contains("fails for every event of the Ingestor hook"),
            "{report}"
        );
    }
}

const PUBLISHER: &str = "\
apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: { name: hook }
spec:
  source: { webhook: { auth: [{ basic: { secretRef: { name: hook } } }] } }
  output: { destinations: [{ name: teams }] }
";

#[test]
fn a_trial_says_which_subscribers_get_an_event() {
    let subscriber = |namespace| {
        format!(
            "---
apiVersion: zen.watcher.io/v1
kind: Ingestor
metadata: {{ name: ci, namespace: {namespace} }}
spec:
  source: {{ subscription: {{ namespace: default, destination: teams }} }}
  output: {{ keepFor: 1h }}
"
        )
    };
    let destination =
        shared_with("{ namespaces: [hr, lab, web], when: 'body[subscriber.namespace]' }");
    let subscribers = ["hr", "lab", "web", "stranger"].map(subscriber).concat();
    let text = format!("{destination}---\n{PUBLISHER}{subscribers}");
    let documents = documents::read(&input("f.yaml", &text)).unwrap();
    let trial = trial::run(&documents, br#"{"hr":true,"lab":false}"#)
        .unwrap()
        .to_string();
    for words in [
        "hr/ci gets it",
        "lab/ci is skipped",
        "web/ci doesn't get it: subscribers.when fails",
        "stranger/ci isn't admitted",
    ] {
        assert!(trial.contains(words), "{words}: {trial}");
    }
}
