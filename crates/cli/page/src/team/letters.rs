//! Does the work of the routes for a team's dead letters.

use axum::{extract::Query, http::StatusCode};
use serde_json::{Value, json};

use super::{
    TeamServer, bad_request,
    route::{Call, Done, Route},
};
use admin::{
    audit::{Access, Refs},
    wire::{BatchReplay, LetterName, NotSelected},
};
use history::dead_letters::ReplayOptions;
use ops::admin_port::ErrorResponse;

impl Call {
    pub(super) async fn list_letters(&self, server: &TeamServer) -> Result<Done, ErrorResponse> {
        let query = Query::try_from_uri(&self.uri);
        let Query(query) = query.map_err(|error| bad_request(error.body_text()))?;
        let _turn = server.shared.letter_turn.lock().await;
        let page = server
            .parts
            .dead_letters
            .list_within(&self.scope, &query)
            .await?;
        let mut answer = json!(page);
        if !self.scope.has_payloads() {
            // A message quotes the event, or what a receiver has answered.
            let items = answer.get_mut("items").and_then(Value::as_array_mut);
            for item in items.into_iter().flatten().filter_map(Value::as_object_mut) {
                item.remove("message");
            }
        }
        Ok(Done {
            shown: Refs::of_letters(&page),
            ..Done::new(&answer, page.items.len())?
        })
    }

    pub(super) async fn show_or_replay(
        &self,
        server: &TeamServer,
        name: LetterName,
    ) -> Result<Done, ErrorResponse> {
        let events = &server.parts.dead_letters;
        let _turn = if self.route.is_change() {
            None
        } else {
            Some(server.shared.letter_turn.lock().await)
        };
        let letter = events.find_within(&self.scope, name).await?;
        let refs = events.refs_of([&letter.event]);
        let mut done = if self.route == Route::Replay {
            // Its `ids` are ignored: only the path selects.
            let request: BatchReplay = self.json()?;
            Access::before_change(&self.scope.user, self.route.name()).log(&refs);
            let options = ReplayOptions {
                to: request.to.as_deref(),
                force: request.force,
                ignores_when: false,
            };
            let replayed = events.replay(&letter, options).await?;
            let replayed = replayed.ok_or(NotSelected::False)?;
            if let Some(history) = &server.parts.history {
                history.note_retry(&self.scope, &letter.event);
            }
            Done {
                status: StatusCode::ACCEPTED,
                ..Done::new(&replayed, 1)?
            }
        } else {
            Done {
                shown: refs,
                has_payloads: true,
                ..Done::new(&events.detail_of(&letter), 1)?
            }
        };
        done.owner = events.owner_of(&letter.event.ingestor).map(|it| it.name);
        Ok(done)
    }
}
