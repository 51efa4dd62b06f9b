//! Tests that the endpoints of a namespace share the limits that the operator has set for the namespace.

use std::time::Duration;

use super::*;
use api::{DecisionSpec, tenant};

const NOW: Duration = Duration::from_secs(100);

fn read(uid: &str, rate: u32, hours: u64) -> NamespaceRead {
    NamespaceRead {
        uid: uid.into(),
        allowance: Allowance {
            rate: tenant::rate(rate, 2),
            window: Duration::from_hours(hours),
        },
    }
}

fn tenant_of(world: &World, path: &str) -> Arc<Tenant> {
    let route = world.table.find(&format!("/hooks/team/{path}")).unwrap();
    match &route.state {
        State::Open { tenant, .. } => Arc::clone(tenant),
        State::Closed(kind) => panic!("{kind:?}"),
    }
}

#[test]
fn tenant_limit_is_shared_and_survives_updates() {
    let mut world = World::with_secret();
    let second = plain("second", "2026-01-02T00:00:00Z");
    world.apply(Input::IngestorApplied(found(second)));
    world.apply(Input::NamespaceApplied("team".into(), read("ns-uid", 1, 0)));
    assert!(tenant_of(&world, "first").take(NOW).is_ok());
    assert!(tenant_of(&world, "second").take(NOW).is_ok());
    assert!(tenant_of(&world, "first").take(NOW).is_err());
    // Something else about the namespace changes.
    world.apply(Input::NamespaceApplied(
        "team".into(),
        read("ns-uid", 1, 48),
    ));
    assert!(tenant_of(&world, "second").take(NOW).is_err());
    // The same name, and another tenant.
    world.apply(Input::NamespaceApplied("team".into(), read("other", 1, 48)));
    assert!(tenant_of(&world, "second").take(NOW).is_ok());
}

#[test]
fn sources_share_tenant_limit() {
    let inside = |name: &str| {
        let source =
            json!({ "webhook": null, "informer": { "version": "v1", "resource": "pods" } });
        let ingestor = ingestor(
            name,
            "2026-01-01T00:00:00Z",
            &json!({ "spec": { "source": source } }),
        );
        Input::IngestorApplied(found(ingestor))
    };
    let of = |world: &World, name: &str| {
        let uid = IngestorUid(format!("uid-{name}").into());
        world.sources.get(&uid).cloned()
    };
    let mut world = World::with_secret();
    world.apply(inside("pods"));
    world.apply(inside("others"));
    world.apply(Input::NamespaceApplied("team".into(), read("ns-uid", 1, 0)));
    assert!(of(&world, "first").is_none(), "it is a webhook");
    of(&world, "pods").unwrap().spend_sources(5, NOW);
    assert!(of(&world, "others").unwrap().check_sources(NOW).is_err());
    assert!(tenant_of(&world, "first").take(NOW).is_ok());
    world.apply(applied("pods", &json!({})));
    world.apply(Input::IngestorDeleted(("team".into(), "others".into())));
    assert!(world.sources.is_empty());
}

#[test]
fn tenant_window_overrides_shorter_ones() {
    let mut world = World::with_secret();
    let window = |world: &World| {
        let route = world.table.find("/hooks/team/first");
        route.unwrap().window().as_secs() / 3_600
    };
    assert_eq!(window(&world), 24);
    for (hours, holds) in [(48, 48), (12, 24)] {
        world.apply(Input::NamespaceApplied(
            "team".into(),
            read("ns-uid", 0, hours),
        ));
        assert_eq!(window(&world), holds);
    }
}

#[test]
fn default_allowance_applies_until_namespace_is_read() {
    let usual = read("", 1, 0).allowance;
    let mut world = World::new();
    world.catalog = Catalog::new("http://x", &[]).allowing(usual);
    let first = plain("first", "2026-01-01T00:00:00Z");
    let text = DecisionSpec::of(&first, "ns-uid").to_text().unwrap();
    let text: Arc<str> = text.into();
    let mut known = found(first);
    known.in_force = Some(SpecText {
        digest: SpecDigest::of(&text),
        text,
    });
    world.apply(Input::IngestorsListed(listing(known)));
    world.apply(Input::Secret(hook(), values("a long secret")));
    assert_eq!(*tenant_of(&world, "first").allowance(), usual);
}
