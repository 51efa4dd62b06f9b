//! Computes the values of an object that `informer.onChangeOf` names, and words how two sets of them differ.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use cel::{Budget, Inputs, Program, Scope, Value, Variable};

use crate::{body, pipeline::CompileError, text::clip};

/// Header with `created`, `updated`, `unknown` or `deleted`.
pub const CHANGE_HEADER: &str = "change";

/// Header of an update, such as `image: a → b; replicas: 2 → 3`.
pub const CHANGES_HEADER: &str = "changes";

const MAX_SHOWN_CHARS: usize = 200;

/// Stands for a value that is absent or null, or whose expression fails.
const NONE: &str = "none";

#[derive(Debug)]
pub struct ChangeExpressions(Vec<(String, Program)>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Compared {
    digest: u64,
    /// `None` for a list or a map, which may hold passwords, as a container's `env` does.
    shown: Option<Box<str>>,
}

/// The values of one object, in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values(Box<[Compared]>);

impl Values {
    /// Returns about how much memory they own.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let texts = self.0.iter().filter_map(|it| it.shown.as_ref());
        size_of_val(&*self.0) + texts.map(|it| it.len().next_multiple_of(16)).sum::<usize>()
    }
}

impl Compared {
    fn new(text: &str, is_shown: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        let one_line = || {
            clip(text, MAX_SHOWN_CHARS)
                .replace(|it: char| it.is_control() || it.is_whitespace(), " ")
        };
        Self {
            digest: hasher.finish(),
            shown: is_shown.then(|| one_line().into()),
        }
    }

    fn of(value: &Value, budget: &mut Budget) -> Result<Self, cel::Fault> {
        Ok(match (value, cel::scalar_text(value)) {
            (Value::Null, _) => Self::new(NONE, true),
            (_, Some(text)) if text.is_empty() => Self::new("\"\"", true),
            (_, Some(text)) => Self::new(&text, true),
            (_, None) => Self::new(&cel::json_text(value, budget)?, false),
        })
    }
}

impl ChangeExpressions {
    /// Compiles `informer.onChangeOf`.
    ///
    /// # Errors
    /// An expression doesn't compile.
    pub fn new(texts: &BTreeMap<String, String>) -> Result<Self, CompileError> {
        let compile = |(name, text): (&String, &String)| {
            let program = Program::compile(text, Scope::default().with(Variable::Body));
            program
                .map(|it| (name.clone(), it))
                .map_err(|error| CompileError {
                    field: format!("source.informer.onChangeOf.{name}"),
                    message: error.to_string(),
                })
        };
        texts
            .iter()
            .map(compile)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Returns the values of an object in JSON, and the first error.
    #[must_use]
    pub fn values(&self, object: &[u8]) -> (Values, Option<String>) {
        let (mut inputs, mut first_error) = (Inputs::default(), None);
        match body::parse("application/json", object) {
            Ok(body) => inputs.set(Variable::Body, body),
            Err(error) => first_error = Some(format!("the object can't be read: {error}")),
        }
        let evaluate = |(name, program): &(String, Program)| {
            let mut budget = Budget::default();
            let value = program.evaluate(&inputs, &mut budget);
            value
                .and_then(|it| Compared::of(it.content(), &mut budget))
                .unwrap_or_else(|fault| {
                    first_error.get_or_insert_with(|| {
                        format!("source.informer.onChangeOf.{name}: {fault}")
                    });
                    Compared::new(NONE, true)
                })
        };
        let values = Values(self.0.iter().map(evaluate).collect());
        (values, first_error)
    }

    /// Returns the text of [`CHANGES_HEADER`], which is empty if no value differs. What `old` lacks counts as none.
    #[must_use]
    pub fn describe(&self, old: &Values, new: &Values) -> String {
        let none = Compared::new(NONE, true);
        let old = old.0.iter().chain(std::iter::repeat(&none));
        let changed = self
            .0
            .iter()
            .zip(old.zip(&new.0))
            .filter(|(_, (old, new))| old.digest != new.digest);
        let changes = changed.map(|((name, _), (old, new))| match (&old.shown, &new.shown) {
            (Some(old), Some(new)) if old != new => format!("{name}: {old} → {new}"),
            _ => format!("{name}: changed"),
        });
        changes.collect::<Vec<_>>().join("; ")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn change(old: serde_json::Value, new: serde_json::Value) -> (String, Option<String>) {
        let texts =
            [("b", "body.b"), ("a", "body.?a")].map(|(name, text)| (name.into(), text.into()));
        let expressions = ChangeExpressions::new(&texts.into()).unwrap();
        let [(old, _), (new, error)] =
            [old, new].map(|it| expressions.values(it.to_string().as_bytes()));
        (expressions.describe(&old, &new), error)
    }

    #[test]
    fn only_scalars_are_shown_each_in_one_line() {
        let long = |end: &str| json!({ "b": "x".repeat(300) + end });
        for (old, new, text) in [
            (json!({ "b": 2, "noise": 1 }), json!({ "b": 2 }), ""),
            (
                json!({ "b": 2 }),
                json!({ "a": "x\n\u{1b}y", "b": 3 }),
                "a: none → x  y; b: 2 → 3",
            ),
            (json!({ "b": "x" }), json!({ "b": "" }), "b: x → \"\""),
            (
                json!({ "b": ["secret"] }),
                json!({ "b": ["other"] }),
                "b: changed",
            ),
            (
                json!({ "b": { "x": 1, "y": 2 } }),
                json!({ "b": { "y": 2, "x": 1 } }),
                "",
            ),
        ] {
            assert_eq!(change(old, new), (text.to_owned(), None));
        }
        let (text, _) = change(long("1"), long("2"));
        assert_eq!(
            text.chars().count(),
            "b:  → ".chars().count() + 2 * MAX_SHOWN_CHARS
        );
    }

    #[test]
    fn an_expression_that_fails_gives_none() {
        let (text, error) = change(json!({ "b": 2 }), json!({}));
        assert_eq!(text, "b: 2 → none");
        assert!(error.unwrap().starts_with("source.informer.onChangeOf.b: "));
    }
}
