//! Tests endpoints for which only some entries of `auth` have their keys.

use http::HeaderMap;

use super::*;
use endpoint::routes::Route;

fn other() -> Name {
    ("team".to_owned(), "other".to_owned())
}

/// Creates the message by which the gateway learns that the Ingestor `first` now has these entries of `auth`.
fn verified_by(auth: &serde_json::Value) -> Input {
    let patch = json!({ "spec": { "source": { "webhook": { "auth": auth } } } });
    applied("first", &patch)
}

fn both() -> Input {
    verified_by(&json!([
        { "github": { "secretRef": { "name": "hook" } } },
        { "gitlabToken": { "secretRef": { "name": "other" } } },
    ]))
}

fn route(world: &World) -> &Arc<Route> {
    world.table.find("/hooks/team/first").unwrap()
}

#[test]
fn missing_key_affects_only_its_own_auth_entry() {
    let mut world = World::with_secret();
    world.apply(both());
    for read in [SecretRead::Missing, values("<the secret token>")] {
        world.apply(Input::Secret(other(), read));
        assert!(world.serves("first").is_ok());
        assert!(world.facts("first").serving);
        let message = world.facts("first").secret.to_string();
        assert!(message.contains("secret other"), "{message}");
        let State::Open { absent, .. } = &route(&world).state else {
            panic!("closed");
        };
        for (name, may) in [("x-gitlab-token", true), ("x-hub-signature-256", false)] {
            let mut headers = HeaderMap::new();
            headers.insert(name, "x".parse().unwrap());
            assert_eq!(absent.may_verify(&headers, true), may, "{name}");
        }
    }
    world.apply(Input::Secret(other(), values("a token")));
    assert_eq!(world.facts("first").secret, SecretState::Usable);
}

#[test]
fn old_route_serves_until_new_keys_are_read() {
    let mut world = World::with_secret();
    let before = Arc::clone(route(&world));
    let next = verified_by(&json!([{ "github": { "secretRef": { "name": "other" } } }]));
    world.apply(next);
    assert!(Arc::ptr_eq(route(&world), &before));
    assert!(world.facts("first").serving);
    world.apply(Input::Secret(other(), SecretRead::Missing));
    assert_eq!(world.serves("first"), Err(Kind::Closed));
    world.apply(Input::Secret(other(), values("another secret")));
    assert!(world.serves("first").is_ok());
}

#[test]
fn partly_read_keys_serve_but_are_not_ready() {
    let mut world = World::new();
    world.apply(both());
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    world.apply(Input::Secret(hook(), values("a long secret")));
    assert!(world.serves("first").is_ok());
    assert!(!world.facts("first").serving);
    // What was read may be taken back meanwhile.
    world.apply(Input::Secret(hook(), SecretRead::Missing));
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    world.apply(Input::Secret(hook(), values("a long secret")));
    world.apply(Input::Secret(other(), values("a token")));
    assert!(world.facts("first").serving);
}
