//! Runs the crate as the program does, with the surroundings of a simulation.
#![allow(
    clippy::nursery,
    clippy::pedantic,
    clippy::restriction,
    reason = "tests"
)]

mod simulation;
