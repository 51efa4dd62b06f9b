//! Implements the subcommands that operate a running fleet, one file for each. All that they touch is passed in.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod abandon;
mod absences;
pub mod approve;
pub mod certify;
pub mod check;
pub mod clean;
pub mod config;
pub mod drain;
pub mod events;
pub mod history;
pub mod init;
pub mod listen;
mod note;
pub mod page;
pub mod recover;
pub mod region;
pub mod ring;
pub mod send;
mod senders;
pub mod status;
mod terminal;
pub mod traffic;
pub mod verbs;

use locate::{
    admin_pods, fleet, gateway_views, gateways, http, journals, namespace, process, replicas,
    session, team,
};
