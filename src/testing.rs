//! Code that several test binaries share: clocks that a test moves, a real API server, builders and fakes.
//!
//! Compiled with the feature `testing` only, never into a release binary.

pub mod brokers;
pub mod cluster;
pub mod machine;
pub mod samples;
pub mod store;

pub use base::testing::{clock, disk, provided, seeded};
pub use journal::subscriber;
