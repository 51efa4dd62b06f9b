//! Limits how fast the engine writes to the API server, and decides which writes wait after a failure.
//!
//! `pace`, `hold` and `storage` are pure: time and randomness are passed in. `limiter` hands out permits for calls.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod account;
pub mod hold;
pub mod limiter;
pub mod pace;
pub mod storage;
