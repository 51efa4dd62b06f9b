//! Defines a CEL syntax tree that is ready to run: names are resolved, constants are values, patterns are compiled.

use std::{fmt, sync::Arc};

use super::{functions::Function, value::Value};

/// A node of an expression's syntax tree.
#[derive(Clone, Debug)]
pub(super) struct Node {
    /// Depth of the tree from this node on. The node itself counts as one.
    pub(super) depth: usize,
    pub(super) kind: Kind,
}

#[derive(Clone, Debug)]
pub(super) enum Kind {
    Const(Value),
    /// A variable of the event, such as `body`.
    Variable(super::Variable),
    /// A loop variable of a macro such as `filter`. `slot` is its index among the loop variables in scope.
    Local {
        slot: usize,
        name: Arc<str>,
    },
    Select {
        operand: Box<Node>,
        field: Arc<str>,
    },
    OptSelect {
        operand: Box<Node>,
        field: Arc<str>,
    },
    Has {
        operand: Box<Node>,
        field: Arc<str>,
    },
    Index(Box<[Node; 2]>),
    OptIndex(Box<[Node; 2]>),
    Not(Box<Node>),
    Negate(Box<Node>),
    And(Vec<Node>),
    Or(Vec<Node>),
    If(Box<[Node; 3]>),
    Binary(Operator, Box<[Node; 2]>),
    List(Vec<Element>),
    Map(Vec<Entry>),
    Fold(Box<Fold>),
    /// `optMap` and `optFlatMap`. If `operand` has a value, `body` is evaluated with a variable that holds it.
    OptMap {
        operand: Box<Node>,
        body: Box<Node>,
        flat: bool,
    },
    /// A function call. The receiver of a method is the first argument.
    Call {
        function: Function,
        args: Vec<Node>,
    },
    Regex {
        operation: RegexOperation,
        args: Vec<Node>,
        pattern: Arc<super::pattern::Pattern>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    In,
}

#[derive(Clone, Debug)]
pub(super) struct Element {
    pub(super) optional: bool,
    pub(super) value: Node,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) optional: bool,
    pub(super) key: Node,
    pub(super) value: Node,
}

/// A loop over a list or map.
#[derive(Clone, Debug)]
pub(super) struct Fold {
    pub(super) kind: FoldKind,
    pub(super) collection: Node,
    /// True if the loop has two variables: index and element, or key and value.
    pub(super) has_two_variables: bool,
    pub(super) filter: Option<Node>,
    pub(super) body: Node,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FoldKind {
    All,
    Exists,
    ExistsOne,
    Map,
    Filter,
    TransformMap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegexOperation {
    Matches,
    Find,
    FindAll,
}

impl Operator {
    pub(super) const fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulo => "%",
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessEqual => "<=",
            Self::Greater => ">",
            Self::GreaterEqual => ">=",
            Self::In => "in",
        }
    }
}

/// Writes a path as the user wrote it, such as `body.items[0]`, for errors. Calls and other operations become `(…)`.
impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Kind::Variable(variable) => f.write_str(variable.name()),
            Kind::Local { name, .. } => f.write_str(name),
            Kind::Select { operand, field } => write!(f, "{operand}.{field}"),
            Kind::OptSelect { operand, field } => write!(f, "{operand}.?{field}"),
            Kind::Index(pair) => {
                let [operand, index] = &**pair;
                write!(f, "{operand}[{index}]")
            }
            Kind::Const(Value::String(text)) if text.len() <= 64 => write!(f, "'{text}'"),
            Kind::Const(Value::Int(int)) => int.fmt(f),
            _ => f.write_str("(…)"),
        }
    }
}

impl Node {
    /// Calls `visit` for each use of a variable, such as `body`, in the expression.
    pub(super) fn visit_variables(&self, visit: &mut impl FnMut(super::Variable)) {
        if let Kind::Variable(variable) = &self.kind {
            visit(*variable);
        }
        self.for_each_child(&mut |child| child.visit_variables(visit));
    }

    /// Returns about how many bytes of memory the expression takes at most.
    pub(super) fn memory_bytes(&self) -> usize {
        let mut bytes = 2 * size_of::<Self>();
        match &self.kind {
            Kind::Regex { pattern, .. } => bytes += pattern.memory_bytes(),
            Kind::Const(value) => bytes += value.created_bytes(),
            _ => {}
        }
        self.for_each_child(&mut |child| bytes += child.memory_bytes());
        bytes
    }

    pub(super) fn for_each_child<'a>(&'a self, visit: &mut dyn FnMut(&'a Self)) {
        match &self.kind {
            Kind::Const(_) | Kind::Variable(_) | Kind::Local { .. } => {}
            Kind::Select { operand, .. }
            | Kind::OptSelect { operand, .. }
            | Kind::Has { operand, .. }
            | Kind::Not(operand)
            | Kind::Negate(operand) => visit(operand),
            Kind::Index(pair) | Kind::OptIndex(pair) | Kind::Binary(_, pair) => {
                pair.iter().for_each(visit);
            }
            Kind::If(parts) => parts.iter().for_each(visit),
            Kind::And(nodes) | Kind::Or(nodes) => nodes.iter().for_each(visit),
            Kind::Call { args, .. } | Kind::Regex { args, .. } => args.iter().for_each(visit),
            Kind::List(elements) => elements.iter().for_each(|element| visit(&element.value)),
            Kind::Map(entries) => {
                for entry in entries {
                    visit(&entry.key);
                    visit(&entry.value);
                }
            }
            Kind::Fold(fold) => {
                visit(&fold.collection);
                fold.filter.iter().for_each(&mut *visit);
                visit(&fold.body);
            }
            Kind::OptMap { operand, body, .. } => {
                visit(operand);
                visit(body);
            }
        }
    }
}
