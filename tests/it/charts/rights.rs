//! Checks that the chart's service accounts have exactly the rights that deploy/rbac/README.md lists, by `kubectl auth
//! can-i`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{applied::World, render};
use crate::repository::read;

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
fn documented(account: &str, places: &[&str]) -> Rights {
    let page = read("deploy/rbac/README.md");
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
    let user = format!("--as=system:serviceaccount:zen-system:{account}");
    let list = format!("auth can-i --list --no-headers {user} -n {namespace}");
    let answer = world.kubectl_ok(&list, "");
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

const WITH_TEAMS: &str = "everywhere, with `teams.enabled`";
const EVERYWHERE: [&str; 3] = [
    "everywhere",
    "everywhere, with `remediation.enabled`",
    WITH_TEAMS,
];

/// Checks that the chart's service accounts have exactly the rights that `deploy/rbac/README.md` lists. Gateways may read
/// the Secrets in the namespace `team-a`, whose remediations may change Nodes and all Pods.
pub(super) fn are_those_that_the_page_names(world: &World) {
    let open = [
        "--show-only=templates/gateway/secrets.yaml",
        "--show-only=templates/core/accounts.yaml",
        "--show-only=templates/core/remediation.yaml",
        "--show-only=templates/drill/rbac.yaml",
        "--show-only=templates/tests/forward.yaml",
        "--show-only=templates/teams/rbac.yaml",
        "--show-only=templates/ui/rbac.yaml",
        "--set=ui.enabled=true,ui.url=https://zen.example.com,ui.groups.oncall.claims={sre}",
        "--set=ui.login.issuer=i,ui.login.audience=a,ui.login.keysUrl=https://login.example.com",
        "--set=teams.enabled=true,teams.subjects[0].kind=Group,teams.subjects[0].name=developers",
        "--set=gateway.secretNamespaces={team-a}",
        "--set=drill.enabled=true,remediation.enabled=true,tests.forward=true",
        "--set-json=remediation.grants=[{\"namespace\":\"team-a\",\"resources\":[\"nodes\",\"pods\"],\"allNamespaces\":true}]",
    ];
    world.create(&render(&open));
    let in_own_namespace = [
        "its own namespace",
        "its own namespace, with `allNamespaces`",
        "its own namespace, with `tests.forward`",
    ];
    let own = [&EVERYWHERE[..], &in_own_namespace].concat();
    let gateway_own = ["everywhere", WITH_TEAMS, "its own namespace"];
    for (account, namespace, places) in [
        ("gateway", "default", &["everywhere", WITH_TEAMS][..]),
        ("gateway", "zen-system", &gateway_own),
        (
            "gateway",
            "team-a",
            &["everywhere", WITH_TEAMS, "`secretNamespaces`"],
        ),
        ("core", "default", &EVERYWHERE),
        ("core", "zen-system", &own),
        ("core", "team-a", &EVERYWHERE),
        ("certify", "zen-system", &own),
        ("renew", "zen-system", &own),
        ("check", "default", &EVERYWHERE),
        ("check", "zen-system", &own),
        ("ui", "zen-system", &EVERYWHERE),
        ("drill", "default", &EVERYWHERE),
        ("drill", "zen-system", &own),
    ] {
        let expected = documented(account, places);
        let mut actual = Rights::new();
        // The authorizer reads roles from a cache, which may be behind for a moment.
        for _ in 0..100 {
            actual = granted(world, &format!("zen-fabric-{account}"), namespace);
            // Every account may ask what it may do.
            let anybody = granted(world, "nobody", namespace);
            actual.retain(|resource, verbs| anybody.get(resource) != Some(verbs));
            if actual == expected {
                break;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(actual, expected, "{account} in {namespace}");
    }
    let may_patch = |account: &str, resource: &str, namespace: &str| {
        let user = format!("--as=system:serviceaccount:{account}");
        let question = format!("auth can-i patch {resource} {user} -n {namespace}");
        world.kubectl(&question, "").0
    };
    let elsewhere = "zen-system:zen-remediator.team-a";
    assert!(may_patch(elsewhere, "nodes", "default") && may_patch(elsewhere, "pods", "default"));
    // Whoever has the role `edit` in a namespace may act as this account.
    let own = "team-a:zen-remediator";
    assert!(!may_patch(own, "nodes", "default") && !may_patch(own, "pods", "default"));
    assert!(may_patch(own, "pods", "team-a"));
}
