//! Coordination decides which replica works on which bucket, and keeps two from ever working on the same one at once.
//!
//! Gossip makes it fast, compare-and-swap makes it agreed, the epoch makes it safe. Safety never depends on gossip.
//!
//! ```text
//!  watch, answers ─▶ view ─┬─▶ register   its own member Lease: claims, renews, answers, ends
//!  probes, messages        ├─▶ gate       may effects start at all
//!                          ├─▶ evidence   who is dead: challenges and marks
//!                          ├─▶ elector    who leads
//!                          ├─▶ leader     the next map: members, the dead's buckets, moves, healing
//!                          ├─▶ owner      what this pod works on
//!                          └─▶ drain      giving everything away
//! ```
//!
//! A *bucket* is a shard of the work. A *term* is the number of a leadership. An *epoch* is the fencing token of
//! a bucket: the version of the ShardMap at which its owner got it.
//!
//! `replica` composes these cores. `port` has the types by which they talk to the outside, the
//! crate `fleet` does the I/O behind them, and `protocol` has the rules that tests break on purpose.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod assign;
pub mod buckets;
mod chance;
mod contact;
mod damping;
mod drain;
mod elector;
pub mod event;
mod evidence;
pub mod explain;
mod gate;
pub mod layout;
mod leader;
pub mod message;
pub mod names;
mod out;
pub mod outlook;
mod owner;
pub mod port;
pub mod preview;
pub mod protocol;
pub mod records;
mod refusals;
mod register;
pub mod replica;
pub mod ring;
pub mod text;
pub mod timing;
mod view;

#[cfg(test)]
mod tests;
