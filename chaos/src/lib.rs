//! Chaos tests: run gateways and cores as real processes on a real kube-apiserver, inject faults, and check and
//! measure the reactions.

#![expect(
    clippy::indexing_slicing,
    reason = "JSON is indexed, which gives null for what is missing"
)]

pub mod arrivals;
pub mod bed;
pub mod check;
pub mod command;
pub mod figures;
pub mod history;
pub mod regions;
pub mod run;
pub mod scenario;
