//! Stores the second copies of other gateways' events, as it would a sender's retry (ADR 0100).

mod waits;

use std::{iter, sync::Arc};

use futures::FutureExt as _;

pub(crate) use self::waits::CopyNotice;
use self::waits::{Waits, wait};
use super::{
    Intake,
    deliver::VerifiedRequest,
    owner::{OTHER_MANIFEST, RingOwner},
    store::{NotStored, Submission, may_be_ordered, open_spec},
};
use crate::metrics::LocalReason;
use base::planted;
use endpoint::{
    problem::Problem,
    routes::{Route, Spec},
};
use region::ring::{CopyBody, CopyRest, SecondCopy};

/// Room in the local journal below which a gateway offers to take no copies: that of an event of the default limit.
const MIN_ROOM_BYTES: u64 = 1 << 20;

impl Intake {
    async fn store_second_copy(
        &self,
        route: &Arc<Route>,
        spec: &Spec,
        copy: &SecondCopy,
    ) -> Result<(), NotStored> {
        let requests: Vec<_> = (iter::once(&copy.event).chain(&copy.siblings))
            .map(|it| VerifiedRequest::of_second_copy(copy, it))
            .collect();
        let began_at = self.clock.instant();
        let parts: Vec<_> = (requests.iter())
            .map(|verified| Submission {
                route,
                spec,
                verified,
                began_at,
            })
            .collect();
        let results = if let [only] = parts[..] {
            vec![self.store_locally_in_order(only).await]
        } else {
            self.store_parts_locally_in_order(&parts, &None).await
        };
        for result in results {
            let delivered = result?.delivered;
            if !delivered.is_repeat {
                self.promises
                    .note_second_copy(delivered.first_record.position);
                self.metrics.count_local_event(LocalReason::SecondCopy);
            }
        }
        Ok(())
    }
}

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

    /// `copy` lacks its body and its siblings. Later ordered events wait for it from now on, however long that takes to arrive.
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
            verified: &VerifiedRequest::of_second_copy(&copy, &copy.event),
            began_at: intake.clock.instant(),
        });
        let CopyRest {
            body,
            siblings,
            memory,
        } = body.await?;
        (copy.event.body, copy.siblings) = (body, siblings);
        let waits = if may_be_ordered(&intake.local, &spec) {
            intake.prepare_for_ordered_copy(copy.event.accepted_at)
        } else {
            Waits::default()
        };
        let storing = async move {
            let _held = (ring_write, open_write, memory);
            wait(waits.before_write).await;
            let result = intake.store_second_copy(&route, &spec, &copy).await;
            wait(waits.before_answer).await;
            result.map_err(|not_stored| Problem::from(not_stored).explained().1.to_owned())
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
