//! Tools that the chaos tests, the load tests and the lab share.
//!
//! ```text
//! sender ──events──▶ fleet (processes) ──▶ Observations (objects)
//!    └──▶ ledger ──────────▶ judge ◀───────────┘
//!                              └──▶ report
//! ```

pub mod clock;
pub mod endpoints;
pub mod error;
pub mod judge;
pub mod ledger;
pub mod objects;
pub mod process;
pub mod program;
pub mod receiver;
pub mod report;
pub mod sender;
