//! Implements the subcommands of `zen-fabric` that read or write files and need no running fleet, one file for each.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod comment;
pub mod contract;
pub mod crd;
mod judge;
pub mod migrate;
mod objects;
pub mod openapi;
pub mod validate;
pub mod verify;
