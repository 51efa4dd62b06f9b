//! Says what a drained region still holds. None of it prevents maintenance, but all is lost if the region is removed.

use super::{IngestorEvents, abbreviated};
use admin::gateway::Status;

/// Returns the closing lines of a drain, once no event waits that other regions could have stored.
/// `gateways` is `None` unless all have answered.
pub(super) fn lines(ingestors: &[IngestorEvents], gateways: Option<&[Status]>) -> Vec<String> {
    let (movable, pinned): (Vec<_>, Vec<_>) = ingestors.iter().partition(|it| it.can_fail_over);
    let left = if movable.iter().any(|it| it.dead_letters > 0) {
        "only dead letters"
    } else {
        "no events"
    };
    let mut lines = vec![format!(
        "{left} are left of the {} Ingestors that other regions serve; `zen-fabric region undrain` ends the drain",
        movable.len()
    )];
    if !pinned.is_empty() {
        let names: Vec<_> = pinned.iter().map(|it| it.name.clone()).collect();
        lines.push(format!(
            "events of {} Ingestors still come here, since spec.placement gives them no other region, or too few for two copies: {}",
            names.len(),
            abbreviated(&names)
        ));
    }
    let remains = remains(ingestors);
    if !remains.is_empty() {
        lines.push("if you remove this region now, you lose:".to_owned());
        lines.extend(remains);
    }
    lines.push(gateway_totals(gateways));
    lines
}

/// Returns the gateways' own counts, since no status shows what deleted Ingestors have left.
fn gateway_totals(gateways: Option<&[Status]>) -> String {
    let Some(gateways) = gateways else {
        return "what deleted Ingestors have left isn't counted, since not all gateways can be asked through the API server: `zen-fabric events list --all-gateways` has their dead letters".to_owned();
    };
    let sum = |amount: fn(&Status) -> u64| gateways.iter().map(amount).sum::<u64>();
    format!(
        "with those of deleted Ingestors, the gateways hold {} waiting events, {} dead letters (replayed or not) and {} bytes of history",
        sum(|it| it.waiting),
        sum(|it| it.letters),
        sum(|it| it.history_bytes)
    )
}

/// Returns an indented line for each kind of data that the Ingestors have in the region, with the way to save it.
fn remains(ingestors: &[IngestorEvents]) -> Vec<String> {
    let line = |amount: fn(&IngestorEvents) -> i64, what: &str, advice: &str| {
        let holders = || ingestors.iter().filter(|it| amount(it) > 0);
        let total: i64 = holders().map(amount).sum();
        let names = holders().map(|it| format!("{}{}", it.name, it.failing_destinations));
        let names = abbreviated(&names.collect::<Vec<_>>());
        (total > 0).then(|| format!("  {total} {what} of {names}: {advice}"))
    };
    let lines = [
        line(
            |it| it.backlog,
            "waiting events",
            "repeat this command until they are gone",
        ),
        line(
            |it| it.dead_letters,
            "dead letters",
            "`zen-fabric events --all-gateways` lists, replays and discards them",
        ),
        line(
            |it| it.history_bytes,
            "bytes of the history",
            "save it with `zen-fabric history list --all-gateways --ingestor NAMESPACE/NAME --limit 0 --payloads`",
        ),
    ];
    lines.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{super::ingestor_events, *};

    fn ingestor(name: &str, spec: Value, status: Value) -> IngestorEvents {
        let metadata = json!({ "namespace": "shop", "name": name });
        let object = json!({ "metadata": metadata, "spec": spec, "status": status });
        ingestor_events(&object, Some("eu"), 2).unwrap()
    }

    #[test]
    fn everything_that_would_be_lost_is_counted() {
        let journals = json!([{ "deadLetters": 1 }, { "deadLetters": 2 }, { "deadLetters": 9, "abandoned": true }]);
        let kept = json!({ "journals": journals, "history": { "bytes": 700 } });
        let unsent = json!({
            "backlog": 1, "forwarded": { "backlog": 19 },
            "destinations": [{ "name": "billing", "reason": "ReceiverFails" }],
        });
        let ingestors = [
            ingestor("placed", json!({ "placement": {} }), kept),
            ingestor("pinned", json!({}), unsent),
        ];
        let text = lines(&ingestors, None).join("\n");
        for expected in [
            "only dead letters are left of the 1 Ingestors",
            " 20 waiting events of shop/pinned (Destination billing: ReceiverFails):",
            " 3 dead letters of shop/placed:",
            " 700 bytes of the history of shop/placed:",
            "what deleted Ingestors have left isn't counted",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }

    #[test]
    fn gateways_count_what_deleted_ingestors_have_left() {
        let gateways = [1, 2].map(|letters| Status {
            letters,
            history_bytes: 50,
            ..Status::default()
        });
        let empty = ingestor("placed", json!({ "placement": {} }), json!({}));
        let lines = lines(&[empty], Some(&gateways));
        assert_eq!(lines.len(), 2);
        assert!(lines[0].starts_with("no events are left"));
        assert!(lines[1].contains("3 dead letters (replayed or not) and 100 bytes"));
    }
}
