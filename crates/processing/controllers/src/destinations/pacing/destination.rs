//! Keeps what the owner of one Destination has heard from the gateways, and decides whom it waits for. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use ::delivery::shares::{Dealer, Limit};
use ::feed::Now;
use kube::ResourceExt as _;

use super::ordered_queue::{Gateways, OrderedQueue};
use crate::{LOCAL_SUFFIX, conditions::parse_time};
use api::{
    Destination, Ingestor, duration,
    ingestor::{Forward, Waiting},
};
use base::{DestinationUid, IngestorUid, LogId, Millis, QueueId, pace::Share, planted};
use reports::pace::{PaceAnswer, Subject};

/// Default of `waitForGateway`. Kubernetes can take 11 minutes to evict a Pod from a dead node and detach its volume.
const WAIT_FOR_GATEWAY: Duration = Duration::from_mins(15);

/// Silence of an awaited gateway after which the Destination's status names it.
const LONG_WAIT: Duration = Duration::from_mins(1);

/// Names of the gateways that hold ordered events up.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::destinations) struct SilentGateways {
    /// Those that have been silent for a minute, and are still awaited.
    pub(in crate::destinations) awaited: BTreeSet<String>,
    /// Those whose events are overtaken, since `waitForGateway` has passed.
    pub(in crate::destinations) given_up: BTreeSet<String>,
}

pub(in crate::destinations) struct PacedDestination {
    uid: DestinationUid,
    name: String,
    started_at: Instant,
    dealer: Option<Dealer>,
    /// By the queue's id.
    queues: HashMap<QueueId, OrderedQueue>,
}

impl PacedDestination {
    /// `None`: the Destination has no `rateLimit`, and no ordered queue.
    pub(in crate::destinations) fn if_needed(
        destination: &Destination,
        ingestors: &[Arc<Ingestor>],
        orphans: &BTreeSet<QueueId>,
        now: Instant,
    ) -> Option<Self> {
        let limit = destination
            .spec
            .http
            .as_ref()
            .and_then(|it| it.rate_limit.as_ref());
        let mut paced = Self {
            uid: IngestorUid(destination.uid()?.into()),
            name: destination.name_any(),
            started_at: now,
            dealer: limit.map(|it| Dealer::new(Limit::of(it))),
            queues: HashMap::new(),
        };
        paced.update(ingestors, orphans, now);
        paced.is_needed().then_some(paced)
    }

    pub(in crate::destinations) fn is_needed(&self) -> bool {
        self.dealer.is_some() || self.is_ordered()
    }

    pub(in crate::destinations) fn is_ordered(&self) -> bool {
        !self.queues.is_empty()
    }

    /// Takes the ordered queues, and the gateways in which their events wait, from the Ingestors that name it.
    /// `orphans` are the ids that gateways report for the ordered queues of deleted Ingestors.
    ///
    /// Returns a note for each order that was given up while events waited.
    pub(in crate::destinations) fn update(
        &mut self,
        ingestors: &[Arc<Ingestor>],
        orphans: &BTreeSet<QueueId>,
        now: Instant,
    ) -> BTreeSet<String> {
        let mut earlier = std::mem::take(&mut self.queues);
        let forgotten = earlier
            .values_mut()
            .flat_map(|it| std::mem::take(&mut it.forgotten));
        let mut notes: BTreeSet<_> = forgotten
            .map(|log| format!("ordered events no longer wait for the gateway with the journal {log}, which had some at its last answer. If it returns, they arrive out of order"))
            .collect();
        for ingestor in ingestors {
            let is_ordered = |it: &&Forward| it.name == self.name && it.ordered;
            let entry = ingestor.spec.output.destinations.iter().find(is_ordered);
            if entry.is_none() && earlier.is_empty() {
                continue;
            }
            let id =
                IngestorUid(ingestor.uid().unwrap_or_default().into()).forward_queue(&self.name);
            let mut queue = earlier.remove(&id).unwrap_or_default();
            let Some(entry) = entry else {
                // Gateways that have seen the change first have just reported empty lanes.
                if queue.has_events() || queue.is_moving(now) {
                    notes.insert(format!(
                        "the Ingestor {} has no ordered entry for this Destination any more, so its waiting events are sent without order",
                        ingestor.name_any()
                    ));
                }
                continue;
            };
            let wait = entry
                .wait_for_gateway
                .as_deref()
                .and_then(|it| duration::parse(it).ok());
            queue.wait_for_gateway = wait.unwrap_or(WAIT_FOR_GATEWAY);
            queue.listed = listed_gateways(ingestor, &self.name);
            self.queues.insert(id, queue);
        }
        for id in orphans {
            let mut queue = earlier.remove(id).unwrap_or_default();
            queue.wait_for_gateway = WAIT_FOR_GATEWAY;
            self.queues.insert(id.clone(), queue);
        }
        notes
    }

    /// Returns what to ask a gateway, and to tell it. Until all `gateways` are known, it is told nothing.
    pub(super) fn subjects(
        &mut self,
        gateway: LogId,
        gateways: Option<&Gateways>,
        now: Now,
    ) -> Vec<Subject> {
        let mut subjects = Vec::new();
        if let Some(dealer) = &mut self.dealer {
            let elapsed = now.instant.saturating_duration_since(self.started_at);
            let share = gateways.and_then(|it| offer(dealer, gateway, it, elapsed));
            subjects.push(Subject::Limit(share));
        }
        for (id, queue) in &mut self.queues {
            let bounds = gateways.and_then(|it| queue.bounds(gateway, it, now));
            subjects.push(Subject::Order(id.clone(), bounds));
        }
        subjects
    }

    /// Returns those of the [`PacedDestination::subjects`] in which waiting events may get their turn at any moment.
    pub(super) fn busy_subjects(
        &mut self,
        gateway: LogId,
        gateways: Option<&Gateways>,
        now: Now,
    ) -> Vec<Subject> {
        let subject = |(id, queue): (&QueueId, &mut OrderedQueue)| {
            Subject::Order(
                id.clone(),
                gateways.and_then(|it| queue.bounds(gateway, it, now)),
            )
        };
        let queues = self.queues.iter_mut();
        queues
            .filter(|(_, it)| it.has_events() && it.is_moving(now.instant))
            .map(subject)
            .collect()
    }

    /// Takes its part of a gateway's answer.
    pub(super) fn record(&mut self, gateway: LogId, answer: &PaceAnswer, now: Instant) {
        let usage = answer.usages.iter().find(|(uid, _)| *uid == self.uid);
        if let Some((dealer, (_, usage))) = self.dealer.as_mut().zip(usage) {
            dealer.record(gateway, *usage);
        }
        for (id, marks) in &answer.marks {
            if let Some(queue) = self.queues.get_mut(id) {
                queue.record(gateway, marks.clone(), now);
            }
        }
    }

    pub(in crate::destinations) fn silent_gateways(
        &mut self,
        gateways: &Gateways,
        now: Now,
    ) -> SilentGateways {
        let mut silent = SilentGateways::default();
        for queue in self.queues.values_mut() {
            for (name, silence) in queue.silences(gateways, now).into_values() {
                if silence >= queue.wait_for_gateway {
                    silent.given_up.insert(name);
                } else if silence >= LONG_WAIT {
                    silent.awaited.insert(name);
                }
            }
        }
        silent
    }
}

/// Divides the limit among the gateways that may forward. A quiet one has to give up what it had, since it would send
/// at that rate with its next event. It raises an empty share to the minimum by itself.
fn offer(dealer: &mut Dealer, gateway: LogId, gateways: &Gateways, now: Duration) -> Option<Share> {
    if gateways.quiet.contains(&gateway) {
        return Some(Share {
            requests_per_second: 0.0,
            open_requests: 0,
        });
    }
    let recent = gateways.recent.keys().copied();
    let awaited: Vec<_> = recent.filter(|log| !gateways.quiet.contains(log)).collect();
    dealer.offer(gateway, &awaited, now)
}

/// Returns the gateways in `status.waiting` that may have events for the Destination of this name, without replaced
/// local journals.
fn listed_gateways(
    ingestor: &Ingestor,
    destination: &str,
) -> BTreeMap<LogId, (String, Option<Millis>)> {
    let entries = ingestor.status.iter().flat_map(|status| &status.waiting);
    let may_have_events = |entry: &&Waiting| {
        let mut journals = ingestor.status.iter().flat_map(|status| &status.journals);
        journals
            .find(|it| it.log == entry.log)
            .is_none_or(|journal| {
                // A stored status can be newer in `waiting` than in `journals`, which not every release has written.
                let is_outdated =
                    journal.unfinished().saturating_add(journal.dead_letters) < entry.events;
                let is_replaced = journal.replaced
                    && entry.gateway.ends_with(LOCAL_SUFFIX)
                    && !planted!(ReplacedVolumeIsAwaited);
                !is_replaced && (is_outdated || journal.backlog_for(destination) > 0)
            })
    };
    let listed = entries.filter(may_have_events).filter_map(|entry| {
        let log = base::parse_journal_id(&entry.log)?;
        let missing_since = entry.missing_since.as_deref().and_then(parse_time);
        Some((log, (entry.gateway.clone(), missing_since)))
    });
    listed.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::mistakes::Mistake;
    use base::{
        pace::{Marks, Usage},
        testing::simulation::plant,
        time::{Clock as _, SystemClock},
    };

    const OWN: LogId = LogId(1);
    const LOST: LogId = LogId(0xab);

    fn ingestors(waiting: Value) -> Vec<Arc<Ingestor>> {
        let entry =
            json!({ "name": "billing", "key": "body.id", "ordered": true, "waitForGateway": "5m" });
        let mut ingestor: Ingestor = serde_json::from_value(json!({
            "metadata": { "name": "hook", "uid": "i" },
            "spec": { "source": { "webhook": { "auth": [{ "none": {} }] } }, "output": { "destinations": [entry] } },
        }))
        .unwrap();
        ingestor.status.get_or_insert_default().waiting = serde_json::from_value(waiting).unwrap();
        vec![Arc::new(ingestor)]
    }

    /// Returns a Destination to whose owner only `OWN` has reported marks, and a clock by seconds since then.
    fn paced(waiting: Value) -> (PacedDestination, impl Fn(u64) -> Now) {
        let destination = json!({ "metadata": { "name": "billing", "uid": "d" }, "spec": { "http": { "url": "https://a.test" } } });
        let (destination, start) = (
            serde_json::from_value(destination).unwrap(),
            SystemClock.instant(),
        );
        assert!(PacedDestination::if_needed(&destination, &[], &BTreeSet::new(), start).is_none());
        let mut paced =
            PacedDestination::if_needed(&destination, &ingestors(waiting), &BTreeSet::new(), start)
                .unwrap();
        let marks = vec![(IngestorUid("i/billing".into()), Marks::default())];
        paced.record(
            OWN,
            &PaceAnswer {
                usages: Vec::new(),
                marks,
                time: Millis(0),
            },
            start + Duration::from_hours(1),
        );
        let at = move |seconds| {
            let passed = Duration::from_secs(seconds);
            Now {
                instant: start + passed,
                wall: Millis(0).plus(passed),
            }
        };
        (paced, at)
    }

    fn recent(logs: &[LogId]) -> Gateways {
        Gateways {
            recent: logs.iter().map(|log| (*log, log.to_string())).collect(),
            ..Gateways::default()
        }
    }

    /// Returns whether `OWN` is told bounds, and the numbers of long awaited gateways and of those given up.
    fn state(paced: &mut PacedDestination, gateways: &Gateways, now: Now) -> (bool, usize, usize) {
        let subjects = paced.subjects(OWN, Some(gateways), now);
        let silent = paced.silent_gateways(gateways, now);
        (
            matches!(subjects[..], [Subject::Order(_, Some(_))]),
            silent.awaited.len(),
            silent.given_up.len(),
        )
    }

    #[test]
    fn all_lanes_wait_for_a_recent_gateway_and_the_status_names_it_after_a_minute() {
        let (mut paced, at) = paced(json!([]));
        let both = recent(&[OWN, LOST]);
        assert_eq!(state(&mut paced, &both, at(0)), (false, 0, 0));
        assert_eq!(state(&mut paced, &both, at(60)), (false, 1, 0));
        assert_eq!(state(&mut paced, &both, at(300)), (true, 0, 1));
        assert_eq!(state(&mut paced, &recent(&[OWN]), at(120)), (true, 0, 0));
        assert!(matches!(
            paced.subjects(OWN, None, at(120))[..],
            [Subject::Order(_, None)]
        ));
    }

    #[test]
    fn a_missing_gateway_with_events_is_awaited_until_its_time_has_passed_or_it_is_abandoned() {
        let waiting = json!([{ "gateway": "lost", "log": LOST.to_string(), "events": 3, "missingSince": "1970-01-01T00:00:00Z" }]);
        let ((mut paced, at), own) = (paced(waiting), recent(&[OWN]));
        assert_eq!(state(&mut paced, &own, at(299)), (false, 1, 0));
        assert_eq!(state(&mut paced, &own, at(300)), (true, 0, 1));
        paced.update(&ingestors(json!([])), &BTreeSet::new(), at(200).instant);
        assert_eq!(state(&mut paced, &own, at(200)), (true, 0, 0));
    }

    /// Returns whether ordered events flow after `LOST`, the journal `name`, has gone with events: if the core has just
    /// seen it, if the core has started since, and if only the status knows of its successor `OWN`.
    fn flows_after_replacement(name: &str, has_store: bool) -> [bool; 3] {
        let waiting = json!([{ "gateway": name, "log": LOST.to_string(), "events": 3 }]);
        let named = |logs: &[LogId]| Gateways {
            recent: logs.iter().map(|log| (*log, name.to_owned())).collect(),
            local: has_store.then_some(OWN).into_iter().collect(),
            ..Gateways::default()
        };
        let mut marked = ingestors(waiting.clone());
        let journals = json!([{
            "log": LOST.to_string(), "counters": api::ingestor::Counters::default(), "replaced": true,
            "destinations": [{ "name": "billing", "backlog": 3 }],
        }]);
        let status = Arc::make_mut(&mut marked[0]).status.as_mut().unwrap();
        status.journals = serde_json::from_value(journals).unwrap();
        [
            (named(&[OWN, LOST]), ingestors(waiting.clone())),
            (named(&[OWN]), ingestors(waiting)),
            (recent(&[OWN]), marked),
        ]
        .map(|(gateways, ingestors)| {
            let (mut paced, at) = paced(json!([]));
            paced.update(&ingestors, &BTreeSet::new(), at(1).instant);
            state(&mut paced, &gateways, at(1)).0
        })
    }

    #[test]
    fn a_replaced_journal_holds_order_up_only_without_a_store() {
        assert_eq!(flows_after_replacement("gw-0-local", true), [true; 3]);
        assert_eq!(flows_after_replacement("gw-0", false), [false; 3]);
    }

    #[test]
    fn finds_the_mistake_of_awaiting_a_replaced_volume() {
        let flows = plant(&[&Mistake::ReplacedVolumeIsAwaited], || {
            flows_after_replacement("gw-0-local", true)
        });
        assert_eq!(flows, [false; 3]);
    }

    #[test]
    fn another_gateways_local_journal_replaces_none() {
        let waiting = json!([{ "gateway": "gw-1-local", "log": LOST.to_string(), "events": 3 }]);
        let ((mut paced, at), mut own) = (paced(waiting), recent(&[OWN]));
        own.local.insert(OWN);
        assert!(!state(&mut paced, &own, at(1)).0);
    }

    #[test]
    fn dead_letters_and_events_for_other_destinations_hold_nothing_up() {
        for (name, events, is_awaited) in [
            ("audit", 3, false),
            ("billing", 3, true),
            ("audit", 4, true),
        ] {
            let mut ingestors = ingestors(
                json!([{ "gateway": "lost", "log": LOST.to_string(), "events": events }]),
            );
            let journals = json!([{
                "log": LOST.to_string(), "counters": api::ingestor::Counters::default(),
                "deadLetters": 2, "destinations": [{ "name": name, "backlog": 1 }],
            }]);
            let ingestor = Arc::make_mut(&mut ingestors[0]);
            ingestor.status.as_mut().unwrap().journals = serde_json::from_value(journals).unwrap();
            assert_eq!(
                listed_gateways(ingestor, "billing").contains_key(&LOST),
                is_awaited
            );
        }
    }

    fn report_head(paced: &mut PacedDestination, gateway: LogId, mark: i64, now: Now) {
        let marks = Marks {
            floor: now.wall,
            by_lane: [(7, Millis(mark))].into(),
        };
        let marks = vec![(IngestorUid("i/billing".into()), marks)];
        paced.record(
            gateway,
            &PaceAnswer {
                usages: Vec::new(),
                marks,
                time: Millis(0),
            },
            now.instant,
        );
    }

    #[test]
    fn a_stopped_gateway_holds_up_only_the_lanes_in_which_it_has_events() {
        for by_lane in [BTreeMap::new(), [(3, Millis(5))].into()] {
            let ((mut paced, at), both) = (paced(json!([])), recent(&[OWN, LOST]));
            let has_events = !by_lane.is_empty();
            let marks = Marks {
                floor: Marks::FINAL_FLOOR,
                by_lane,
            };
            let answer = PaceAnswer {
                usages: Vec::new(),
                marks: vec![(IngestorUid("i/billing".into()), marks)],
                time: Millis(0),
            };
            paced.record(LOST, &answer, at(1).instant);
            report_head(&mut paced, OWN, 80_000, at(90));
            let subjects = paced.subjects(OWN, Some(&both), at(90));
            let [Subject::Order(_, Some(bounds))] = &subjects[..] else {
                panic!("{subjects:?}")
            };
            assert!(bounds.of(7).at >= Millis(80_000));
            assert_eq!(bounds.of(3).log == LOST, has_events);
            assert_eq!(
                state(&mut paced, &both, at(90)),
                (true, usize::from(has_events), 0)
            );
        }
    }

    #[test]
    fn a_backlog_is_busy_only_while_it_moves() {
        let ((mut paced, at), own) = (paced(json!([])), recent(&[OWN]));
        for (second, mark, busy) in [(1, 5, 1), (2, 5, 1), (3, 5, 0), (9, 6, 1)] {
            report_head(&mut paced, OWN, mark, at(second));
            assert_eq!(paced.busy_subjects(OWN, Some(&own), at(second)).len(), busy);
            assert_eq!(paced.subjects(OWN, Some(&own), at(second)).len(), 1);
        }
    }

    #[test]
    fn removing_ordered_is_reported_only_with_a_backlog() {
        for has_backlog in [false, true] {
            let ((mut paced, at), mut unordered) = (paced(json!([])), ingestors(json!([])));
            Arc::make_mut(&mut unordered[0]).spec.output.destinations[0].ordered = false;
            if has_backlog {
                report_head(&mut paced, OWN, 5, at(1));
            }
            let notes = paced.update(&unordered, &BTreeSet::new(), at(60).instant);
            assert_eq!(notes.len(), usize::from(has_backlog));
        }
    }

    #[test]
    fn a_gateway_that_is_forgotten_with_its_events_is_reported_once() {
        let (mut paced, at) = paced(json!([]));
        report_head(&mut paced, LOST, 5, at(1));
        for notes in [1, 0] {
            paced.subjects(OWN, Some(&recent(&[OWN])), at(130));
            assert_eq!(
                paced
                    .update(&ingestors(json!([])), &BTreeSet::new(), at(130).instant)
                    .len(),
                notes
            );
        }
    }

    #[test]
    fn a_quiet_journal_gives_its_share_up_and_is_still_awaited_for_order() {
        let (mut paced, at) = paced(json!([]));
        paced.dealer = Some(Dealer::new(Limit {
            rate: Some(100),
            period: Duration::from_secs(1),
            concurrency: Some(4),
        }));
        for (gateway, requests_per_second, open_requests) in [(OWN, 2.0, 1), (LOST, 98.0, 3)] {
            let share = Share {
                requests_per_second,
                open_requests,
            };
            let answer = PaceAnswer {
                usages: vec![(paced.uid.clone(), Usage { share, demand: 50 })],
                marks: Vec::new(),
                time: Millis(0),
            };
            paced.record(gateway, &answer, at(0).instant);
        }
        let mut share_of = |gateway, gateways: &Gateways| {
            let subjects = paced.subjects(gateway, Some(gateways), at(1));
            let [Subject::Limit(Some(share)), Subject::Order(_, None)] = subjects[..] else {
                panic!("{subjects:?}")
            };
            (share.requests_per_second.round(), share.open_requests)
        };
        let mut both = recent(&[OWN, LOST]);
        assert_eq!(share_of(OWN, &both), (2.0, 1));
        both.quiet.insert(LOST);
        assert_eq!(share_of(OWN, &both), (100.0, 4));
        assert_eq!(share_of(LOST, &both), (0.0, 0));
    }
}
