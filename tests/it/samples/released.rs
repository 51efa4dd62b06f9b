//! Tests that manifests which users have copied from a release still give their Observations the same names.

use cluster::samples;
use serde::Deserialize;
use serde_json::Value;

use super::{compiled, verdicts, written};

#[derive(Deserialize)]
struct Released {
    sample: String,
    names: Vec<String>,
    ingestor: Value,
}

#[test]
fn released_manifests_keep_the_names_of_their_observations() {
    let text = samples::text("tests/data/released/samples-b0cc6d17.yaml");
    let all: Vec<Released> = serde_saphyr::from_str(&text).unwrap();
    assert_eq!(all.len(), 8);
    for released in all {
        let ingestor = compiled(serde_json::from_value(released.ingestor).unwrap());
        let stored_spec = ingestor.spec().to_text().unwrap();
        assert!(!stored_spec.contains("untilAbsentFor"), "its digest stays");
        let mut names = Vec::new();
        for (number, event) in (1..).zip(samples::events(&released.sample)) {
            let headers = event.headers.iter();
            let headers: Vec<_> = headers.map(|(name, value)| (&**name, &**value)).collect();
            let made = verdicts(
                &ingestor,
                &format!("event-{number}"),
                &headers,
                event.body(),
            );
            names.extend(made.into_iter().map(|verdict| written(verdict).name));
        }
        assert_eq!(names, released.names, "{}", released.sample);
    }
}
