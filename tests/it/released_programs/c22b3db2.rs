//! Drives a gateway's catalog by hand, as a program with its own watches and its own journal does.

use serde_json::{from_value, json};
use zen_fabric::{
    api::{SpecDigest, tenant::TenantLimits},
    gateway::{
        catalog::{Action, Catalog, Input, Listing, NamespaceRead, WatchedIngestor},
        routes::State,
    },
};

#[test]
fn an_endpoint_opens_when_its_specs_are_recorded() {
    let manifest = json!({
        "apiVersion": "zen.watcher.io/v1",
        "kind": "Ingestor",
        "metadata": { "namespace": "shop", "name": "hook", "uid": "uid-of-hook" },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "output": { "destinations": [{ "name": "billing" }] },
        },
    });
    let namespace = NamespaceRead {
        uid: "uid-of-shop".to_owned(),
        allowance: TenantLimits::default(),
    };
    let listing = Listing {
        found: vec![WatchedIngestor {
            ingestor: from_value(manifest).unwrap(),
            in_force: None,
            queues_in_force: Vec::new(),
        }],
        ..Default::default()
    };
    let mut catalog = Catalog::new("https://hooks.example", &[]);
    catalog.apply(Input::NamespacesListed(vec![("shop".into(), namespace)]));
    catalog.apply(Input::IngestorsListed(listing));
    let mut changes = catalog.reconcile();
    while let Some(Action::PutSpec { ingestor, text }) = changes.actions.pop() {
        let put = Some(SpecDigest::of(&text));
        catalog.apply(Input::SpecPut { ingestor, put });
        changes = catalog.reconcile();
    }
    let table = changes.table.unwrap();
    let route = table.find("/hooks/shop/hook").unwrap();
    assert!(matches!(route.state, State::Open { .. }));
    assert_eq!(catalog.waiting(), None);
}
