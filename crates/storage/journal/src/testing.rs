//! Helpers that the journal's own tests share with those of the crates above it.

#![allow(
    clippy::pedantic,
    clippy::restriction,
    reason = "a test fails by panicking"
)]

pub mod events;
pub mod storage;

/// Implements methods by calls of the same methods on the journal in the field `0`.
#[macro_export]
macro_rules! delegate {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $answer:ty;)*) => {
        $(fn $name(&self $(, $argument: $type)*) -> $answer {
            self.0.$name($($argument),*)
        })*
    };
}
