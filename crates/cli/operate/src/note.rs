//! What a search or a change has to say beside its result. A command prints it, and the console shows it.

use std::{fmt, io};

use command::Streams;

/// One thing that the user should know. `Display` gives a command's line.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Note {
    Remark(String),
    /// A remark whose subject is a field of the filter. The text goes on after the field's name.
    About(Field, String),
    Warning(String),
    Error(String),
    /// Nothing is known of `source`, such as `gateway gateway-1`.
    LeftOut {
        source: String,
        reason: String,
    },
    /// The journal or gateway `source` has answered, but lacks events.
    Gap {
        source: String,
        reason: String,
    },
}

/// A field of a filter that notes and errors speak of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    Since,
    Until,
    Contains,
    Type,
}

impl Field {
    pub(crate) const fn flag(self) -> &'static str {
        match self {
            Self::Since => "--since",
            Self::Until => "--until",
            Self::Contains => "--contains",
            Self::Type => "--type",
        }
    }

    /// Returns its name in the console's form.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Since => "From",
            Self::Until => "Until",
            Self::Contains => "Text",
            Self::Type => "Type",
        }
    }
}

impl Note {
    /// Returns the text for the console, which has fields in place of flags.
    #[must_use]
    pub fn for_page(&self) -> String {
        match self {
            Self::Remark(text) | Self::Warning(text) | Self::Error(text) => text.clone(),
            Self::About(field, text) => format!("“{}” {text}", field.label()),
            Self::LeftOut { source, reason } => format!("{source} is left out: {reason}"),
            Self::Gap { source, reason } => format!("in {source}, {reason}"),
        }
    }

    pub(crate) fn print_all(notes: &[Self], streams: &mut Streams<'_>) -> io::Result<()> {
        let mut notes = notes.iter();
        notes.try_for_each(|note| writeln!(streams.err, "{note}"))
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Remark(text) => write!(f, "note: {text}"),
            Self::About(field, text) => write!(f, "note: {} {text}", field.flag()),
            Self::Warning(_) | Self::Gap { .. } => write!(f, "warning: {}", self.for_page()),
            Self::Error(_) | Self::LeftOut { .. } => write!(f, "error: {}", self.for_page()),
        }
    }
}
