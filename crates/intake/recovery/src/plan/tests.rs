use super::*;
use admin::recovery::Step;

/// Returns the queue `billing` of an Ingestor that is written `NAMESPACE:NAMESPACE-UID/NAME:UID`.
fn queue(ingestor: &str, regions: &[&str]) -> Queue {
    let parts: Vec<_> = ingestor.split([':', '/']).map(str::to_owned).collect();
    let [namespace, namespace_uid, name, uid] = parts.try_into().unwrap();
    let policy = StoredPolicy {
        regions: regions.iter().map(|it| it.to_string()).collect(),
        ..StoredPolicy::default()
    };
    Queue {
        id: base::IngestorUid(uid.as_str().into()).forward_queue("billing"),
        ingestor: Identity {
            uid,
            namespace,
            namespace_uid,
            name,
        },
        destination: "billing".to_owned(),
        policies: vec![policy],
    }
}

fn request() -> Request {
    Request {
        id: String::new(),
        source: Source::External("eu".to_owned()),
        only: Vec::new(),
        ignore_placement: false,
        dead_letters: false,
        step: Step::Plan,
    }
}

/// Plans `queues` in the region `us`. Only the first `in_force` of them belong to Ingestors that still exist.
fn plan(
    request: &Request,
    queues: &[Queue],
    in_force: usize,
    target: &Queue,
) -> Vec<Result<QueueId, Stay>> {
    let ingestors = || queues.iter().map(|it| &it.ingestor);
    let targets = std::slice::from_ref(target);
    let planner = Planner::new(
        request,
        "us",
        targets,
        ingestors().take(in_force),
        ingestors(),
    );
    queues.iter().map(|it| planner.target_of(it)).collect()
}

#[test]
fn both_manifests_must_allow_the_region() {
    let (there, here) = (
        Stay::PlacementThere("us".to_owned()),
        Stay::PlacementHere("us".to_owned()),
    );
    let cases: [(&[&str], &[&str], _); 6] = [
        (&["eu", "us"], &["eu", "us"], None),
        (&["*"], &["*"], None),
        (&[], &["us"], Some(&there)),
        (&["eu"], &["*"], Some(&there)),
        (&["*"], &[], Some(&here)),
        (&["*"], &["eu", "ap"], Some(&here)),
    ];
    let ignoring = Request {
        ignore_placement: true,
        ..request()
    };
    for (of_source, of_target, stay) in cases {
        let (source, target) = (
            [queue("shop:1/hook:a", of_source)],
            queue("shop:9/hook:z", of_target),
        );
        let expected = stay.cloned().map_or(Ok(target.id.clone()), Err);
        assert_eq!(plan(&request(), &source, 1, &target), [expected]);
        assert_eq!(
            plan(&ignoring, &source, 1, &target),
            [Ok(target.id.clone())]
        );
    }
}

#[test]
fn all_specs_of_a_deleted_ingestor_must_allow_the_region() {
    let mut deleted = queue("shop:1/hook:a", &["*"]);
    deleted.policies.push(StoredPolicy::default());
    let (successor, target) = (
        queue("shop:1/hook:b", &["*"]),
        queue("shop:9/hook:z", &["*"]),
    );
    let expected = [
        Ok(target.id.clone()),
        Err(Stay::PlacementThere("us".to_owned())),
    ];
    assert_eq!(
        plan(&request(), &[successor, deleted], 1, &target),
        expected
    );
}

#[test]
fn a_recreated_ingestor_moves_and_an_earlier_namespace_never_does() {
    let target = queue("shop:9/hook:z", &["*"]);
    let queues = [
        "shop:2/hook:c",
        "shop:2/hook:b",
        "shop:1/hook:a",
        "shop:2/other:d",
    ]
    .map(|it| queue(it, &["*"]));
    let insisting = Request {
        only: vec!["shop".parse().unwrap()],
        ignore_placement: true,
        ..request()
    };
    let moves = || Ok(target.id.clone());
    for request in [request(), insisting] {
        let expected = [
            moves(),
            moves(),
            Err(Stay::EarlierNamespace),
            Err(Stay::NoTarget),
        ];
        assert_eq!(plan(&request, &queues, 1, &target), expected);
        // A journal that nobody has served since still has the earlier namespace in force. Or none has either.
        for in_force in [3, 0] {
            let planned = plan(&request, &queues, in_force, &target);
            assert_eq!(planned, vec![Err(Stay::SeveralNamespaces); 4]);
        }
    }
}

#[test]
fn a_pruned_namespace_moves_only_if_it_is_named() {
    let (source, target) = (
        [queue("shop:1/hook:a", &["*"])],
        queue("shop:9/hook:z", &["*"]),
    );
    assert_eq!(plan(&request(), &source, 0, &target), [Err(Stay::NotNamed)]);
    let naming = Request {
        only: vec!["shop/hook".parse().unwrap()],
        ..request()
    };
    assert_eq!(plan(&naming, &source, 0, &target), [Ok(target.id.clone())]);
    assert!(is_selected(&naming, &source[0].ingestor));
    assert!(!is_selected(
        &naming,
        &queue("shop:1/other:b", &[]).ingestor
    ));
}

#[test]
fn a_cache_is_matched_by_uids_whatever_its_placement() {
    let request = Request {
        source: Source::Cache("gw-0.1".to_owned()),
        ..request()
    };
    let queues = ["shop:1/hook:a", "shop:1/hook:b", "shop:2/hook:a"].map(|it| queue(it, &[]));
    let expected = [
        Ok(queues[0].id.clone()),
        Err(Stay::Deleted),
        Err(Stay::Deleted),
    ];
    assert_eq!(plan(&request, &queues, 3, &queues[0]), expected);
}

#[test]
fn a_target_that_has_changed_since_the_plan_gets_nothing() {
    let changed = |target: Option<Queue>| changed_target(&request(), "us", target.as_ref());
    assert_eq!(changed(Some(queue("shop:1/stripe:a", &["us"]))), None);
    assert_eq!(changed(None), Some(Stay::Deleted));
    let narrowed = Some(queue("shop:1/stripe:a", &["eu"]));
    assert_eq!(
        changed(narrowed),
        Some(Stay::PlacementHere("us".to_owned()))
    );
}

#[test]
fn no_queue_of_a_replaced_namespace_moves_even_if_it_is_named() {
    let named = Request {
        only: vec!["shop".parse().unwrap()],
        ..request()
    };
    let witness = queue("shop:1/other:b", &["us"]);
    let source = queue("shop:1/hook:a", &["us"]);
    let targets = [queue("shop:9/hook:z", &["us"])];
    let mut planner = Planner::new(&named, "us", &targets, [], [&source.ingestor]);
    assert_eq!(planner.target_of(&source), Ok(targets[0].id.clone()));
    planner.note_replaced_namespace(&witness.ingestor);
    assert_eq!(planner.target_of(&source), Err(Stay::EarlierNamespace));
}
