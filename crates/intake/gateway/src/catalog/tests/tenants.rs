//! Tests that the endpoints of a namespace share the limits that the operator has set for the namespace.

use std::time::Duration;

use super::*;
use api::tenant;

const NOW: Duration = Duration::from_secs(100);

fn allowance(rate: u32, window_hours: u64) -> TenantLimits {
    TenantLimits {
        rate: tenant::rate(rate, 2),
        window: Duration::from_hours(window_hours),
    }
}

fn namespace(uid: &str, allowance: TenantLimits) -> Input {
    let uid = uid.to_owned();
    Input::NamespaceApplied("team".into(), NamespaceRead { uid, allowance })
}

fn tenant_of(world: &World, path: &str) -> Arc<Tenant> {
    match &world.route(path).state {
        State::Open { tenant, .. } => Arc::clone(tenant),
        State::Closed(kind) => panic!("{kind:?}"),
    }
}

#[test]
fn tenant_limit_is_shared_and_survives_updates() {
    let mut world = World::with_secret();
    world.apply(applied("second", json!({})));
    world.apply(namespace("ns-uid", allowance(1, 0)));
    assert!(tenant_of(&world, "first").take(NOW).is_ok());
    assert!(tenant_of(&world, "second").take(NOW).is_ok());
    assert!(tenant_of(&world, "first").take(NOW).is_err());
    // Something else about the namespace changes.
    world.apply(namespace("ns-uid", allowance(1, 48)));
    assert!(tenant_of(&world, "second").take(NOW).is_err());
    // The same name, and another tenant.
    world.apply(namespace("other", allowance(1, 48)));
    assert!(tenant_of(&world, "second").take(NOW).is_ok());
}

#[test]
fn sources_share_tenant_limit() {
    let source = json!({ "webhook": null, "informer": { "version": "v1", "resource": "pods" } });
    let informer = |name| applied(name, json!({ "spec": { "source": source } }));
    let mut world = World::with_secret();
    world.apply(informer("pods"));
    world.apply(informer("others"));
    world.apply(namespace("ns-uid", allowance(1, 0)));
    assert!(!world.sources.contains_key(&uid("first")), "a webhook");
    world.sources[&uid("pods")].spend_sources(5, NOW);
    assert!(world.sources[&uid("others")].check_sources(NOW).is_err());
    assert!(tenant_of(&world, "first").take(NOW).is_ok());
    world.apply(applied("pods", json!({})));
    world.apply(Input::IngestorDeleted(in_team("others")));
    assert!(world.sources.is_empty());
}

#[test]
fn tenant_window_overrides_shorter_ones() {
    let mut world = World::with_secret();
    let window = |world: &World| world.route("first").window().as_secs() / 3_600;
    assert_eq!(window(&world), 24);
    for (hours, holds) in [(48, 48), (12, 24)] {
        world.apply(namespace("ns-uid", allowance(0, hours)));
        assert_eq!(window(&world), holds);
    }
}

#[test]
fn default_allowance_applies_until_namespace_is_read() {
    let usual = allowance(1, 0);
    let mut world = World::new();
    world.catalog = Catalog::new("http://x", &[]).allowing(usual);
    world.apply(listed(stored("first", json!({}), None)));
    world.apply(usable("hook"));
    assert_eq!(*tenant_of(&world, "first").allowance(), usual);
}

#[test]
fn only_an_ingestor_that_is_not_older_joins_a_new_namespace() {
    // The Ingestor is of 2026-01-01T00:00:00Z.
    for (created_at, joins) in [
        ("2026-01-01T00:00:01Z", false),
        ("2026-01-01T00:00:00Z", true),
    ] {
        let mut world = World::with_secret();
        let (before, ages) = (world.puts, &world.catalog.namespace_ages);
        ages.note("team", "later", created_at.parse().unwrap());
        world.apply(namespace("later", TenantLimits::default()));
        assert_eq!(world.puts > before, joins, "{created_at}");
    }
}
