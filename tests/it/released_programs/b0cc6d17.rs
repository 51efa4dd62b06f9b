//! Adds up what several gateways report about an Ingestor, as a program with its own dashboard does.

use zen_fabric::journal::{
    facts::{ForwardState, IngestorState},
    totals,
};

#[test]
fn the_backlogs_of_gateways_add_up() {
    let report = |backlog| IngestorState {
        destinations: vec![ForwardState {
            name: "billing".to_owned(),
            backlog,
            ..ForwardState::default()
        }],
        ..IngestorState::default()
    };
    let merged = totals::merge([report(3), report(4)]).unwrap();
    assert_eq!(merged.destinations[0].backlog, 7);
}
