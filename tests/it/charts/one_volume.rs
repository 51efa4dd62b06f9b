//! Tests that an accepted event rests on one volume only if the user has chosen that.

use std::fs;

use base::testing::provided;

use super::{Charts, charts, objects::gateways, reused_values::chart_with_old_defaults};
use crate::{common::assert_contains, repository::read};

const STORE: &str = "--set=gateway.store.url=s3://webhooks/prod,gateway.store.keySecret=key";
const ONLY_COPY: &str = "--set=gateway.persistence.onlyCopy=true";
const CHOOSE: &str = "Choose where accepted events are kept";

fn charts_file(name: &str) -> String {
    format!("--values={}", charts().chart().join(name).display())
}

#[track_caller]
fn refusal(arguments: &[&str]) -> String {
    charts().template_exactly(arguments).unwrap_err()
}

#[track_caller]
fn render(arguments: &[&str]) -> String {
    charts().template_exactly(arguments).unwrap()
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn nothing_renders_without_a_choice() {
    let ha = charts_file("values-ha.yaml");
    let addresses = "--set=networkPolicy.apiServer={10.0.0.10/32}";
    for arguments in [
        &[][..],
        &[&ha, addresses],
        &["--set=gateway.persistence.onlyCopy=false"],
        &["--set=gateway.persistence.onlyCopy=null"],
    ] {
        assert_contains(&refusal(arguments), CHOOSE);
    }
    let text = refusal(&["--set-string=gateway.persistence.onlyCopy=false"]);
    assert_contains(&text, "boolean");
    let four = Charts::new(provided::find("helm4").unwrap());
    assert_contains(&four.template_exactly(&[]).unwrap_err(), CHOOSE);
    render(&[&charts_file("values-small.yaml")]);
    render(&[&ha, addresses, ONLY_COPY]);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn both_offers_of_the_error_can_be_pasted() {
    let message = refusal(&[]);
    let offers = message
        .split("\n\n")
        .filter(|it| it.starts_with("gateway:"));
    let has_store = offers.map(|offer| {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, offer).unwrap();
        render(&["--values", file.path().to_str().unwrap()]).contains("--store=")
    });
    assert_eq!(Vec::from_iter(has_store), [true, false]);
}

/// `--reuse-values` renders with the defaults of 0.7.0, which lack the value.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_missing_value_is_no_choice() {
    let reused = chart_with_old_defaults();
    assert_contains(&reused.template_exactly(&[]).unwrap_err(), CHOOSE);
    reused.template_exactly(&[ONLY_COPY]).unwrap();

    // The planted mistake: whatever isn't false counts as true.
    let file = reused.chart().join("templates/_defaults.tpl");
    let right = r#"eq (toString .Values.gateway.persistence.onlyCopy) "true""#;
    let wrong = r#"ne (toString .Values.gateway.persistence.onlyCopy) "false""#;
    fs::write(&file, read(&file).replace(right, wrong)).unwrap();
    reused.template_exactly(&[]).unwrap();
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_leftover_of_a_first_try_weakens_no_store() {
    let small = charts_file("values-small.yaml");
    for arguments in [
        &[STORE, ONLY_COPY][..],
        &[STORE, &small],
        &[STORE, ONLY_COPY, "--set=gateway.replicas=2"],
        &[STORE, ONLY_COPY, "--set=gateway.replicas=null"],
        &[
            STORE,
            ONLY_COPY,
            "--set=gateway.replicas=1,gateway.autoscaling.enabled=true",
        ],
    ] {
        assert_contains(&refusal(arguments), "gateway.persistence.onlyCopy is true");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn with_a_store_only_a_lone_gateway_with_the_choice_has_no_ring() {
    let one = "--set=gateway.replicas=1";
    let [on, off] = [true, false].map(|it| format!("--set=gateway.ring.enabled={it}"));
    for (arguments, has_ring) in [
        (&[STORE][..], true),
        (&[STORE, one], true),
        (&[STORE, "--set=gateway.ring.enabled=null"], true),
        (&[STORE, one, ONLY_COPY], false),
        (&[STORE, one, ONLY_COPY, &off], false),
    ] {
        let text = render(arguments);
        for part in [
            "ZEN_RING",
            "NODE_NAME",
            "containerPort: 8088",
            "targetPort: ring",
        ] {
            assert_eq!(text.contains(part), has_ring, "{part} with {arguments:?}");
        }
    }
    for arguments in [&[STORE, &off][..], &[STORE, one, &off]] {
        assert_contains(&refusal(arguments), "gateways with a store need the ring");
    }
    assert_contains(&refusal(&[STORE, one, ONLY_COPY, &on]), "has no effect");
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_gateway_in_a_ring_learns_its_node_once() {
    let node_names = |arguments: &[&str]| {
        let spec = gateways(&render(arguments));
        let variables = &spec["template"]["spec"]["containers"][0]["env"];
        let mut variables = variables.as_array().unwrap().clone();
        variables.retain(|it| it["name"] == "NODE_NAME");
        variables
    };
    let [from_chart] = node_names(&[STORE]).try_into().unwrap();
    assert_eq!(
        from_chart["valueFrom"]["fieldRef"]["fieldPath"],
        "spec.nodeName"
    );
    let own = "--set=gateway.extraEnv[0].name=NODE_NAME,gateway.extraEnv[0].value=rack";
    let [from_user] = node_names(&[STORE, own]).try_into().unwrap();
    assert_eq!(from_user["value"], "rack");
}
