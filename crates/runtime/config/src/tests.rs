use std::{collections::BTreeSet, time::Duration};

use clap::{Args as _, Command, FromArgMatches as _};
use serde_json::Value as Json;

use super::{flags::Flags, *};
use api::crds;

/// Parses a command line, in which words such as `NAME=value` are environment variables.
fn parse(line: &str) -> (Vec<(String, String)>, Flags) {
    let words = line.split_whitespace();
    let (flags, variables): (Vec<_>, Vec<_>) = words.partition(|word| word.starts_with("--"));
    let command = Flags::augment_args(Command::new("test")).no_binary_name(true);
    let flags = Flags::from_arg_matches(&command.try_get_matches_from(flags).unwrap()).unwrap();
    let pairs = variables.iter().filter_map(|word| word.split_once('='));
    let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    (environment.collect(), flags)
}

fn load(line: &str) -> Result<LoadedConfig, Invalid> {
    let (environment, flags) = parse(line);
    LoadedConfig::of(environment, &flags)
}

/// Returns the settings that a failed load blames.
fn places(loaded: Result<LoadedConfig, Invalid>) -> Vec<String> {
    let problems = loaded.err().into_iter().flat_map(|invalid| invalid.0);
    problems.map(|problem| problem.place).collect()
}

#[test]
fn flag_beats_variable_beats_default() {
    let line = "ZEN_FABRIC_GATEWAY_PORT=2 ZEN_FABRIC_ADMIN_PORT=4 PATH=/bin --gateway-port=3";
    let loaded = load(line).unwrap();
    assert_eq!(loaded.config.gateway.port, 3);
    assert_eq!(loaded.config.admin.port, 4);
    let all = loaded.effective();
    let origin = |name: &str| all.iter().find(|e| e.name == name).unwrap().origin;
    assert_eq!(origin("gateway-port"), Origin::Flag);
    assert_eq!(origin("admin-port"), Origin::Environment);
    assert_eq!(origin("api-port"), Origin::Default);
}

#[test]
fn all_problems_are_reported_by_name() {
    let line = "ZEN_FABRIC_ADMIN_PORT=70000 ZEN_FABRIC_GATWAY_PORT=80 ZEN_FABRIC_DRAIN_TIMEOUT=50s
                --header-timeout=soon --journal-total-bytes=8GB";
    let expected = [
        "--header-timeout",
        "ZEN_FABRIC_ADMIN_PORT",
        "--journal-total-bytes",
        "ZEN_FABRIC_GATWAY_PORT",
        "drain-timeout, grace-period",
    ];
    assert_eq!(places(load(line)), expected);
}

#[test]
fn each_setting_takes_only_its_values() {
    let cases: &[(&str, &[&str], &[&str])] = &[
        // Name, valid values, invalid values.
        ("gateway-bind", &[], &["0.0.0.0", "::"]),
        ("install-crds", &[], &["true"]),
        ("journal-keys", &[], &["67108865"]),
        ("max-body-bytes", &[], &["26MiB"]),
        ("public-url", &[], &["https://user:pass@host", "host"]),
        (
            "otlp-endpoint",
            &["http://host:4317"],
            &["grpc://host:4317"],
        ),
        ("otlp-endpoint", &["https://collector.example:4317"], &[]),
        ("otlp-sample-ratio", &[], &["NaN"]),
        ("log-filter", &[], &["a=b=c=d"]),
        ("header-timeout", &[], &["0s"]),
        ("idle-timeout", &[], &["0s"]),
        ("max-headers", &[], &["0", "101"]),
        ("max-header-bytes", &[], &["1023", "65KiB"]),
        ("max-waiters", &[], &["18446744073709551615"]),
        ("max-streams", &[], &["0"]),
        ("tenant-burst", &[], &["5"]),
        ("tenant-requests-per-second", &[], &["1000001"]),
        ("tenant-replay-window", &[], &["5s", "8d"]),
        ("fleet", &["zen"], &["Zen", ""]),
        ("zone", &["eu-west-1a", ""], &["eu_west"]),
        ("pod-name", &[], &["core-0#1", "core..0", "core.-0"]),
        ("weight", &["1", "10000"], &["0", "10001"]),
        ("worker-threads", &["1", "1024"], &["0", "1025"]),
        ("replicas", &[], &["0", "26"]),
        ("gateways", &["a:1, b:2"], &["a:1,b"]),
        ("peer-address", &["core-0.core:8083"], &["core-0.core"]),
    ];
    for (name, valid, invalid) in cases {
        let load = |value: &str| LoadedConfig::of([], &Flags::default().with(name, value));
        for value in *valid {
            assert!(load(value).is_ok(), "{name}={value}");
        }
        for value in *invalid {
            assert_eq!(places(load(value)), [*name], "{name}={value}");
        }
    }
}

#[test]
fn contradictions_are_refused() {
    let refuses = |line: &str, place: &str| assert_eq!(places(load(line)), [place], "{line}");
    refuses(
        "--body-timeout=15s",
        "body-timeout + max-wait, drain-timeout",
    );
    refuses("--drain-timeout=40s", "drain-timeout, grace-period");
    refuses("--idle-timeout=4s", "header-timeout, idle-timeout");
    refuses("--tls-cert=a.pem", "tls-cert, tls-key");
    refuses(
        "--client-cert-header=Cert",
        "client-cert-header, trusted-proxies",
    );
    refuses("--context=staging", "context");
    refuses("--kubeconfig=k --api-port=0", "api-port, kubeconfig");
    refuses(
        "--journal-share-bytes=9GiB",
        "journal-share-bytes, journal-total-bytes",
    );
    refuses(
        "--journal-segment-bytes=1GiB --journal-total-bytes=7GiB",
        "journal-segment-bytes, journal-total-bytes",
    );
    refuses(
        "--journal-segment-bytes=2GiB --journal-total-bytes=16GiB",
        "journal-segment-bytes",
    );
    refuses(
        "--journal-letter-bytes=5GiB",
        "journal-letter-bytes, journal-total-bytes",
    );
    refuses(
        "--journal-segment-bytes=16MiB",
        "max-body-bytes, journal-segment-bytes",
    );
    refuses(
        "--journal-share-bytes=16MiB",
        "max-body-bytes, journal-share-bytes",
    );
    refuses("--admin-port=8080", "gateway-port, admin-port");
    refuses("--api-port=8080", "gateway-port, api-port");
    refuses("--api-port=8081", "admin-port, api-port");
    for (port, other) in [(8080, "gateway"), (8081, "admin"), (8082, "api")] {
        let line = format!("--regions=r.yaml --region-port={port}");
        refuses(&line, &format!("region-port, {other}-port"));
    }
    refuses(
        "--gateway-bind=:: --allow-plain-http --gateway-port=8082",
        "gateway-port, api-port",
    );
    refuses(
        "--admin-bind=0.0.0.0 --admin-port=8080",
        "gateway-port, admin-port",
    );
}

#[test]
fn sockets_on_different_addresses_may_have_one_port() {
    load("--gateway-bind=127.0.0.2 --gateway-port=8081").unwrap();
    load("--kubeconfig=k --gateway-port=8082").expect("it has no embedded API");
    load("--gateway-port=8085").expect("without regions, their port stays closed");
}

#[test]
fn plain_http_for_others_can_be_allowed() {
    load("--gateway-bind=:: --allow-plain-http").unwrap();
}

#[test]
fn disabling_sync_needs_the_long_value() {
    let with_sync = |value: &str| load(&format!("ZEN_FABRIC_JOURNAL_SYNC={value}"));
    for short in ["off", "none", "unsafe", "false"] {
        assert_eq!(places(with_sync(short)), ["ZEN_FABRIC_JOURNAL_SYNC"]);
    }
    let loaded = with_sync("unsafe-no-fdatasync-loses-acknowledged-events").unwrap();
    assert_eq!(loaded.config.journal.sync, SyncMode::UnsafeNoSync);
}

#[test]
fn shown_values_parse_again() {
    let mut shown = Config::default();
    for setting in SETTINGS {
        let text = (setting.place)(&mut shown).show();
        if text.is_empty() {
            continue;
        }
        let mut again = Config::default();
        (setting.place)(&mut again).set(&text).unwrap();
        assert_eq!((setting.place)(&mut again).show(), text, "{}", setting.name);
    }
}

#[test]
fn names_are_unique() {
    let names: BTreeSet<_> = SETTINGS.iter().map(|setting| setting.name).collect();
    assert_eq!(names.len(), SETTINGS.len());
}

#[test]
fn proxy_has_a_plain_url_and_hidden_credentials() {
    for url in ["https://proxy:3128", "http://user:hunter2@proxy", "proxy"] {
        let refused = load(&format!("--egress-proxy={url}"));
        assert_eq!(places(refused), ["egress-proxy"], "{url}");
    }
    let secret = "ZEN_FABRIC_EGRESS_PROXY_AUTH=user:hunter2";
    assert_eq!(places(load(secret)), ["egress-proxy-auth"]);
    let loaded = load(&format!("{secret} --egress-proxy=http://proxy:3128")).unwrap();
    assert!(!format!("{loaded:?} {:?}", loaded.effective()).contains("hunter2"));
}

#[test]
fn secrets_are_shown_nowhere() {
    let secret = "ZEN_FABRIC_OTLP_HEADERS=authorization=hunter2";
    assert_eq!(places(load(secret)), ["otlp-headers"]);
    let loaded = load(&format!("{secret} --otlp-endpoint=http://collector:4317")).unwrap();
    let shown = format!("{loaded:?} {:?}", loaded.effective());
    assert!(!shown.contains("hunter2"));
    assert!(shown.contains("(hidden)"));
}

#[test]
fn durations_and_sizes_are_read_with_their_unit() {
    let mut time = Duration::ZERO;
    for (text, want) in [
        ("250ms", 250),
        ("5s", 5000),
        ("2m", 120_000),
        ("7d", 604_800_000),
    ] {
        time.set(text).unwrap();
        assert_eq!(time, Duration::from_millis(want));
        assert_eq!(time.show(), text);
    }
    let overflows = ["99999999999999999999s", "18446744073709551615d"];
    let malformed = ["", "5", "s", "-5s", "5 x", "1M"];
    for wrong in malformed.into_iter().chain(overflows) {
        assert!(time.set(wrong).is_err(), "{wrong}");
    }
    let mut size = Bytes(0);
    for (text, want) in [("10", 10), ("32KiB", 32 << 10), ("8GiB", 8 << 30)] {
        size.set(text).unwrap();
        assert_eq!(size, Bytes(want));
        assert_eq!(size.show(), text);
    }
    for wrong in ["", "8GB", "8 GiB", "-1", "99999999TiB", "KiB"] {
        assert!(size.set(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn each_role_has_its_flags_and_no_others() {
    fn flags<const ROLE: u8>() -> Vec<String> {
        let command = flags::RoleFlags::<ROLE>::augment_args(Command::new("it"));
        let longs = command.get_arguments().filter_map(|arg| arg.get_long());
        longs.map(str::to_owned).collect()
    }
    let roles = [
        flags::<DEV_ROLE>(),
        flags::<GATEWAY_ROLE>(),
        flags::<CORE_ROLE>(),
    ];
    let offered = |name: &str| roles.each_ref().map(|flags| flags.contains(&name.into()));
    for (name, expected) in [
        ("data-dir", [true, true, true]),
        ("fleet", [true, true, true]),
        ("replicas", [true, false, false]),
        ("api-port", [true, false, false]),
        ("gateway-port", [true, true, false]),
        ("journal-port", [false, true, false]),
        ("sweep-interval", [true, false, true]),
        ("pod-name", [false, false, true]),
        ("gateways", [false, false, true]),
        ("peer-ca", [false, true, true]),
    ] {
        assert_eq!(offered(name), expected, "{name}");
    }
    for setting in SETTINGS.iter().filter(|setting| setting.flag) {
        let name = setting.name;
        assert!(offered(name).contains(&true), "{name} is nobody's");
    }
}

#[test]
fn missing_required_settings_are_named() {
    let missing = |role, line: &str| places(LoadedConfig::of_role(role, [], &parse(line).1));
    assert!(missing(Roles::DEV, "").is_empty());
    let required = ["data-dir", "peer-ca", "peer-cert", "peer-key"];
    assert_eq!(missing(Roles::GATEWAY, ""), required);
    let files = "--data-dir=d --peer-ca=a --peer-cert=b --peer-key=c";
    assert!(missing(Roles::GATEWAY, files).is_empty());
    let required = ["pod-name", "pod-uid", "gateways"];
    assert_eq!(missing(Roles::CORE, files), required);
    let core = format!("{files} --pod-name=core-0 --pod-uid=u --gateways=gateway:8084");
    let core_with = |flags: &str| missing(Roles::CORE, &format!("{core} {flags}"));
    assert!(core_with("").is_empty());
    assert_eq!(core_with("--peer-bind=0.0.0.0"), ["peer-address"]);
    assert!(core_with("--peer-bind=0.0.0.0 --peer-address=10.0.0.7:8083").is_empty());
    let hasty = core_with("--grace-period=35s --drain-timeout=30s");
    assert_eq!(hasty, ["what a drain takes, 3/4 of grace-period"]);
}

#[test]
fn fleet_and_pod_fit_into_the_name_of_a_lease() {
    for (length, fits) in [(182, true), (183, false), (254, false)] {
        let (fleet, pod) = ("f".repeat(63), "p".repeat(length));
        let loaded = load(&format!("--fleet={fleet} --pod-name={pod}"));
        assert_eq!(loaded.is_ok(), fits, "{length}");
    }
}

#[test]
fn the_consoles_url_is_an_origin() {
    let is_taken = |url: &str| load(&format!("--ui-url={url}")).is_ok();
    for url in ["https://zen.example.com", "http://127.0.0.1:4180/"] {
        assert!(is_taken(url), "{url}");
    }
    for url in [
        "zen.test",
        "https://a.test/zen",
        "https://u:p@a.test",
        "https://a.test|b",
    ] {
        assert!(!is_taken(url), "{url}");
    }
}

#[test]
fn a_cluster_may_have_its_real_name() {
    let is_taken = |name: &str| load(&format!("--cluster-name={name}")).is_ok();
    for name in ["Production", "prod_eu", "prod.k8s.local", &"x".repeat(100)] {
        assert!(is_taken(name), "{name}");
    }
    for name in ["prod/eu", "-prod", "<!here>", "pr\u{f6}d", &"x".repeat(101)] {
        assert!(!is_taken(name), "{name}");
    }
}

#[test]
fn flag_bounds_match_shardmap_schema() {
    let weights = [0, 1, 100, 10_000, 10_001];
    let pods = ["core-0", "a.b", "a..b", "a.-b", "A", "a_b", "core-0#1"];
    let crds = serde_json::to_value(crds()).unwrap();
    let mut all = crds.as_array().unwrap().iter();
    let map = all.find(|crd| crd["spec"]["names"]["kind"] == "ShardMap");
    let member = &map.unwrap()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        ["properties"]["members"]["items"]["properties"];
    let pattern = regex::Regex::new(member["name"]["pattern"].as_str().unwrap()).unwrap();
    let bound = |of: &Json| of.as_f64().unwrap();
    let weighs = bound(&member["weight"]["minimum"])..=bound(&member["weight"]["maximum"]);
    let fits = |name: &str, weight: u32| pattern.is_match(name) && weighs.contains(&weight.into());
    for weight in weights {
        let loaded = load(&format!("--weight={weight}"));
        assert_eq!(loaded.is_ok(), fits("core-0", weight), "{weight}");
    }
    for pod in pods {
        let loaded = load(&format!("--pod-name={pod}"));
        assert_eq!(loaded.is_ok(), fits(pod, 100), "{pod}");
    }
}

#[test]
fn child_inherits_flags() {
    let line =
        "ZEN_FABRIC_SWEEP_INTERVAL=30s --status-writes-per-second=5 --gateway-port=0 --core-dumps";
    let mut given = load(line).unwrap().flags(Roles::CORE);
    given.sort();
    // A child inherits the environment, and has a ready file and a data directory of its own.
    assert_eq!(given, ["--core-dumps=true", "--status-writes-per-second=5"]);
}

#[test]
fn service_link_variables_are_ignored() {
    let links = "ZEN_FABRIC_GATEWAY_PORT=tcp://10.0.0.1:8084
                 ZEN_FABRIC_GATEWAY_SERVICE_HOST=10.0.0.1
                 ZEN_FABRIC_GATEWAY_SERVICE_PORT=8084
                 ZEN_FABRIC_GATEWAY_SERVICE_PORT_JOURNAL=8084
                 ZEN_FABRIC_GATEWAY_PORT_8084_TCP=tcp://10.0.0.1:8084
                 ZEN_FABRIC_GATEWAY_PORT_8084_TCP_PROTO=tcp
                 ZEN_FABRIC_GATEWAY_PORT_8084_TCP_ADDR=10.0.0.1";
    let loaded = load(links).unwrap();
    assert_eq!(loaded.config.gateway.port, Config::default().gateway.port);
    let misspelt = load("ZEN_FABRIC_GATEWAY_PROT=1");
    assert_eq!(places(misspelt), ["ZEN_FABRIC_GATEWAY_PROT"]);
}

#[test]
fn the_store_is_written_only_in_format_3() {
    let with = |format: u8| {
        load(&format!(
            "--store=s3://a/b --store-key-file=keys --store-format={format}"
        ))
    };
    assert_eq!(places(with(3)), [""; 0]);
    for format in [1, 2, 4] {
        let refusal = with(format).err().unwrap().to_string();
        assert!(refusal.contains("remove the setting"), "{refusal}");
    }
}
