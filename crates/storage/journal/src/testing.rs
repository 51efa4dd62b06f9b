//! Helpers that the journal's own tests share with those of the crates above it.

#![allow(
    clippy::pedantic,
    clippy::restriction,
    reason = "a test fails by panicking"
)]

pub mod events;
pub mod storage;
