//! Tests the journal over the network, and through the library's released paths. Its other tests are in its crate.

mod released;
mod remote;
