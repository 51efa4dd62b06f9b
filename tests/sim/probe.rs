//! Simulates the results of the probes by which replicas notice that others can't be reached (SWIM protocol),
//! without its messages.

use coordination::{
    names::Holder,
    port::{Input, Link},
};

use crate::{
    net::{Cut, Endpoint},
    process::Phase,
    time::{MS, SECOND, Time, between},
    world::{Event, World},
};

impl World {
    /// Makes all replicas except one soon check which others they reach, because a connection was interrupted or
    /// restored.
    pub(crate) fn probe_soon(&mut self, except: usize) {
        for pod in 0..self.pods.len() {
            if pod == except {
                continue;
            }
            let Some(life) = self.pods[pod].process.as_ref().map(|process| process.life) else {
                continue;
            };
            let at = self.now + between(&mut self.rng, (MS, 20 * MS));
            let again = false;
            self.queue.push(at, Event::Probe { pod, life, again });
        }
    }

    /// Checks which others a replica reaches, and tells its coordination logic which results have changed.
    pub(crate) fn probe(&mut self, pod: usize, life: u32, again: bool) {
        if again {
            let at = self.now + between(&mut self.rng, (250 * MS, 450 * MS));
            self.queue.push(at, Event::Probe { pod, life, again });
        }
        let now = self.now;
        let Some(process) = self.pods[pod].life(life) else {
            return;
        };
        if process.paused || process.holder.is_none() {
            return;
        }
        let peers: Vec<Holder> = process.peers.keys().cloned().collect();
        for holder in peers {
            let found = self.link(pod, &holder);
            let patience = between(&mut self.rng, (2 * SECOND, 4 * SECOND));
            let Some(process) = self.pods[pod].life(life) else {
                return;
            };
            let Some(peer) = process.peers.get_mut(&holder) else {
                continue;
            };
            let link = match found {
                Link::Silent => {
                    let since = *peer.silent_since.get_or_insert(now);
                    let waits = peer.told != Some(Link::Silent) && now < since + patience;
                    if waits {
                        continue;
                    }
                    Link::Silent
                }
                other => {
                    peer.silent_since = None;
                    other
                }
            };
            let settled = link == Link::Reached && process.coordinator.heeds(&holder, link);
            if peer.told != Some(link) || !settled {
                peer.told = Some(link);
                if link == Link::Refused {
                    let voter = process.holder.clone();
                    if let Some(voter) = voter {
                        self.check.refused(now, voter, holder.clone());
                    }
                }
                self.feed(pod, life, Input::Link { holder, link });
            }
        }
    }

    /// Returns whether the replica `holder` answers a Pod now, refuses the connection, or does not answer.
    fn link(&self, pod: usize, holder: &Holder) -> Link {
        let Some(other) = self.pods.iter().position(|one| one.name == holder.pod) else {
            return Link::Silent;
        };
        let (here, there) = (Endpoint::Pod(pod), Endpoint::Pod(other));
        let place = &self.pods[other];
        if self.net.is_cut(here, there) == Some(Cut::Reject) {
            return Link::Refused;
        }
        let lives = place
            .process
            .as_ref()
            .is_some_and(|process| process.holder.as_ref() == Some(holder));
        if !place.runs() && place.phase != Phase::Vanished && self.net.both(here, there) {
            return Link::Refused;
        }
        if !lives || !place.answers() {
            // Somebody else lives there, or nobody answers: the probes of this holder get no answer.
            return Link::Silent;
        }
        if self.net.both(here, there) {
            return Link::Reached;
        }
        let by = |helper: usize| {
            helper != pod
                && helper != other
                && self.pods[helper].answers()
                && self.net.both(here, Endpoint::Pod(helper))
                && self.net.both(Endpoint::Pod(helper), there)
        };
        if (0..self.pods.len()).any(by) {
            Link::Reached
        } else {
            Link::Silent
        }
    }
}

/// Longest time for which a refused connection counts as a vote that the other replica is dead. It is the sum of
/// the vote's maximum age of 1 s, the interval of 450 ms between two connection attempts, and the delay of the
/// message.
pub(crate) const VOTE: Time = 1_600 * MS;
/// Longest time for which a refused connection counts as a vote that the other replica is dead, in simulations in
/// which messages may be some seconds late.
pub(crate) const LATE_VOTE: Time = VOTE + 4 * SECOND;
