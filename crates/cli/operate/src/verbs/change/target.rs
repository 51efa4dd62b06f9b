//! Keeps `retry --to` from sending a Destination what it has already, since that would come under a second `webhook-id`.

use std::{collections::HashSet, time::Duration};

use super::DeliveryChange;
use crate::verbs::{
    find::{Finder, Query, UNDELIVERED},
    plan::{LeftOut, identity_of},
};
use admin::history::{KeptRequest, Outcome};
use command::Failure;

impl DeliveryChange {
    pub(super) async fn leave_out_what_target_has(
        &mut self,
        finder: &mut Finder,
    ) -> Result<(), Failure> {
        let redirected = &self.plan.redirected;
        let (Some(oldest), Some(newest)) =
            (redirected.keys().next(), redirected.keys().next_back())
        else {
            return Ok(());
        };
        let mut query = Query::default();
        query.selection.ingestor.clone_from(&finder.ingestor);
        query.selection.since = Some(oldest.0);
        query.selection.until = Some(newest.0 + Duration::from_millis(1));
        let mut present: HashSet<String> = HashSet::new();
        let mut note = |_: usize, event: KeptRequest| {
            present.extend(redirected.get(&identity_of(&event)).cloned());
        };

        let source = std::mem::replace(&mut finder.destination, self.plan.target.clone());
        // In this order, an event that is delivered between the two searches isn't missed.
        finder.in_journals(&query, &UNDELIVERED, &mut note).await?;
        query.selection.outcome = Some(Outcome::Sent);
        finder.in_histories(&query, note).await?;
        finder.destination = source;

        let batches: Vec<_> = self.plan.batches.keys().cloned().collect();
        for batch in &batches {
            self.plan.leave_out(batch, &present, LeftOut::TargetHasIt);
        }
        Ok(())
    }
}
