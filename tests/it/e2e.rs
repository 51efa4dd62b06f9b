//! Tests `zen-fabric` as a running process, from the view of users, webhook senders and operators.

mod brokers;
mod changes;
mod destinations;
pub(crate) mod dev;
mod examples;
mod forged_requests;
mod forward;
mod gateway_ring;
mod gitops;
mod health;
mod heartbeats;
mod hooks;
mod object_health;
mod open_files;
mod operations;
mod own_services;
pub(crate) mod process;
mod quarantine;
mod quickstart;
mod regions;
mod released;
mod remediation;
mod replicas;
mod sources;
mod teams;
mod traces;
mod trial;
