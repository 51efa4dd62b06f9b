//! Tests which gateways are asked for a second copy, and for how long.

use std::collections::BTreeMap;

use super::*;
use crate::ring::copy::MAX_AGE;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conduct {
    Keeps,
    IsFull,
    IsSlow,
    Hangs,
    /// Each copy is under way for this long before it reaches the gateway.
    IsBehind(Duration),
    Breaks,
}

type Asked = Arc<Mutex<Vec<(&'static str, SecondCopy)>>>;

#[derive(Debug)]
struct Gateway {
    name: &'static str,
    conduct: Conduct,
    asked: Asked,
}

impl RingHost for Gateway {
    fn membership(&self) -> Result<LogId, String> {
        Err("its store is away".to_owned())
    }

    fn is_stalled(&self) -> Option<bool> {
        Some(true)
    }

    fn compresses_bodies(&self) -> bool {
        false
    }

    fn permit_rules(&self) -> Option<&dyn PermitRules> {
        None
    }

    fn store(&self, _: RingEvent) -> BoxFuture<'_, OwnerOutcome> {
        panic!("it is no member")
    }

    fn copy_problem(&self) -> Option<String> {
        None
    }

    fn keep<'a>(
        &'a self,
        mut copy: SecondCopy,
        body: CopyBody<'a>,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let rest = body.await?;
            (copy.event.body, copy.siblings) = (rest.body, rest.siblings);
            self.asked.lock().push((self.name, copy));
            match self.conduct {
                Conduct::IsFull => Err("it is full".to_owned()),
                Conduct::IsSlow => sleep(Duration::from_millis(500)).map(Ok).await,
                Conduct::Hangs => std::future::pending().await,
                Conduct::Keeps | Conduct::IsBehind(_) | Conduct::Breaks => Ok(()),
            }
        })
    }
}

/// Leads to each gateway by its port.
#[derive(Debug, Default)]
struct Links(Mutex<BTreeMap<u16, (Routes, Conduct)>>);

impl Dialer for Links {
    fn dial(&self, address: SocketAddr) -> BoxFuture<'_, Result<Transport, BoxError>> {
        let (routes, conduct) = self.0.lock()[&address.port()].clone();
        let serve = move |request: Request<Body>| {
            let (routes, is_copy) = (routes.clone(), request.uri().path().ends_with("/Keep"));
            async move {
                match Some(conduct).filter(|_| is_copy) {
                    Some(Conduct::IsBehind(delay)) => sleep(delay).await,
                    Some(Conduct::Breaks) => return Err(broken_connection()),
                    Some(Conduct::Keeps | Conduct::IsFull | Conduct::IsSlow | Conduct::Hangs)
                    | None => {}
                }
                Ok(routes.oneshot(request).await.unwrap())
            }
        };
        ready(Ok(Transport::new(tower::service_fn(serve)))).boxed()
    }
}

fn broken_connection() -> Status {
    Status::from_error(Box::new(std::io::Error::other("reset")))
}

/// Starts the caller on the node `a`, and these gateways with their nodes. The caller's own address is among them.
async fn start(others: &[(&'static str, &str, Conduct)]) -> (Arc<Ring>, Asked) {
    let (links, asked, tasks) = (Arc::<Links>::default(), Asked::default(), Tasks::new());
    let mut rings = Vec::new();
    let caller = [("caller", "a", Conduct::Keeps)];
    for (port, &(name, node, conduct)) in (0..).zip(caller.iter().chain(others)) {
        let options = Options {
            node: Some(node.to_owned()),
            ..Options::new(name.to_owned(), 0)
        };
        let host = Arc::new(Gateway {
            name,
            conduct,
            asked: Arc::clone(&asked),
        });
        let (dialer, clock) = (Arc::<Links>::clone(&links), RuntimeClock::at(Millis(0)));
        let started = Ring::without_peers(
            options,
            host,
            dialer,
            Arc::new(clock),
            &tasks,
            &Registry::new(),
        );
        let (ring, routes) = started.unwrap();
        links.0.lock().insert(port, (routes, conduct));
        rings.push(ring);
        rings[0].add_peer(([127, 0, 0, 1], port).into());
    }
    sleep(Duration::from_millis(100)).await;
    (rings.swap_remove(0), asked)
}

fn copy(id: &str, key: Option<KeyHash>, bytes: usize) -> SecondCopy {
    let (ingestor, body) = (IngestorUid("uid".into()), vec![7; bytes].into());
    SecondCopy {
        namespace: "team".to_owned(),
        output: 5,
        event: Event {
            accepted_at: Millis(1_234),
            headers: PackedHeaders::new(&[("x-a", "b")]),
            query: "q=1".into(),
            ..new_event(ingestor, id.into(), key, PayloadDigest([3; 32]), body)
        },
        siblings: Vec::new(),
        apart: true,
        rewritten: false,
        request_id: Some("request".to_owned()),
    }
}

fn names(asked: &Asked) -> Vec<&'static str> {
    asked.lock().drain(..).map(|(name, _)| name).collect()
}

#[tokio::test(start_paused = true)]
async fn a_copy_arrives_whole_with_its_time_whatever_its_size_and_without_a_key() {
    let (caller, asked) = start(&[("peer", "b", Conduct::Keeps)]).await;
    for (key, bytes) in [(Some(KeyHash([1; 16])), 0), (None, 10), (None, 25 << 20)] {
        let copy = copy("id", key, bytes);
        caller.keep(&copy, true).await.unwrap();
        assert!(asked.lock().pop() == Some(("peer", copy)), "{bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn the_parts_of_a_batch_arrive_as_one_copy_in_their_order() {
    let (caller, asked) = start(&[("peer", "b", Conduct::Keeps)]).await;
    let sibling = |(n, bytes)| copy(&format!("part-{n}"), Some(KeyHash([n; 16])), bytes).event;
    let batch = SecondCopy {
        siblings: (0..).zip([10, 600_000, 0, 10]).map(sibling).collect(),
        ..copy("first", None, 600_000)
    };
    caller.keep(&batch, true).await.unwrap();
    assert!(*asked.lock() == [("peer", batch)]);
}

#[tokio::test(start_paused = true)]
async fn copies_are_spread_over_other_nodes_and_a_repeat_meets_its_copy() {
    let peers = [("near", "a"), ("b", "b"), ("c", "c")];
    let (caller, asked) = start(&peers.map(|(name, node)| (name, node, Conduct::Keeps))).await;
    let mut rounds = Vec::new();
    for _ in 0..2 {
        for id in 0..20 {
            let copy = copy(&id.to_string(), None, 1);
            caller.keep(&copy, false).await.unwrap();
        }
        rounds.push(names(&asked));
    }
    assert_eq!(rounds[0], rounds[1]);
    let used: std::collections::BTreeSet<_> = rounds.remove(0).into_iter().collect();
    assert_eq!(used, ["b", "c"].into());
}

#[tokio::test(start_paused = true)]
async fn after_a_refusal_the_next_is_asked_and_the_caller_never_is() {
    let (caller, asked) =
        start(&[("far", "b", Conduct::IsFull), ("near", "a", Conduct::Keeps)]).await;
    caller.keep(&copy("id", None, 1), true).await.unwrap();
    assert_eq!(names(&asked), ["far", "near"]);

    let (caller, _) = start(&[("far", "b", Conduct::IsFull)]).await;
    let refusal = caller.keep(&copy("id", None, 1), true).await;
    assert_eq!(refusal.unwrap_err(), "far: it is full");

    let (caller, asked) = start(&[]).await;
    let refusal = caller.keep(&copy("id", None, 1), true).await;
    assert_eq!(refusal.unwrap_err(), "--ring leads to no other gateway");
    assert!(names(&asked).is_empty());
}

#[tokio::test(start_paused = true)]
async fn two_silent_gateways_end_the_search_and_are_then_asked_last() {
    let (caller, asked) = start(&[
        ("b", "b", Conduct::Hangs),
        ("c", "c", Conduct::Hangs),
        ("near", "a", Conduct::Keeps),
    ])
    .await;
    let began_at = Instant::now();
    caller.keep(&copy("id", None, 0), false).await.unwrap_err();
    assert_eq!((names(&asked).len(), began_at.elapsed()), (2, 2 * MAX_AGE));
    caller.keep(&copy("id", None, 0), false).await.unwrap();
    assert_eq!(names(&asked), ["near"]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_is_refused_once_its_caller_could_have_given_up() {
    let (caller, asked) = start(&[("far", "b", Conduct::IsBehind(MAX_AGE))]).await;
    let refusal = caller.keep(&copy("id", None, 4 << 20), true).await;
    assert_eq!(refusal.unwrap_err(), "far: it came after it was given up");
    assert!(names(&asked).is_empty());
}

#[tokio::test(start_paused = true)]
async fn only_an_ordered_event_waits_until_a_copy_on_a_broken_connection_is_too_late() {
    let (caller, _) = start(&[("far", "b", Conduct::Breaks), ("near", "a", Conduct::Keeps)]).await;
    for (keeps_order, wait) in [(true, MAX_AGE), (false, Duration::ZERO)] {
        let began_at = Instant::now();
        caller
            .keep(&copy("id", None, 1), keeps_order)
            .await
            .unwrap();
        assert_eq!(began_at.elapsed(), wait);
    }
}

#[tokio::test(start_paused = true)]
async fn large_copies_of_one_team_take_turns() {
    let (caller, _) = start(&[("far", "b", Conduct::IsSlow)]).await;
    let (copy, began_at) = (copy("id", None, 25 << 20), Instant::now());
    let results = join_all([(); 3].map(|()| caller.keep(&copy, false))).await;
    assert_eq!(results, [Ok(()), Ok(()), Ok(())]);
    assert_eq!(began_at.elapsed(), Duration::from_millis(1_500));
}
