//! Programs as users of the library write them, one for each release. A released one is never edited: that it still
//! compiles and passes is the test. `next` becomes that of the next release.
#![allow(clippy::needless_update, reason = "later releases add fields")]

mod b0cc6d17;
mod b26f93dd;
mod c22b3db2;
mod next;
#[path = "released_programs/033c0f6d.rs"]
mod release_033c0f6d;
