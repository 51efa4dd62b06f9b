//! Serves the admin port's routes that retire a gateway: it accepts no more events, and cores finish those in its
//! journal. After a restart the gateway is still retired, until the retirement is taken back.
//!
//! ```text
//!  GET  /retire            with the token: how far it is
//!  POST /retire[?end=true] with the token: it retires; with `end` it also ends when nothing waits
//!  POST /retire?undo=true  with the token: it ends, and accepts events when it is started again
//! ```

use std::{fmt, io, sync::Arc};

use axum::{
    Json, Router,
    extract::{Query, State},
    http::StatusCode,
    middleware,
    response::{IntoResponse, Response},
    routing::get,
};
use ops::admin_port::ErrorResponse;
use serde::{Deserialize, Serialize};

use super::token::{self, Token};

/// Progress of a gateway's retirement, after which the gateway can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retirement {
    /// True if the gateway gets no more events: new requests are refused, and those that were open are done.
    pub retired: bool,
    /// Accepted events that no core has finished yet, and copies that wait for Destinations. If there are none: those
    /// that the Ingestors' statuses still list.
    pub waiting: u64,
    /// Dead letters that the gateway keeps.
    pub letters: u64,
}

/// A gateway that can retire: it accepts no more events, and cores finish those that it has.
pub trait Retiring: Send + Sync + fmt::Debug + 'static {
    /// Returns how far the retirement is.
    fn standing(&self) -> Retirement;

    /// Retires the gateway: it accepts no more events, not even after a restart. If `end` is set, the process ends
    /// once no event waits. A second call can only change `end`.
    ///
    /// # Errors
    /// The retirement can't be stored on disk, and has not begun.
    fn retire(&self, end: bool) -> io::Result<()>;

    /// Takes the retirement back and ends the process, which accepts events when it is started again. Returns false
    /// and changes nothing if the gateway isn't retired.
    ///
    /// # Errors
    /// The stored retirement can't be removed from the disk, and the gateway stays retired.
    fn undo(&self) -> io::Result<bool>;
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RetireQuery {
    end: bool,
    undo: bool,
}

/// Returns the routes of `/retire`, which need `token`.
pub fn routes(gateway: Arc<dyn Retiring>, token: Token) -> Router {
    Router::new()
        .route("/retire", get(get_retirement).post(retire))
        .layer(middleware::from_fn_with_state(token, token::guard))
        .with_state(gateway)
}

/// Answers `GET /retire` with the progress of the gateway's retirement.
async fn get_retirement(State(gateway): State<Arc<dyn Retiring>>) -> Json<Retirement> {
    Json(gateway.standing())
}

/// Answers `POST /retire`: retires the gateway, so that it accepts no more events, unless `undo` takes that back. Fails
/// with 500 if the marker file in the journal's folder can't be written or removed.
async fn retire(
    State(gateway): State<Arc<dyn Retiring>>,
    Query(query): Query<RetireQuery>,
) -> Response {
    let exit_when_empty = query.end;
    let progress = || gateway.standing();
    let result = if query.undo {
        gateway.undo().map(|was_retired| Retirement {
            retired: was_retired,
            ..progress()
        })
    } else {
        gateway.retire(exit_when_empty).map(|()| progress())
    };
    match result {
        Ok(retirement) => Json(retirement).into_response(),
        Err(error) => {
            let detail =
                format!("change the retirement beside the journal: {error}; it is as it was");
            ErrorResponse(StatusCode::INTERNAL_SERVER_ERROR, detail).into_response()
        }
    }
}
