//! Test cases for the behavior of a Kubernetes API. They run on the embedded API and, by `make test-ignored`, on a real
//! kube-apiserver; both must give the same observable result. The module [`unsupported`] tests
//! the features that the embedded API deliberately lacks.
//!
//! A case is a function over a [`bench::Bench`]: a client, and a namespace of the case's own.
//! [`cases`] is the table of all of them.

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

mod bench;
mod cases;
mod embedded;
mod tls;
mod unsupported;

// With a real kube-apiserver.
mod fence;
mod identities;
mod kubectl;
mod real;
mod source_rights;
mod upgrade;
mod webhook;

// The cases, by what they are about.
mod builtins;
mod concurrency;
mod create;
mod definitions;
mod delete;
mod discovery;
mod kinds;
mod list;
mod namespaces;
mod patch;
mod protocol;
mod schema;
mod status;
mod tables;
mod update;
mod watch;
