//! Writes a Destination's status when its turn comes. While it waits, its loop goes on following the Ingestors.

use futures::{FutureExt as _, future::BoxFuture};
use tracing::warn;

use crate::Context;
use api::{Destination, DestinationStatus, Owner};
use base::DestinationUid;
use resources::status::{Target, WriteTurn, replace_or_get};

pub(super) struct StatusWriter<'a> {
    context: &'a Context,
    uid: &'a DestinationUid,
    /// It outlasts a status, or a Destination whose counts change all the time would never get its turn.
    place_in_line: Option<BoxFuture<'a, Option<(WriteTurn, Owner)>>>,
}

pub(super) enum Attempt {
    /// The Destination as the API server has it: with the status, or after somebody else's change.
    Stored(Box<Destination>),
    /// The write has failed, or this core may not write.
    Failed,
    /// The status may be outdated. The caller must soon write again or leave the line, since others wait behind it.
    StillInLine,
}

impl<'a> StatusWriter<'a> {
    pub(super) fn new(context: &'a Context, uid: &'a DestinationUid) -> Self {
        Self {
            context,
            uid,
            place_in_line: None,
        }
    }

    pub(super) fn leave_line(&mut self) {
        self.place_in_line = None;
    }

    /// Waits for the Destination's turn and writes `status`, unless `outdated` ends before the turn comes.
    pub(super) async fn write(
        &mut self,
        destination: &Destination,
        status: &DestinationStatus,
        outdated: impl Future<Output = ()>,
    ) -> Attempt {
        let (context, uid) = (self.context, self.uid);
        let target = Target::of(&destination.metadata);
        let place = self.place_in_line.get_or_insert_with(|| {
            let namespace = target.namespace.clone();
            async move { context.status_turn::<Destination>(&namespace, uid).await }.boxed()
        });
        let turn = tokio::select! {
            biased;
            turn = place => turn,
            () = outdated => return Attempt::StillInLine,
        };
        self.leave_line();
        let Some((_turn, owner)) = turn else {
            return Attempt::Failed;
        };
        let change = (destination.status.as_ref(), status);
        match replace_or_get(&context.client, &target, &owner, change).await {
            Ok(stored) => Attempt::Stored(Box::new(stored)),
            Err(failure) => {
                warn!(%failure, "a Destination's status can't be written; it is tried again");
                Attempt::Failed
            }
        }
    }
}
