//! Gives the parts of an unordered batch to their owners in the ring, in rounds that bound their memory.

use futures::{
    StreamExt as _,
    future::{join_all, try_join},
    stream::FuturesUnordered,
};

use super::{Batch, body_bytes, is_much_work, store::Progress};
use crate::{
    intake::{
        Intake,
        ring::{Handover, OtherOwner},
        store::{NotStored, Reach, Submission},
    },
    metrics::LocalReason,
};
use base::blocking::run_blocking_if;

/// Number of parts in a round, and bytes of their bodies. The ring counts them as some 12 MiB.
const PARTS_PER_ROUND: usize = 512;
const BYTES_PER_ROUND: usize = 4 << 20;

/// Number of one batch's rounds that are under way together, and so share their waits for the store. With three
/// gateways and small parts, they fill a namespace's half of [`HANDED_OVER_BYTES`].
const ROUNDS_AT_ONCE: usize = 4;

/// Bytes of all batches that may be on their way to owners. Further rounds wait. The ring takes a third more, and would
/// leave the excess where it has arrived, so that a retry at another gateway would store it again.
pub(crate) const HANDED_OVER_BYTES: u32 = 48 << 20;

/// The result of asking the owners in one round.
#[derive(Default)]
struct HandedOver<'a> {
    has_new: bool,
    /// The parts that they haven't stored, by where those may go now.
    for_gateway: Vec<Submission<'a>>,
    for_local: Vec<Submission<'a>>,
}

impl Intake {
    /// The first refusal ends all rounds.
    pub(super) async fn store_in_rounds<'a>(
        &self,
        batch: &Batch,
        parts: &[Submission<'a>],
    ) -> Result<Progress<'a>, NotStored> {
        let (mut rest, mut running) = (parts, FuturesUnordered::new());
        let mut progress = Progress::default();
        loop {
            while running.len() < ROUNDS_AT_ONCE && !rest.is_empty() {
                let round;
                (round, rest) = rest.split_at(round_len(rest));
                running.push(self.store_round(batch, round));
            }
            let Some(of_round) = running.next().await else {
                return Ok(progress);
            };
            progress.add(of_round?);
        }
    }

    /// Gives each part to its owner in the ring, and stores the others here.
    async fn store_round<'a>(
        &self,
        batch: &Batch,
        parts: &[Submission<'a>],
    ) -> Result<Progress<'a>, NotStored> {
        let (mut own, mut of_others) = (Vec::new(), Vec::new());
        run_blocking_if(is_much_work(parts.len(), body_bytes(parts)), || {
            for &part in parts {
                match self.other_owner(part) {
                    Some(owner) => of_others.push((part, owner)),
                    None => own.push(part),
                }
            }
        });
        let (handed_over, mut progress) = try_join(
            self.hand_over_parts(batch, &of_others),
            self.store_parts_here(batch, own),
        )
        .await?;
        progress.has_new |= handed_over.has_new;
        progress.leave_for_local(handed_over.for_local, Some(LocalReason::OwnerStalled));
        let left_over = self.store_parts_here(batch, handed_over.for_gateway);
        progress.add(left_over.await?);
        Ok(progress)
    }

    async fn hand_over_parts<'a>(
        &self,
        batch: &Batch,
        parts: &[(Submission<'a>, OtherOwner)],
    ) -> Result<HandedOver<'a>, NotStored> {
        let mut result = HandedOver::default();
        if parts.is_empty() {
            return Ok(result);
        }
        let bytes: u32 = parts.iter().map(|(_, owner)| owner.event_bytes()).sum();
        let team = (self.limits.handed_over_parts).member_in(&batch.route.endpoint.namespace);
        let _permit = team.take(bytes.min(HANDED_OVER_BYTES)).await;
        let mut asking = Vec::with_capacity(parts.len());
        for (part, owner) in parts {
            asking.push(self.try_owner(*part, owner));
        }
        let handovers = join_all(asking).await;
        for (&(part, _), handover) in parts.iter().zip(handovers) {
            match handover {
                Handover::Stored(answer, _) => result.has_new |= !answer.again,
                Handover::Conflict => return Err(NotStored::Conflict),
                Handover::Failed(Reach::Local) => result.for_local.push(part),
                Handover::Failed(_) => result.for_gateway.push(part),
            }
        }
        Ok(result)
    }
}

/// Returns how many of the first parts make the next round: at least one, if there is any.
fn round_len(parts: &[Submission<'_>]) -> usize {
    let mut bytes = 0;
    let begins_within_limit = |part: &&Submission<'_>| {
        let has_room = bytes < BYTES_PER_ROUND;
        bytes += part.verified.event.body.len() + part.verified.event.headers.packed_len();
        has_room
    };
    let first = parts.iter().take(PARTS_PER_ROUND);
    first.take_while(begins_within_limit).count()
}
