//! Tests that faults don't change the result of processing events. Crashes, second owners, a deletion, and an API
//! server that fails or loses answers must lead to the same Observations and counters as a run without faults.

use std::{collections::BTreeMap, time::Duration};

use api::annotations;
use base::{IngestorUid, Millis};
use embedded::faults::{Fault, Verb};
use engine::start::Handle;
use journal::{
    Tally,
    port::{Endpoints as _, Log as _},
};
use kube::ResourceExt as _;
use proptest::{prelude::*, sample::select};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    rig::{Rig, event, observations},
    states::TWO_SWEEPS,
};
use crate::common::{
    api::{ApiExt as _, uid_of},
    journal::accepted,
};

const NAME: &str = "github";

/// An event to send: the index of the spec that is in force for it, its id, and the list items in its body.
#[derive(Clone, Debug)]
struct Input {
    spec: usize,
    event_id: u8,
    items: Vec<u8>,
}

#[derive(Clone, Debug)]
enum Disturbance {
    Wait(u64),
    Crash,
    /// The machine loses its power, and the journal loses everything that was not synced.
    PowerCut,
    SecondOwner,
    /// All remaining events arrive, and then their Ingestor is deleted. The core still processes the events.
    Delete,
    Fault(usize, Verb, Fault),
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
    let verb = select(&[Verb::Create, Verb::Update, Verb::Get]);
    prop_oneof![
        4 => (0_u64..3_000).prop_map(Disturbance::Wait),
        2 => Just(Disturbance::Crash),
        2 => Just(Disturbance::PowerCut),
        2 => Just(Disturbance::SecondOwner),
        1 => Just(Disturbance::Delete),
        6 => (1_usize..12, verb, select(&FAULTS)).prop_map(|(n, verb, fault)| Disturbance::Fault(n, verb, fault)),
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

/// Returns a list with an item for each of `input.items`. Those with 4 are filtered, and those with 5 lack a field.
fn body(input: &Input) -> Value {
    let item = |n: &u8| match n {
        4 => json!({ "kind": "noise", "n": n }),
        5 => json!({ "n": n }),
        _ => json!({ "kind": format!("k{n}"), "n": n }),
    };
    json!({ "results": input.items.iter().map(item).collect::<Vec<_>>() })
}

const FAULTS: [Fault; 7] = [
    Fault::Conflict,
    Fault::TooManyRequests(Duration::from_secs(2)),
    Fault::InternalError,
    Fault::Timeout,
    Fault::Forbidden,
    Fault::Silence,
    Fault::AnswerLost,
];

/// The Observations of a run, and the journal's counters. Runs with and without faults must have the same.
type Outcome = (BTreeMap<String, Value>, Tally);

/// State of a running test, in which faults disturb the processing of events.
struct Run {
    rig: Rig,
    engines: Vec<Handle>,
    uid: IngestorUid,
    accepted_at: Millis,
    deleted: bool,
    /// The counters before a power cut, after which the journal may forget a deleted Ingestor without events.
    final_tally: Option<Tally>,
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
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
    let refuses_update = |it| matches!(it, &Disturbance::Fault(_, Verb::Update, Fault::Forbidden));
    run.outcome(disturbances.iter().any(refuses_update)).await
}

impl Run {
    /// Changes the Ingestor's spec to that of `input`, and adds the event to the journal.
    async fn accept(&mut self, input: &Input) {
        let specs = specs();
        let ingestor = self.rig.edit(NAME, &specs[input.spec]).await;
        let digest = self.rig.put_spec(&ingestor).await;
        let id = format!("e{}", input.event_id);
        // Disturbances stretch the simulated time. When an event was accepted is part of the
        // outcome, so it doesn't follow that clock.
        self.accepted_at.0 += 250;
        let event = event(self.accepted_at, &self.uid, digest, &id, &body(input));
        accepted(self.rig.journal.append(&event.into(), None).await);
    }

    async fn disturb(&mut self, what: &Disturbance) {
        match what {
            Disturbance::Wait(millis) => sleep(Duration::from_millis(*millis)).await,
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
            Disturbance::Fault(count, verb, fault) => {
                self.rig.faults().plan(*count, observations(*verb), *fault);
            }
        }
    }

    fn stop_engines(&mut self) {
        for engine in self.engines.drain(..) {
            engine.stopped().cancel();
        }
    }

    /// A refused update of an alert's earlier Observation holds no event up, and `needs_sweep`.
    async fn outcome(self, needs_sweep: bool) -> Outcome {
        self.rig.faults().clear();
        let tally = self.rig.finished(&self.uid).await;
        if needs_sweep {
            sleep(TWO_SWEEPS).await;
        }
        let mut tally = self.final_tally.unwrap_or(tally);
        tally.last_accepted_at = None;
        let mut objects = BTreeMap::new();
        for object in self.rig.observations().await {
            let made_by = object.annotations()[annotations::RECORD].clone();
            let (mut meta, spec) = (object.metadata, object.spec);
            // Names of later changes follow from UIDs, which each run has its own.
            meta.name = meta.name.filter(|_| spec.ended.is_none());
            let seen = json!({
                "name": meta.name, "labels": meta.labels, "annotations": meta.annotations, "spec": spec,
            });
            assert_eq!(objects.insert(made_by, seen), None, "one record twice");
        }
        if self.deleted {
            assert!(self.rig.journal.spec_in_force(&self.uid).is_none());
        }
        self.rig.close().await;
        (objects, tally)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn disturbances_change_nothing_that_counts(
        inputs in prop::collection::vec(input(), 1..60),
        disturbances in prop::collection::vec(disturbance(), 1..25),
    ) {
        let calm = run(&inputs, &[]);
        let (_, tally) = calm;
        let ended = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
        prop_assert_eq!(ended, inputs.len() as u64);
        prop_assert_eq!(calm, run(&inputs, &disturbances));
    }
}
