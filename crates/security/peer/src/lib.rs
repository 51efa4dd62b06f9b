//! Connections between this project's own processes: gRPC over mutual TLS, where the certificate
//! says who is at the other end.
//!
//! ```text
//!  connect(address, expected) ──TCP, TLS 1.3──▶ serve(listener, allowed, routes)
//!    chain, then the name in it:                  chain, then the name in it:
//!    same fleet, this role, this pod              same fleet, one of these roles
//! ```
//!
//! A certificate names its holder by one URI, `spiffe://zen-fabric/<fleet>/<role>[/<pod>]`; host
//! names and addresses play no part. Gateways of other regions are known by the authorities of these
//! regions. Certificates are read again when their files change: new
//! connections use the newest ones, and existing connections go on. A peer that is refused is
//! counted by reason, and logged once per peer and reason.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod ca;
pub mod clients;
mod connect;
pub mod expiry;
pub mod identity;
pub mod log_once;
pub mod metrics;
mod pending;
mod proof;
pub mod refusal;
mod region;
mod serve;
pub mod settling;
pub mod tls;
mod verify;

pub use connect::{ConnectError, connect, dial, open};
pub use identity::{ExpectedPeer, PeerIdentity, Role};
pub use region::{Region, pairs_sharing_ca};
pub use serve::{Allowed, Bounds, serve, serve_changing};
pub use tls::{Credentials, Files};
