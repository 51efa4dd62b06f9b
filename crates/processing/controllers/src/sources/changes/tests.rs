use serde_json::json;

use super::{memory::MAX_INGESTOR_BYTES, *};

fn changes(memory: &Memory) -> Changes {
    let texts = [("color".to_owned(), "body.color".to_owned())];
    Changes::new(
        ChangeExpressions::new(&texts.into()).unwrap(),
        memory.share("team"),
    )
}

fn object(uid: &str, version: Version, color: &str) -> Object {
    let body = if color.is_empty() {
        json!({})
    } else {
        json!({ "color": color })
    };
    Object {
        key: uid.into(),
        uid: uid.into(),
        version,
        body: body.to_string().into(),
        gone: false,
        managers: Box::default(),
    }
}

/// Returns the last header of each event that these versions of `door` become.
fn told(changes: &mut Changes, versions: &[(Version, &str)]) -> Vec<Box<str>> {
    let objects = versions
        .iter()
        .map(|(version, color)| object("door", *version, color));
    let events = changes.select(objects.collect()).into_iter();
    events
        .map(|(_, mut headers)| headers.pop().unwrap().1)
        .collect()
}

#[test]
fn a_change_counts_only_once_the_journal_has_it() {
    let mut changes = changes(&Memory::default());
    let versions = [(1, "blue"), (2, "blue"), (3, "red")];
    for _ in 0..2 {
        changes.discard();
        assert_eq!(
            told(&mut changes, &versions),
            ["created".into(), "color: blue → red".into()]
        );
    }
    changes.commit();
    assert!(told(&mut changes, &[(4, "red")]).is_empty());
}

#[test]
fn changes_before_a_baseline_of_the_present_are_unknown() {
    let mut changes = changes(&Memory::default());
    changes.learn(object("door", 9, "red"), 5);
    let said = told(&mut changes, &[(7, "blue"), (9, "red"), (10, "green")]);
    assert_eq!(said.join(", "), "unknown, unknown, color: red → green");
    assert!(changes.has_new_gap);
}

#[test]
fn an_error_shows_until_its_object_is_deleted_or_missing_in_a_list() {
    let mut changes = changes(&Memory::default());
    changes.learn(object("wall", 1, ""), 1);
    changes.on_deleted(&object("door", 3, ""), true);
    told(&mut changes, &[(2, "")]);
    changes.commit();
    assert!(changes.problem().unwrap().message.contains("for 1 of"));
    changes.on_page(&Page::default(), false);
    assert_eq!(changes.entries.len(), 1, "a list that resumes");
    changes.on_page(&Page::default(), true);
    assert!(changes.problem().is_none() && changes.entries.is_empty());
    assert_eq!(changes.take_error_count(), 2);
}

#[test]
fn a_namespace_without_room_gets_unknown_changes_until_there_is_some() {
    let memory = Memory::default();
    let mut others = [
        memory.share("team"),
        memory.share("team"),
        memory.share("other"),
    ];
    assert!(
        others
            .iter_mut()
            .all(|it| it.take(MAX_INGESTOR_BYTES) && !it.take(1))
    );
    let mut changes = changes(&memory);
    changes.learn(object("door", 1, "blue"), 1);
    assert_eq!(told(&mut changes, &[(2, "red")]), ["unknown".into()]);
    assert_eq!(changes.problem().unwrap().reason, "ChangesMissed");
    assert!(!changes.should_start_anew());
    drop(others);
    assert!(changes.should_start_anew());
}

#[test]
fn an_object_may_leave_the_selectors_and_return_within_a_batch() {
    let mut changes = changes(&Memory::default());
    changes.on_deleted(&object("door", 2, "blue"), true);
    assert_eq!(
        told(&mut changes, &[(1, "blue"), (3, "blue")]).join(", "),
        "created, created"
    );
    changes.commit();
    assert_eq!(
        told(&mut changes, &[(4, "red")]),
        ["color: blue → red".into()]
    );
}

/// Returns a version of `door` whose color is its number, with entries of the form `manager/subresource/time`.
fn written(version: Version, replicas: u8, entries: &[&str]) -> Object {
    let manager = |entry: &&str| {
        let parts: Vec<_> = entry.split('/').collect();
        feed::Manager {
            name: parts[0].into(),
            subresource: parts[1].into(),
            time: Some(parts[2].into()),
        }
    };
    let body = json!({ "color": version, "spec": { "replicas": replicas } });
    Object {
        body: body.to_string().into(),
        managers: entries.iter().map(manager).collect(),
        ..object("door", version, "")
    }
}

fn manager_of(changes: &mut Changes, object: Object) -> Option<Box<str>> {
    let (_, headers) = changes.select(vec![object]).remove(0);
    changes.commit();
    let mut headers = headers.into_iter();
    headers.find_map(|(name, value)| (&*name == MANAGER_HEADER).then_some(value))
}

#[test]
fn the_manager_is_the_only_one_whose_entry_has_changed() {
    let mut changes = changes(&Memory::default());
    let steps: [(u8, &[&str], _); 9] = [
        (1, &["helm//1"], Some("helm")),
        (1, &["helm//2", "controller/status/2"], Some("helm")),
        (1, &["helm//2", "controller/status/3"], None),
        (1, &["edit//3", "helm//2"], Some("edit")),
        (1, &["edit//4", "helm//4"], None),
        (2, &["edit//4", "helm//4", "hpa/scale/"], Some("hpa")),
        (3, &["edit//4", "helm//4", "hpa/scale/"], Some("hpa")),
        // Whoever only removes fields gets no entry.
        (3, &["helm//4", "hpa/scale/"], None),
        (3, &["helm//5", "hpa/scale/"], Some("helm")),
    ];
    for (version, (replicas, entries, expected)) in (1..).zip(steps) {
        let manager = manager_of(&mut changes, written(version, replicas, entries));
        assert_eq!(manager.as_deref(), expected, "version {version}");
    }
    let gone = Object {
        gone: true,
        ..written(10, 3, &["edit//6"])
    };
    assert_eq!(manager_of(&mut changes, gone), None);
}

#[test]
fn a_write_that_is_no_event_takes_no_blame_for_the_next() {
    let mut changes = changes(&Memory::default());
    changes.learn(written(1, 1, &["helm//1"]), 1);
    let labelled = Object {
        version: 2,
        ..written(1, 1, &["helm//1", "label//2"])
    };
    assert!(changes.select(vec![labelled]).is_empty());
    let next = written(3, 1, &["helm//1", "label//2"]);
    assert_eq!(manager_of(&mut changes, next), None);
}

#[test]
fn the_net_change_of_a_list_has_no_manager() {
    let mut changes = changes(&Memory::default());
    let list = |changes: &mut Changes, object: &Object| {
        let objects = vec![object.clone()];
        let page = Page {
            objects,
            ..Page::default()
        };
        changes.on_page(&page, true);
    };
    changes.learn(written(1, 1, &["helm//1"]), 1);
    let later = written(5, 1, &["helm//1", "label//4"]);
    list(&mut changes, &later);
    assert_eq!(manager_of(&mut changes, later.clone()), None);
    list(&mut changes, &later);
    let next = written(6, 1, &["helm//6", "label//4"]);
    assert_eq!(manager_of(&mut changes, next), Some("helm".into()));
}

/// `docs/changes.md` has this figure.
#[test]
fn the_sample_counts_under_450_bytes_for_a_deployment_with_two_containers() {
    let sample = include_str!("../../../../../../examples/cluster/deployment-changes.yaml");
    let mut sample: Vec<serde_json::Value> = serde_saphyr::from_multiple(sample).unwrap();
    let ingestor = serde_json::from_value(sample.pop().unwrap()).unwrap();
    let changes = Changes::of(&ingestor, &Memory::default());
    let env = json!([{ "name": "LOG_LEVEL", "value": "info" }]);
    let containers = json!([
        { "name": "web", "image": "registry.example.com/shop/web:1.0", "env": env, "args": ["serve"] },
        { "name": "proxy", "image": "envoyproxy/envoy:v1.31.0" },
    ]);
    let pod = json!({ "containers": containers, "securityContext": {} });
    let body = json!({ "spec": { "replicas": 2, "template": { "spec": pod } } });
    let deployment = Object {
        body: body.to_string().into(),
        ..written(1, 2, &["helm//1", "controller/status/1"])
    };
    let entry = changes.unwrap().unwrap().entry(&deployment, None);
    assert!(!entry.has_error);
    assert!((400..450).contains(&entry.bytes()), "{}", entry.bytes());
}
