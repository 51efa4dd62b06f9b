//! Marks the places at which a simulation can switch wrong logic on, to show that it finds the mistake.
//!
//! Each crate lists its own mistakes in its module `mistakes`, so that a new one rebuilds no crate below it.

use std::{any::Any, fmt::Debug};

/// A variant of any crate's enum `Mistake`.
pub trait AnyMistake: Any + Debug {}

/// The mistakes that one history has, which may be of several crates.
pub type Mistakes = &'static [&'static dyn AnyMistake];

/// Declares a crate's enum `Mistake`. `planted!` expects it in the module `crate::mistakes`.
#[macro_export]
macro_rules! declare_mistakes {
    ($($mistake:ident,)+) => {
        /// Wrong logic that a simulation must find. A misspelt one fails to compile, in the product and in the test.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mistake {
            $($mistake,)+
        }

        impl Mistake {
            pub const ALL: &[Self] = &[$(Self::$mistake,)+];
        }

        impl $crate::mistakes::AnyMistake for Mistake {}
    };
}

/// Is true if this thread's simulation has planted this mistake of the calling crate.
#[macro_export]
#[expect(clippy::crate_in_macro_def, reason = "each crate has its own mistakes")]
macro_rules! planted {
    ($mistake:ident) => {
        $crate::mistakes::is_planted(crate::mistakes::Mistake::$mistake)
    };
}

/// Returns whether this thread's simulation has planted this mistake. A release build has no simulation.
#[inline]
#[must_use]
#[cfg_attr(
    not(any(test, feature = "testing")),
    expect(unused_variables, reason = "only a simulation reads it")
)]
pub fn is_planted<M: AnyMistake + PartialEq>(mistake: M) -> bool {
    #[cfg(any(test, feature = "testing"))]
    if crate::testing::simulation::has_mistake(&mistake) {
        return true;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::simulation::with_mistakes;

    #[derive(Debug, PartialEq)]
    enum OfCrate<const NUMBER: u8> {
        First,
        Second,
    }

    impl<const NUMBER: u8> AnyMistake for OfCrate<NUMBER> {}

    #[test]
    fn a_mistake_is_planted_only_in_its_crate_and_its_simulation() {
        with_mistakes(&[&OfCrate::<1>::First], || {
            assert!(is_planted(OfCrate::<1>::First));
            assert!(!is_planted(OfCrate::<1>::Second));
            assert!(!is_planted(OfCrate::<2>::First));
        });
        assert!(!is_planted(OfCrate::<1>::First));
    }
}
