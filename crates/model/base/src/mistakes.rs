//! Marks the places at which a simulation can switch wrong logic on, to show that it finds the mistake.

/// Returns whether this thread's simulation has planted the mistake of this name. A release build has no simulation.
#[inline]
#[must_use]
#[cfg_attr(
    not(any(test, feature = "testing")),
    expect(unused_variables, reason = "only a simulation reads the name")
)]
pub fn is_planted(name: &str) -> bool {
    #[cfg(any(test, feature = "testing"))]
    if crate::testing::simulation::has_mistake(name) {
        return true;
    }
    false
}
