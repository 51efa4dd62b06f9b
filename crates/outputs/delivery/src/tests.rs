//! Runs the lanes, marks, shares and buckets of three gateways and their owner in virtual time, with kills, lost
//! messages and new owners. Each planted mistake in the use of them must be found.

use std::{collections::BTreeMap, time::Duration};

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use crate::{
    lanes::{Arbiter, Lanes, Waiting},
    schedule::Backlog as _,
    shares::{Dealer, Limit, TokenBucket},
};
use base::{
    LogId, Millis, Position,
    pace::{Bounds, Marks, Share, Usage},
};

const GATEWAYS: [LogId; 3] = [LogId(0), LogId(1), LogId(2)];
const RATE: u32 = 60;
const CONCURRENCY: u32 = 7;
const LIMIT: Limit = Limit {
    rate: Some(RATE),
    period: Duration::from_secs(1),
    concurrency: Some(CONCURRENCY),
};

/// All times are milliseconds.
const STEP: i64 = 5;
const FAULTS_END: i64 = 8_000;
const END: i64 = 300_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    ClockDespiteUnreadEvents,
    LeaveBeforeCommit,
    NoTieBreak,
    SkipSilentGateway,
    RaiseShareAtOnce,
    ForgetOpenRequests,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Due(i64),
    Sending(i64),
    Committing(i64),
}

#[derive(Clone, Copy, Debug)]
struct Event {
    lane: u16,
    accepted_at: i64,
    state: State,
}

struct Gateway {
    /// Only this survives a kill.
    journal: BTreeMap<Position, Event>,
    lanes: Lanes,
    bucket: TokenBucket,
    down_until: i64,
    /// Time of the owner's next call, and the answer that is on its way until then.
    call: (i64, Option<(Marks, Usage)>),
    answered_at: i64,
}

struct World {
    rng: StdRng,
    mistake: Option<Mistake>,
    now: i64,
    gateways: Vec<Gateway>,
    owner: (Arbiter, Dealer),
    request_times: Vec<i64>,
    last_position: u64,
    longest_answer: i64,
}

fn waiting(event: &Event) -> Waiting {
    Waiting {
        accepted_at: Millis(event.accepted_at),
        bytes: 1,
    }
}

impl Gateway {
    fn start(mut journal: BTreeMap<Position, Event>, at: i64) -> Self {
        journal.values_mut().for_each(|it| it.state = State::Due(0));
        Self {
            journal,
            lanes: Lanes::default(),
            bucket: TokenBucket::new(LIMIT, Duration::from_millis(at as u64)),
            down_until: at,
            call: (at, None),
            answered_at: 0,
        }
    }

    fn next_unread(&self) -> Option<(Position, Event)> {
        let first = Position(self.lanes.read_up_to().map_or(0, |it| it.0 + 1));
        self.journal
            .range(first..)
            .next()
            .map(|(at, it)| (*at, *it))
    }

    fn remove_head(&mut self, lane: u16, now: i64) {
        let find = |position| self.journal.get(&position).map(waiting);
        self.lanes.remove_head(lane, find, Millis(now));
    }
}

impl World {
    fn elapsed(&self) -> Duration {
        Duration::from_millis(self.now as u64)
    }

    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn accept_and_break(&mut self) {
        // A sender mostly keeps its connection, so demand moves from one gateway to the next.
        let usual = (self.now / 2_000) as usize % 3;
        let lane = self.rng.random_range(0..12);
        for index in 0..3 {
            let chance = if index == usual { 0.2 } else { 0.04 };
            let gateway = &mut self.gateways[index];
            if self.now >= gateway.down_until && self.rng.random_bool(chance) {
                self.last_position += 1;
                let event = Event {
                    lane,
                    accepted_at: self.now,
                    state: State::Due(0),
                };
                gateway.journal.insert(Position(self.last_position), event);
            }
            if self.rng.random_bool(0.000_6) {
                let back_at = self.now + self.rng.random_range(20..1_000);
                *gateway = Gateway::start(std::mem::take(&mut gateway.journal), back_at);
            }
        }
        if self.rng.random_bool(0.001) {
            self.owner = (Arbiter::default(), Dealer::new(LIMIT));
            self.gateways.iter_mut().for_each(|it| it.call.1 = None);
        }
    }

    /// Lets the owner take a gateway's last answer, and returns what it tells that gateway next.
    fn ask(&mut self, index: usize) -> (Option<Bounds>, Option<Share>) {
        let (log, now) = (GATEWAYS[index], self.elapsed());
        if let Some((marks, mut usage)) = self.gateways[index].call.1.take() {
            if self.makes(Mistake::RaiseShareAtOnce) {
                usage.share = Share::default();
            }
            self.owner.0.record(log, marks);
            self.owner.1.record(log, usage);
            self.gateways[index].answered_at = self.now;
        }
        let is_skipped = |it: &LogId| {
            self.makes(Mistake::SkipSilentGateway)
                && self.now > self.gateways[it.0 as usize].answered_at + 200
        };
        let awaited: Vec<_> = GATEWAYS.into_iter().filter(|it| !is_skipped(it)).collect();
        (
            self.owner.0.bounds(log, &awaited),
            self.owner.1.offer(log, &GATEWAYS, now),
        )
    }

    fn call(&mut self, index: usize) {
        let (bounds, share) = self.ask(index);
        let (now, mistake, elapsed) = (self.now, self.mistake, self.elapsed());
        let gateway = &mut self.gateways[index];
        if let Some(bounds) = bounds {
            let own = if mistake == Some(Mistake::NoTieBreak) {
                LogId(u32::MAX)
            } else {
                GATEWAYS[index]
            };
            gateway.lanes.set_bounds(own, bounds);
        }
        if let Some(share) = share {
            gateway.bucket.set_share(share, elapsed);
        }
        let are_all_read =
            gateway.next_unread().is_none() || mistake == Some(Mistake::ClockDespiteUnreadEvents);
        let marks = gateway.lanes.marks(Millis(now), are_all_read);
        let mut usage = gateway.bucket.usage(gateway.journal.len() as u64, elapsed);
        if mistake == Some(Mistake::ForgetOpenRequests) {
            usage.share = share.unwrap_or(usage.share);
        }
        gateway.call = if self.rng.random_bool(0.02) {
            (now + 200, None)
        } else {
            (now + self.rng.random_range(20..40), Some((marks, usage)))
        };
    }

    fn read_and_finish(&mut self, index: usize) {
        let (now, leaves_early) = (self.now, self.makes(Mistake::LeaveBeforeCommit));
        let gateway = &mut self.gateways[index];
        if let Some((position, event)) = gateway.next_unread().filter(|_| self.rng.random_bool(0.3))
        {
            gateway
                .lanes
                .add(event.lane, position, waiting(&event), Millis(now));
        }
        let is_over =
            |state| matches!(state, State::Sending(end) | State::Committing(end) if end <= now);
        let ended = gateway.journal.iter().filter(|(_, it)| is_over(it.state));
        for (position, mut event) in ended.map(|(at, it)| (*at, *it)).collect::<Vec<_>>() {
            let is_committed = matches!(event.state, State::Committing(_));
            gateway.journal.remove(&position);
            if !is_committed {
                gateway.bucket.end_request();
                let is_sent = self.rng.random_bool(0.95);
                event.state = if is_sent {
                    State::Committing(now + 30)
                } else {
                    State::Due(now + 200)
                };
                gateway.journal.insert(position, event);
            }
            if matches!(event.state, State::Committing(_)) && is_committed != leaves_early {
                gateway.remove_head(event.lane, now);
            }
        }
    }

    fn send(&mut self, index: usize) -> Result<(), &'static str> {
        let (now, elapsed, mut after) = (self.now, self.elapsed(), None);
        while let Some(head) = self.gateways[index].lanes.oldest_after(after) {
            after = Some(head.position);
            let gateway = &mut self.gateways[index];
            let (_, position) = gateway.lanes.released_head(head.position).unwrap();
            let event = gateway.journal.get_mut(&position).unwrap();
            if matches!(event.state, State::Due(at) if at <= now)
                && gateway.bucket.begin_request(elapsed).is_ok()
            {
                event.state = State::Sending(now + self.rng.random_range(1..self.longest_answer));
                let event = *event;
                self.check_request(&event)?;
            }
        }
        Ok(())
    }

    fn check_request(&mut self, sent: &Event) -> Result<(), &'static str> {
        let all = self.gateways.iter().flat_map(|it| it.journal.values());
        if all
            .clone()
            .any(|it| it.lane == sent.lane && it.accepted_at < sent.accepted_at - STEP)
        {
            return Err("an event overtook an earlier one");
        }
        if all
            .filter(|it| matches!(it.state, State::Sending(_)))
            .count()
            > CONCURRENCY as usize
        {
            return Err("too many requests are open");
        }
        self.request_times.retain(|at| *at > self.now - 1_000);
        self.request_times.push(self.now);
        if self.request_times.len() as f64 > f64::from(RATE) * 1.02 + 3.0 {
            return Err("too many requests in a second");
        }
        Ok(())
    }
}

fn run(seed: u64, mistake: Option<Mistake>) -> Result<(), &'static str> {
    let mut world = World {
        rng: StdRng::seed_from_u64(seed),
        mistake,
        now: 0,
        gateways: GATEWAYS.map(|_| Gateway::start(BTreeMap::new(), 0)).into(),
        owner: (Arbiter::default(), Dealer::new(LIMIT)),
        request_times: Vec::new(),
        last_position: 0,
        longest_answer: [10, 500][seed as usize % 2],
    };
    while world.now < FAULTS_END || world.gateways.iter().any(|it| !it.journal.is_empty()) {
        world.now += STEP;
        if world.now < FAULTS_END {
            world.accept_and_break();
        } else if world.now > END {
            return Err("events wait for ever");
        }
        for index in 0..GATEWAYS.len() {
            if world.now >= world.gateways[index].call.0 {
                world.call(index);
            }
            if world.now >= world.gateways[index].down_until {
                world.read_and_finish(index);
                world.send(index)?;
            }
        }
    }
    Ok(())
}

#[test]
fn order_and_limits_hold() {
    for seed in 0..20 {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn each_planted_mistake_is_found() {
    for mistake in [
        Mistake::ClockDespiteUnreadEvents,
        Mistake::LeaveBeforeCommit,
        Mistake::NoTieBreak,
        Mistake::SkipSilentGateway,
        Mistake::RaiseShareAtOnce,
        Mistake::ForgetOpenRequests,
    ] {
        assert!(
            (0..100).any(|seed| run(seed, Some(mistake)).is_err()),
            "{mistake:?}"
        );
    }
}
