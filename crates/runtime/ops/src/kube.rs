//! Calls the Kubernetes API: with one client, and one way to make a call.
//!
//! The client's own retry is off. Every failure comes back as a [`failure::Failure`] with the server's code, reason and
//! `Retry-After`, and only the engine's `verdict` decides what it means.

pub mod accounts;
pub mod call;
pub mod client;
pub mod date;
pub mod failure;
pub mod fence;
pub mod kubeconfig;
pub mod lines;
mod login;
pub mod trouble;
pub mod waits;

/// Name under which the API server records which fields this program has written (`fieldManager`).
pub const FIELD_MANAGER: &str = "zen-fabric";
