//! Implements CEL, the expression language of Kubernetes, with a limit for the work of every evaluation.
//!
//! ```text
//!  text ──lexer──▶ tokens ──parser──▶ tree (names resolved, patterns compiled) ──eval──▶ value
//!                                                                               └ budget of work
//! ```
//!
//! `docs/dev/adr/0002-cel.md` says why this is not the crate `cel`, and what the bound is;
//! `docs/expressions.md` is what users read. Evaluation is a function of its inputs alone: maps
//! iterate in the order of their keys, nothing reads a clock or a time zone database, and work is
//! counted, not timed.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]
#![warn(missing_docs)]
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a dynamic language: whatever is not named is a mismatch, also what is added later"
)]

mod budget;
mod constants;
mod escapes;
mod eval;
mod functions;
mod guards;
mod json;
mod lexer;
mod literals;
mod lookups;
mod macros;
mod output;
mod parser;
mod pattern;
pub mod times;
mod tree;
mod types;
mod value;

use std::sync::Arc;

pub use budget::{Budget, Fault};
pub use functions::{json_text, scalar_text};
pub use guards::UnguardedRead;
pub use json::{DEPTH, check_json, from_json};
pub use literals::Literals;
pub use lookups::Lookup;
pub use output::{AsJson, json_len, to_json};
pub use types::{Schema, Type};
pub use value::{Key, Map, Value, exact_i64};

/// Maximum length of an expression in bytes, as in `api::limits`. The longest one in `examples/` has some 200 bytes.
pub const MAX_LENGTH: usize = 4_096;

/// Maximum bytes of memory for a compiled expression: some thirty of the largest regular expressions.
const MAX_PROGRAM_BYTES: usize = 8 * 1_024 * 1_024;

/// A variable that expressions may name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variable {
    /// Map of header names in lower case to their values, joined by ", ".
    Headers,
    /// Map of header names in lower case to the lists of their values.
    HeaderValues,
    /// Map of query parameters to their values, joined by ", ".
    Query,
    /// Map of query parameters to the lists of their values.
    QueryValues,
    /// Content of the event's body: the value of a JSON document, a map for a form, or else a text.
    Body,
    /// One element of the list that the Ingestor's `explode` expression returned.
    Item,
    /// `source`: the name of the Ingestor that the event came to.
    Source,
    /// Time at which the event was accepted.
    Now,
    /// `event`: the Observation that is being made of the event. Expressions of filters can use it, and so can the
    /// fingerprint by which duplicates are found.
    Event,
    /// `object`: the Kubernetes object that a remediation has changed, for the check whether the change has helped.
    Object,
    /// `self`: the value that a rule of a `CustomResourceDefinition` checks.
    This,
    /// `oldSelf`: the value that an update replaces, for the same rules.
    Old,
}

impl Variable {
    /// All variables in the order of the enum. The value of a variable has the same index in [`Inputs`].
    pub const ALL: [Self; 12] = [
        Self::Headers,
        Self::HeaderValues,
        Self::Query,
        Self::QueryValues,
        Self::Body,
        Self::Item,
        Self::Source,
        Self::Now,
        Self::Event,
        Self::Object,
        Self::This,
        Self::Old,
    ];

    /// Returns the variable's name in expressions.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Headers => "headers",
            Self::HeaderValues => "headerValues",
            Self::Query => "query",
            Self::QueryValues => "queryValues",
            Self::Body => "body",
            Self::Item => "item",
            Self::Source => "source",
            Self::Now => "now",
            Self::Event => "event",
            Self::Object => "object",
            Self::This => "self",
            Self::Old => "oldSelf",
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    const fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// A set of variables that a CEL expression may name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope(u16);

impl Scope {
    /// The variables of the request, which every expression may name.
    pub const REQUEST: Self = Self(
        Variable::Headers.bit()
            | Variable::HeaderValues.bit()
            | Variable::Query.bit()
            | Variable::QueryValues.bit()
            | Variable::Body.bit()
            | Variable::Source.bit()
            | Variable::Now.bit(),
    );

    /// Returns the set of these variables.
    #[must_use]
    pub const fn of(variables: &[Variable]) -> Self {
        match variables {
            [first, rest @ ..] => Self::of(rest).with(*first),
            [] => Self(0),
        }
    }

    /// Returns this set with `variable` added.
    #[must_use]
    pub const fn with(self, variable: Variable) -> Self {
        Self(self.0 | variable.bit())
    }

    /// Returns the variables that are in either of the two sets.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns whether `variable` is in the set.
    #[must_use]
    pub const fn has(self, variable: Variable) -> bool {
        self.0 & variable.bit() != 0
    }

    fn undeclared_message(self, name: &str, locals: &[Arc<str>]) -> String {
        let mut names: Vec<&str> = Vec::new();
        for variable in Variable::ALL {
            if self.has(variable) {
                names.push(variable.name());
            }
        }
        names.extend(locals.iter().map(AsRef::as_ref));
        format!("{name:?} is not declared; there are {}", names.join(", "))
    }

    /// Returns the compile error for a variable that this scope lacks. `item` is available only if the Ingestor sets
    /// `explode` (which splits an event into items), and not in the `explode` expression itself.
    fn out_of_scope_message(self, variable: Variable) -> String {
        match variable {
            Variable::Item => "\"item\" is only there where `explode` is set, and not in it".into(),
            Variable::Event => "\"event\" is only there in filters and dedup.fields".into(),
            _ => self.undeclared_message(variable.name(), &[]),
        }
    }
}

/// A compiled expression, to be evaluated any number of times.
#[derive(Clone, Debug)]
pub struct Program {
    tree: tree::Node,
    uses: Scope,
}

/// An error in the text of an expression, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct SyntaxError {
    /// Number of the line in the expression at which the error is, from 1.
    pub line: usize,
    /// Number of the character in the line, from 1.
    pub column: usize,
    /// Explanation for the author of the expression.
    pub message: String,
}

/// Values of the variables, for one evaluation or many.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    values: [Option<Value>; Variable::ALL.len()],
}

impl Inputs {
    /// Sets the value of a variable.
    pub fn set(&mut self, variable: Variable, value: Value) {
        if let Some(slot) = self.values.get_mut(variable as usize) {
            *slot = Some(value);
        }
    }

    /// Returns the value of a variable, or `None` if it has none.
    pub fn get(&self, variable: Variable) -> Option<&Value> {
        self.values.get(variable as usize)?.as_ref()
    }
}

impl Program {
    /// Compiles `text`, which may name the variables of `scope`.
    ///
    /// # Errors
    /// The text is no valid CEL expression, or names a variable that is not in `scope`. The error has the position.
    pub fn compile(text: &str, scope: Scope) -> Result<Self, SyntaxError> {
        Self::compile_with(text, scope, Vec::new())
    }

    /// Compiles like [`Program::compile`], with further variables whose values [`Program::evaluate_with`] takes.
    pub fn compile_with(
        text: &str,
        scope: Scope,
        names: Vec<Arc<str>>,
    ) -> Result<Self, SyntaxError> {
        if text.len() > MAX_LENGTH {
            return Err(SyntaxError {
                line: 1,
                column: 1,
                message: format!("longer than {MAX_LENGTH} bytes"),
            });
        }
        let tree =
            parser::parse(text, scope, names).map_err(|error| with_line_and_column(text, error))?;
        if tree.memory_bytes() > MAX_PROGRAM_BYTES {
            let mib = MAX_PROGRAM_BYTES / (1_024 * 1_024);
            return Err(SyntaxError {
                line: 1,
                column: 1,
                message: format!(
                    "its regular expressions take more than {mib} MiB of memory: use fewer or smaller ones"
                ),
            });
        }
        let mut uses = Scope::default();
        tree.visit_variables(&mut |variable| uses = uses.with(variable));
        Ok(Self { tree, uses })
    }

    /// Returns the variables that the expression uses. The others need no value.
    #[must_use]
    pub const fn uses(&self) -> Scope {
        self.uses
    }

    /// Returns about how many bytes of memory the compiled expression takes at most.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.tree.memory_bytes()
    }

    /// Evaluates the expression, within the limit for one expression and what `budget` has left for the event.
    ///
    /// # Errors
    /// An operation of the expression failed, or the budget is spent.
    pub fn evaluate(&self, inputs: &Inputs, budget: &mut Budget) -> Result<Value, Fault> {
        self.evaluate_with(inputs, Vec::new(), budget)
    }

    /// Evaluates like [`Program::evaluate`], with the values of the variables that [`Program::compile_with`] has named.
    pub fn evaluate_with(
        &self,
        inputs: &Inputs,
        values: Vec<Value>,
        budget: &mut Budget,
    ) -> Result<Value, Fault> {
        budget.begin();
        let memory = budget.remaining_memory();
        let value = eval::evaluate(&self.tree, inputs, values, budget)?;
        if let Value::Bool(_) | Value::Int(_) | Value::Uint(_) | Value::Double(_) = value {
            budget.free_temporaries(memory);
        }
        Ok(value)
    }
}

/// Converts the byte offset of a syntax error to a line and a column.
fn with_line_and_column(text: &str, error: lexer::SyntaxError) -> SyntaxError {
    let before = text.get(..error.offset).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    SyntaxError {
        line: before.matches('\n').count() + 1,
        column: before.get(line_start..).unwrap_or_default().chars().count() + 1,
        message: error.message,
    }
}

#[cfg(test)]
mod tests;
