//! Tests in which order the keys of a sorted backlog are tried.

use base::testing::seeded::Seeded;

use super::{paced::paced, *};

/// Has one request at a time, and an event in each of these lanes.
fn sorted(lanes: &[u16]) -> Simulation {
    let mut queue = paced(lanes.len() as u64);
    queue.limits.concurrency = 1;
    queue.sort(usize::MAX, |event| lanes[event as usize]);
    queue
}

impl Simulation {
    fn sort(&mut self, count: usize, lane_of: impl Fn(u64) -> u16) {
        for _ in 0..count {
            let Some(Queued { position, .. }) = self.schedule.first_unsorted(&self.backlog) else {
                return;
            };
            let lane = lane_of(position.0);
            self.schedule.turns().add(position, Some(lane));
        }
    }

    /// Lets the next requests succeed, one after the other. Returns their events.
    fn deliver(&mut self, count: usize) -> Vec<u64> {
        let deliver_one = || {
            self.start_all();
            let attempt = self.under_way.pop()?;
            let position = attempt.event.position;
            self.schedule
                .finish(attempt, AttemptEnd::Accepted, self.now, 0.0);
            self.backlog.remove(&position);
            self.schedule.forget_sent(&[position], &self.backlog);
            Some(position.0)
        };
        std::iter::from_fn(deliver_one).take(count).collect()
    }
}

#[test]
fn keys_take_turns_and_each_begins_with_its_oldest_event() {
    let mut queue = sorted(&[7, 7, 7, 7, 3, 3, 9]);
    assert_eq!(queue.deliver(9), [0, 4, 6, 1, 5, 2, 3]);
}

#[test]
fn a_broker_gets_the_events_in_their_order() {
    let mut queue = sorted(&[7, 7, 3]);
    queue.limits.pace = None;
    assert_eq!(queue.deliver(9), [0, 1, 2]);
}

#[test]
fn a_turn_that_gets_no_place_is_not_lost() {
    struct Closed;
    impl Gate for Closed {
        fn admit(&mut self) -> bool {
            false
        }

        fn admit_urgent(&mut self, _: Position, _: bool) -> bool {
            false
        }
    }
    let mut queue = sorted(&[7, 7, 3]);
    assert_eq!(queue.deliver(1), [0]);
    let attempt = queue
        .schedule
        .start(&queue.backlog, &queue.limits, &mut Closed, queue.now);
    assert_eq!(attempt, None);
    assert_eq!(queue.deliver(9), [2, 1]);
}

#[test]
fn a_removed_event_and_one_that_a_probe_has_tried_cost_their_key_no_turn() {
    let mut queue = sorted(&[7, 7, 7, 3, 3, 9]);
    queue.backlog.remove(&Position(3));
    let open = queue.limits.pace;
    queue.limits.pace.as_mut().unwrap().needs_probe = true;
    queue.start_all();
    let probe = queue.under_way.pop().unwrap();
    assert_eq!(probe.event.position, Position(5));
    let postponed = AttemptEnd::Postponed(Duration::from_mins(1));
    queue.schedule.finish(probe, postponed, queue.now, 0.0);
    queue.limits.pace = open;
    assert_eq!(queue.deliver(9), [0, 4, 1, 2]);
}

#[test]
fn events_far_ahead_of_the_cursor_are_forgotten_once_they_are_sent() {
    let mut queue = sorted(&[[7; 1_000], [3; 1_000]].concat());
    queue.deliver(1_000);
    assert_eq!(queue.schedule.tried_up_to(), Some(Position(499)));
    assert_eq!(queue.schedule.tried_ahead, BTreeSet::new());
}

#[test]
fn a_cut_lane_takes_no_more_memory_and_keeps_its_turns() {
    let mut queue = sorted(&[7; 1_000]);
    let turns = queue.schedule.turns();
    assert!((8_000..9_500).contains(&turns.bytes()));
    while turns.cut_longest_lanes() {}
    queue.queue(10_000, 1);
    queue.sort(usize::MAX, |event| if event < 10_900 { 7 } else { 3 });
    assert!(queue.schedule.turns().bytes() < 1_500);
    let in_turns = (0..100).flat_map(|it| [it, 10_900 + it]);
    let expected: Vec<_> = in_turns.chain(100..10_900).collect();
    assert!(queue.deliver(usize::MAX) == expected);
}

#[test]
fn dropped_events_give_their_memory_back_without_an_attempt() {
    let mut queue = sorted(&Vec::from_iter(0..1_000));
    queue.backlog.retain(|position, _| position.0 == 999);
    queue.schedule.forget_removed(&queue.backlog);
    assert_eq!(queue.schedule.turns().bytes(), Turns::NEW_LANE_BYTES);
    assert_eq!(queue.deliver(9), [999]);
}

#[test]
fn each_event_is_tried_once_and_the_oldest_within_a_round() {
    const LANES: u64 = 4;
    let lane_of = |event: u64| Seeded::new(event).below(16).saturating_sub(16 - LANES) as u16;
    for seed in 0..50 {
        let (mut queue, mut random) = (sorted(&[]), Seeded::new(seed));
        let (mut removed, mut oldest, mut passed_by) = (0, None, 0);
        for _ in 0..1_000 {
            match random.below(20) {
                0 => queue.queue(random.below(60), 1),
                1 | 2 => queue.sort(random.index(60), lane_of),
                3 if random.chance(10) => drop(queue.schedule.turns().cut_longest_lanes()),
                4 => {
                    let cancelled = Position(random.below(queue.queued + 1));
                    removed += u64::from(queue.backlog.remove(&cancelled).is_some());
                }
                5 => queue.schedule.forget_removed(&queue.backlog),
                _ => {
                    let first = queue.backlog.keys().next().copied();
                    let is_same = std::mem::replace(&mut oldest, first) == first;
                    passed_by = if is_same { passed_by } else { 0 } + queue.deliver(1).len();
                    assert!(passed_by as u64 <= LANES, "seed {seed}: {oldest:?} starves");
                }
            }
        }
        queue.deliver(usize::MAX);
        assert!(queue.backlog.is_empty(), "seed {seed}");
        assert_eq!(queue.requests.len() as u64, queue.queued - removed);
        queue.schedule.forget_removed(&queue.backlog);
        assert_eq!(queue.schedule.turns().bytes(), 0, "seed {seed}");
    }
}
