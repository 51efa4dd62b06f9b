//! Lets one part of a process ask about a state that another part owns, without knowing that part.

use std::{fmt, sync::Arc};

/// A question whose answer may change at any time. Asking must not block. The default always holds.
#[derive(Clone, Default)]
pub struct Condition(Option<Arc<dyn Fn() -> bool + Send + Sync>>);

impl Condition {
    #[must_use]
    pub fn new(holds: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(holds)))
    }

    #[must_use]
    pub fn holds(&self) -> bool {
        self.0.as_ref().is_none_or(|holds| holds())
    }
}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Condition").finish_non_exhaustive()
    }
}
