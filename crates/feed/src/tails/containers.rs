//! Keeps track of the containers of a source's Pods, and chooses those whose logs are followed.

use base::Millis;

use super::{
    CROWDED_EVERY, Container, ContainerLog, Last, MOST_CONTAINERS, MOST_ENDED, MOST_KNOWN, Missed,
    Now, Step, Tail, Tails,
};
use crate::Gap;

impl Tail {
    /// Creates the state of a container whose log can be followed. `stored` is the container's last log line in the
    /// journal. `ended` is the restart count of the last run of which the journal has the whole log.
    fn new(pod: Box<str>, logged: ContainerLog, stored: Option<Last>, ended: Option<u32>) -> Self {
        let stored = stored.map(|last| {
            let is_present = logged.has_written(last.mark.nanos);
            let restarts = if is_present {
                last.restarts.max(logged.restarts)
            } else {
                last.restarts
            };
            Last { restarts, ..last }
        });
        Self {
            pod,
            logged,
            followed: stored.is_some(),
            seen: true,
            gone: false,
            stored,
            read: stored,
            done: ended,
            followed_to_end: ended,
            ended: false,
            step: Step::Idle,
            held: Vec::new(),
            failures: 0,
        }
    }

    /// Returns which run of the container was last read, as its restart count; `None`: no log of the container was
    /// read yet.
    fn last_run_read(&self) -> Option<u32> {
        self.done.max(self.read.map(|last| last.restarts))
    }

    /// Returns the restart count of the container's run whose log is to be read next; `None`: all logs were read.
    pub(super) fn next_run_to_read(&self) -> Option<u32> {
        let current = self.logged.restarts;
        if self.logged.has_previous
            && let Some(previous) = current.checked_sub(1)
            && self.done.is_none_or(|done| done < previous)
            && self
                .last_run_read()
                .is_none_or(|reached| reached <= previous)
        {
            return Some(previous);
        }
        (self.done != Some(current)).then_some(current)
    }

    /// Returns the time from which log lines of the container may be missing, if the log of one of its runs can't
    /// be read any more; `unread` is that run's restart count. It is the time of the last line that was read from
    /// the container. If none was, it is the start of that run, or, if that isn't known, `beginning`, when the
    /// Ingestor began to follow logs.
    pub(super) fn read_until(&self, unread: u32, beginning: Millis) -> Millis {
        let began = self.logged.began.filter(|_| unread == self.logged.restarts);
        let began = began.map(|second| Millis(second * 1_000));
        let read = self.read.map(|last| last.mark.millis());
        read.or(began).unwrap_or(beginning)
    }

    /// Returns whether all log lines of the container were read, so that none is missing if the log is gone.
    fn is_read(&self) -> bool {
        self.ended || self.done == Some(self.logged.restarts)
    }

    /// Returns whether log lines are lost because an earlier run of the container was not read to its end.
    /// `restarts` is the restart count of the run whose log can be read next.
    pub(super) fn has_skipped(&self, restarts: u32) -> bool {
        let Some(reached) = self.last_run_read() else {
            return false;
        };
        let next = if self.done == Some(reached) {
            reached + 1
        } else {
            reached
        };
        restarts > next
    }
}

impl Tails {
    /// Marks all containers of a Pod as ended, if the Pod has ended (`is_over`) or was deleted (`gone`). The Pod's
    /// status doesn't always show that: that of an evicted Pod names no containers any more, and that of a Pod on a
    /// lost node still shows them as running.
    pub(super) fn update_pod_phase(&mut self, uid: &str, is_over: bool, gone: bool) {
        if !is_over && !gone {
            return;
        }
        let first = Container {
            pod: uid.into(),
            name: "".into(),
        };
        let tails = self.tails.range_mut(first..);
        let mut over = Vec::new();
        for (container, tail) in tails.take_while(|(container, _)| *container.pod == *uid) {
            (tail.gone, tail.seen) = (tail.gone || gone, true);
            if is_over && !tail.logged.is_over {
                (tail.logged.runs, tail.logged.is_over) = (false, true);
                if matches!(tail.step, Step::Waits(_)) {
                    tail.step = Step::Idle;
                }
                over.push(container.clone());
            }
        }
        for container in over {
            self.unfollow_if_finished(&container);
        }
    }

    pub(super) fn update_container(
        &mut self,
        container: Container,
        pod: &str,
        logged: ContainerLog,
        gone: bool,
    ) {
        if let Some(tail) = self.tails.get_mut(&container) {
            if tail.logged != logged && matches!(tail.step, Step::Waits(_)) {
                tail.step = Step::Idle;
            }
            tail.ended &= tail.logged.restarts == logged.restarts;
            (tail.logged, tail.gone, tail.seen) = (logged, gone, true);
            self.unfollow_if_finished(&container);
        } else if !gone && self.tails.len() < MOST_KNOWN {
            let stored = self.lines.last.get(&container).copied();
            let ended = self.lines.ended.get(&container).copied();
            let tail = Tail::new(pod.into(), logged, stored, ended);
            self.tails.insert(container, tail);
        }
    }

    /// Begins to list the Pods anew. Those that don't appear again until [`Tails::pod_list_complete`] were deleted.
    pub fn relist_pods(&mut self) {
        self.is_pod_list_complete = false;
        for tail in self.tails.values_mut() {
            tail.seen = false;
        }
    }

    /// Records that the list of Pods is read to its end. If Pods were deleted since the journal got their last log
    /// line, their later lines are lost.
    pub fn pod_list_complete(&mut self, now: Now) {
        if std::mem::replace(&mut self.is_pod_list_complete, true) {
            return;
        }
        let last = self.lines.last.iter();
        let lost = last.filter(|(container, _)| !self.tails.contains_key(*container));
        let lost = lost.map(|(_, last)| last.mark.millis()).min();
        self.prune_progress();
        if let Some(lost) = lost {
            self.record_gap(now, Missed::Lines, lost);
        }
        for tail in self.tails.values_mut() {
            tail.gone |= !tail.seen;
        }
        self.drop_deleted_pods(now);
    }

    /// Removes deleted containers from the list of last read log lines that the Ingestor's status keeps. Does
    /// nothing before the list of Pods is complete.
    pub(super) fn prune_progress(&mut self) {
        if self.is_pod_list_complete {
            let tails = &self.tails;
            let there = |container: &Container| tails.contains_key(container);
            self.lines.last.retain(|container, _| there(container));
            self.lines.ended.retain(|container, _| there(container));
        }
    }

    /// Forgets the containers of deleted Pods, since their logs have no more lines. A container whose log is still
    /// being read is forgotten when the log ends.
    pub(super) fn drop_deleted_pods(&mut self, now: Now) {
        let left = self.tails.iter().filter(|(_, tail)| {
            let reads = matches!(tail.step, Step::Reads { .. });
            tail.gone && !reads
        });
        let left: Vec<Container> = left.map(|(container, _)| container.clone()).collect();
        for container in left {
            self.drop_if_deleted(now, &container);
        }
    }

    /// Forgets a container of a deleted Pod, unless its log is still being read. If some of its lines were never
    /// read, records that they are missing.
    pub(super) fn drop_if_deleted(&mut self, now: Now, container: &Container) {
        let Some(tail) = self.tails.get(container).filter(|tail| tail.gone) else {
            return;
        };
        // For containers without a place, `Missed::Containers` was reported already.
        let has_place = tail.followed || self.crowded.is_none();
        if has_place && !tail.is_read() {
            let unread = tail.next_run_to_read().unwrap_or(tail.logged.restarts);
            let since = tail.read_until(unread, self.lines.since);
            self.record_gap(now, Missed::Lines, since);
        }
        self.tails.remove(container);
        self.clear_unstored(container);
        self.prune_progress();
    }

    /// Stops following a container that has ended for good, once the journal has its last log line, so that another
    /// container can be followed. The ended one is remembered until the Pod is deleted, since another core would
    /// otherwise send all lines again.
    pub(super) fn unfollow_if_finished(&mut self, container: &Container) {
        let Some(tail) = self.tails.get_mut(container) else {
            return;
        };
        let restarts = tail.logged.restarts;
        let is_stored = tail.read.map(|last| last.mark) == tail.stored.map(|last| last.mark);
        let is_over = tail.logged.is_over && tail.done == Some(restarts) && is_stored;
        if tail.followed && is_over && self.lines.ended.len() < MOST_ENDED {
            tail.followed = false;
            self.lines.last.remove(container);
            self.lines.ended.insert(container.clone(), restarts);
            self.needs_scan = true;
        }
    }

    /// Repeats from time to time the report that there are more containers than the source can follow. All these
    /// reports are about one gap (a period with missing events), which gets longer.
    pub(super) fn extend_crowded_gap(&mut self, now: Now) {
        // Another gap is shown for as long before it gives way.
        let reported = self.lines.gap.map_or(0, |gap| gap.until.0);
        if let Some(since) = self.crowded
            && now.wall.0.saturating_sub(reported) >= CROWDED_EVERY
        {
            self.lines.gap = Some(Gap {
                missed: Missed::Containers,
                since,
                until: now.wall,
            });
        }
    }

    /// Returns the container whose log is to be read next, with its restart count. Only a limited number of an
    /// Ingestor's containers are followed at once. If there is room for more, this also chooses some of the others.
    pub(super) fn next_container(&mut self, now: Now) -> Option<(Container, u32)> {
        let places = self.tails.values().filter(|tail| tail.followed).count();
        // Until the list of Pods is complete, containers that haven't appeared yet keep their places in the
        // status.
        let last = self.lines.last.keys();
        let unseen = last.filter(|container| !self.tails.contains_key(*container));
        let mut free = MOST_CONTAINERS.saturating_sub(places + unseen.count());
        let mut is_crowded = false;
        let mut found = None;
        for (container, tail) in &mut self.tails {
            let Some(restarts) = tail.next_run_to_read() else {
                continue;
            };
            if !tail.followed {
                is_crowded |= free == 0;
                tail.followed = free > 0;
                free = free.saturating_sub(1);
            }
            let is_free = match tail.step {
                Step::Idle => true,
                Step::Waits(until) => until <= now.instant,
                Step::Reads { .. } => false,
            };
            if found.is_none() && tail.followed && is_free {
                found = Some((container.clone(), restarts));
            }
        }
        if is_crowded && self.crowded.is_none() {
            self.record_gap(now, Missed::Containers, now.wall);
        }
        let since = self.crowded.unwrap_or(now.wall);
        self.crowded = is_crowded.then_some(since);
        found
    }
}
