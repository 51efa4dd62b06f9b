//! Plans the changes of a remediation, and decides on its next step. It does no I/O.
//!
//! ```text
//!  Observation ─rules─▶ remediation
//!  action ─plan─▶ merge patch ─(the API server tries it)─▶ changes, digest ─hidden─▶ approval
//!                                                              └─ back ─▶ undo
//!  status, time ─steps─▶ the next step
//! ```

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod announcement;
pub mod cause;
pub mod debounce;
pub mod gitops;
pub mod hidden;
pub mod jobs;
pub mod mistakes;
pub mod plan;
pub mod reopenings;
pub mod rules;
pub mod steps;
pub mod verify;

/// Why a remediation can't be carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Reason in one word for programs that read the remediation's status, such as `BadPatch`.
    pub reason: &'static str,
    pub message: String,
}

impl Refusal {
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}
