//! Implements the subcommands that operate a running fleet, one file for each. All that they touch is passed in.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod abandon;
mod admin_pods;
pub mod approve;
pub mod certify;
pub mod check;
pub mod clean;
mod compat;
pub mod config;
pub mod drain;
pub mod drill;
pub mod events;
mod fleet;
mod gateway_views;
mod gateways;
pub mod history;
pub mod http;
pub mod init;
mod journals;
pub mod listen;
pub mod page;
pub mod process;
pub mod recover;
pub mod region;
pub mod relay;
pub mod replicas;
pub mod ring;
pub mod send;
mod senders;
mod session;
pub mod status;
mod team;
mod teams_port;
mod terminal;
pub mod ui;
pub mod verbs;
