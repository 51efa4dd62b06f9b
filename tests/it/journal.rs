//! Tests the journal over the network. Its other tests are in its crate.

mod remote;
