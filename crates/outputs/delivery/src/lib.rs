//! The pure core of `outbound`: decides what a Destination sends to its receiver, and when. It does no I/O.
//!
//! There are two families of Destinations, each with its own retries. `notify` follows an ordered watch of
//! Observations, and [`schedule`] a queue of forwarded events in a gateway's journal. [`shape`] makes the request
//! for each of those, and [`sign`] signs it. [`pace`] finds how fast an HTTP service takes them.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod attempts;
pub mod error_codes;
pub mod lanes;
mod notify;
pub mod pace;
pub mod reply;
pub mod schedule;
pub mod shape;
pub mod shares;
pub mod sign;
#[cfg(test)]
mod tests;

pub use notify::{
    Batching, Choice, Facts, Item, KeyPrefix, MessageContent, Metadata, Outbox, Rejection, Rules,
    SeverityCounts, answer, audience, event_inputs, formats, slower_pace,
};
