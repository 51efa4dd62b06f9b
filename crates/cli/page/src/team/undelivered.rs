//! Does the work of the routes that list, retry, cancel and erase a team's waiting events and dead letters.

use super::{
    TeamServer,
    route::{Call, Done, Route},
};
use admin::{
    erasure::{CoverageRequest, EraseRequest},
    undelivered::ChangeResult,
};
use history::{Refusal, Undelivered};
use ops::admin_port::ErrorResponse;

impl Call {
    pub(super) async fn coverage(&self, server: &TeamServer) -> Result<Done, ErrorResponse> {
        let request: CoverageRequest = self.json()?;
        let outside = &server.parts.outside;
        let mut answer = server.history()?.coverage(&self.scope, &request).await?;
        answer.is_owed_events =
            !request.has_publishers && outside.is_owed_events(&self.scope).await;
        answer.is_bucket_versioned = outside.is_bucket_versioned();
        answer.absent_volume = outside
            .absent_volume()
            .await
            .map_err(Refusal::Unavailable)?;
        Done::new(&answer, 0)
    }

    pub(super) async fn undelivered(&self, server: &TeamServer) -> Result<Done, ErrorResponse> {
        let events = Undelivered::new(server.history()?, &server.parts.dead_letters, &self.scope);
        if self.route == Route::Undelivered {
            let _turn = server.shared.letter_turn.lock().await;
            let answer = events.list(&self.json()?).await?;
            return Done::showing(&answer, &answer.events);
        }
        if self.route == Route::Erase {
            let request: EraseRequest = self.json()?;
            let answer = events.erase(&request, &server.parts.recent).await?;
            if !request.dry_run {
                server.parts.last_refusals.forget(&self.scope.namespace_uid);
            }
            let is_done = !request.dry_run && answer.next.is_none();
            return Done::new(&answer, if is_done { request.events.len() } else { 0 });
        }
        let answer = if self.route == Route::Cancel {
            events.cancel(&self.json()?).await?
        } else {
            events.retry(&self.json()?).await?
        };
        let changed = answer
            .results
            .iter()
            .filter(|it| **it == ChangeResult::Done);
        Done::new(&answer, changed.count())
    }
}
