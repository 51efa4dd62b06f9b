//! Programs as users of the library write them, named after their release's commit. They are never edited: that
//! they still compile and pass is the test.
#![allow(clippy::needless_update, reason = "later releases add fields")]

mod b0cc6d17;
mod b26f93dd;
mod c22b3db2;
#[path = "released_programs/033c0f6d.rs"]
mod release_033c0f6d;
#[path = "released_programs/71edd4ec.rs"]
mod release_71edd4ec;
#[path = "released_programs/71edd4ec_journal.rs"]
mod release_71edd4ec_journal;
