use std::io::Cursor;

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

/// YAML of one more field for `normalize`, the last part of the Ingestor in [`VALID`]: tests append it there.
const RESOURCE: &str = "    resource: { kind: { value: Repository }, name: { value: x } }\n";

fn check(text: &str) -> Report {
    validate(&[Input {
        name: "f.yaml".to_owned(),
        text: text.to_owned(),
    }])
}

/// Validates YAML with Kubernetes objects, and returns the only error or warning about them.
fn only_finding(text: &str) -> Finding {
    let report = check(text);
    assert_eq!(report.unreadable, [], "{report}");
    assert_eq!(report.findings.len(), 1, "{report}");
    report.findings.into_iter().next().unwrap()
}

fn with(more: &str) -> String {
    format!("{VALID}{more}")
}

#[test]
fn valid_document_has_no_findings() {
    let report = check(VALID);
    assert_eq!(report.to_string(), "1 valid, 0 invalid\n");
    assert_eq!(report.exit(), Exit::Success);
}

#[test]
fn missing_ttl_warns() {
    let text = VALID.replace(
        "  output: { observation: { ttlSecondsAfterCreation: 60 } }\n",
        "",
    );
    let finding = only_finding(&text);
    assert_eq!(finding.level, Level::Warning);
    assert!(finding.message.contains("fill etcd"), "{finding}");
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
fn unknown_field_is_refused() {
    let finding = only_finding(&VALID.replace("      auth:", "      greeting: slack\n      auth:"));
    assert_eq!(finding.field, "spec.source.webhook.greeting");
    assert_eq!(finding.line, Some(8));
}

#[test]
fn an_unknown_field_hides_no_other_mistake() {
    let found = |text: &str| -> Vec<String> {
        let findings = check(&format!("{text}  bogus: 1\n")).findings;
        findings.into_iter().map(|one| one.field).collect()
    };
    // The last one is the server's remark that it has left out rules.
    let refused = found(&with("  enabled: 7\n"));
    assert_eq!(refused, ["spec.bogus", "spec.enabled", ""]);
    let unseen = found(&VALID.replace("'github_' + ", "'github_' ++ "));
    assert_eq!(
        unseen,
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
fn broken_expression_is_an_error() {
    let finding = only_finding(&VALID.replace("'github_' + ", "'github_' ++ "));
    assert_eq!(finding.field, "spec.normalize.eventType.expression");
    assert_eq!(finding.level, Level::Error);
    assert_eq!(finding.line, Some(13));
}

#[test]
fn unknown_severity_is_an_error() {
    let finding = only_finding(&VALID.replace("HIGH", "purple"));
    assert_eq!(finding.field, "spec.normalize.severity.value");
}

#[test]
fn keys_that_kubectl_renames_warn() {
    let renamed = |map: &str| {
        let severity = format!("{{ expression: body.state, map: {{ {map} }} }}");
        let report = check(&VALID.replace("{ value: HIGH }", &severity));
        assert_eq!(report.exit(), Exit::Success, "{report}");
        let found = report.findings.into_iter();
        let found = found.map(|one| {
            assert_eq!((one.level, one.line), (Level::Warning, Some(12)));
            let name = one.field.strip_prefix("spec.normalize.severity.map.");
            let read = one.message.split([',', ' ']).nth(5);
            (name.unwrap().to_owned(), read.unwrap().to_owned())
        });
        found.collect::<Vec<_>>()
    };
    let wrong = [
        ("on", "true"),
        ("Yes", "true"),
        ("n", "false"),
        ("010", "8"),
        ("0x10", "16"),
        ("1_000", "1000"),
        ("1.10", "1.1"),
        ("+5", "5"),
    ];
    let map = |quote: &str| {
        wrong
            .map(|(key, _)| format!("{quote}{key}{quote}: high"))
            .join(", ")
    };
    let expected = wrong.map(|(key, read)| (key.to_owned(), read.to_owned()));
    assert_eq!(renamed(&map("")), expected);
    assert_eq!(renamed(&map("\"")), []);
    let right = [
        "true",
        "50",
        "1.5",
        "o",
        "1.2.3",
        "2026-12-21",
        "_1",
        "inf",
        "error",
    ];
    let right = right.map(|key| format!("{key}: high")).join(", ");
    assert_eq!(renamed(&right), []);
    // A value without quotes is no text then, and a server refuses it.
    let report = check(&VALID.replace("HIGH", "off")).to_string();
    assert!(
        report.contains("must be of type string: \"boolean\""),
        "{report}"
    );
}

#[test]
fn a_path_in_a_constant_is_a_warning() {
    let found = only_finding(&VALID.replace(
        "{ expression: \"'github_' + headers['x-github-event']\" }",
        "{ value: body.action }",
    ));
    assert_eq!(found.level, Level::Warning);
    assert_eq!(found.field, "spec.normalize.eventType.value");
    assert!(
        found.message.contains("`expression: body.action`"),
        "{found}"
    );
}

#[test]
fn invalid_source_is_an_error() {
    let webhook = "    webhook:\n      auth:\n        - github: { secretRef: { name: hook } }\n";
    let following = |source: &str| {
        let text = VALID.replace(webhook, &format!("    {source}\n"));
        let text = text.replace("'github_' + headers['x-github-event']", "'changed'");
        check(&text).to_string()
    };
    for (source, expected) in [
        (
            "informer: { version: v1, resource: pods, labelSelector: 'app in (a' }",
            "informer.labelSelector: no server can read this selector: found 'app in (a'",
        ),
        (
            "logs: { podSelector: 'app in (' }",
            "logs.podSelector: no server can read this selector",
        ),
        (
            "informer: { group: core, version: v1, resource: pods }",
            "informer.group: the core group has no name",
        ),
        (
            "informer: { version: v1, resource: pods, labelSelector: 'app in (a,b),!c,n>3' }",
            "1 valid, 0 invalid",
        ),
    ] {
        let found = following(source);
        assert!(found.contains(expected), "{source}: {found}");
    }
}

#[test]
fn constant_filters_are_found() {
    let filter = |keep_if: &str| {
        with(&format!(
            "  filters:\n    - {{ name: f, keepIf: \"{keep_if}\" }}\n"
        ))
    };
    for never in [
        "false",
        "1 > 2",
        "event.severity == 'low'",
        "event.severity in ['low', 'info'] && body.action == 'opened'",
        "body.action == 'opened' && event.category != 'security'",
        "event.source == 'gitlab'",
        "event.severity.startsWith('c')",
    ] {
        let finding = only_finding(&filter(never));
        assert!(finding.message.contains("never true"), "{never}: {finding}");
        assert_eq!(
            (finding.level, finding.line),
            (Level::Error, Some(15)),
            "{never}"
        );
    }
    for always in [
        "true",
        "event.severity == 'high' || body.action == 'opened'",
    ] {
        let finding = only_finding(&filter(always));
        assert!(
            finding.message.contains("always true"),
            "{always}: {finding}"
        );
        assert_eq!(finding.level, Level::Warning);
    }
    assert!(
        only_finding(&filter("'yes'"))
            .message
            .contains("neither true nor false")
    );
}

#[test]
fn variable_filters_pass() {
    for may in [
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
        let report = check(&with(&format!(
            "{RESOURCE}  filters:\n    - {{ name: f, keepIf: \"{may}\" }}\n"
        )));
        assert_eq!(report.findings, [], "{may}");
    }
}

#[test]
fn explode_without_item_warns() {
    let finding = only_finding(&with("  explode: body.items\n"));
    assert_eq!(
        (finding.field.as_str(), finding.level),
        ("spec.explode", Level::Warning)
    );
    assert_eq!(
        check(&with("  explode: body.items\n")).exit(),
        Exit::Success
    );
}

#[test]
fn two_ingestors_of_one_path_conflict_across_files() {
    let other = VALID
        .replace("name: github,", "name: other,")
        .replace("      auth:", "      path: github\n      auth:");
    let report = validate(&[
        Input {
            name: "a.yaml".to_owned(),
            text: VALID.to_owned(),
        },
        Input {
            name: "b.yaml".to_owned(),
            text: other.clone(),
        },
    ]);
    let finding = &report.findings[0];
    assert_eq!(report.findings.len(), 1, "{report}");
    assert_eq!((finding.file.as_str(), finding.line), ("b.yaml", Some(8)));
    assert!(finding.message.contains("/hooks/demo/github"), "{finding}");
    let elsewhere = other.replace("namespace: demo", "namespace: team");
    assert_eq!(check(&format!("{VALID}---\n{elsewhere}")).findings, []);
}

#[test]
fn one_object_twice_is_an_error() {
    let finding = only_finding(&format!("{VALID}---\n{VALID}"));
    assert_eq!(
        (finding.document, finding.field.as_str()),
        (2, "metadata.name")
    );
}

#[test]
fn secret_refs_are_checked() {
    let secret = |namespace: &str, key: &str| {
        format!(
            "---\napiVersion: v1\nkind: Secret\nmetadata: {{ name: hook, namespace: {namespace} }}\nstringData: {{ {key}: x }}\n"
        )
    };
    let keyed = VALID.replace("{ name: hook }", "{ name: hook, key: current }");
    assert_eq!(
        check(&format!("{keyed}{}", secret("demo", "current"))).findings,
        []
    );
    let wrong = only_finding(&format!("{keyed}{}", secret("demo", "old")));
    assert_eq!(
        wrong.field,
        "spec.source.webhook.auth[0].github.secretRef.key"
    );
    assert_eq!(wrong.level, Level::Error);
    let elsewhere = only_finding(&format!("{VALID}{}", secret("team", "a")));
    assert_eq!(elsewhere.level, Level::Warning);
}

#[test]
fn short_secret_values_warn() {
    let secret = "---\napiVersion: v1\nkind: Secret\nmetadata: { name: hook, namespace: demo }\nstringData: { hook: 5ff1a6c1f0a8d0c2b7b1f0d9a3a9c4e1d2f3b4a5, id: '48213377' }\n";
    let finding = only_finding(&format!("{VALID}{secret}"));
    assert_eq!(finding.level, Level::Warning);
    for part in ["its key is hook", "1 of its values", "name the keys"] {
        assert!(finding.message.contains(part), "{finding}");
    }
    let keyed =
        |key: &str| VALID.replace("{ name: hook }", &format!("{{ name: hook, key: {key} }}"));
    assert_eq!(
        check(&format!("{}{secret}", keyed("[hook, id]"))).findings,
        []
    );
    for wrong in ["[hook, old]", "{ a: b }", "[]", "'a b'"] {
        let finding = only_finding(&format!("{}{secret}", keyed(wrong)));
        assert_eq!(finding.level, Level::Error, "{finding}");
    }
}

#[test]
fn none_beside_a_scheme_is_a_warning() {
    let finding =
        only_finding(&VALID.replace("        - github", "        - none: {}\n        - github"));
    assert_eq!(finding.field, "spec.source.webhook.auth[0]");
    assert_eq!(finding.level, Level::Warning);
}

#[test]
fn forms_that_the_endpoint_refuses_are_a_warning() {
    let twilio = VALID.replace("        - github", "        - twilio");
    let finding = only_finding(&twilio);
    assert_eq!(finding.level, Level::Warning);
    assert_eq!(finding.field, "spec.source.webhook.contentTypes");
    let takes = "      contentTypes: [application/x-www-form-urlencoded]\n      auth:";
    assert!(
        check(&twilio.replace("      auth:", takes))
            .findings
            .is_empty()
    );
}

#[test]
fn lists_and_json_are_read() {
    let list = format!(
        "apiVersion: v1\nkind: List\nitems:\n- {}",
        VALID
            .replace("HIGH", "purple")
            .trim_end()
            .replace('\n', "\n  ")
    );
    let finding = only_finding(&list);
    assert_eq!((finding.document, finding.line), (1, Some(15)), "{finding}");

    let object: serde_json::Value = serde_saphyr::from_str(VALID).unwrap();
    let json = format!(
        "{object}\n{}",
        object
            .to_string()
            .replace("\"github\",\"namespace", "\"b\",\"namespace")
    );
    let report = check(&json);
    assert_eq!((report.checked, report.findings.len()), (2, 0), "{report}");
    let wrong = only_finding(&object.to_string().replace("HIGH", "purple"));
    assert_eq!(wrong.line, None);
}

#[test]
fn foreign_kinds_are_listed_as_unchecked() {
    let report = check("apiVersion: apps/v1\nkind: Deployment\nmetadata: { name: a }\n");
    assert_eq!(report.foreign, ["Deployment a"]);
    assert_eq!(report.exit(), Exit::Success);
    assert!(report.to_string().contains("not checked"), "{report}");
}

#[test]
fn unknown_kind_or_version_is_an_error() {
    for (from, to) in [
        ("kind: Ingestor", "kind: Ingester"),
        ("io/v1", "io/v1alpha1"),
    ] {
        let finding = only_finding(&VALID.replace(from, to));
        assert!(finding.message.contains("no matches for kind"), "{finding}");
    }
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
    for text in ["a: [1\n", "a: 1\na: 2\n", "{\"a\": ", "a: &x [*x]\n"] {
        let report = check(text);
        assert_eq!(report.exit(), Exit::Usage, "{text}: {report}");
        assert_eq!(report.unreadable[0].file, "f.yaml");
    }
}

#[test]
fn deep_nesting_is_refused_without_a_crash() {
    for text in [
        "[".repeat(100_000),
        "{\"a\":".repeat(100_000),
        "- ".repeat(10_000),
    ] {
        assert_eq!(check(&text).exit(), Exit::Usage);
    }
}

#[test]
fn the_subcommand_reads_files_and_standard_input() {
    let folder = tempfile::tempdir().unwrap();
    let good = folder.path().join("good.yaml");
    fs::write(&good, VALID).unwrap();
    let run_with = |files: Vec<PathBuf>, stdin: &str| {
        let mut input = Cursor::new(stdin.to_owned());
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut streams = Streams {
            input: &mut input,
            out: &mut out,
            told: Box::new(io::sink()),
            err: &mut err,
        };
        let tried = None;
        let exit = run(&Args { files, tried }, &mut streams).unwrap();
        (exit, String::from_utf8(out).unwrap())
    };
    assert_eq!(run_with(vec![good.clone()], "").0, Exit::Success);
    let bad = VALID
        .replace("HIGH", "purple")
        .replace("name: github,", "name: b,");
    let (exit, out) = run_with(vec![good.clone(), "-".into()], &bad);
    assert_eq!(exit, Exit::Failure);
    assert!(
        out.starts_with("-:12: document 1, Ingestor demo/b: spec.normalize.severity.value"),
        "{out}"
    );
    assert!(out.ends_with("1 valid, 1 invalid\n"), "{out}");
    // As older shells of Windows write it.
    let wide = format!("\u{feff}{VALID}");
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let path = folder.path().join("wide.yaml");
    fs::write(&path, wide).unwrap();
    assert_eq!(run_with(vec![path], "").0, Exit::Success);
    let (exit, out) = run_with(vec![folder.path().join("none.yaml"), good], "");
    assert_eq!(exit, Exit::Usage);
    assert!(out.contains("none.yaml"), "{out}");
}

#[test]
fn invalid_endpoint_names_its_field() {
    let auth = |entry: &str| VALID.replace("github: { secretRef: { name: hook } }", entry);
    let hmac = |more: &str| {
        auth(&format!(
            "hmac: {{ header: X-Sig, secretRef: {{ name: s }}, {more} }}"
        ))
    };
    let webhook = |more: &str| VALID.replace("      auth:", &format!("      {more}\n      auth:"));
    for (text, field) in [
        (hmac("template: '{nonce}.{body}'"), "auth[0].hmac.template"),
        (hmac("template: '{timestamp}.{body}'"), "auth[0].hmac"),
        (webhook("allowedCIDRs: [10.0.0.0/40]"), "allowedCIDRs"),
        (
            webhook("idempotency: { header: X-Hub-Signature-256 }"),
            "idempotency.header",
        ),
    ] {
        let report = check(&text);
        let fields: Vec<_> = report.findings.iter().map(|it| it.field.as_str()).collect();
        let named = format!("spec.source.webhook.{field}");
        let found = fields.iter().any(|field| field.starts_with(&named));
        assert!(found, "{named}: {report}");
        assert_eq!(report.exit(), Exit::Failure, "{named}");
    }
}

#[test]
fn namespace_limits_are_checked() {
    let namespace = |annotation: &str| {
        format!(
            "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: team\n  annotations: {{ {annotation} }}\n"
        )
    };
    let finding = only_finding(&namespace("zen.io/requests-per-second: 1k"));
    assert_eq!(finding.field, "metadata.annotations");
    assert!(
        finding.message.contains("\"1k\" is not a whole number"),
        "{finding}"
    );
    for right in [
        "zen.io/requests-per-second: '500'",
        "zen.io/replay-window: 72h",
        "other: x",
    ] {
        assert_eq!(check(&namespace(right)).exit(), Exit::Success, "{right}");
    }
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
    assert!(finding.message.contains("is no YAML"), "{finding}");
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
    let args = Args {
        files: vec!["-".into()],
        tried: Some(folder.path().join("push.http")),
    };
    let try_with = |header: &str| {
        let capture = format!("POST /hooks/demo/github HTTP/1.1\n{header}\n\n");
        fs::write(args.tried.as_ref().unwrap(), capture).unwrap();
        let mut streams = Streams {
            input: &mut VALID.as_bytes(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut io::sink(),
        };
        run(&args, &mut streams)
    };
    for header in ["Content-Length: 17", "Content-Type: application/json"] {
        let failure = try_with(header).unwrap_err();
        assert_eq!(failure.exit(), Exit::Usage);
        let text = failure.to_string();
        assert!(
            text.contains("push.http: the capture has no body"),
            "{text}"
        );
    }
    assert_eq!(try_with("Content-Length: 0").unwrap(), Exit::Success);
}

#[test]
fn question_mark_in_flow_style_needs_quotes() {
    let severity = |field: &str| VALID.replace(" { value: HIGH }", field);
    let finding = only_finding(&severity(" { expression: body.?a }"));
    assert_eq!((finding.level, finding.line), (Level::Error, Some(12)));
    assert_eq!(finding.field, "spec.normalize.severity.expression");
    let finding = only_finding(&with(
        "  dedup: { strategy: fingerprint, fields: [body.?a] }\n",
    ));
    assert_eq!(finding.field, "spec.dedup.fields[0]");
    for readable in [" { expression: 'body.?a' }", "\n      expression: body.?a"] {
        assert_eq!(check(&severity(readable)).findings, [], "{readable}");
    }
    let mixed = "  filters:\n  - { name: a, keepIf: body.a == 1 }\n  - name: b\n    keepIf: body.?b.hasValue()\n";
    assert_eq!(check(&with(mixed)).findings, []);
}
