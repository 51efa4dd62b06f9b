//! Finds the dead letters of one namespace. Those of others aren't read from disk, and look like missing ones.

use std::collections::HashMap;

use super::{Events, ListQuery, no_such_letter};
use admin::{sessions::Scope, wire};
use base::IngestorUid;
use journal::DeadLetter;
use ops::admin_port::ErrorResponse;

impl Events {
    fn is_within(&self, scope: &Scope, id: &IngestorUid) -> bool {
        self.owner_of(id)
            .is_some_and(|owner| scope.includes(&owner))
    }

    /// Returns a page of the namespace's dead letters, with their messages.
    pub async fn list_within(
        &self,
        scope: &Scope,
        query: &ListQuery,
    ) -> Result<wire::Page, ErrorResponse> {
        let (after, limit) = query.parse()?;
        let queues = self.journal.forward_queues();
        let (events, own_scope, mut known) = (self.clone(), scope.clone(), HashMap::new());
        let is_wanted = Box::new(move |id: &IngestorUid| {
            let verdict = known.entry(id.clone());
            *verdict.or_insert_with(|| events.is_within(&own_scope, id))
        });
        let letters = queues.letters_of(is_wanted, scope.namespace_created_at, after, limit);
        Ok(self.page_of(letters.await, limit))
    }

    /// Reads a dead letter of the namespace. Fails with 404.
    pub async fn find_within(
        &self,
        scope: &Scope,
        name: wire::LetterName,
    ) -> Result<DeadLetter, ErrorResponse> {
        let missing = || no_such_letter(&name.to_string());
        let owner = self.journal.forward_queues().letter_owner(name.0);
        if !owner.is_some_and(|id| self.is_within(scope, &id)) {
            return Err(missing());
        }
        let letter = self.journal.letter(name.0).await;
        let letter = letter.filter(|it| it.event.accepted_at >= scope.namespace_created_at);
        letter.ok_or_else(missing)
    }
}
