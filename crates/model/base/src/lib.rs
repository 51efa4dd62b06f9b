//! Defines the basic types that all other crates use, such as events, ids, clocks, disks and tasks.
//!
//! Identifiers and the accepted event are plain data. `time`, `disk` and `tasks` are the only places
//! that read a clock, touch a folder of files, or spawn a task, so that tests can replace them.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod backoff;
pub mod blocking;
pub mod condition;
pub mod disk;
mod event;
pub mod failing_events;
mod headers;
mod ids;
pub mod letter_kind;
pub mod locks;
pub mod mistakes;
pub mod older_messages;
pub mod pace;
pub mod permits;
pub mod pool;
pub mod quote;
pub mod replica;
pub mod secret;
pub mod tasks;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
pub mod time;
pub mod wait;

pub use event::{Event, Group, Key, KeyHash, Letter, Origin, Record, new_event};
pub use headers::{HeaderPacker, PackedHeaders};
pub use ids::{
    BUCKETS, Bucket, DestinationUid, Epoch, HISTORY_QUEUE, Holder, IngestorUid, LetterId, LogId,
    Millis, PayloadDigest, Position, QueueId, RecordId, SpecDigest, parse_journal_id,
};

/// Declares structs together with their default values, which stand behind the fields.
#[macro_export]
macro_rules! with_defaults {
    ($($(#[$about:meta])* pub struct $name:ident {
        $($(#[$field_about:meta])* pub $field:ident: $type:ty = $default:expr,)+
    })+) => {$(
        $(#[$about])*
        pub struct $name {
            $($(#[$field_about])* pub $field: $type,)+
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)+ }
            }
        }
    )+};
}

/// Declares enums whose variants have a name for messages, metrics, objects and stored data: what stands behind the
/// variant, or else the variant's own. The function that the enum names returns it.
#[macro_export]
macro_rules! with_names {
    (@name $variant:ident) => { stringify!($variant) };
    (@name $variant:ident $name:literal) => { $name };
    ($(#[$about:meta])* $vis:vis enum $enum:ident: $function:ident {
        $($(#[$variant_about:meta])* $variant:ident $(= $name:literal)?,)+
    }) => {
        $(#[$about])*
        $vis enum $enum {
            $($(#[$variant_about])* $variant,)+
        }

        impl $enum {
            /// All variants, in the order of their declaration.
            $vis const ALL: [Self; [$(stringify!($variant),)+].len()] = [$(Self::$variant,)+];

            /// Returns the variant's name, as it stands in messages, metrics, objects and stored data.
            #[must_use]
            $vis const fn $function(self) -> &'static str {
                match self {
                    $(Self::$variant => $crate::with_names!(@name $variant $($name)?),)+
                }
            }
        }

        // Not every enum needs the list.
        const _: () = assert!(!$enum::ALL.is_empty());
    };
}
