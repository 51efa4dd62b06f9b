//! What the tests, `chaos/` and `loadtest/` put around the product. All of it listens on the loopback interface.
//!
//! They start processes with `zen_fabric::testing::cluster::Process`, whose path is released.

pub mod ports;
pub mod proxy;
pub mod recorder;
pub mod server;
