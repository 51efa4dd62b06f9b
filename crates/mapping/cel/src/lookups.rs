//! Finds the constant field paths that a CEL expression reads, so that impossible ones are noticed before any event.

use std::sync::Arc;

use super::{
    Program, Variable,
    tree::{FoldKind, Kind, Node, Operator, RegexOperation},
    value::Value,
};

/// An access to a part of a variable by fixed names, such as `headers['x-github-event']`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup {
    /// The variable from which the CEL expression reads a part, such as `headers` for `headers['x-github-event']`.
    pub variable: Variable,
    /// Names of the fields from the outside in: `a` and `b` for `body.a.b`.
    pub path: Vec<Arc<str>>,
    /// True if a CEL expression fails if the value that it looks up is missing, such as `body.a`.
    pub needed: bool,
    /// Constant strings with which the expression compares the value that it looks up, by `==`, `!=` or `in`.
    pub compared: Vec<Arc<str>>,
}

impl Program {
    /// Returns the constant field or index paths that the expression reads, such as `body.a` or `headers['x-id']`.
    #[must_use]
    pub fn lookups(&self) -> Vec<Lookup> {
        let mut lookups = Vec::new();
        // The root is required (`true`): if it fails, the whole expression fails.
        collect_lookups(&self.tree, true, &mut lookups);
        lookups
    }

    /// Returns the keys of a variable that the expression reads or tests for. `None`: it uses the whole map, or a key
    /// that it computes.
    #[must_use]
    pub fn keys_used(&self, variable: Variable) -> Option<Vec<Arc<str>>> {
        let mut keys = Some(Vec::new());
        collect_keys(&self.tree, variable, &mut keys);
        keys
    }

    /// Returns the constant strings that can be the expression's result, such as `high` and `low` of `body.open ?
    /// 'high' : 'low'`. The bool says whether there is no other result.
    #[must_use]
    pub fn constant_results(&self) -> (Vec<Arc<str>>, bool) {
        let mut texts = Vec::new();
        let is_complete = collect_constant_results(&self.tree, &mut texts);
        (texts, is_complete)
    }

    /// Returns whether the expression's result can't be a list, for example because it counts or compares.
    #[must_use]
    pub fn never_lists(&self) -> bool {
        is_never_a_list(&self.tree)
    }
}

/// Functions that never return a list.
const SCALAR_FUNCTIONS: [&str; 13] = [
    "bool",
    "contains",
    "double",
    "duration",
    "endsWith",
    "int",
    "join",
    "lowerAscii",
    "size",
    "startsWith",
    "string",
    "timestamp",
    "uint",
];

/// Returns whether this part of an expression surely gives no list. False means that it may give one.
fn is_never_a_list(node: &Node) -> bool {
    match &node.kind {
        // `explode` reads null as an empty list, and an optional may hold a list.
        Kind::Const(value) => !matches!(value, Value::List(_) | Value::Null | Value::Optional(_)),
        Kind::Not(_)
        | Kind::Negate(_)
        | Kind::And(_)
        | Kind::Or(_)
        | Kind::Has { .. }
        | Kind::Map(_) => true,
        Kind::If(parts) => {
            let [_, then, otherwise] = &**parts;
            is_never_a_list(then) && is_never_a_list(otherwise)
        }
        // Only `+` can give a list, and only if both operands are lists.
        Kind::Binary(operator, pair) => {
            *operator != Operator::Add || pair.iter().any(is_never_a_list)
        }
        Kind::Fold(fold) => !matches!(fold.kind, FoldKind::Map | FoldKind::Filter),
        Kind::Call { function, .. } => SCALAR_FUNCTIONS.contains(&function.name()),
        Kind::Regex { operation, .. } => *operation == RegexOperation::Matches,
        _ => false,
    }
}

/// Returns the variable and the field names if the node is an access such as `body.a.b`.
fn access_path(node: &Node) -> Option<(Variable, Vec<Arc<str>>)> {
    let (operand, name) = match &node.kind {
        Kind::Variable(variable) => return Some((*variable, Vec::new())),
        Kind::Select { operand, field }
        | Kind::OptSelect { operand, field }
        | Kind::Has { operand, field } => (&**operand, field),
        Kind::Index(pair) | Kind::OptIndex(pair) => match &**pair {
            [
                operand,
                Node {
                    kind: Kind::Const(Value::String(name)),
                    ..
                },
            ] => (operand, name),
            _ => return None,
        },
        _ => return None,
    };
    let (variable, mut names) = access_path(operand)?;
    names.push(Arc::clone(name));
    Some((variable, names))
}

/// Collects the accesses to variables, such as `body.a.b`, in a node and its children. `is_required` is true if the
/// whole expression fails when this node fails.
fn collect_lookups(node: &Node, is_required: bool, lookups: &mut Vec<Lookup>) {
    if let Some((variable, path)) = access_path(node).filter(|(_, path)| !path.is_empty()) {
        let fails_if_missing = matches!(node.kind, Kind::Select { .. } | Kind::Index(_));
        lookups.push(Lookup {
            variable,
            path,
            needed: is_required && fails_if_missing,
            compared: Vec::new(),
        });
    }
    match &node.kind {
        Kind::If(parts) => {
            let [condition, then, otherwise] = &**parts;
            collect_lookups(condition, is_required, lookups);
            collect_lookups(then, false, lookups);
            collect_lookups(otherwise, false, lookups);
        }
        // No term of `&&` or `||` is required: its error is ignored if another term decides the result.
        Kind::And(terms) | Kind::Or(terms) => {
            for term in terms {
                collect_lookups(term, false, lookups);
            }
        }
        Kind::Fold(fold) => {
            collect_lookups(&fold.collection, is_required, lookups);
            fold.filter
                .iter()
                .for_each(|filter| collect_lookups(filter, false, lookups));
            collect_lookups(&fold.body, false, lookups);
        }
        Kind::OptMap { operand, body, .. } => {
            collect_lookups(operand, is_required, lookups);
            collect_lookups(body, false, lookups);
        }
        Kind::Binary(operator, pair) => {
            let [left, right] = &**pair;
            for (side, other) in [(left, right), (right, left)] {
                let first_new = lookups.len();
                collect_lookups(side, is_required, lookups);
                // A node's lookup is pushed before those of its children, so the first new one is the operand's.
                if let Some(lookup) = lookups
                    .get_mut(first_new)
                    .filter(|_| access_path(side).is_some())
                {
                    lookup.compared = compared_strings(*operator, other);
                }
            }
        }
        _ => node.for_each_child(&mut |child| collect_lookups(child, is_required, lookups)),
    }
}

/// Adds the fixed keys by which a node and its children use a variable. Any other use of it leaves `None`.
fn collect_keys(node: &Node, variable: Variable, keys: &mut Option<Vec<Arc<str>>>) {
    let is_variable = |node: &Node| matches!(node.kind, Kind::Variable(it) if it == variable);
    let key = match &node.kind {
        Kind::Binary(Operator::In, pair)
            if let [key, map] = &**pair
                && is_variable(map) =>
        {
            compared_strings(Operator::Equal, key).pop()
        }
        _ => access_path(node)
            .filter(|(it, _)| *it == variable)
            .and_then(|(_, path)| path.into_iter().next()),
    };
    match (key, keys.as_mut()) {
        (Some(key), Some(keys)) => keys.push(key),
        _ if is_variable(node) => *keys = None,
        _ => node.for_each_child(&mut |child| collect_keys(child, variable, keys)),
    }
}

/// Returns the string literals in `node` if it is an operand of `==` or `!=`, or the list of an `in`.
fn compared_strings(operator: Operator, node: &Node) -> Vec<Arc<str>> {
    match (operator, &node.kind) {
        (Operator::Equal | Operator::NotEqual, Kind::Const(Value::String(text))) => {
            vec![Arc::clone(text)]
        }
        (Operator::In, Kind::List(elements)) => elements
            .iter()
            .flat_map(|element| compared_strings(Operator::Equal, &element.value))
            .collect(),
        _ => Vec::new(),
    }
}

/// Adds to `texts` the constant texts that a part of a CEL expression can give, such as `high` and `low`
/// for `x ? 'high' : 'low'`. Returns false if this part can give other values, too.
pub(super) fn collect_constant_results(node: &Node, texts: &mut Vec<Arc<str>>) -> bool {
    match &node.kind {
        Kind::Const(Value::String(text)) => {
            texts.push(Arc::clone(text));
            true
        }
        Kind::If(parts) => {
            let [_, then, otherwise] = &**parts;
            let then = collect_constant_results(then, texts);
            collect_constant_results(otherwise, texts) && then
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scope;

    fn lookups(text: &str) -> Vec<(String, bool, Vec<String>)> {
        let scope = Scope::REQUEST.with(Variable::Event);
        let lookups = Program::compile(text, scope).unwrap().lookups();
        let told = lookups.into_iter().map(|lookup| {
            let path = format!("{}.{}", lookup.variable.name(), lookup.path.join("."));
            let compared = lookup.compared.iter().map(ToString::to_string).collect();
            (path, lookup.needed, compared)
        });
        told.collect()
    }

    #[test]
    fn lookups_are_found() {
        let none = Vec::new;
        assert_eq!(
            lookups("'github_' + headers['X-GitHub-Event']"),
            [("headers.X-GitHub-Event".to_owned(), true, none())]
        );
        assert_eq!(
            lookups("body.a.?b.orValue('')"),
            [
                ("body.a.b".to_owned(), false, none()),
                ("body.a".to_owned(), true, none())
            ]
        );
        for guarded in [
            "has(body.a)",
            "query.?a",
            "body.a || true",
            "true ? 1 : body.a",
        ] {
            assert!(
                lookups(guarded).iter().all(|(_, needed, _)| !needed),
                "{guarded}"
            );
        }
        assert_eq!(
            lookups("event.severity in ['high', 'HIGH'] && 'x' == event.category"),
            [
                (
                    "event.severity".to_owned(),
                    false,
                    vec!["high".to_owned(), "HIGH".to_owned()]
                ),
                ("event.category".to_owned(), false, vec!["x".to_owned()]),
            ]
        );
    }

    #[test]
    fn scalar_expressions_never_list() {
        let never = |text: &str| {
            Program::compile(text, Scope::REQUEST)
                .unwrap()
                .never_lists()
        };
        for text in [
            "7",
            "size(body.a)",
            "body.a.size() + 1",
            "body.a == 1 ? 'x' : 'y'",
        ] {
            assert!(never(text), "{text}");
        }
        for text in [
            "body",
            "[1]",
            "body.a + body.b",
            "null",
            "body.a == 1 ? body.b : 1",
            "body.map(x, 1)",
        ] {
            assert!(!never(text), "{text}");
        }
    }

    #[test]
    fn constant_outcomes_are_found() {
        let outcomes = |text: &str| {
            let (texts, all) = Program::compile(text, Scope::REQUEST)
                .unwrap()
                .constant_results();
            (texts.join(" "), all)
        };
        assert_eq!(outcomes("'hihg'"), ("hihg".to_owned(), true));
        assert_eq!(
            outcomes("has(body.a) ? 'high' : 'low'"),
            ("high low".to_owned(), true)
        );
        assert_eq!(
            outcomes("has(body.a) ? body.a : 'low'"),
            ("low".to_owned(), false)
        );
    }
}
