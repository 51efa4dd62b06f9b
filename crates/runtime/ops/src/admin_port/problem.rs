//! Defines the form in which the admin port refuses a request.

use axum::{
    Json,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};

/// Answer to a request that the admin port refuses, as a problem document (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub status: u16,
    /// Explanation why the request is refused, and of what the caller can do.
    pub detail: String,
}

/// An error answer of the admin port: its status, and what went wrong.
#[derive(Debug)]
pub struct ErrorResponse(pub StatusCode, pub String);

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let Self(status, detail) = self;
        let problem = Problem {
            status: status.as_u16(),
            detail,
        };
        let content_type = [(header::CONTENT_TYPE, "application/problem+json")];
        (status, content_type, Json(problem)).into_response()
    }
}
