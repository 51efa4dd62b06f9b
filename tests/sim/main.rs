//! Simulates a cluster in which the product's coordination logic runs. Faults, delays and their times follow from a
//! seed.
//!
//! ```text
//! seed ─▶ plan ─▶ world ─┬─ pods: a process each, its core, its workers      (pods, process, worker)
//!                        ├─ API servers over the embedded API's own store    (api, calls)
//!                        ├─ journals                                          (log, work)
//!                        ├─ network, probes                                   (net, probe)
//!                        └─ faults, an operator                               (plan, faults)
//!          after every event: the invariants                                  (check)
//! ```
//!
//! Everything is in one thread and one queue, so a seed is a schedule, byte for byte:
//! `ZEN_SIM_SEED=7 cargo test --features testing --test sim replay -- --nocapture` prints its trace.
//! `make sim N=1000000` runs many. What is planted and has to be found is in `mutants`.

#![allow(
    clippy::disallowed_methods,
    clippy::large_enum_variant,
    clippy::pedantic,
    clippy::restriction,
    clippy::result_large_err,
    clippy::too_many_arguments,
    clippy::type_complexity,
    clippy::wrong_self_convention,
    reason = "a test fails by panicking, and reads as a scenario"
)]

/// Fast memory allocator, because half of a simulation's time goes into small allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod api;
mod assigned;
mod calls;
mod check;
mod coordinator;
mod edits;
mod effects;
mod faults;
mod lanes;
mod log;
mod model;
mod mutants;
mod naive;
mod net;
mod plan;
mod pods;
mod probe;
mod process;
mod queue;
mod report;
mod run;
mod scene;
mod scenes;
mod status;
mod time;
mod trace;
mod work;
mod worker;
mod world;
