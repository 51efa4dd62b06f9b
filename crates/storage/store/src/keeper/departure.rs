//! Deletes the caches of a gateway that stops, and notes in the store that its volume has no payload (ADR 0061).

use std::{sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use super::{Journal, Keeper};
use crate::{
    cache::Area,
    context::blocking,
    format::head_name,
    head::{Head, Phase},
};

/// Pause between two reads of a head that another gateway is about to take.
const POLL: Duration = Duration::from_millis(250);

/// Format 1 of the note. Any other content means that the volume may have payloads.
const EMPTY: &str = "empty";

fn note_name(gateway: &str) -> String {
    format!("volumes/{gateway}")
}

impl Keeper {
    /// Deletes each cache once another gateway has restored its journal. Returns whether the volume has none left.
    /// It is to follow [`Keeper::release_all`], and waits until `stop` at most.
    pub async fn delete_caches(&self, stop: &CancellationToken) -> bool {
        let context = &self.0.context;
        for name in context.caches.journals().unwrap_or_default() {
            if stop
                .run_until_cancelled(self.wait_for_successor(&name))
                .await
                == Some(true)
            {
                context.discard_cache(&name, stop).await;
            }
        }
        let context = Arc::clone(context);
        let has_held_own = self.0.view.lock().has_held_own;
        let has_used_store = self.0.had_own_cache || has_held_own;
        blocking(move || {
            let is_empty = context.settings.caches.leftovers(|_| false).is_empty();
            // The empty folder lets the next start refuse a wrong prefix, and go on during an outage.
            let own = &context.settings.own_journal;
            if has_used_store
                && !context.caches.exists(own)
                && let Ok(folder) = context.caches.open(own, Area::Journal)
            {
                folder.release();
            }
            // After a refused start, the name may be another gateway's.
            is_empty && has_held_own
        })
        .await
    }

    /// Returns false if the store doesn't answer, or no other gateway stays.
    async fn wait_for_successor(&self, name: &str) -> bool {
        while self.has_staying_peer() {
            let Ok(Some(object)) = self.0.context.client.try_get(&head_name(name)).await else {
                return false;
            };
            let is_closed_here = self
                .0
                .view
                .lock()
                .journals
                .get(name)
                .is_none_or(|it| it.job.is_none());
            let is_taken =
                |head: Head| head.holder != self.0.context.settings.holder && head.is_restored();
            if is_closed_here && Head::parse(&object.bytes).is_ok_and(is_taken) {
                return true;
            }
            tokio::time::sleep(POLL).await;
        }
        false
    }

    fn has_staying_peer(&self) -> bool {
        let stays = |journal: &Journal| {
            let seen = journal.sighting.as_ref()?;
            let head = seen.head.as_ref().ok()?;
            let is_other = head.holder != self.0.context.settings.holder;
            Some(is_other && head.phase == Phase::Held && journal.is_served(head, &seen.watch))
        };
        self.0
            .view
            .lock()
            .journals
            .values()
            .any(|it| stays(it) == Some(true))
    }

    /// It waits while the store is down.
    pub async fn note_empty_volume(&self) {
        let name = note_name(&self.0.context.settings.own_journal);
        self.0.context.client.overwrite(&name, &EMPTY.into()).await;
    }

    /// Takes back what an earlier run has noted. It waits while the store is down.
    pub async fn note_used_volume(&self) {
        let client = &self.0.context.client;
        let name = note_name(&self.0.context.settings.own_journal);
        if client
            .get(&name, 0)
            .await
            .is_some_and(|it| it.bytes == EMPTY)
        {
            client.overwrite(&name, &"used".into()).await;
        }
    }

    /// Returns whether `journal` is named after another gateway, whose volume isn't known to be empty.
    ///
    /// # Errors
    /// The store doesn't answer.
    pub async fn may_have_left_payloads(&self, journal: &str) -> Result<bool, &'static str> {
        if journal == self.0.context.settings.own_journal {
            return Ok(false);
        }
        let note = self.0.context.client.try_get(&note_name(journal)).await;
        let note =
            note.map_err(|_in_status| "the store doesn't answer: `zen-fabric check` says why")?;
        Ok(note.is_none_or(|it| it.bytes != EMPTY))
    }
}
