//! Decides which Observations an event becomes. The result depends only on the event's record and on its decision
//! spec, the part of the Ingestor's spec by which events are processed.
//!
//! ```text
//!  record + decision spec ──▶ explode ──▶ normalize ──▶ filter ──▶ dedup ──▶ items
//! ```
//!
//! `pipeline` is the entry point. The gateway uses `body` and `names` too, so that its answer matches the engine.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod aggregate;
pub mod body;
pub mod changes;
mod compiler;
mod decide;
pub mod dedup;
mod details;
pub mod documents;
mod explode;
mod field;
mod filter;
pub mod findings;
pub mod forward;
mod inputs;
pub mod media;
pub mod names;
mod normalize;
pub mod pipeline;
mod spec_limits;
pub mod text;
pub mod vocabulary;
