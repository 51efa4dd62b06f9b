//! Settings by which a sender gets the response of the service, and what can become of that response.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum size of a fallback's body, in bytes.
pub const FALLBACK_BYTES: usize = 4_096;

/// Passes the service's 2xx response on to the sender.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Reply {
    /// Response with the status 200 for a sender that can't get the service's own, as when that is late. Default: a late service gives the sender 503.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Fallback>,
}

/// A fixed response.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Fallback {
    /// Media type of the body.
    #[schemars(extend("enum" = ["application/json", "text/xml", "text/plain"]))]
    pub content_type: String,
    /// The body, of at most 4 KiB.
    #[schemars(length(max = FALLBACK_BYTES))]
    pub body: String,
}

impl Default for Fallback {
    fn default() -> Self {
        Self {
            content_type: "application/json".to_owned(),
            body: String::new(),
        }
    }
}

base::with_names! {
    /// Says whether a sender has got the service's response.
    #[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
    #[serde(rename_all = "lowercase")]
    pub enum ReplyResult: as_str {
        /// It has.
        Passed = "passed",
        /// No 2xx came while the sender waited.
        Missed = "missed",
        /// The 2xx came in time, but may not be passed on.
        Withheld = "withheld",
    }
}
