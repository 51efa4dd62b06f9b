//! Integration tests: they run real components on the loopback interface.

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

/// The program's allocator. The system's takes a tenth of these tests' time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod abandon;
mod admin;
mod architecture;
mod charts;
mod clean;
mod cli;
mod command;
mod common;
mod console;
mod contracts;
mod crds;
mod dependencies;
mod dist;
mod documents;
mod e2e;
mod embedded;
mod engine;
#[cfg(test)]
mod fleet;
#[cfg(test)]
mod gateway;
mod hooks;
mod image;
mod informer;
mod interceptor;
#[cfg(test)]
mod journal;
mod kinds;
mod kubeconfig;
mod long_suite;
mod page;
mod peer;
mod privileges;
mod recent_events;
mod reference;
mod remediation;
mod repository;
mod ring;
mod samples;
mod selection;
mod senders;
mod store;
mod validate_try;
mod verify;
