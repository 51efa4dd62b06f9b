//! The program of `make test-fast`: only those modules of `main.rs` that the tests in `fast.txt` need.

#![allow(
    clippy::cloned_ref_to_slice_refs,
    clippy::disallowed_methods,
    clippy::manual_is_multiple_of,
    clippy::pedantic,
    clippy::restriction,
    clippy::single_match,
    clippy::type_complexity,
    let_underscore_drop,
    reason = "a test fails by panicking, and reads as a scenario"
)]
#![allow(
    dead_code,
    unused_imports,
    reason = "the helpers also serve the modules that are left out"
)]

mod command;
mod common;
mod interceptor;
mod repository;
mod selection;
mod senders;

mod contracts {
    pub(crate) mod documented;
}

mod e2e {
    mod destinations;
    mod dev;
    mod forged_requests;
    mod forward;
    mod gateway_ring;
    mod process;
    mod quickstart;
    mod regions;
    mod released;
    mod remediation;
    mod replicas;
    mod traces;
}

mod engine {
    mod fencing;
    mod gateways;
    mod link;
    mod replica;
    mod rig;
    mod sources;
}

mod store {
    pub(crate) mod service;
}
