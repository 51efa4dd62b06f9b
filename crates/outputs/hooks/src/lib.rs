//! The pure core of `outbound::hooks`, which makes the calls. Decides how the hook of an Ingestor with `register` is
//! created and repaired, and which deliveries are asked for again (ADR 0038). It does no I/O.
//!
//! ```text
//!  wanted ─▶ list the hooks ─▶ plan ─▶ repair ─▶ read the log ─▶ pending ─▶ health ─▶ ask again
//! ```

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod call;
mod gitea;
pub mod github;
pub mod gitlab;
pub mod health;
pub mod pending;
pub mod plan;
pub mod throttle;
mod wanted;

pub use gitea::ManualSettings;
pub use wanted::{Credentials, Wanted, is_key_parameter};

/// Why a round has ended early. The text says what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Somebody has to change a setting or the token.
    Refused(String),
    /// The provider's API doesn't work at present.
    Unavailable(String),
    /// The token's rate limit allows no request at present.
    RateLimited(String),
    /// Other hooks use the gateway's calls to providers.
    GatewayBusy(String),
}
