use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::{Patch, selector::Selector};
use base::Millis;

pub(crate) fn at(entropy: u128) -> RequestContext {
    RequestContext {
        now: Millis(1_700_000_000_000),
        entropy,
    }
}

pub(crate) fn maps(name: Option<&str>) -> Target {
    Target {
        version: "v1".to_owned(),
        plural: "configmaps".to_owned(),
        namespace: Some("default".to_owned()),
        name: name.map(str::to_owned),
        ..Target::default()
    }
}

pub(crate) fn store(limits: Limits) -> Store {
    let mut store = Store::new(limits);
    store.create_default_namespaces(&at(1));
    store
}

pub(crate) fn create_at(
    store: &mut Store,
    target: Target,
    object: Value,
) -> Result<Answer, Refusal> {
    let action = Action::Create(object, WriteOptions::default());
    store.apply(&at(2), Request { target, action })
}

pub(crate) fn delete_at(store: &mut Store, target: Target) -> Result<Answer, Refusal> {
    let action = Action::Delete(DeleteOptions::default());
    store.apply(&at(4), Request { target, action })
}

fn create(store: &mut Store, name: &str) -> Result<Answer, Refusal> {
    let object = json!({"metadata": {"name": name, "labels": {"n": name}}, "data": {"v": "0"}});
    create_at(store, maps(None), object)
}

fn patch(store: &mut Store, name: &str, change: Value) -> Result<Answer, Refusal> {
    let target = maps(Some(name));
    let action = Action::Patch(Patch::Merge(change), WriteOptions::default());
    store.apply(&at(3), Request { target, action })
}

fn page(store: &Store, list: &ListOptions) -> Result<Page, Refusal> {
    let kind = store.kind(&maps(None))?;
    Ok(store.list_page(&kind, &maps(None), list)?.encode(&kind))
}

fn name(object: &Bytes) -> String {
    meta::text(&decode(object), "name").to_owned()
}

#[test]
fn store_is_deterministic() {
    let run = || {
        let mut store = store(Limits::default());
        create(&mut store, "a").unwrap();
        patch(&mut store, "a", json!({"data": {"v": "1"}})).unwrap();
        store
            .take_changes()
            .into_iter()
            .map(|change| (change.revision, change.key, change.object))
            .collect::<Vec<_>>()
    };
    assert_eq!(run(), run());
}

#[test]
fn expired_history_gives_410() {
    let limits = Limits {
        events: 4,
        bytes: usize::MAX,
    };
    let mut store = store(limits);
    let start = store.revision();
    for number in 0..6 {
        create(&mut store, &format!("m{number}")).unwrap();
    }
    let watch = store.watch(&maps(None), "", "").unwrap();
    let late = store.changes(&watch, start, u64::MAX, 10).unwrap_err();
    assert_eq!((late.code, late.reason), (410, "Expired"));
    let (events, read_up_to) = store.changes(&watch, start + 2, u64::MAX, 10).unwrap();
    assert_eq!((events.len(), read_up_to), (4, store.revision()));

    let mut list = ListOptions {
        limit: 2,
        ..ListOptions::default()
    };
    let first = page(&store, &list).unwrap();
    list.token = first.next;
    for number in 6..12 {
        create(&mut store, &format!("m{number}")).unwrap();
    }
    let second = page(&store, &list).unwrap();
    assert_eq!((second.items.len(), second.version), (2, first.version));
    let after_list = store.changes(&watch, second.version, u64::MAX, 10);
    assert_eq!(after_list.unwrap_err().code, 410);
}

#[test]
fn a_history_is_bounded_in_bytes_too() {
    let limits = Limits {
        events: usize::MAX,
        bytes: 4096,
    };
    let mut store = store(limits);
    for number in 0..100 {
        create(&mut store, &format!("m{number}")).unwrap();
    }
    let watch = store.watch(&maps(None), "", "").unwrap();
    let floor = store.collections["configmaps"].history_start();
    let (events, _) = store.changes(&watch, floor, u64::MAX, 1000).unwrap();
    assert!(!events.is_empty() && events.len() < 12, "{}", events.len());
}

#[test]
fn a_watch_by_label_sees_objects_come_and_go() {
    let mut store = store(Limits::default());
    create(&mut store, "a").unwrap();
    let watch = store.watch(&maps(None), "n=a", "").unwrap();
    let from = store.revision();
    patch(&mut store, "a", json!({"metadata": {"labels": {"n": "b"}}})).unwrap();
    patch(&mut store, "a", json!({"data": {"v": "1"}})).unwrap();
    patch(&mut store, "a", json!({"metadata": {"labels": {"n": "a"}}})).unwrap();
    delete_at(&mut store, maps(Some("a"))).unwrap();
    let (events, _) = store.changes(&watch, from, u64::MAX, 10).unwrap();
    let whats: Vec<_> = events.iter().map(|event| event.what).collect();
    assert_eq!(
        whats,
        [EventType::Deleted, EventType::Added, EventType::Deleted]
    );
    let left = decode(&events[0].object);
    assert_eq!(
        left["metadata"]["labels"]["n"], "a",
        "as it was when it was selected"
    );
    assert_eq!(left["metadata"]["resourceVersion"], (from + 1).to_string());
}

/// Returns the keys of the objects that a list with this selector decodes.
fn visited(store: &Store, labels: &str) -> Vec<String> {
    let kind = store.kind(&maps(None)).unwrap();
    let selector = Selector::parse(&kind, None, labels, "").unwrap();
    let candidates = store.collections["configmaps"].candidates(&selector, "default/", "");
    candidates.map(|(key, _)| key.to_owned()).collect()
}

#[test]
fn a_list_by_label_visits_only_the_objects_that_have_it_in_its_namespace() {
    let mut store = store(Limits::default());
    for number in 0..500 {
        create(&mut store, &format!("m{number}")).unwrap();
    }
    let elsewhere = Target {
        namespace: Some("kube-system".to_owned()),
        ..maps(None)
    };
    let object = json!({"metadata": {"name": "other", "labels": {"n": "m7"}}});
    create_at(&mut store, elsewhere, object).unwrap();
    assert_eq!(visited(&store, "n=m7"), ["default/m7"]);
    assert_eq!(
        visited(&store, "!absent,n in (m9,m7,m9,none)"),
        ["default/m7", "default/m9"]
    );

    let relabel = json!({"metadata": {"labels": {"n": "new"}}});
    patch(&mut store, "m7", relabel).unwrap();
    delete_at(&mut store, maps(Some("m9"))).unwrap();
    let object = json!({"metadata": {"name": "m9"}});
    create_at(&mut store, maps(None), object).unwrap();
    assert!(visited(&store, "n in (m7,m9)").is_empty());
    assert_eq!(visited(&store, "n=new"), ["default/m7"]);
}

#[test]
fn events_expire_after_an_hour() {
    let mut store = store(Limits::default());
    // Returns the names of the Events that exist after the write.
    let mut write_at = |minute: i64, name: &str| {
        let now = Millis(minute * 60_000);
        let target = Target {
            plural: "events".to_owned(),
            ..maps(Some(name))
        };
        let event = json!({"metadata": {"name": name}, "involvedObject": {"namespace": "default"}, "count": minute});
        let action = Action::Update(event, WriteOptions::default());
        store
            .apply(
                &RequestContext { now, entropy: 1 },
                Request { target, action },
            )
            .unwrap();
        let events = store.objects("events", "");
        events
            .map(|(_, event)| self::name(&event.bytes))
            .collect::<Vec<_>>()
    };
    write_at(0, "a");
    write_at(30, "b");
    assert_eq!(write_at(59, "c"), ["a", "b", "c"]);
    assert_eq!(write_at(61, "d"), ["b", "c", "d"]);
    write_at(80, "b");
    assert_eq!(write_at(125, "e"), ["b", "e"]);
}

#[derive(Clone, Debug)]
enum Step {
    Create(u8),
    Patch(u8, u8),
    Delete(u8),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (0..6_u8).prop_map(Step::Create),
        (0..6_u8, 0..4_u8).prop_map(|(name, value)| Step::Patch(name, value)),
        (0..6_u8).prop_map(Step::Delete),
    ];
    proptest::collection::vec(step, 1..60)
}

fn act(store: &mut Store, step: &Step) {
    // The step may be refused; that doesn't matter here.
    drop(match step {
        Step::Create(name) => create(store, &format!("m{name}")),
        Step::Patch(name, value) => {
            let label = (*value > 0).then(|| format!("m{value}"));
            let change =
                json!({"metadata": {"labels": {"n": label}}, "data": {"v": value.to_string()}});
            patch(store, &format!("m{name}"), change)
        }
        Step::Delete(name) => delete_at(store, maps(Some(&format!("m{name}")))),
    });
}

/// Returns the ConfigMaps by name.
pub(crate) fn objects(store: &Store, as_of: AsOf) -> BTreeMap<String, Bytes> {
    let list = ListOptions {
        as_of,
        ..ListOptions::default()
    };
    let items = page(store, &list).unwrap().items.into_iter();
    items.map(|item| (name(&item), item)).collect()
}

/// Returns the names of the ConfigMaps that a selector matches, which it reads in pages of two.
fn selected(store: &Store, as_of: AsOf, labels: &str) -> Vec<String> {
    let mut list = ListOptions {
        as_of,
        labels: labels.to_owned(),
        limit: 2,
        ..ListOptions::default()
    };
    let mut names = Vec::new();
    loop {
        let page = page(store, &list).unwrap();
        names.extend(page.items.iter().map(name));
        (list.as_of, list.token) = (AsOf::Newest, page.next);
        if list.token.is_none() {
            return names;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// A client that lists and then watches ends with what is in the store, whenever it begins.
    #[test]
    fn list_plus_changes_equals_current_state(steps in steps(), from in 0_usize..60) {
        let mut store = store(Limits::default());
        let from = from % (steps.len() + 1);
        for step in &steps[..from] {
            act(&mut store, step);
        }
        let mut known = objects(&store, AsOf::Newest);
        let mut cursor = store.revision();
        let watch = store.watch(&maps(None), "", "").unwrap();
        for step in &steps[from..] {
            act(&mut store, step);
        }
        loop {
            let (events, read_up_to) = store.changes(&watch, cursor, u64::MAX, 3).unwrap();
            if events.is_empty() {
                break;
            }
            for event in events {
                let name = name(&event.object);
                match event.what {
                    EventType::Added => prop_assert!(known.insert(name, event.object).is_none()),
                    EventType::Modified => prop_assert!(known.insert(name, event.object).is_some()),
                    EventType::Deleted => prop_assert!(known.remove(&name).is_some()),
                }
            }
            cursor = read_up_to;
        }
        prop_assert_eq!(known, objects(&store, AsOf::Newest));
    }

    /// A list as of an old `resourceVersion` is equal to the list that the store gave at that time.
    #[test]
    fn the_past_can_be_listed(steps in steps()) {
        let mut store = store(Limits::default());
        let mut moments = vec![(store.revision(), objects(&store, AsOf::Newest))];
        for step in &steps {
            act(&mut store, step);
            moments.push((store.revision(), objects(&store, AsOf::Newest)));
        }
        for (version, then) in moments {
            prop_assert_eq!(objects(&store, AsOf::Exactly(version)), then);
        }
    }

    /// The index of labels hides no object and repeats none, on any page and at any `resourceVersion`.
    #[test]
    fn a_list_by_label_equals_the_filtered_whole_list(steps in steps()) {
        let mut store = store(Limits::default());
        let first = store.revision();
        for step in &steps {
            act(&mut store, step);
        }
        for as_of in (first..=store.revision()).map(AsOf::Exactly) {
            for labels in ["n=m1", "n in (m3,m1,m2,m1)", "n!=m2,n in (m2,m3,m5)"] {
                let mut all = objects(&store, as_of);
                all.retain(|_, it| crate::selector::selects(&decode(it), labels, "").unwrap());
                prop_assert_eq!(selected(&store, as_of, labels), Vec::from_iter(all.into_keys()));
            }
        }
    }

    /// A store that is rebuilt from the changes of another one has the same objects.
    #[test]
    fn replayed_changes_rebuild_the_store(steps in steps()) {
        let mut store = store(Limits::default());
        for step in &steps {
            act(&mut store, step);
        }
        let (mut again, mut whole) = (Store::new(Limits::default()), Store::new(Limits::default()));
        for change in store.take_changes() {
            again.restore(change);
        }
        for change in store.snapshot() {
            whole.restore(change);
        }
        for copy in [&mut again, &mut whole] {
            copy.finish_restore(&at(9), store.revision());
            prop_assert_eq!(objects(copy, AsOf::Newest), objects(&store, AsOf::Newest));
            prop_assert_eq!(copy.revision(), store.revision());
            let by_label = |store: &Store| selected(store, AsOf::Newest, "n in (m1,m2)");
            prop_assert_eq!(by_label(copy), by_label(&store));
        }
    }
}
