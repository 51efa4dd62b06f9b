//! Finds the fields that an expression reads without testing for them, and how to read them so that it can't fail.
//!
//! A test counts wherever it is in the expression, also where it doesn't protect the read.

use super::{
    Program,
    tree::{Kind, Node, Operator},
    value::Value,
};

/// The name that a list's first entry has in a path. A batch of one has no other entry.
const FIRST_ENTRY: &str = "[0]";

/// A read by fixed names, such as `body.a.b`, that fails if one of its fields is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnguardedRead {
    /// The first field that may be missing, such as `body.a`.
    pub field: String,
    /// The same read with `.?`, such as `body.?a.?b.orValue('')`.
    pub guarded: String,
}

/// A variable, and the fixed names by which an expression reads a part of it.
struct Access<'a> {
    /// The variable's name, and those of the fields.
    path: Vec<&'a str>,
    /// Number of names at the beginning of `path` whose absence is an error.
    required: usize,
    /// What turns the path with `.?` into a value like the original one.
    ending: String,
}

impl Program {
    /// Returns the unguarded reads, in their order. `may_be_missing` gets a variable's name and those of its fields.
    #[must_use]
    pub fn unguarded_reads(&self, may_be_missing: impl Fn(&[&str]) -> bool) -> Vec<UnguardedRead> {
        let mut accesses = Vec::new();
        collect(&self.tree, "false", &mut accesses);
        let is_tested = |path: &[&str]| {
            let tests = |it: &Access<'_>| it.required < path.len() && it.path.starts_with(path);
            accesses.iter().any(tests)
        };
        let unguarded = |access: &Access<'_>| {
            let mut prefixes = (2..=access.required).filter_map(|length| access.path.get(..length));
            let field = prefixes.find(|path| may_be_missing(path) && !is_tested(path))?;
            Some(UnguardedRead {
                field: write_path(field, field.len()),
                guarded: write_path(&access.path, field.len() - 1) + &access.ending,
            })
        };
        accesses.iter().filter_map(unguarded).collect()
    }
}

impl<'a> Access<'a> {
    /// Returns the access that a node is. `fallback` is the literal that stands for a missing value at its place.
    fn of(node: &'a Node, fallback: &str) -> Option<Self> {
        let variable = |name| Self {
            path: vec![name],
            required: 1,
            ending: String::new(),
        };
        let (operand, name) = match &node.kind {
            Kind::Variable(it) => return Some(variable(it.name())),
            Kind::Local { name, .. } => return Some(variable(name)),
            Kind::Select { operand, field }
            | Kind::OptSelect { operand, field }
            | Kind::Has { operand, field } => (&**operand, &**field),
            Kind::Index(pair) | Kind::OptIndex(pair) => {
                let [operand, key] = &**pair;
                let is_first = matches!(key.kind, Kind::Const(Value::Int(0)));
                let name = constant_text(key).or_else(|| is_first.then_some(FIRST_ENTRY))?;
                (operand, name)
            }
            _ => return None,
        };
        let mut access = Self::of(operand, fallback)?;
        access.ending = match node.kind {
            Kind::Select { .. } | Kind::Index(_) if access.required == access.path.len() => {
                access.required += 1;
                format!(".orValue({fallback})")
            }
            Kind::Has { .. } => ".hasValue()".to_owned(),
            _ => String::new(),
        };
        access.path.push(name);
        Some(access)
    }
}

/// Collects the longest accesses in a node and its children.
fn collect<'a>(node: &'a Node, fallback: &str, accesses: &mut Vec<Access<'a>>) {
    if let Some(access) = Access::of(node, fallback) {
        return accesses.push(access);
    }
    match &node.kind {
        Kind::And(_) | Kind::Or(_) | Kind::Not(_) => {
            node.for_each_child(&mut |child| collect(child, "false", accesses));
        }
        Kind::If(parts) => {
            let [condition, then, otherwise] = &**parts;
            collect(condition, "false", accesses);
            collect(then, fallback, accesses);
            collect(otherwise, fallback, accesses);
        }
        Kind::Binary(Operator::In, pair) => {
            let [element, collection] = &**pair;
            collect(element, "''", accesses);
            collect(collection, "[]", accesses);
            accesses.extend(key_test(element, collection));
        }
        Kind::Binary(_, pair) => {
            let [left, right] = &**pair;
            collect(left, fallback_like(right), accesses);
            collect(right, fallback_like(left), accesses);
        }
        Kind::Fold(fold) => {
            collect(&fold.collection, "[]", accesses);
            for condition in fold.filter.iter().chain([&fold.body]) {
                collect(condition, "false", accesses);
            }
        }
        _ => node.for_each_child(&mut |child| collect(child, "''", accesses)),
    }
}

/// Returns the test for a field that `'name' in map` is.
fn key_test<'a>(key: &'a Node, map: &'a Node) -> Option<Access<'a>> {
    let mut access = Access::of(map, "[]")?;
    access.path.push(constant_text(key)?);
    let ending = ".hasValue()".to_owned();
    Some(Access { ending, ..access })
}

fn constant_text(node: &Node) -> Option<&str> {
    match &node.kind {
        Kind::Const(Value::String(text)) => Some(text),
        _ => None,
    }
}

/// Returns an empty value of the type with which a field is compared.
const fn fallback_like(other: &Node) -> &'static str {
    match &other.kind {
        Kind::Const(Value::Bool(_)) => "false",
        Kind::Const(Value::Int(_) | Value::Uint(_) | Value::Double(_)) => "0",
        _ => "''",
    }
}

/// Writes a path in CEL, with `?` before all names but the first `required` ones.
fn write_path(path: &[&str], required: usize) -> String {
    let write_step = |(index, name): (usize, &&str)| {
        let mark = if index < required { "" } else { "?" };
        let is_identifier = name.starts_with(|it: char| !it.is_ascii_digit())
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_');
        match index {
            0 => (*name).to_owned(),
            _ if *name == FIRST_ENTRY => format!("[{mark}0]"),
            _ if is_identifier => format!(".{mark}{name}"),
            _ => format!("[{mark}'{}']", name.escape_default()),
        }
    };
    path.iter().enumerate().map(write_step).collect()
}

#[cfg(test)]
mod tests {
    use crate::{Budget, DEPTH, Inputs, Program, Scope, Value, Variable, from_json};

    fn advice(text: &str) -> Vec<String> {
        let program = Program::compile(text, Scope::REQUEST).unwrap();
        let reads = program.unguarded_reads(|path| path[0] == "body" && path != ["body", "id"]);
        reads.into_iter().map(|it| it.guarded).collect()
    }

    #[test]
    fn the_offered_form_is_guarded_and_fails_on_no_missing_field() {
        let mut inputs = Inputs::default();
        let body = from_json(r#"{"id":{},"list":[]}"#, DEPTH, 10).unwrap();
        inputs.set(Variable::Body, body);
        for (template, read, guarded) in [
            ("# == 'x'", "body.a.b", "body.?a.?b.orValue('')"),
            ("# == 'x'", "body.id.b", "body.id.?b.orValue('')"),
            ("true && 7 < #", "body.a", "body.?a.orValue(0)"),
            ("#", "body.a", "body.?a.orValue(false)"),
            ("#", "has(body.a.b)", "body.?a.?b.hasValue()"),
            ("#.orValue(false)", "body.a.?b", "body.?a.?b"),
            ("# in ['x']", "body['a-b']", "body[?'a-b'].orValue('')"),
            ("# == 'x'", "body.a[0].b", "body.?a[?0].?b.orValue('')"),
            (
                "# == 'x'",
                "body.list[0].b",
                "body.?list[?0].?b.orValue('')",
            ),
            ("#.startsWith('x')", "body.a", "body.?a.orValue('')"),
            ("#.exists(it, it.b)", "body.a", "body.?a.orValue([])"),
        ] {
            assert_eq!(advice(&template.replace('#', read)), [guarded]);
            let mended = template.replace('#', guarded);
            assert!(advice(&mended).is_empty(), "{mended}");
            let program = Program::compile(&mended, Scope::REQUEST).unwrap();
            let result = program.evaluate(&inputs, &mut Budget::default());
            assert!(matches!(result, Ok(Value::Bool(false))), "{mended}");
        }
    }

    #[test]
    fn a_tested_field_is_guarded() {
        for text in [
            "has(body.a) && body.a == 1",
            "has(body.a) && has(body.a.b) ? body.a.b : false",
            "body.?a.b.hasValue() && body.a.b == 1",
            "'a' in body && body['a'] == 1",
            "body.id == query.id",
        ] {
            assert!(advice(text).is_empty(), "{text}");
        }
        assert_eq!(
            advice("has(body.a) && body.a.b == 1"),
            ["body.a.?b.orValue(0)"]
        );
        assert_eq!(advice("body[0].a == 1"), ["body[?0].?a.orValue(0)"]);
    }
}
