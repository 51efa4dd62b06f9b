//! The JSON of the routes `histories` and `history-payloads`, which search the histories of many Ingestors at once.

use serde::{Deserialize, Serialize};

use crate::history::{SearchAnswer, SearchRequest};

/// Number of names in one request, which may have 256 KiB.
pub const MAX_INGESTORS: usize = 500;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// Names within the namespace.
    pub ingestors: Vec<String>,
    /// Its `selection.ingestor` and `cursor` are ignored.
    pub search: SearchRequest,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Answer {
    /// The result for each of the first Ingestors, and for at least one. The caller asks again for the others.
    pub results: Vec<FirstPage>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FirstPage {
    /// The Ingestor's own route takes its cursor.
    Found(SearchAnswer),
    /// The Ingestor has no history, for this reason.
    NotFound(String),
}
