//! Tests that the handshake of X signs nothing for another Ingestor.

use super::*;

fn with_hmac(name: &str, handshake: Option<&str>, key: Option<&str>) -> Input {
    let hmac = json!({ "secretRef": { "name": "hook", "key": key }, "header": "X-Sig" });
    let mut patch = webhook("auth", [json!({ "hmac": hmac })]);
    json_merge(&mut patch, &webhook("handshake", handshake));
    applied(name, patch)
}

#[test]
fn endpoint_for_x_is_closed_while_another_uses_its_key() {
    let mut world = World::with_secret();
    world.apply(with_hmac("x", Some("x"), Some("key-0")));
    assert_eq!(world.serves("x"), Err(Kind::Closed));
    assert!(world.serves("first").is_ok());
    let message = world.facts("x").secret.to_string();
    assert!(message.contains("the Ingestor first uses it"), "{message}");
    for (handshake, key, is_open) in [
        (None, Some("key-1"), true),
        (None, Some("key-0"), false),
        (Some("x"), None, true),
        (None, None, false),
    ] {
        world.apply(with_hmac("first", handshake, key));
        assert_eq!(world.serves("x").is_ok(), is_open, "{handshake:?} {key:?}");
    }
    world.apply(Input::IngestorDeleted(in_team("first")));
    assert!(world.serves("x").is_ok());
}
