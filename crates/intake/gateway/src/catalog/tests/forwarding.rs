//! Tests that an endpoint never accepts an event without the outputs that its Ingestor has.

use super::*;
use reports::facts::Refusal;

fn forwarding(entries: Value) -> Value {
    json!({ "spec": { "output": { "destinations": entries } } })
}

fn only_forwarding(entries: Value) -> Input {
    let mut watched = found("first", forwarding(entries));
    watched.ingestor.spec.normalize = api::ingestor::Normalize::none();
    Input::IngestorApplied(watched)
}

impl World {
    /// Returns whether `first` makes Observations, and the `when` of each queue. `None`: its endpoint is closed.
    fn outputs(&self) -> Option<(bool, Vec<Option<&str>>)> {
        let State::Open { spec, .. } = &self.route("first").state else {
            return None;
        };
        let queues = spec.forward_queues.iter();
        let whens = queues.map(|queue| queue.spec().forward.when.as_deref());
        Some((!spec.only_forwards, whens.collect()))
    }

    /// Publishes the routes, and returns the one write that the catalog asks for, without finishing it.
    fn next_write(&mut self) -> (IngestorUid, Arc<str>) {
        let settled = self.catalog.reconcile();
        self.table = settled.table.unwrap();
        for (uid, facts) in settled.facts {
            self.facts.extend(facts.map(|facts| (uid, facts)));
        }
        match settled.actions.as_slice() {
            [Action::PutSpec { ingestor, text }] => (ingestor.clone(), Arc::clone(text)),
            other => panic!("{other:?}"),
        }
    }

    fn expression_error(&self) -> &str {
        match &self.facts("first").refused {
            Some(Refusal::Expression(error)) => error,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn all_specs_of_an_edit_take_effect_together() {
    let mut world = World::with_secret();
    world
        .catalog
        .apply(only_forwarding(json!([{ "name": "a" }, { "name": "b" }])));
    // The first write fails, and is repeated.
    for (id, is_stored) in [
        ("uid-first/a", false),
        ("uid-first/a", true),
        ("uid-first/b", true),
        ("uid-first", true),
    ] {
        let (ingestor, text) = world.next_write();
        assert_eq!(&*ingestor.0, id);
        assert_eq!(world.outputs(), Some((true, Vec::new())));
        let put = is_stored.then(|| SpecDigest::of(&text));
        world.catalog.apply(Input::SpecPut { ingestor, put });
    }
    world.settle();
    assert_eq!(world.outputs(), Some((false, vec![None, None])));
    assert_eq!(world.facts("first").destinations.len(), 2);
}

#[test]
fn a_restarted_gateway_accepts_nothing_until_it_has_the_queues() {
    let mut world = World::with_secret();
    world.apply(Input::IngestorDeleted(in_team("first")));
    let watched = stored("first", forwarding(json!([{ "name": "a" }])), None);
    world.catalog.apply(Input::IngestorApplied(watched));
    world.catalog.apply(usable("hook"));
    let (ingestor, text) = world.next_write();
    assert_eq!(world.serves("first"), Err(Kind::NotInSync));
    let put = Some(SpecDigest::of(&text));
    world.apply(Input::SpecPut { ingestor, put });
    assert_eq!(world.outputs(), Some((true, vec![None])));
}

#[test]
fn an_entry_that_does_not_compile_keeps_its_last_good_form() {
    let entry = |when| forwarding(json!([{ "name": "a", "when": when }]));
    let mut world = World::with_secret();
    world.apply(applied("first", entry("body.(")));
    assert_eq!(world.outputs(), Some((true, vec![Some("body.(")])));
    assert!(
        world
            .expression_error()
            .starts_with("output.destinations[0].when: line 1")
    );
    assert!(world.expression_error().contains("so a gets no events"));
    world.catalog.apply(applied("first", entry("body.paid")));
    let (ingestor, text) = world.next_write();
    let digest = SpecDigest::of(&text);
    world.apply(Input::SpecPut {
        ingestor,
        put: Some(digest),
    });
    assert_eq!(world.facts("first").refused, None);
    world.apply(applied("first", entry("body.(")));
    assert_eq!(world.outputs(), Some((true, vec![Some("body.paid")])));

    let mut restarted = World::new();
    restarted.apply(listed(WatchedIngestor {
        queues_in_force: vec![SpecText { digest, text }],
        ..stored("first", entry("body.("), None)
    }));
    restarted.apply(usable("hook"));
    assert_eq!(restarted.outputs(), Some((true, vec![Some("body.paid")])));
    assert_eq!(restarted.puts, 0);
    assert!(!restarted.expression_error().contains("no events"));
}

#[test]
fn an_ingestor_without_a_working_output_accepts_nothing() {
    let mut world = World::with_secret();
    world.apply(only_forwarding(json!([{ "name": "a" }])));
    let broken = json!({ "spec": { "normalize": { "detectedAt": { "expression": "body.(" } } } });
    world.apply(applied("first", broken));
    assert_eq!(world.serves("first"), Err(Kind::Closed));
}

#[test]
fn a_new_gateway_keeps_what_is_valid_in_an_invalid_entry() {
    const TYPO: &str = "body.(";
    let cases = [
        (TYPO, "body.id", "so a gets no events"),
        (
            "body.paid",
            TYPO,
            "gets events without a key, which can break their order",
        ),
        (TYPO, TYPO, "so a gets no events"),
    ];
    for (when, key, effect) in cases {
        let mut world = World::with_secret();
        let entry = json!({ "name": "a", "when": when, "key": key, "ordered": true });
        world.apply(applied("first", forwarding(json!([entry]))));
        let State::Open { spec, .. } = &world.route("first").state else {
            panic!("the endpoint is closed");
        };
        let used = &spec.forward_queues[0].spec().forward;
        assert_eq!(spec.forward_queues[0].has_invalid_when(), when == TYPO);
        assert_eq!(used.key.as_deref(), (key != TYPO).then_some(key));
        assert!(world.expression_error().contains(effect), "{effect}");
    }
}
