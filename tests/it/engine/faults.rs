//! Tests that faults don't change the result of processing events. Crashes, second owners, a deletion, and an API
//! server that fails or loses answers must lead to the same Observations and counters as a run without faults.

use std::{collections::BTreeMap, time::Duration};

use proptest::{prelude::*, test_runner::TestCaseResult};
use serde_json::{Value, json};
use tokio::time::sleep;
use zen_fabric::{
    api::annotations,
    embedded::faults::{Fault, Verb},
    engine::start::Handle,
    journal::{IngestorUid, Journal as _, Millis, Tally},
};

use super::rig::{Rig, event, observations};
use crate::common::{
    api::{ApiExt as _, uid_of},
    journal::accepted,
};

const NAME: &str = "github";

/// An event that the test sends: its id, the list items in its body, and the index of the spec that the Ingestor
/// has when the event arrives.
#[derive(Clone, Debug)]
struct Input {
    spec: usize,
    event_id: u8,
    items: Vec<u8>,
}

#[derive(Clone, Debug)]
enum Disturbance {
    Wait(u16),
    Crash,
    /// The machine loses its power, and the journal loses everything that was not synced.
    PowerCut,
    SecondOwner,
    /// All remaining events arrive, and then their Ingestor is deleted. The core still processes the events.
    Delete,
    Fault(u8, u8, u8),
}

fn input() -> impl Strategy<Value = Input> {
    let items = prop::collection::vec(0_u8..6, 0..5);
    (0_usize..4, 0_u8..12, items).prop_map(|(spec, event_id, items)| Input {
        spec,
        event_id,
        items,
    })
}

fn disturbance() -> impl Strategy<Value = Disturbance> {
    prop_oneof![
        4 => (0_u16..3_000).prop_map(Disturbance::Wait),
        2 => Just(Disturbance::Crash),
        2 => Just(Disturbance::PowerCut),
        2 => Just(Disturbance::SecondOwner),
        1 => Just(Disturbance::Delete),
        6 => (0_u8..3, 0_u8..7, 1_u8..12).prop_map(|(on, what, n)| Disturbance::Fault(on, what, n)),
    ]
}

fn specs() -> [Value; 4] {
    let with = |dedup: Value| {
        json!({
            "explode": "body.results",
            "normalize": {
                "eventType": { "expression": "item.kind" },
                "details": { "n": { "expression": "string(item.n)" } },
                "ended": null,
            },
            "filters": [{ "name": "no-noise", "keepIf": "item.kind != 'noise'" }],
            "dedup": dedup,
        })
    };
    // An alert that begins and ends.
    let mut alert =
        with(json!({ "strategy": "fingerprint", "fields": ["category"], "window": "24h" }));
    alert["normalize"]["ended"] = json!({ "expression": "item.n in [1, 3]" });
    [
        // These are merge patches: `null` takes away what the other specs set.
        with(json!({ "strategy": "event", "fields": null, "window": null })),
        with(json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" })),
        with(
            json!({ "strategy": "aggregate", "fields": ["eventType", "severity"], "window": "24h" }),
        ),
        alert,
    ]
}

/// Returns the JSON body of an event: a list with an item for each number in `input.items`. The Ingestor processes
/// each item on its own: its filter drops items with the number 4, and items with the number 5 lack a required
/// field.
fn body(input: &Input) -> Value {
    let item = |n: &u8| match n {
        4 => json!({ "kind": "noise", "n": n }),
        5 => json!({ "n": n }),
        _ => json!({ "kind": format!("k{n}"), "n": n }),
    };
    json!({ "results": input.items.iter().map(item).collect::<Vec<_>>() })
}

fn fault(which: u8) -> Fault {
    match which {
        0 => Fault::Conflict,
        1 => Fault::TooManyRequests(Duration::from_secs(2)),
        2 => Fault::InternalError,
        3 => Fault::Timeout,
        4 => Fault::Forbidden,
        5 => Fault::Silence,
        _ => Fault::AnswerLost,
    }
}

/// Result of a test run: the Observations, and the journal's event counters for the Ingestor. Runs with and without
/// faults must have the same result.
type Outcome = (BTreeMap<String, Value>, Tally);

/// State of a running test, in which faults disturb the processing of events.
struct Run {
    rig: Rig,
    engines: Vec<Handle>,
    uid: IngestorUid,
    accepted_at: Millis,
    deleted: bool,
    /// The journal's event counters at the time when all events were processed. They are kept here because the
    /// journal may forget a deleted Ingestor that has no more events. `None`: they have not been read yet.
    final_tally: Option<Tally>,
}

async fn run(inputs: &[Input], disturbances: &[Disturbance]) -> Outcome {
    let mut rig = Rig::new().await;
    let [first, ..] = specs();
    let ingestor = rig.ingestor(NAME, first).await;
    let engines = vec![rig.engine().await];
    let mut run = Run {
        rig,
        engines,
        uid: uid_of(&ingestor),
        accepted_at: Millis(1_767_225_600_000),
        deleted: false,
        final_tally: None,
    };
    let mut remaining = inputs.iter();
    let chunk = inputs.len().div_ceil(disturbances.len().max(1)).max(1);
    for disturbance in disturbances {
        for input in remaining.by_ref().take(chunk) {
            run.accept(input).await;
        }
        if matches!(disturbance, Disturbance::Delete) {
            for input in remaining.by_ref() {
                run.accept(input).await;
            }
        }
        run.disturb(disturbance).await;
    }
    for input in remaining {
        run.accept(input).await;
    }
    run.outcome().await
}

impl Run {
    /// Adds an event to the journal with the Ingestor's current spec, which may have changed since the previous
    /// event.
    async fn accept(&mut self, input: &Input) {
        let specs = specs();
        let ingestor = self.rig.edit(NAME, &specs[input.spec]).await;
        let digest = self.rig.put_spec(&ingestor).await;
        let id = format!("e{}", input.event_id);
        // Disturbances stretch the simulated time. When an event was accepted is part of the
        // outcome, so it doesn't follow that clock.
        self.accepted_at.0 += 250;
        let event = event(self.accepted_at, &self.uid, digest, &id, &body(input));
        accepted(self.rig.journal.append(event).await);
    }

    async fn disturb(&mut self, what: &Disturbance) {
        match what {
            Disturbance::Wait(millis) => {
                sleep(Duration::from_millis(u64::from(*millis))).await;
            }
            Disturbance::Crash => {
                self.stop_engines();
                self.engines.push(self.rig.engine().await);
            }
            Disturbance::PowerCut => {
                let tally = self.rig.journal.tally(&self.uid);
                if self.deleted && tally.backlog == 0 && self.final_tally.is_none() {
                    self.final_tally = Some(tally);
                }
                self.stop_engines();
                self.rig.cut_power().await;
                self.engines.push(self.rig.engine().await);
            }
            // The first owner doesn't know yet, and goes on until its commits are refused.
            Disturbance::SecondOwner => self.engines.push(self.rig.engine().await),
            Disturbance::Delete if self.deleted => {}
            Disturbance::Delete => {
                self.rig.ingestors().delete_named(NAME).await;
                // The gateway does this, too. Records keep the specs that they name.
                self.rig.journal.forget(&self.uid).await.unwrap();
                self.deleted = true;
            }
            Disturbance::Fault(on, what, count) => {
                let verb = [Verb::Create, Verb::Update, Verb::Get][usize::from(*on)];
                let count = usize::from(*count);
                let faults = self.rig.faults();
                faults.plan(count, observations(verb), fault(*what));
            }
        }
    }

    fn stop_engines(&mut self) {
        for engine in self.engines.drain(..) {
            engine.stopped().cancel();
        }
    }

    async fn outcome(mut self) -> Outcome {
        self.rig.faults().clear();
        let stopped = |engine: &Handle| engine.stopped().is_cancelled();
        if self.engines.iter().all(stopped) {
            self.engines.push(self.rig.engine().await);
        }
        let tally = self.rig.finished(&self.uid).await;
        let mut tally = self.final_tally.unwrap_or(tally);
        tally.last_accepted_at = None;
        let mut objects = BTreeMap::new();
        for object in self.rig.observations().await {
            let made_by =
                object.metadata.annotations.as_ref().unwrap()[annotations::RECORD].clone();
            let (mut meta, spec) = (object.metadata, object.spec);
            // Names of later changes follow from UIDs, which each run has its own.
            meta.name = meta.name.filter(|_| spec.ended.is_none());
            let seen = json!({
                "name": meta.name, "labels": meta.labels, "annotations": meta.annotations, "spec": spec,
            });
            assert!(
                objects.insert(made_by, seen).is_none(),
                "two objects of one record"
            );
        }
        if self.deleted {
            assert!(self.rig.journal.spec_in_force(&self.uid).is_none());
        }
        self.rig.close().await;
        (objects, tally)
    }
}

fn check(inputs: &[Input], disturbances: &[Disturbance]) -> TestCaseResult {
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap()
    };
    let calm = runtime().block_on(run(inputs, &[]));
    let disturbed = runtime().block_on(run(inputs, disturbances));
    let sum = calm.1.observed + calm.1.filtered + calm.1.deduplicated + calm.1.dead_lettered;
    prop_assert_eq!(sum, u64::try_from(inputs.len()).unwrap());
    prop_assert_eq!(calm, disturbed);
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn disturbances_change_nothing_that_counts(
        inputs in prop::collection::vec(input(), 1..60),
        disturbances in prop::collection::vec(disturbance(), 1..25),
    ) {
        check(&inputs, &disturbances)?;
    }
}
