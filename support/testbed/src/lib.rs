//! What the tests, `chaos/` and `loadtest/` put around the product. All of it listens on the loopback interface.
//!
//! They start processes with `cluster::Process`, whose path is released.

pub mod ports;
pub mod proxy;
pub mod recorder;
pub mod server;
