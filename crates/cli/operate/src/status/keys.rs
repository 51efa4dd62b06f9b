//! Says which of the gateways' keys the store still needs. It does no I/O.

use std::collections::BTreeSet;

use admin::journals::StoreStatus;

fn key_ids(store: &StoreStatus) -> Vec<&str> {
    store.keys.iter().map(|key| key.id.as_str()).collect()
}

/// Returns a line for each key, unless there is only one. `answers` has `None` for a gateway that reported no store.
pub(super) fn describe(answers: &[Option<&StoreStatus>]) -> String {
    let stores: Vec<&StoreStatus> = answers.iter().flatten().copied().collect();
    let files: BTreeSet<_> = stores.iter().copied().map(key_ids).collect();
    let Some(ids) = files.iter().find(|ids| ids.len() > 1) else {
        return String::new();
    };
    // A gateway with another first key would encrypt with that again after a takeover.
    if stores.len() < answers.len() || files.iter().any(Vec::is_empty) {
        return "keys      keep all for now: not every gateway has reported its keys\n".to_owned();
    }
    if files.len() > 1 {
        return "keys      differ between the gateways: finish their rollout\n".to_owned();
    }
    let mut lines = Vec::new();
    for (number, id) in (1..).zip(ids) {
        let state = if number == 1 {
            "encrypts".to_owned()
        } else {
            describe_need(&stores, id)
        };
        lines.push(format!("key {number:<5} {id} {state}\n"));
    }
    lines.concat()
}

fn describe_need(stores: &[&StoreStatus], id: &str) -> String {
    let journals: BTreeSet<&str> = stores
        .iter()
        .flat_map(|store| &store.keys)
        .filter(|key| key.id == id)
        .flat_map(|key| &key.needed_by)
        .map(String::as_str)
        .collect();
    if !journals.is_empty() {
        let journals: Vec<_> = journals.into_iter().collect();
        format!("is still needed by {}", journals.join(", "))
    } else if stores.iter().all(|store| store.external.is_empty()) {
        "can be removed: no journal needs it".to_owned()
    } else {
        "can be removed, unless it is an external store's: no journal here needs it".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use admin::journals::ExternalStoreStatus;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_key_that_nothing_needs_can_be_removed() {
        let mut store = StoreStatus::default();
        let keys = json!([
            { "id": "aa", "neededBy": [] },
            { "id": "bb", "neededBy": ["g0", "g2"] },
            { "id": "cc", "neededBy": [] },
        ]);
        store.keys = serde_json::from_value(keys).unwrap();
        assert_eq!(
            Vec::from_iter(describe(&[Some(&store)]).lines()),
            [
                "key 1     aa encrypts",
                "key 2     bb is still needed by g0, g2",
                "key 3     cc can be removed: no journal needs it",
            ]
        );
        store.external = vec![ExternalStoreStatus::new(
            "eu".into(),
            "Live".into(),
            0,
            None,
        )];
        assert!(
            describe(&[Some(&store)])
                .contains("cc can be removed, unless it is an external store's")
        );
        store.keys.truncate(1);
        assert_eq!(describe(&[Some(&store)]), "");
    }

    #[test]
    fn a_key_can_be_removed_only_if_all_gateways_say_so() {
        let store = |ids: [&str; 2], journals: &[&str]| {
            let mut store = StoreStatus::default();
            let keys = ids.map(|id| json!({ "id": id, "neededBy": journals }));
            store.keys = serde_json::from_value(json!(keys)).unwrap();
            store
        };
        let done = store(["aa", "bb"], &[]);
        for (other, words) in [
            (Some(done.clone()), "bb can be removed"),
            (
                Some(store(["aa", "bb"], &["g1"])),
                "bb is still needed by g1",
            ),
            (Some(store(["bb", "aa"], &[])), "finish their rollout"),
            (Some(StoreStatus::default()), "keep all"),
            (None, "keep all"),
        ] {
            let text = describe(&[Some(&done), other.as_ref()]);
            assert!(text.contains(words), "{text}");
        }
    }
}
