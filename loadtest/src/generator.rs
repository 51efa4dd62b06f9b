//! Fast sender of signed events, in one thread with non-blocking sockets and `epoll`.
//!
//! It shares two cores with what it measures, so it does little: requests are signed before the run, and for each one
//! the generator copies 1.4 KiB, writes the delivery's id, sends, waits and reads.

mod connection;
mod payloads;
mod requests;

use std::{
    collections::{BTreeMap, VecDeque},
    io, mem,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::testing::seeded::Seeded;
use harness::{
    clock::Moment,
    error::{Attempt as _, Result},
    ledger::{Dedup, Ledger, Target, count},
    receiver::Received,
};
use ops::samples::Samples;
use parking_lot::Mutex;
use rustix::{
    buffer::spare_capacity,
    event::{Timespec, epoll},
    fd::OwnedFd,
};
use tokio::task::JoinHandle;

use connection::Connection;
pub(crate) use payloads::github_examples;
pub(crate) use requests::{Requests, varied_body};

/// Schedule by which events are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// Closed loop: each connection sends its next event as soon as the last one is answered.
    Closed,
    /// Open loop: event n is due at start + n / rate, whatever was answered. Its latency counts from then, so that a
    /// stall shows in every event that it held up (no coordinated omission).
    Open(u32),
    /// Open loop with random gaps, as from independent senders. The connections take turns.
    Random(u32),
}

impl SendMode {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate is positive, and far below the limit"
    )]
    pub(crate) const fn per_second(rate: f64) -> Self {
        Self::Open(rate.round() as u32)
    }
}

/// How long events are sent, and how many at most. What is due in the warm-up is not measured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) warm_up: Duration,
    pub(crate) measure: Duration,
    pub(crate) at_most: u64,
}

impl Window {
    /// Measures for some seconds, after a warm-up of others.
    pub(crate) const fn seconds(warm_up: u64, measure: u64) -> Self {
        Self {
            warm_up: Duration::from_secs(warm_up),
            measure: Duration::from_secs(measure),
            at_most: u64::MAX,
        }
    }

    /// Sends so many events, in at most a minute.
    pub(crate) const fn events(at_most: u64) -> Self {
        Self {
            at_most,
            ..Self::seconds(0, 60)
        }
    }
}

/// Result of sending events for a while.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    /// Latencies in milliseconds of the acknowledged events that were due in the measured part.
    pub(crate) latencies: Samples,
    /// Number of these events per second.
    pub(crate) per_second: f64,
    /// Number of events that were not acknowledged, by HTTP status or error.
    pub(crate) errors: BTreeMap<String, u64>,
    /// Time from the first event to the last answer.
    pub(crate) elapsed: Duration,
}

/// Sender of events to one Ingestor. Its ledger has all that it has ever sent.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) gateway: SocketAddr,
    /// Further gateways. The connections are spread evenly over all, as by a load balancer.
    pub(crate) other_gateways: Vec<SocketAddr>,
    /// `None`: plain HTTP.
    pub(crate) tls: Option<Arc<rustls::ClientConfig>>,
    /// The only status that acknowledges an event.
    pub(crate) success: u16,
    pub(crate) requests: Requests,
    pub(crate) connections: usize,
    /// If set, a closed loop has at most one event for each connection on its way to this receiver, so no backlog grows.
    pub(crate) paced_by: Option<Arc<Mutex<Received>>>,
    pub(crate) ledger: Ledger,
}

/// Sender that works in the background.
#[derive(Debug)]
pub(crate) struct Sending {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<(Sender, io::Result<Outcome>)>,
}

/// Longest wait for answers after the last event was due.
const LAST_ANSWERS: Duration = Duration::from_secs(15);

/// Longest wait for socket events, so that a stop is noticed in time.
const TICK: Duration = Duration::from_millis(20);

impl Sender {
    /// Creates a sender of `requests` to the Ingestor with this UID.
    pub(crate) fn new(
        gateway: SocketAddr,
        connections: usize,
        uid: &str,
        requests: Requests,
    ) -> Self {
        let key = Target {
            name: String::new(),
            uid: uid.to_owned(),
            dedup: Dedup::PerEvent,
        };
        Self {
            gateway,
            other_gateways: Vec::new(),
            tls: None,
            success: 202,
            requests,
            connections,
            paced_by: None,
            ledger: Ledger::new(vec![key]),
        }
    }

    /// Sends events, and returns when all are answered. Other tasks of the runtime go on meanwhile.
    pub(crate) fn send(&mut self, mode: SendMode, window: Window) -> Result<Outcome> {
        let sent = tokio::task::block_in_place(|| self.run(mode, window, &AtomicBool::new(false)));
        sent.attempt("send events")
    }

    /// Starts to send events in the background.
    pub(crate) fn start(mut self, mode: SendMode, window: Window) -> Sending {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = tokio::task::spawn_blocking(move || {
            let outcome = self.run(mode, window, &stopped);
            (self, outcome)
        });
        Sending { stop, thread }
    }

    /// Returns how many events have ever arrived, plus those refused in this run. `None`: no receiver sets the mode.
    fn ended(&self) -> Option<u64> {
        let arrived = count(self.paced_by.as_ref()?.lock().arrivals.len());
        Some(arrived + self.ledger.rejections.values().sum::<u64>())
    }

    fn run(&mut self, mode: SendMode, window: Window, stop: &AtomicBool) -> io::Result<Outcome> {
        let first = self.ledger.sent();
        let mut run = Run::open(self)?;
        run.send_all(mode, window, stop)?;
        let start = run.start;
        let (from, seconds) = (start.after(window.warm_up), window.measure.as_secs_f64());
        let until = from.after(window.measure);
        let answered = self.ledger.since(first).filter_map(|(_, event)| {
            let measured = event.sent >= from && event.sent < until;
            event.wait_millis().filter(|_| measured)
        });
        let latencies: Samples = answered.collect();
        Ok(Outcome {
            per_second: f64::from(u32::try_from(latencies.len()).unwrap_or(u32::MAX)) / seconds,
            latencies,
            errors: mem::take(&mut self.ledger.rejections),
            elapsed: start.elapsed(),
        })
    }
}

impl Sending {
    /// Stops to send events, if that isn't over, and returns the sender with what it has measured.
    pub(crate) async fn stop(self) -> Result<(Sender, Outcome)> {
        self.stop.store(true, Ordering::Relaxed);
        let (sender, outcome) = self.thread.await.attempt("wait for the sender's thread")?;
        Ok((sender, outcome.attempt("send events")?))
    }
}

/// State while a sender sends.
struct Run<'a> {
    sender: &'a mut Sender,
    epoll: OwnedFd,
    connections: Vec<Connection>,
    /// Indexes of the connections that wait for no answer.
    idle: VecDeque<usize>,
    start: Moment,
    sent: u64,
}

impl<'a> Run<'a> {
    fn open(sender: &'a mut Sender) -> io::Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let places = 0..sender.connections;
        let connections = places.clone().map(|index| connect(&epoll, sender, index));
        Ok(Self {
            connections: connections.collect::<io::Result<_>>()?,
            idle: places.collect(),
            sender,
            epoll,
            start: Moment::now(),
            sent: 0,
        })
    }

    fn send_all(&mut self, mode: SendMode, window: Window, stop: &AtomicBool) -> io::Result<()> {
        let end = self.start.after(window.warm_up + window.measure);
        let mut events = Vec::with_capacity(self.connections.len().max(1));
        let ended_before = self.sender.ended().unwrap_or_default();
        let schedule = match mode {
            SendMode::Random(rate) => random_schedule(rate, end.since(self.start)),
            SendMode::Closed | SendMode::Open(_) => Vec::new(),
        };
        let start = self.start;
        let time_of = |number: u64| match mode {
            SendMode::Closed => None,
            SendMode::Open(rate) => Some(start.after(due_at(number, rate))),
            SendMode::Random(_) => Some(start.after(*schedule.get(usize::try_from(number).ok()?)?)),
        };
        loop {
            let now = Moment::now();
            let due = match mode {
                _ if stop.load(Ordering::Relaxed) => self.sent,
                SendMode::Closed if now >= end => self.sent,
                SendMode::Closed => match self.sender.ended() {
                    Some(ended) => ended - ended_before + count(self.connections.len()),
                    None => window.at_most,
                },
                SendMode::Random(_) => {
                    count(schedule.partition_point(|at| *at <= now.since(start)))
                }
                // An event that is due exactly at the end is not part of the window.
                SendMode::Open(rate) => due_by(now.min(Moment(end.0 - 1)).since(self.start), rate),
            };
            let due = due.min(window.at_most);
            while self.sent < due
                && let Some(index) = self.take_idle(mode)
            {
                let intended = time_of(self.sent).unwrap_or_else(Moment::now);
                self.send(index, intended)?;
            }
            let over = now >= end || self.sent >= window.at_most || stop.load(Ordering::Relaxed);
            let answered = self.sent >= due && self.idle.len() == self.connections.len();
            if over && (answered || now >= end.after(LAST_ANSWERS)) {
                self.give_up(due);
                return Ok(());
            }
            let wait = match time_of(self.sent) {
                Some(next) if !self.idle.is_empty() && !over => next.since(Moment::now()).min(TICK),
                Some(_) | None => TICK,
            };
            self.receive(&mut events, wait)?;
        }
    }

    fn take_idle(&mut self, mode: SendMode) -> Option<usize> {
        match mode {
            SendMode::Random(_) => self.idle.pop_front(),
            SendMode::Closed | SendMode::Open(_) => self.idle.pop_back(),
        }
    }

    fn send(&mut self, index: usize, intended: Moment) -> io::Result<()> {
        let (number, _) = self.sender.ledger.send(intended);
        self.sent += 1;
        if let Some(connection) = self.connections.get_mut(index) {
            connection.waiting = Some(number);
            let request = self.sender.requests.write(number);
            if let Err(error) = connection.send(request) {
                return self.reconnect(index, &error.kind().to_string());
            }
        }
        Ok(())
    }

    /// Reads answers as they come, for at most the time `wait`.
    fn receive(&mut self, events: &mut Vec<epoll::Event>, wait: Duration) -> io::Result<()> {
        events.clear();
        let wait = Timespec {
            tv_sec: 0,
            tv_nsec: wait.subsec_nanos().into(),
        };
        match epoll::wait(&self.epoll, spare_capacity(events), Some(&wait)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        for event in &*events {
            let index = usize::try_from(event.data.u64()).unwrap_or(usize::MAX);
            let Some(connection) = self.connections.get_mut(index) else {
                continue;
            };
            match connection.receive() {
                Ok(None) => {}
                Ok(Some((status, closes))) => {
                    if let Some(number) = connection.waiting.take() {
                        let refused = (status != self.sender.success).then(|| status.to_string());
                        self.sender.ledger.answer(number, Moment::now(), refused);
                        self.idle.push_back(index);
                    }
                    if closes {
                        *connection = connect(&self.epoll, self.sender, index)?;
                    }
                }
                Err(error) => self.reconnect(index, &error.kind().to_string())?,
            }
        }
        Ok(())
    }

    /// Replaces a connection that can't be used any more. The event that waited for its answer is not acknowledged.
    fn reconnect(&mut self, index: usize, why: &str) -> io::Result<()> {
        if let Some(connection) = self.connections.get_mut(index) {
            if let Some(number) = connection.waiting.take() {
                let ledger = &mut self.sender.ledger;
                ledger.answer(number, Moment::now(), Some(why.to_owned()));
                self.idle.push_back(index);
            }
            *connection = connect(&self.epoll, self.sender, index)?;
        }
        Ok(())
    }

    /// Records the events that have no answer, and those that were due and not sent.
    fn give_up(&mut self, due: u64) {
        let ledger = &mut self.sender.ledger;
        for number in self.connections.iter().filter_map(|it| it.waiting) {
            ledger.answer(number, Moment::now(), Some("no answer in time".to_owned()));
        }
        if let late @ 1.. = due.saturating_sub(self.sent) {
            *ledger
                .rejections
                .entry("not sent in time".to_owned())
                .or_default() += late;
        }
    }
}

fn connect(epoll: &OwnedFd, sender: &Sender, index: usize) -> io::Result<Connection> {
    let others = &sender.other_gateways;
    let gateway = others.get(index % (others.len() + 1));
    let connection = Connection::open(*gateway.unwrap_or(&sender.gateway), sender.tls.as_ref())?;
    let data = epoll::EventData::new_u64(u64::try_from(index).unwrap_or(u64::MAX));
    epoll::add(epoll, &connection.socket, data, epoll::EventFlags::IN)?;
    Ok(connection)
}

/// Returns how many events are due `passed` after the start. The first one is due at once.
fn due_by(passed: Duration, per_second: u32) -> u64 {
    let due = passed.as_micros() * u128::from(per_second) / 1_000_000 + 1;
    u64::try_from(due).unwrap_or(u64::MAX)
}

/// Returns when an event is due, as the time since the start.
fn due_at(number: u64, per_second: u32) -> Duration {
    // Rounded up, so that an event is due no earlier than `due_by` counts it.
    Duration::from_micros((number * 1_000_000).div_ceil(per_second.max(1).into()))
}

/// Returns when the events of some whole seconds are due, in order. Every system gets the same schedule.
fn random_schedule(per_second: u32, length: Duration) -> Vec<Duration> {
    let (mut random, seconds) = (Seeded::new(per_second.into()), length.as_secs());
    let time = |_| Duration::from_micros(random.below(seconds * 1_000_000));
    let mut times: Vec<_> = (0..seconds * u64::from(per_second)).map(time).collect();
    times.sort_unstable();
    times
}

#[cfg(test)]
mod tests;
