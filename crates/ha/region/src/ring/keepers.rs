//! Chooses the gateways that are asked to keep a second copy, and asks one after the other.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
    time::Instant,
};

use tokio::time::{sleep, timeout};

use super::{
    Peer, Ring, SecondCopy,
    connection::Connection,
    copy::{self, MAX_AGE},
};
use crate::link::is_gateway_error;
use base::planted;

/// Number of gateways that may leave a copy unanswered before its sender is refused.
const MAX_SILENT: usize = 2;

/// A gateway whose last probe has said that it takes copies.
pub(super) struct Keeper {
    pub(super) name: String,
    pub(super) node: Option<String>,
    /// True if it has lately left a copy unanswered, as with a slow disk. Asking it first would delay every sender.
    pub(super) was_silent: bool,
    /// The next connection may lead to another process, so this is of the same probe as `uptime`.
    pub(super) connection: Arc<Connection>,
    pub(super) uptime: u64,
}

/// Why a gateway hasn't taken a copy.
enum Miss {
    Refused(String),
    /// The copy may still arrive, until it is too late.
    ConnectionBroke,
    Silent,
}

impl Ring {
    /// Returns whether any other gateway takes second copies.
    pub fn has_keeper(&self) -> bool {
        !self.keepers("").is_empty()
    }

    /// Has another gateway sync a second copy. If it `keeps_order`, no copy can begin to be written after the end.
    ///
    /// # Errors
    /// No gateway has said that it has the copy. The text gives the reason of each.
    pub async fn keep(&self, copy: &SecondCopy, keeps_order: bool) -> Result<(), String> {
        let (mut reasons, mut silent) = (Vec::new(), 0);
        let mut in_doubt_until = None;
        for peer in self.keepers(&copy.event.event_id) {
            // After the wait for a silent gateway, an earlier probe would make the copy look too late.
            let Some(keeper) = peer.as_keeper(self) else {
                continue;
            };
            let sent_at = self.clock.instant();
            let why = match keeper.ask(copy).await {
                Ok(()) => {
                    self.wait_until(in_doubt_until.filter(|_| keeps_order))
                        .await;
                    return Ok(());
                }
                Err(Miss::Refused(why)) => why,
                Err(Miss::ConnectionBroke) => {
                    in_doubt_until = Some(sent_at + MAX_AGE);
                    "the connection broke".to_owned()
                }
                Err(Miss::Silent) => {
                    peer.note_unanswered_copy(self.clock.instant());
                    silent += 1;
                    "it didn't answer in time".to_owned()
                }
            };
            reasons.push(format!("{}: {why}", keeper.name));
            if silent == MAX_SILENT {
                break;
            }
        }
        // The event may still be acknowledged, by its delivery or by its sender's repeat.
        let must_wait = keeps_order && !planted!(GivesUpBeforeCopyIsLate);
        self.wait_until(in_doubt_until.filter(|_| must_wait)).await;
        if reasons.is_empty() {
            reasons = self.copy_problems();
        }
        Err(reasons.join("; "))
    }

    async fn wait_until(&self, time: Option<Instant>) {
        if let Some(time) = time {
            sleep(time.saturating_duration_since(self.clock.instant())).await;
        }
    }

    fn copy_problems(&self) -> Vec<String> {
        let others = self.view(None).into_iter().skip(1);
        let problems: Vec<_> = others
            .filter_map(|it| Some(format!("{}: {}", it.gateway, it.copy_problem?)))
            .collect();
        if problems.is_empty() {
            return vec!["--ring leads to no other gateway".to_owned()];
        }
        problems
    }

    /// Returns the gateways in the order in which they are asked. A repeated delivery meets its first copy so.
    fn keepers(&self, event_id: &str) -> Vec<Arc<Peer>> {
        let with_keeper = |peer: &Arc<Peer>| Some((Arc::clone(peer), peer.as_keeper(self)?));
        let roster = self.roster.lock();
        let mut keepers: Vec<_> = roster.peers.values().filter_map(with_keeper).collect();
        drop(roster);
        keepers.sort_by_cached_key(|(_, keeper)| {
            let is_on_this_node = keeper.node.is_some() && keeper.node == self.node;
            let mut hasher = DefaultHasher::new();
            (event_id, &keeper.name).hash(&mut hasher);
            let comes_last = is_on_this_node != planted!(SameNodeComesFirst);
            (keeper.was_silent, comes_last, hasher.finish())
        });
        keepers.into_iter().map(|(peer, _)| peer).collect()
    }
}

impl Keeper {
    async fn ask(&self, copy: &SecondCopy) -> Result<(), Miss> {
        let calling = self.connection.keep(copy, self.uptime);
        let calling = self.connection.lost.run_until_cancelled(calling);
        match timeout(copy::time_limit(copy.weight()), calling).await {
            Ok(Some(Ok(response))) => copy::decode_outcome(response).map_err(Miss::Refused),
            Ok(Some(Err(status))) if is_gateway_error(&status) => {
                Err(Miss::Refused(crate::codec::printable(status.message())))
            }
            Ok(Some(Err(_)) | None) => Err(Miss::ConnectionBroke),
            Err(_) => Err(Miss::Silent),
        }
    }
}
