//! Checks that the chart's service accounts have exactly the rights that deploy/rbac/README.md lists, by `kubectl auth
//! can-i`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    time::Duration,
};

use super::applied::World;
use crate::common::root;

/// Allowed verbs, such as `get`, by Kubernetes resource. If a right is limited to certain objects, their names
/// follow the resource in parentheses.
type Rights = BTreeMap<String, BTreeSet<String>>;

fn add(rights: &mut Rights, resource: &str, verbs: &str) {
    let verbs = verbs.split([' ', ',']).filter(|verb| !verb.is_empty());
    let all = rights.entry(resource.to_owned()).or_default();
    all.extend(verbs.map(str::to_owned));
}

/// Returns the rights that `deploy/rbac/README.md` lists for a service account in the given places. A place is a value
/// of the column "where" in the page's table, such as `everywhere`.
fn named(account: &str, places: &[&str]) -> Rights {
    let page = fs::read_to_string(root().join("deploy/rbac/README.md")).unwrap();
    let mut rights = Rights::new();
    for line in page.lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let ["", who, place, resource, verbs, _why, ""] = cells[..] else {
            continue;
        };
        if who == account && places.contains(&place) {
            add(&mut rights, &resource.replace('`', ""), verbs);
        }
    }
    assert!(!rights.is_empty(), "{account} {places:?}");
    rights
}

/// Returns the rights that the API server grants a service account in a namespace.
fn granted(world: &World, account: &str, namespace: &str) -> Rights {
    let list = ["auth", "can-i", "--list", "--no-headers"];
    let account = format!("--as=system:serviceaccount:zen-system:{account}");
    let namespace = format!("--namespace={namespace}");
    let (_, answer) = world.kubectl(&[&list[..], &[&account, &namespace]].concat(), "");
    let mut rights = Rights::new();
    // Warnings of the server have no brackets.
    for line in answer.lines().filter(|line| line.contains('[')) {
        // Resources, other URLs, names of objects, verbs.
        let cells: Vec<&str> = line.split(['[', ']']).map(str::trim).collect();
        let [resource, _urls, _, names, _, verbs, _] = cells[..] else {
            panic!("{line}");
        };
        let resource = match names {
            "" => resource.to_owned(),
            names => format!("{resource} ({names})"),
        };
        add(&mut rights, &resource, verbs);
    }
    rights
}

const EVERYWHERE: [&str; 2] = ["everywhere", "everywhere, with `remediation.enabled`"];

/// Checks that the chart's service accounts have exactly the rights that `deploy/rbac/README.md` lists. Gateways may read
/// the Secrets in the namespace `team-a`, whose remediations may change Nodes and all Pods.
pub(super) fn are_those_that_the_page_names(world: &World) {
    let open = [
        "--show-only=templates/gateway/secrets.yaml",
        "--show-only=templates/core/accounts.yaml",
        "--show-only=templates/core/remediation.yaml",
        "--show-only=templates/drill/rbac.yaml",
        "--set=gateway.secretNamespaces={team-a}",
        "--set=drill.enabled=true,remediation.enabled=true",
        "--set-json=remediation.grants=[{\"namespace\":\"team-a\",\"resources\":[\"nodes\",\"pods\"],\"allNamespaces\":true}]",
    ];
    let open = world.charts.template(&open).unwrap();
    world.kubectl_ok(&["create", "--filename=-"], &open);
    let own = [
        &EVERYWHERE[..],
        &[
            "its own namespace",
            "its own namespace, with `allNamespaces`",
        ],
    ]
    .concat();
    for (account, namespace, places) in [
        ("gateway", "default", &["everywhere"][..]),
        (
            "gateway",
            "zen-system",
            &["everywhere", "its own namespace"],
        ),
        ("gateway", "team-a", &["everywhere", "`secretNamespaces`"]),
        ("core", "default", &EVERYWHERE),
        ("core", "zen-system", &own),
        ("core", "team-a", &EVERYWHERE),
        ("certify", "zen-system", &own),
        ("check", "default", &EVERYWHERE),
        ("check", "zen-system", &own),
        ("drill", "default", &EVERYWHERE),
        ("drill", "zen-system", &own),
    ] {
        let expected = named(account, places);
        let mut found = Rights::new();
        // The authorizer reads roles from a cache, which may be behind for a moment.
        for _ in 0..100 {
            found = granted(world, &format!("zen-fabric-{account}"), namespace);
            // Every account may ask what it may do.
            let anybody = granted(world, "nobody", namespace);
            found.retain(|resource, verbs| anybody.get(resource) != Some(verbs));
            if found == expected {
                break;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(found, expected, "{account} in {namespace}");
    }
    let may_patch = |account: &str, resource: &str, namespace: &str| {
        let account = format!("--as=system:serviceaccount:{account}");
        let namespace = format!("--namespace={namespace}");
        let ask = ["auth", "can-i", "patch", resource, &account, &namespace];
        world.kubectl(&ask, "").0
    };
    let elsewhere = "zen-system:zen-remediator.team-a";
    assert!(may_patch(elsewhere, "nodes", "default") && may_patch(elsewhere, "pods", "default"));
    // Whoever has the role `edit` in a namespace may act as this account.
    let own = "team-a:zen-remediator";
    assert!(!may_patch(own, "nodes", "default") && !may_patch(own, "pods", "default"));
    assert!(may_patch(own, "pods", "team-a"));
}
