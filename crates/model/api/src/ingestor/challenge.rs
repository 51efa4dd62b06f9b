//! Settings that describe a sender's handshake, for senders that `handshake` has no name for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    auth::{HEADER_NAME, PARAMETER},
    recipes::{POINTER, POINTER_LENGTH},
};
use crate::schema::{TOKEN, rule};

/// A request by which a sender tests the endpoint, and its answer. It isn't stored as an event.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule(
        "self.method != 'POST' || has(self.when) || has(self.echo)",
        "a POST needs when or echo: otherwise every event would be answered and dropped",
    ),
    rule(
        "self.method == 'POST' || !((has(self.when) && has(self.when.field)) || (has(self.echo) && has(self.echo.field)))",
        "only a POST has a body: use header or query instead of field",
    ),
    rule("!has(self.asField) || has(self.echo)", "asField needs echo"),
    rule(
        "!has(self.status) || self.status == 200 || (self.status == 204 && !has(self.echo))",
        "status must be 200, or without echo 204",
    ),
]))]
pub struct Challenge {
    /// Method of the request. A `POST` must pass `auth`, and the others needn't.
    #[serde(default)]
    pub method: ChallengeMethod,
    /// Value by which the request differs from an event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<ChallengeCondition>,
    /// Value that the request must have, and that the answer repeats. Default: the answer is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub echo: Option<ChallengeEcho>,
    /// Answers with a JSON object that has the value under this name. Default: plain text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = PARAMETER))]
    pub as_field: Option<String>,
    /// Status of the answer: 200 (default) or 204.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>", range(min = 200, max = 204))]
    pub status: Option<u16>,
}

/// HTTP method of a challenge.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
pub enum ChallengeMethod {
    /// `POST`, the default.
    #[default]
    Post,
    /// `GET`.
    Get,
    /// `HEAD`.
    Head,
}

/// A header or a field of the body, and the text that it has in a challenge.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.header) != has(self.field)",
    "set either header or field",
)]))]
pub struct ChallengeCondition {
    /// Name of a header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub header: Option<String>,
    /// JSON pointer to a field of the body, such as `/type`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub field: Option<String>,
    /// The value as text. A number is compared as it is written, so put it in quotes.
    #[schemars(length(min = 1, max = 256))]
    pub equals: String,
}

/// A parameter of the query or a field of the body, with up to 1,024 characters of visible ASCII and spaces.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.query) != has(self.field)",
    "set either query or field",
)]))]
pub struct ChallengeEcho {
    /// Name of a parameter of the URL's query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = PARAMETER))]
    pub query: Option<String>,
    /// JSON pointer to a field of the body, such as `/challenge`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub field: Option<String>,
}
