//! Keeps the connection to one address of a gateway, probes the gateway there, and hands events to it.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::warn;

use super::{
    Listing, OFFERS_NO_COPIES, OwnerOutcome, Ring, RingEvent, STORE_TIMEOUT,
    connection::Connection,
    event::OwnerTerms,
    keepers::Keeper,
    permits::{decode_receipt, encode_probe},
};
use crate::{
    codec::printable,
    health::{PROBE_INTERVAL, PROBE_TIMEOUT},
    link::{AnyError, describe_failure, is_gateway_error},
    pb::{self, membership::State},
};
use base::{LogId, permits::PermitSender, planted};
use journal::CompressedBody;
use remote::server::journals::Neighbour;

/// Time for which a gateway without a store is no member after `Store` has timed out. With a slow disk it still answers
/// probes, and would otherwise delay and duplicate every event that it owns.
const SUSPENSION: Duration = Duration::from_secs(10);

/// An owner without a store gets [`STORE_TIMEOUT`] once more for so many bytes under way, which its disk must write.
const BYTES_PER_TIMEOUT: u32 = 8 << 20;

/// Longest wait for an owner that answers probes, and whose store doesn't stall. Only a fault makes it take so long.
const MAX_WAIT: Duration = Duration::from_mins(1);

/// Interval at which a late hand-over looks whether a probe has reported a stall.
const STALL_POLL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub struct Peer {
    address: SocketAddr,
    introduction: Option<pb::Introduction>,
    state: Mutex<PeerState>,
    permits: Mutex<PermitSender>,
    /// Ends the probes.
    pub(super) stop: CancellationToken,
}

#[derive(Debug)]
struct PeerState {
    /// The connection on which the last probe succeeded, or why there is none.
    connection: Result<Arc<Connection>, String>,
    last_answer: pb::Membership,
    /// False until a probe has failed.
    was_disconnected: bool,
    /// When the gateway has last said what became of an event.
    stored_at: Option<Instant>,
    suspended_until: Option<Instant>,
    /// When it has last left a second copy unanswered.
    silent_at: Option<Instant>,
}

impl PeerState {
    fn connection_for_copies(&self) -> Result<&Arc<Connection>, String> {
        let connection = self.connection.as_ref().map_err(|why| printable(why))?;
        if self.last_answer.takes_copies {
            return Ok(connection);
        }
        let why = self.last_answer.copy_problem.as_deref();
        Err(printable(why.unwrap_or(OFFERS_NO_COPIES)))
    }
}

impl Peer {
    pub(super) fn start(address: SocketAddr, ring: &Arc<Ring>) -> Arc<Self> {
        let tasks = &ring.tasks;
        let peer = Arc::new(Self {
            address,
            introduction: ring.introduction_to(address),
            state: Mutex::new(PeerState {
                connection: Err("it has not answered yet".to_owned()),
                last_answer: pb::Membership {
                    name: address.to_string(),
                    ..pb::Membership::default()
                },
                was_disconnected: false,
                stored_at: None,
                suspended_until: None,
                silent_at: None,
            }),
            permits: Mutex::new(PermitSender::new(ring.process)),
            stop: tasks.token().child_token(),
        });
        let (probed, ring) = (Arc::clone(&peer), Arc::clone(ring));
        tasks.spawn("ring peer", async move {
            probed
                .stop
                .run_until_cancelled(probed.probe_regularly(&ring))
                .await;
        });
        peer
    }

    /// Returns the gateway's name, with its journal or the reason why it is no member. `None`: it is this gateway.
    pub(super) fn membership(&self, ring: &Ring) -> Option<(String, Result<LogId, String>)> {
        let state = self.state.lock();
        let answer = &state.last_answer;
        let is_suspended = state.suspended_until > Some(ring.clock.instant());
        let membership = match (&state.connection, &answer.state) {
            (Err(why), _) | (_, Some(State::Problem(why))) => Err(printable(why)),
            _ if is_suspended => Err("it took too long to store an event".to_owned()),
            (_, Some(State::Journal(id))) => Ok(LogId(*id)),
            (_, None) => Err("it names no journal".to_owned()),
        };
        (answer.process != ring.process).then(|| (printable(&answer.name), membership))
    }

    /// Returns how the admin route lists the gateway, without its share. `None`: it is this gateway.
    pub(super) fn listing(&self, ring: &Ring) -> Option<Listing> {
        let (name, membership) = self.membership(ring)?;
        let state = self.state.lock();
        Some(Listing {
            name,
            membership,
            node: state.last_answer.node.as_deref().map(printable),
            copy_problem: state.connection_for_copies().err(),
        })
    }

    /// Returns the process that has last answered here; 0 if none has.
    pub(super) fn process(&self) -> u64 {
        self.state.lock().last_answer.process
    }

    /// Returns whether the last probe has failed.
    pub(super) fn has_failed(&self) -> bool {
        let state = self.state.lock();
        state.was_disconnected && state.connection.is_err()
    }

    /// `None`: it is this gateway, doesn't answer, or has no port for cores yet.
    pub(super) fn as_neighbour(&self, ring: &Ring) -> Option<Neighbour> {
        let state = self.state.lock();
        let answer = &state.last_answer;
        let port = u16::try_from(answer.journal_port?).ok()?;
        (state.connection.is_ok() && answer.process != ring.process).then(|| Neighbour {
            name: printable(&answer.name),
            process: answer.process,
            address: SocketAddr::new(self.address.ip(), port).to_string(),
        })
    }

    pub(super) fn as_keeper(&self, ring: &Ring) -> Option<Keeper> {
        let state = self.state.lock();
        let answer = &state.last_answer;
        if answer.process == ring.process && !planted!(AsksItself) {
            return None;
        }
        Some(Keeper {
            connection: Arc::clone(state.connection_for_copies().ok()?),
            name: printable(&answer.name),
            node: answer.node.clone(),
            was_silent: state.silent_at.map(|at| at + SUSPENSION) > Some(ring.clock.instant()),
            uptime: answer.served,
        })
    }

    pub(super) fn note_unanswered_copy(&self, now: Instant) {
        self.state.lock().silent_at = Some(now);
    }

    async fn probe_regularly(self: &Arc<Self>, ring: &Arc<Ring>) -> ! {
        loop {
            if let Err(error) = self.probe_until_silent(ring).await {
                self.permits.lock().note_failure();
                self.disconnect(ring, &describe_failure(&error));
            }
            ring.update_members();
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// A probe may wait behind events. While the gateway answers those, giving it up would only duplicate the others.
    async fn probe_until_silent(self: &Arc<Self>, ring: &Arc<Ring>) -> Result<(), AnyError> {
        let (mut probing, mut left) = (pin!(self.probe(ring)), PROBE_TIMEOUT);
        loop {
            let elapsed = match timeout(left, &mut probing).await {
                Ok(result) => return result,
                Err(elapsed) => elapsed,
            };
            let silent_at = self.state.lock().stored_at.map(|at| at + PROBE_TIMEOUT);
            let now = ring.clock.instant();
            left = silent_at.filter(|at| *at > now).ok_or(elapsed)? - now;
        }
    }

    async fn probe(self: &Arc<Self>, ring: &Arc<Ring>) -> Result<(), AnyError> {
        let existing = self.state.lock().connection.clone();
        let (connection, answer) = match existing {
            Ok(connection) => {
                let answer = self.stand(ring, &connection).await?;
                (connection, answer)
            }
            Err(_) => self.connect(ring).await?,
        };
        let mut state = self.state.lock();
        if !connection.lost.is_cancelled() {
            (state.connection, state.last_answer) = (Ok(connection), answer);
        }
        Ok(())
    }

    /// Sends one probe, with the store's permits.
    async fn stand(&self, ring: &Ring, connection: &Connection) -> Result<pb::Membership, Status> {
        let introduced = |request| pb::StandRequest {
            caller: self.introduction.clone(),
            ..request
        };
        let host = ring.host.upgrade();
        let Some(rules) = host.as_ref().and_then(|it| it.permit_rules()) else {
            return connection
                .stand(introduced(pb::StandRequest::default()))
                .await;
        };
        let sent_at = ring.clock.instant();
        let probe = self.permits.lock().next_probe(rules);
        let answer = connection.stand(introduced(encode_probe(probe))).await?;
        let receipt = decode_receipt(&answer);
        self.permits
            .lock()
            .note_answer(rules, answer.process, sent_at, &receipt);
        Ok(answer)
    }

    /// Returns a new connection, and the answer to its first probe.
    async fn connect(
        self: &Arc<Self>,
        ring: &Arc<Ring>,
    ) -> Result<(Arc<Connection>, pb::Membership), AnyError> {
        let transport = ring.dialer.dial(self.address).await?;
        let connection = Connection::new(transport, self.stop.child_token());
        let answer = self.stand(ring, &connection).await?;
        let receiving = connection.open_stream(answer.is_stalled.is_some()).await?;
        let (peer, lost) = (Arc::clone(self), connection.lost.clone());
        let members = Arc::clone(ring);
        ring.tasks.spawn("ring stream", async move {
            if let Some(status) = lost.run_until_cancelled(receiving).await {
                lost.cancel();
                peer.disconnect(&members, status.message());
                members.update_members();
            }
        });
        Ok((Arc::new(connection), answer))
    }

    fn disconnect(&self, ring: &Ring, why: &str) {
        let mut state = self.state.lock();
        if let Ok(connection) = &state.connection {
            connection.lost.cancel();
            if state.last_answer.process != ring.process {
                let name = printable(&state.last_answer.name);
                ring.departures.lock().note(name, ring.clock.instant());
            }
        }
        state.connection = Err(format!("it doesn't answer: {why}"));
        state.was_disconnected = true;
    }

    fn suspend(&self, now: Instant, timeout: Duration) {
        let before = self.state.lock().suspended_until.replace(now + SUSPENSION);
        if before < Some(now) {
            warn!(address = %self.address, "a gateway took more than {timeout:.1?} to store an event, and gets none for {SUSPENSION:?}: check its disk and its CPU");
        }
    }

    /// Compresses an event's body if it can travel so, and this gateway's journal would otherwise do that work.
    pub fn compress_if_wanted(&self, event: &mut RingEvent) {
        let is_wanted = self.state.lock().last_answer.wants_compressed;
        if is_wanted && event.fits_batch() {
            event.compressed_body = CompressedBody::of(&event.event.body);
        }
    }

    /// Asks this gateway once to store an event. It is given up after `wait_in_stall` if its store stalls, and waited
    /// for if it only has much to upload.
    pub async fn store(
        &self,
        ring: &Ring,
        event: &RingEvent,
        wait_in_stall: Duration,
    ) -> OwnerOutcome {
        let Some(_reservation) = ring
            .outgoing_bytes
            .try_take_in(&event.namespace, event.size())
        else {
            return OwnerOutcome::Congested;
        };
        // Read together, since the next connection may lead to another process.
        let (connection, terms, reports_stalls) = {
            let state = self.state.lock();
            let answer = &state.last_answer;
            let terms = OwnerTerms {
                uptime: answer.served,
                wants_compressed: answer.wants_compressed,
            };
            match state.connection.clone() {
                Ok(connection) => (connection, terms, answer.is_stalled.is_some()),
                Err(why) => return OwnerOutcome::Unreachable(why),
            }
        };
        let reports_stalls = reports_stalls && !planted!(RingWaitsOneSecond);
        let for_bytes = STORE_TIMEOUT * ring.outgoing_bytes.held() / BYTES_PER_TIMEOUT;
        let limit = if reports_stalls {
            MAX_WAIT
        } else {
            STORE_TIMEOUT + for_bytes
        };
        let lost = &connection.lost;
        let result = tokio::select! {
            biased;
            result = timeout(limit, connection.store(event, terms)) => result,
            () = lost.cancelled() => return OwnerOutcome::Unreachable("it doesn't answer".to_owned()),
            () = self.until_stalled(wait_in_stall) => return OwnerOutcome::Stalled,
        };
        let failure = match result {
            Ok(Ok(outcome)) => {
                self.state.lock().stored_at = Some(ring.clock.instant());
                return outcome;
            }
            Ok(Err(status)) if is_gateway_error(&status) => {
                return OwnerOutcome::Refused(printable(status.message()));
            }
            Ok(Err(status)) => {
                // A connection that was given up already may have a successor.
                if !lost.is_cancelled() {
                    self.disconnect(ring, status.message());
                }
                OwnerOutcome::Unreachable("the connection broke".to_owned())
            }
            Err(_) => {
                // A gateway whose store stalls leaves the ring by itself.
                if !reports_stalls {
                    self.suspend(ring.clock.instant(), limit);
                }
                OwnerOutcome::TimedOut
            }
        };
        ring.update_members();
        failure
    }

    async fn until_stalled(&self, not_before: Duration) {
        sleep(not_before).await;
        while self.state.lock().last_answer.is_stalled != Some(true) {
            sleep(STALL_POLL).await;
        }
    }
}
