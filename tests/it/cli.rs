//! Tests the commands of `zen-fabric` as users run them: their output, errors and exit codes.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};

use crate::{
    command::{Output, zen_fabric, zen_fabric_with},
    common::assert_contains,
};

/// Headers and body of each request that the test's HTTP server has received.
type Requests = Arc<Mutex<Vec<(HeaderMap, Bytes)>>>;

/// Starts an HTTP server that answers with `status`. Returns its URL and the requests that it gets.
async fn endpoint(status: StatusCode) -> (String, Requests) {
    let requests = Requests::default();
    let record = async move |State(all): State<Requests>, headers: HeaderMap, body: Bytes| {
        all.lock().unwrap().push((headers, body));
        (status, [("location", "/somewhere")], r#"{"id":"1"}"#)
    };
    let router = Router::new().route("/hooks/demo/github", post(record));
    let router = router.with_state(requests.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("http://{address}/hooks/demo/github");
    base::tasks::Tasks::new().spawn("endpoint", async move {
        axum::serve(listener, router).await.unwrap();
    });
    (url, requests)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_signs_like_github() {
    let (url, requests) = endpoint(StatusCode::ACCEPTED).await;
    let line = format!("send --url {url} --scheme github --event push --id delivery-1 --data -");
    let environment = [("ZEN_SEND_SECRET", "It's a Secret to Everybody")];
    let sent = zen_fabric_with(&line, &environment, "Hello, World!").await;
    let out = sent.ok();
    assert_eq!(out, "202 Accepted\nlocation: /somewhere\n{\"id\":\"1\"}\n");
    let requests = requests.lock().unwrap();
    let (headers, body) = &requests[0];
    assert_eq!(&body[..], b"Hello, World!");
    assert_eq!(headers["x-github-event"], "push");
    assert_eq!(headers["x-github-delivery"], "delivery-1");
    assert_eq!(
        headers["x-hub-signature-256"],
        "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_repeats_with_new_ids() {
    let (url, requests) = endpoint(StatusCode::ACCEPTED).await;
    let flags = r#"--scheme github --secret s --repeat 20 --rate 1000 --data {"n":1} --quiet"#;
    let sent = zen_fabric(&format!("send --url {url} {flags}")).await;
    assert_eq!(sent.ok(), "20 × 202 Accepted\n");
    let requests = requests.lock().unwrap();
    let headers = requests.iter().map(|(headers, _)| headers);
    let ids = BTreeSet::from_iter(headers.map(|headers| &headers["x-github-delivery"]));
    assert_eq!(ids.len(), 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_fails_on_refusal() {
    let (url, _) = endpoint(StatusCode::UNAUTHORIZED).await;
    let Output { code, out, .. } = zen_fabric(&format!("send --url {url}")).await;
    assert_eq!(code, 1);
    assert!(out.starts_with("401 Unauthorized\n"), "{out}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_names_unreachable_server() {
    let nobody = testbed::ports::reserve_address().unwrap();
    let url = format!("http://{nobody}/hooks/a/b");
    let sent = zen_fabric(&format!("send --url {url}")).await;
    let head = format!("error: cannot send the request to {url}\n  because: ");
    sent.fails(1, &head);
    assert!(sent.err.starts_with(&head), "{sent:?}");
}

#[tokio::test]
async fn each_sample_is_a_new_event_unless_its_id_is_given() {
    let (url, requests) = endpoint(StatusCode::ACCEPTED).await;
    for flags in ["--repeat 2", "--id a", "--id a --method post"] {
        let line = format!("send --url {url} --sender stripe --secret s {flags}");
        zen_fabric(&line).await.quiet();
    }
    let requests = requests.lock().unwrap();
    let id = |index: usize| {
        serde_json::from_slice::<serde_json::Value>(&requests[index].1).unwrap()["id"].clone()
    };
    assert_ne!(id(0), id(1));
    assert_eq!(requests[2].1, requests[3].1);
}

#[tokio::test]
async fn send_warns_of_input_without_effect() {
    let (url, _) = endpoint(StatusCode::ACCEPTED).await;
    for (flags, warning) in [
        ("", "isn't signed"),
        ("--sender stripe --event paid", "ignoring --event"),
        ("--sender stripe --data -", "--data is empty"),
        (
            "--sender twilio --data a=1 --prefix v1=",
            "ignoring --prefix",
        ),
        (
            "--sender github --data {}",
            "lacks the header x-github-event",
        ),
        ("--sender github --event fork", "the body is a sample of"),
    ] {
        let sent = zen_fabric(&format!("send --url {url} --secret s {flags}")).await;
        sent.complains(0, warning);
    }
}

#[tokio::test]
async fn send_checks_flags_first() {
    let (url, requests) = endpoint(StatusCode::ACCEPTED).await;
    for (flags, reason) in [
        ("--scheme github", "needs --secret"),
        ("--scheme hmac --secret s", "needs --signature-header"),
        ("--header nonsense", "is not NAME: VALUE"),
        ("--rate 0", "want 0.00001 to 1000000"),
        ("--repeat 0", "--repeat"),
    ] {
        let sent = zen_fabric(&format!("send --url {url} {flags}")).await;
        sent.complains(2, reason);
    }
    assert!(requests.lock().unwrap().is_empty());
    let no_scheme = zen_fabric("send --url localhost/hooks").await;
    no_scheme.complains(2, "invalid value");
}

#[tokio::test]
async fn config_prints_origins() {
    let environment = [("ZEN_FABRIC_ADMIN_PORT", "4")];
    let config = zen_fabric_with("config --gateway-port 3", &environment, "");
    let out = config.await.ok();
    let line = |name: &str| {
        let mut rows = out.lines().map(|it| Vec::from_iter(it.split_whitespace()));
        rows.find(|row| row[0] == name).unwrap().join(" ")
    };
    assert_eq!(line("gateway-port"), "gateway-port 3 flag");
    assert_eq!(line("admin-port"), "admin-port 4 environment");
    assert_eq!(line("drain-timeout"), "drain-timeout 25s default");
    assert_eq!(line("tls-cert"), "tls-cert default");
    assert_eq!(out.lines().count(), config::SETTINGS.len());
}

#[tokio::test]
async fn dev_refuses_wrong_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let flags = "--gateway-bind 0.0.0.0 --drain-timeout 90s --install-crds";
    let line = format!("dev --data-dir {} {flags}", data.display());
    let environment = [("ZEN_FABRIC_JOURNAL_TOTAL", "1GiB")];
    let refused = zen_fabric_with(&line, &environment, "").await;
    for part in [
        "the configuration has 4 problems",
        "ZEN_FABRIC_JOURNAL_TOTAL: names no setting",
        "drain-timeout, grace-period: drain-timeout (90s) must be below grace-period (40s)",
        "gateway-bind: 0.0.0.0 is reachable from other machines",
        "install-crds: only with kubeconfig",
    ] {
        refused.fails(2, part);
    }
    assert!(!data.exists());
}

#[tokio::test]
async fn completions_have_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let out = zen_fabric(&format!("completions {shell}")).await.ok();
        for word in ["dev", "send", "events", "journal-total-bytes"] {
            assert!(out.contains(word), "{shell}: {word}");
        }
    }
}

#[tokio::test]
async fn help_to_stdout_mistakes_to_stderr() {
    assert_contains(&zen_fabric("--help").await.quiet(), "Usage: zen-fabric");
    zen_fabric("nonsense").await.fails(2, "nonsense");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dev_checks_gateway_before_writing() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let ready = dir.path().join("ready.json");
    std::fs::write(&ready, "{}").unwrap();
    let at = dir.path().display();
    let dev = format!("dev --core-dumps=true --data-dir={at}/data --ready-file={at}/ready.json");
    let refused = async |flags: &str| {
        let Output { code, out, err } = zen_fabric(&format!("{dev} {flags}")).await;
        assert_ne!(code, 0, "{out}");
        assert!(!data.exists(), "nothing was made");
        assert!(ready.exists(), "nothing was removed");
        err
    };
    let certificate = format!("{at}/absent.crt");
    let err = refused(&format!("--tls-cert={certificate} --tls-key=k")).await;
    assert_contains(&err, &certificate);
    let err = refused("--max-headers=101 --max-waiters=18446744073709551615").await;
    for flag in ["max-headers", "max-waiters"] {
        assert_contains(&err, flag);
    }
}

/// Returns each command that has no subcommands of its own, with its words.
fn leaf_commands() -> Vec<(String, clap::Command)> {
    let mut root = zen_fabric::cli::command();
    root.build();
    let (mut open, mut leaves) = (vec![(String::new(), root)], Vec::new());
    while let Some((words, command)) = open.pop() {
        let shown = command
            .get_subcommands()
            .filter(|it| !it.is_hide_set() && it.get_name() != "help");
        open.extend(shown.map(|it| {
            (
                format!("{words} {}", it.get_name()).trim().to_owned(),
                it.clone(),
            )
        }));
        if !command.has_subcommands() {
            leaves.push((words, command));
        }
    }
    leaves
}

#[test]
fn flags_are_those_of_kubectl() {
    let without_data = [
        "dev",
        "gateway",
        "core",
        "completions",
        "init",
        "retire",
        "certify",
        "region drain",
        "region undrain",
        "version",
    ];
    for (words, command) in leaf_commands() {
        let flag = |long| {
            command
                .get_arguments()
                .find(|it| it.get_long() == Some(long))
        };
        assert_eq!(
            flag("kubeconfig").is_some(),
            flag("context").is_some(),
            "{words}"
        );
        assert!(
            flag("namespace").is_none_or(|it| it.get_short() == Some('n')),
            "{words}"
        );
        let takes_json = flag("output").is_some_and(|it| {
            it.get_short() == Some('o')
                && it
                    .get_possible_values()
                    .iter()
                    .any(|it| it.get_name() == "json")
        });
        assert!(
            takes_json || without_data.iter().any(|it| words.starts_with(it)),
            "{words} lacks -o json"
        );
    }
}

#[tokio::test]
async fn help_has_groups_and_a_short_form() {
    let help = zen_fabric("--help").await.quiet();
    assert_contains(&help, "<COMMAND>\n\nWork with your events:\n  get ");
    assert_contains(&help, "Write and try:\n  dev ");
    assert!(!help.contains('`'), "{help}");
    for (words, _) in leaf_commands() {
        let name = words.split(' ').next().unwrap();
        assert_contains(&help, &format!("\n  {name} "));
        let short = zen_fabric(&format!("{words} -h")).await.quiet();
        let flags = short
            .lines()
            .filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        assert!(flags.count() <= 20, "{short}");
    }
    assert!(
        !zen_fabric("dev -h")
            .await
            .quiet()
            .contains("--otlp-endpoint")
    );
    assert_contains(&zen_fabric("dev --help").await.quiet(), "--otlp-endpoint");
}

#[tokio::test]
async fn help_of_dev_begins_with_the_flags_of_a_trial() {
    let expected = "--data-dir --gateway-port --admin-port --api-port --replicas --sample-events --public-url --kubeconfig --context --install-crds";
    for line in ["dev --help", "dev -h"] {
        let help = zen_fabric(line).await.quiet();
        let flags = help.lines().filter(|line| line.starts_with("      --"));
        let names = flags.filter_map(|line| line.trim_start().split([' ', '[']).next());
        assert_eq!(Vec::from_iter(names.take(10)).join(" "), expected, "{help}");
    }
}

#[tokio::test]
async fn version_is_also_a_command() {
    let expected = format!("zen-fabric {}\n", env!("CARGO_PKG_VERSION"));
    for line in ["--version", "version", "version --client"] {
        assert_eq!(zen_fabric(line).await.quiet(), expected);
    }
}

#[tokio::test]
async fn habits_from_other_tools_lead_to_the_right_command() {
    for (typed, meant) in [
        ("undo shop/fix", "zen-fabric approve --undo shop/fix"),
        ("-n shop deny fix", "zen-fabric approve --deny fix -n shop"),
        ("undo", "zen-fabric approve --undo NAMESPACE/NAME"),
        ("replay evt_0", "zen-fabric resend evt_0"),
        (
            "replay --contains 'a b'",
            "zen-fabric retry --contains 'a b'",
        ),
        ("replay --nonsense", "zen-fabric resend ID -n NAMESPACE"),
        (
            "events skip --destination shop/billing 7",
            "zen-fabric cancel --destination shop/billing 7",
        ),
        (
            "events --all-gateways skip 7",
            "zen-fabric cancel ID -n NAMESPACE",
        ),
        ("events resend --all", "zen-fabric events replay --all"),
        (
            "history replay --ingestor a/b --to c",
            "zen-fabric history resend --ingestor a/b --to c",
        ),
        ("get ingestors -n demo", "kubectl get ingestors -n demo"),
        ("get -A igr", "kubectl get ingestors -A"),
        (
            "describe ingestor stripe -n demo",
            "kubectl describe ingestors stripe -n demo",
        ),
        (
            "describe Ingestor.zen.watcher.io/stripe",
            "kubectl describe ingestors stripe",
        ),
        (
            "get destination billing -o yaml",
            "kubectl get destinations billing -o yaml",
        ),
        (
            "get dest --data-dir here -n a",
            "kubectl get destinations --kubeconfig here/kubeconfig -n a",
        ),
        ("get obs", "kubectl get observations"),
        ("get findings -A", "kubectl get observations -A"),
        ("get remediations", "kubectl get zenagentremediations"),
        (
            "describe zarem fix",
            "kubectl describe zenagentremediations fix",
        ),
        (
            "get obs --fleet-namespace=z --data-dir=d",
            "kubectl get observations --kubeconfig d/kubeconfig",
        ),
        (
            "pause billing -n shop",
            "zen-fabric suspend billing -n shop",
        ),
        ("reject shop/fix", "zen-fabric approve --deny shop/fix"),
        (
            "send demo/github",
            "zen-fabric send --sender NAME --secret SECRET --url URL",
        ),
        (
            "send -n demo stripe",
            "zen-fabric send --sender NAME --secret SECRET --url URL",
        ),
        ("listen --forward-to 3000", "use --to"),
        ("check -A", "zen-fabric check"),
        (
            "send stripe -n demo",
            "zen-fabric send --sender stripe --secret SECRET --url URL",
        ),
        (
            "listen stripe --since 1d",
            "zen-fabric send --data - --url URL",
        ),
    ] {
        let output = zen_fabric(typed).await;
        output.fails(2, &format!(" {meant}\n"));
        assert!(!output.err.contains("similar"), "{output:?}");
    }
}

#[tokio::test]
async fn no_typo_leads_to_a_dangerous_or_internal_command() {
    for typed in ["undo x", "abandn", "abondon x", "rely", "relais", "replay"] {
        let output = zen_fabric(typed).await;
        output.fails(2, "unrecognized subcommand");
        let names_one = output.err.contains("abandon") || output.err.contains("relay");
        assert!(!names_one, "{output:?}");
    }
    zen_fabric("verison").await.fails(2, "'version'");
    zen_fabric("stauts").await.fails(2, "'status'");
    zen_fabric("get evnts").await.fails(2, "'events'");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_print_json() {
    let (url, _) = endpoint(StatusCode::ACCEPTED).await;
    let old = r#"{"apiVersion":"zen.kube-zen.io/v1alpha1","kind":"Ingester","metadata":{"name":"a","namespace":"b"},
        "spec":{"source":"a","ingester":"webhook"}}"#;
    let misplaced = r#"{"apiVersion":"zen.io/v1","kind":"Ingestor"}"#;
    for (line, pointer, expected) in [
        (&*format!("send --url {url}"), "/body/id", "1"),
        ("crd", "/items/0/kind", "CustomResourceDefinition"),
        ("config --data-dir here", "/0/value", "here"),
        ("migrate -", "/items/0/apiVersion", "zen.watcher.io/v1"),
        ("validate -", "/findings/0/field", "apiVersion"),
    ] {
        let input = if line == "migrate -" { old } else { misplaced };
        let output = zen_fabric_with(&format!("{line} -o json"), &[], input).await;
        let json: serde_json::Value =
            serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(json.pointer(pointer), Some(&expected.into()), "{output:?}");
    }
}

#[tokio::test]
async fn send_refuses_a_mistyped_file() {
    let (url, requests) = endpoint(StatusCode::ACCEPTED).await;
    let sent = zen_fabric(&format!("send --url {url} --data evnt.json")).await;
    sent.fails(2, "there is no file evnt.json");
    assert!(requests.lock().unwrap().is_empty());
}
