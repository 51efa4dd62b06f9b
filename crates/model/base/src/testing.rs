//! Replacements for the outside world in tests: manual clocks, a disk that fails, and seeded random choices.

pub mod checks;
pub mod clock;
pub mod disk;
pub mod provided;
pub mod seeded;
pub mod simulation;
pub mod sync_hook;
