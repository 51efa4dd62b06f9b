//! Defines how an endpoint makes an event of each entry of a batch, and the settings that can't stand beside that.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    IngestorSpec,
    auth::Auth,
    recipes::{POINTER, POINTER_LENGTH},
};

/// Maximum number of names in `ignore`. Each member of each entry is compared with all of them.
const IGNORED_MEMBERS: usize = 8;

pub(super) const NEEDS_BY_CONTENT: &str =
    "split recognises a repeated entry by its content: set idempotency.byContent: true";
pub(super) const BESIDE_FIELD: &str = "split can't stand beside idempotency.field, which gives one id to a whole request: remove field, and list what changes in a retry in split.ignore";
pub(super) const BESIDE_AFTER: &str = "split can't stand beside response.after, with which one bad entry would fail its whole batch: remove one of the two";
pub(super) const BESIDE_PLACEMENT: &str = "split can't stand beside placement, since regions hand over only single events: remove one of the two";
pub(super) const BESIDE_PARTIAL_SIGNATURE: &str = "split can't stand beside allowUnsignedBody or sns, since whoever has seen a request could add entries that nobody has signed: remove one of the two";

/// Where a request has its list of entries, and what identifies an entry.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Split {
    /// JSON pointer to the list, such as `/events`. Default: the body is the list. A body without a list there, or with an empty one, stays one event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub at: Option<String>,
    /// Top-level members of an entry that change when the sender retries, such as `attemptNumber`. They are delivered, but don't count for the entry's id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = IGNORED_MEMBERS),
        inner(length(min = 1, max = POINTER_LENGTH)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub ignore: Vec<String>,
}

impl IngestorSpec {
    /// Returns the message of the CRD's first rule for `split` that this spec breaks.
    #[must_use]
    pub fn split_conflict(&self) -> Option<&'static str> {
        let webhook = self.source.webhook.as_ref()?;
        webhook.split.as_ref()?;
        let signs_a_part = |auth: &Auth| auth.allows_unsigned_body() || auth.sns.is_some();
        let rules = [
            (!webhook.idempotency.by_content, NEEDS_BY_CONTENT),
            (webhook.idempotency.field.is_some(), BESIDE_FIELD),
            (webhook.response.after.is_some(), BESIDE_AFTER),
            (self.placement.is_some(), BESIDE_PLACEMENT),
            (
                webhook.auth.iter().any(signs_a_part),
                BESIDE_PARTIAL_SIGNATURE,
            ),
        ];
        let mut broken = rules.into_iter().filter(|(is_broken, _)| *is_broken);
        broken.next().map(|(_, message)| message)
    }
}
