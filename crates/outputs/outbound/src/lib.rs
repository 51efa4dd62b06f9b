//! Makes a gateway's calls to the outside. It is the edge of the pure crates `delivery` and `hooks`.
//!
//! | module | sends |
//! |---|---|
//! | [`forward`] | the events of Ingestors to services and brokers |
//! | `notify` | Observations to chats, PagerDuty and webhooks |
//! | [`hooks`] | calls to the providers at which Ingestors register their hooks |
//!
//! They share `target`, the address, signature and answer of an HTTP receiver, and `base::pool`, the rule among namespaces.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod forward;
pub mod hooks;
mod notify;
mod redact;
mod stated_time;
mod target;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use base::pool;

pub use self::{
    notify::{AllowedReceivers, Installation, Outbound},
    target::own_service::OwnServices,
};

/// TEMPORARY: returns whether `ZEN_OFF` has this letter.
#[allow(
    clippy::disallowed_methods,
    clippy::allow_attributes,
    reason = "temporary"
)]
fn is_off(letter: char) -> bool {
    static OFF: std::sync::LazyLock<String> =
        std::sync::LazyLock::new(|| std::env::var("ZEN_OFF").unwrap_or_default());
    OFF.contains(letter)
}
