//! Continues the simulated replicas' work on events after each answer of a journal or of the API.

use base::Bucket;
use coordination::port::Input;

use crate::{
    mutants::Planted,
    time::{MS, between},
    worker::{Lane, NextRequest, Stage, Work},
    world::{Ask, Event, LogCall, Reply, World},
};

/// Identity of a request that a replica sends to a journal or to the API server to process a bucket's events: the
/// bucket, the index of the journal with the events, and the number of the request.
pub(crate) type LaneId = (Bucket, usize, u64);

impl World {
    /// Lets a replica continue to process the events of all its buckets.
    pub(crate) fn kick_all(&mut self, pod: usize) {
        let Some(process) = &self.pods[pod].process else {
            return;
        };
        let buckets: Vec<Bucket> = process.work.keys().copied().collect();
        for bucket in buckets {
            self.kick(pod, bucket);
        }
    }

    /// Lets a replica continue to process the events of a bucket, from each journal.
    pub(crate) fn kick(&mut self, pod: usize, bucket: Bucket) {
        for log in 0..self.logs.len() {
            self.kick_lane(pod, bucket, log);
        }
        self.released(pod, bucket);
    }

    pub(crate) fn work(&mut self, pod: usize, life: u32, bucket: Bucket) -> Option<&mut Work> {
        let process = self.pods[pod].life(life)?;
        process.work.get_mut(&bucket)
    }

    pub(crate) fn lane(
        &mut self,
        pod: usize,
        life: u32,
        (bucket, log, ticket): LaneId,
    ) -> Option<&mut Lane> {
        let lane = self.work(pod, life, bucket)?.lanes.get_mut(log)?;
        (lane.ticket == ticket).then_some(lane)
    }

    fn kick_lane(&mut self, pod: usize, bucket: Bucket, log: usize) {
        let planted = self.planted;
        let Some(process) = &mut self.pods[pod].process else {
            return;
        };
        if process.paused {
            return;
        }
        let (life, gate) = (process.life, process.gate);
        let Some(work) = process.work.get_mut(&bucket) else {
            return;
        };
        let want = work.want(log, gate, planted);
        let (key, holder, epoch) = (work.key, work.holder.clone(), work.epoch);
        let lane = &mut work.lanes[log];
        if want == NextRequest::Nothing {
            return;
        }
        lane.ticket += 1;
        let ticket = lane.ticket;
        let effect = matches!(want, NextRequest::Observe(_) | NextRequest::Add { .. });
        match want {
            NextRequest::Nothing => {}
            want @ (NextRequest::Subscribe | NextRequest::Commit(_)) => {
                let (epoch, commit) = if let NextRequest::Commit(batch) = want {
                    (lane.epoch.unwrap_or(epoch), Some(batch))
                } else {
                    lane.stage = Stage::Subscribing;
                    (epoch, None)
                };
                self.ask_log(LogCall {
                    pod,
                    life,
                    log,
                    bucket,
                    key,
                    ticket,
                    left: false,
                    holder,
                    epoch,
                    commit,
                });
            }
            NextRequest::Observe(event) => {
                let today = self.specs[key];
                let name = match planted {
                    Planted::TodaysSpec => today,
                    _ => event.spec,
                };
                let callback = match planted {
                    Planted::EpochInCallbackKey => epoch.0,
                    _ => 0,
                };
                let event = (event.log, event.position);
                self.call(
                    pod,
                    Ask::Observe {
                        bucket,
                        log,
                        ticket,
                        event,
                        name,
                        callback,
                    },
                );
            }
            NextRequest::Read => self.call(
                pod,
                Ask::Read {
                    bucket,
                    log,
                    ticket,
                    key,
                },
            ),
            NextRequest::Add {
                version,
                next,
                events,
            } => {
                let events = events.iter().map(|one| (one.log, one.position)).collect();
                self.call(
                    pod,
                    Ask::Add {
                        bucket,
                        log,
                        ticket,
                        key,
                        version,
                        next,
                        events,
                    },
                );
            }
        }
        self.check_acts(pod, effect);
    }

    /// Reports that a replica has stopped its work on a bucket, if no request for it is in flight.
    fn released(&mut self, pod: usize, bucket: Bucket) {
        let early = self.planted == Planted::ReleasedInFlight;
        let Some(process) = &mut self.pods[pod].process else {
            return;
        };
        if process.paused {
            return;
        }
        let life = process.life;
        let Some(work) = process.work.get_mut(&bucket) else {
            return;
        };
        if work.releasing && !work.released && (early || work.is_still()) {
            work.released = true;
            let epoch = work.epoch;
            let input = Box::new(Input::Released { bucket, epoch });
            self.queue.push(self.now, Event::Input { pod, life, input });
        }
    }

    /// Processes the API's answer to a replica's workers, which process events and write statuses.
    pub(crate) fn worker_reply(&mut self, pod: usize, life: u32, reply: Reply) {
        let bucket = match reply {
            Reply::Core(_) => return,
            Reply::Observed {
                bucket,
                log,
                ticket,
                event,
                callback,
            } => {
                let at = self.now + between(&mut self.rng, (MS, 20 * MS));
                if self.lane(pod, life, (bucket, log, ticket)).is_some() {
                    let key = callback;
                    self.queue.push(at, Event::Callback { event, key });
                }
                if let Some(lane) = self.lane(pod, life, (bucket, log, ticket)) {
                    lane.done();
                }
                bucket
            }
            Reply::Aggregate {
                bucket,
                log,
                ticket,
                aggregate,
            } => {
                if let Some(lane) = self.lane(pod, life, (bucket, log, ticket)) {
                    lane.again(Some(aggregate));
                }
                bucket
            }
            Reply::Added {
                bucket,
                log,
                ticket,
                done,
            } => {
                if let Some(lane) = self.lane(pod, life, (bucket, log, ticket)) {
                    if done {
                        lane.done();
                    } else {
                        lane.again(None);
                    }
                }
                bucket
            }
            Reply::StatusRead {
                bucket,
                ticket,
                read,
            } => {
                self.status_read(pod, life, bucket, ticket, read);
                bucket
            }
            Reply::StatusWritten {
                bucket,
                ticket,
                answer,
            } => {
                self.status_written(pod, life, bucket, ticket, answer);
                bucket
            }
            Reply::Nothing(ask) => self.unanswered(pod, life, *ask),
        };
        self.kick(pod, bucket);
    }

    /// Makes a replica repeat a request to the API server that got no answer, and returns the bucket that the
    /// request is about. The API server may have executed the first request or not.
    fn unanswered(&mut self, pod: usize, life: u32, ask: Ask) -> Bucket {
        match ask {
            Ask::Core { .. } => Bucket(u16::MAX),
            Ask::Observe {
                bucket,
                log,
                ticket,
                ..
            }
            | Ask::Read {
                bucket,
                log,
                ticket,
                ..
            }
            | Ask::Add {
                bucket,
                log,
                ticket,
                ..
            } => {
                if let Some(lane) = self.lane(pod, life, (bucket, log, ticket)) {
                    lane.again(None);
                }
                bucket
            }
            Ask::ReadStatus { bucket, ticket, .. } | Ask::WriteStatus { bucket, ticket, .. } => {
                self.status_again(pod, life, bucket, ticket);
                bucket
            }
        }
    }
}
