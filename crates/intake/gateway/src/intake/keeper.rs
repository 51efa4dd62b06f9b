//! Stores the second copies of other gateways' events, as it would a sender's retry (ADR 0100).

mod waits;

use std::sync::Arc;

use futures::FutureExt as _;

pub(crate) use self::waits::CopyNotice;
use self::waits::{Waits, wait};
use super::{
    deliver::VerifiedRequest,
    owner::{OTHER_MANIFEST, RingOwner},
    store::{Submission, may_be_ordered, open_spec},
};
use crate::metrics::LocalReason;
use base::planted;
use endpoint::problem::Problem;
use region::ring::{CopyBody, SecondCopy};

/// Room in the local journal below which a gateway offers to take no copies: that of an event of the default limit.
const MIN_ROOM_BYTES: u64 = 1 << 20;

impl RingOwner {
    /// Readiness must not decide this: a slow store takes it from all gateways at once, just when copies are needed.
    pub(super) fn check_offers_copies(&self) -> Result<(), String> {
        self.check_takes_copies()?;
        if !self.intake.routes.load().is_synced() {
            return Err("it hasn't read the Ingestors yet".to_owned());
        }
        let stats = self.intake.local.log.stats();
        match stats.unavailable {
            Some(why) => Err(format!("its local journal takes no events: {why}")),
            None if stats.room_bytes < MIN_ROOM_BYTES => {
                Err("its local journal is full".to_owned())
            }
            None => Ok(()),
        }
    }

    fn check_takes_copies(&self) -> Result<(), &'static str> {
        if self.is_leaving() && !planted!(RetiredGatewayKeepsCopy) {
            return Err("it is stopping or retired");
        }
        if !self.intake.choice.may_use_local() {
            return Err("it is starting, or its --store-mode is `require`");
        }
        Ok(())
    }

    /// `copy` lacks its body. Later ordered events wait for it from now on, however long that takes to arrive.
    pub(super) async fn keep_or_refuse(
        &self,
        mut copy: SecondCopy,
        body: CopyBody<'_>,
    ) -> Result<(), String> {
        let intake = Arc::clone(&self.intake);
        let ring_write = intake.begin_ring_write();
        self.check_takes_copies()?;
        let manifest = intake.manifests.get(&copy.event.ingestor);
        let manifest = manifest
            .filter(|it| it.digests.output == copy.output || planted!(KeepsWithOtherOutputs))
            .ok_or(OTHER_MANIFEST)?;
        let route = Arc::clone(&manifest.route);
        let spec = open_spec(&route).or(Err(OTHER_MANIFEST))?.clone();
        if planted!(CopyGetsKeepersTime) {
            copy.event.accepted_at = intake.clock.now();
        }
        let open_write = intake.local.begin_write(Submission {
            route: &route,
            spec: &spec,
            verified: &VerifiedRequest::of_second_copy(&copy),
            began_at: intake.clock.instant(),
        });
        let (body, memory) = body.await?;
        copy.event.body = body;
        let waits = if may_be_ordered(&intake.local, &spec) {
            intake.prepare_for_ordered_copy(copy.event.accepted_at)
        } else {
            Waits::default()
        };
        let storing = async move {
            let _held = (ring_write, open_write, memory);
            wait(waits.before_write).await;
            let submission = Submission {
                route: &route,
                spec: &spec,
                verified: &VerifiedRequest::of_second_copy(&copy),
                began_at: intake.clock.instant(),
            };
            let result = intake.store_locally_in_order(submission).await;
            wait(waits.before_answer).await;
            match result {
                Ok(stored) if stored.delivered.is_repeat => Ok(()),
                Ok(stored) => {
                    let position = stored.delivered.first_record.position;
                    intake.promises.note_second_copy(position);
                    intake.metrics.count_local_event(LocalReason::SecondCopy);
                    Ok(())
                }
                Err(not_stored) => Err(Problem::from(not_stored).explained().1.to_owned()),
            }
        };
        let local = &self.intake.local;
        if planted!(KeeperAnswersBeforeSync) {
            local
                .tasks
                .spawn_contained("second copy", storing.map(drop));
            return Ok(());
        }
        local.despite_hang_up(storing.boxed(), |_| false).await
    }
}
