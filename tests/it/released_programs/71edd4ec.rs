//! Lists the Destinations that don't slow down for their service, as a program that reviews manifests does.

use serde_json::{from_value, json};
use zen_fabric::api::destination::{Http, Pace};

#[test]
fn only_a_fixed_pace_is_reported() {
    let is_fixed = |pace: Option<&str>| {
        let http = json!({ "url": "https://billing.example.com/", "pace": pace });
        matches!(from_value::<Http>(http).unwrap().pace, Some(Pace::Fixed))
    };
    assert_eq!(
        [None, Some("Adaptive"), Some("Fixed")].map(is_fixed),
        [false, false, true]
    );
}
