//! Reads Kubernetes objects from YAML and JSON files, with the line numbers of their fields.

use std::{collections::BTreeSet, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{Error as _, MapAccess, SeqAccess, Visitor},
};
use serde_json::Value;
use serde_saphyr::{
    Location, Spanned,
    budget::{Budget, BudgetBreach},
};

use crate::vocabulary;

/// Maximum depth of nesting in a YAML file, since reading recurses into each level. A deeper text is refused.
const MAX_DEPTH: usize = 64;

/// Text of a file that is to be validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// Name of the file, or `-` for standard input.
    pub name: String,
    /// Content of the file: JSON, or YAML with one or more documents.
    pub text: String,
}

/// One Kubernetes object in a file, with the line numbers of its fields.
#[derive(Clone, Debug)]
pub struct Document {
    pub file: String,
    /// Number of the object in its file, from 1.
    pub number: usize,
    pub object: Value,
    lines: LineTree,
}

/// Error for a file that can't be read as YAML or JSON.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {message}")]
pub struct Unreadable {
    pub file: String,
    /// The error, with its position.
    pub message: String,
}

/// Line numbers of an object's fields in a YAML file, nested like the object.
#[derive(Clone, Debug, Default)]
struct LineTree {
    line: Option<u64>,
    /// The field's name as kubectl reads it, if that differs: an unquoted `on` becomes `true`.
    kubectl_name: Option<String>,
    /// True if the value has a `?`, and stands within `{ }` or `[ ]` without quotes.
    needs_quotes: bool,
    children: ChildLines,
}

#[derive(Clone, Debug, Default)]
enum ChildLines {
    #[default]
    Leaf,
    Fields(Vec<(String, LineTree)>),
    Items(Vec<LineTree>),
}

impl Document {
    /// Returns the line of the field at `path`, such as `spec.filters[1].name`, or else of its nearest ancestor.
    #[must_use]
    pub fn line(&self, path: &str) -> Option<u64> {
        self.lines.line_of(path)
    }

    /// Returns the line of the field at `path`. `None`: the document doesn't have that field.
    #[must_use]
    pub fn own_line(&self, path: &str) -> Option<u64> {
        let (mut lines, mut rest) = (&self.lines, path);
        while !rest.is_empty() {
            (lines, rest) = lines.first_path_segment(rest.strip_prefix('.').unwrap_or(rest))?;
        }
        lines.line
    }

    /// Returns the paths of unquoted field names that kubectl reads differently, each with the name that it reads.
    #[must_use]
    pub fn renamed(&self) -> Vec<(String, &str)> {
        let fields = self.lines.descendants("").into_iter();
        let renamed =
            fields.filter_map(|(path, lines)| Some((path, lines.kubectl_name.as_deref()?)));
        renamed.collect()
    }

    /// Returns the paths of values that kubectl can't parse unquoted: in YAML 1.1, `?` ends them in `{ }` or `[ ]`.
    #[must_use]
    pub fn needing_quotes(&self) -> Vec<String> {
        let mut fields = self.lines.descendants("");
        fields.retain(|(_, lines)| lines.needs_quotes);
        fields.into_iter().map(|(path, _)| path).collect()
    }

    /// Returns the object as `Kind namespace/name` for messages, without the parts that are missing.
    #[must_use]
    pub fn title(&self) -> String {
        let text = |pointer: &str| self.object.pointer(pointer).and_then(Value::as_str);
        let kind = text("/kind").unwrap_or("object");
        match (text("/metadata/namespace"), text("/metadata/name")) {
            (Some(namespace), Some(name)) => format!("{kind} {namespace}/{name}"),
            (None, Some(name)) => format!("{kind} {name}"),
            (_, None) => kind.to_owned(),
        }
    }
}

/// Reads the Kubernetes objects in a file. A list (`kind: List`, `IngestorList`, …) is replaced by its items.
///
/// # Errors
/// The file is no valid YAML or JSON. The error has the line.
pub fn read(input: &Input) -> Result<Vec<Document>, Unreadable> {
    let text = input.text.as_str();
    let roots = if looks_like_json(text) {
        read_json(text)
    } else {
        read_yaml(text)
    };
    let roots = roots.map_err(|message| Unreadable {
        file: input.name.clone(),
        message,
    })?;
    let objects = roots
        .into_iter()
        .filter(|(object, _)| !object.is_null())
        .flat_map(|(object, lines)| list_items(object, lines));
    Ok(objects
        .enumerate()
        .map(|(index, (object, lines))| Document {
            file: input.name.clone(),
            number: index + 1,
            object,
            lines,
        })
        .collect())
}

fn looks_like_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// Reads JSON documents, without line numbers. A YAML reader would give escapes other meanings.
fn read_json(text: &str) -> Result<Vec<(Value, LineTree)>, String> {
    serde_json::Deserializer::from_str(text)
        .into_iter::<Value>()
        .map(|value| value.map(|value| (value, LineTree::default())))
        .collect::<Result<_, _>>()
        .map_err(|error| error.to_string())
}

/// Parses each YAML document of `text` into JSON, with the line numbers of its fields.
fn read_yaml(text: &str) -> Result<Vec<(Value, LineTree)>, String> {
    let nodes: Vec<Spanned<Node>> =
        serde_saphyr::from_multiple(text).map_err(|error| explain_yaml_error(&error))?;
    nodes
        .into_iter()
        .map(|node| {
            let in_flow_style = false;
            to_json_and_lines(node, text, MAX_DEPTH, in_flow_style)
                .ok_or_else(|| "nested too deep".to_owned())
        })
        .collect()
}

/// Returns the message for an error of the YAML reader. One about a limit names the limit, and says what to do.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only files that are made to exceed them reach the other limits"
)]
fn explain_yaml_error(error: &serde_saphyr::Error) -> String {
    let serde_saphyr::Error::Budget { breach, .. } = error.without_snippet() else {
        return error.to_string();
    };
    let limits = Budget::default();
    let excess = match breach {
        BudgetBreach::Depth { .. } => {
            return format!("it is nested more than {} levels deep", limits.max_depth);
        }
        BudgetBreach::Documents { .. } => format!("more than {} documents", limits.max_documents),
        BudgetBreach::Nodes { .. } => format!("more than {} keys and values", limits.max_nodes),
        BudgetBreach::ScalarBytes { .. } => {
            let mebibytes = limits.max_total_scalar_bytes >> 20;
            format!("more than {mebibytes} MiB of text")
        }
        _ => "too many values, anchors or aliases".to_owned(),
    };
    format!("it has {excess}: split it into several files, or give it as JSON")
}

/// Returns the items of a Kubernetes list, each with its line numbers. Any other object is returned alone.
fn list_items(object: Value, lines: LineTree) -> Vec<(Value, LineTree)> {
    let is_list = object
        .get("kind")
        .and_then(Value::as_str)
        .is_some_and(|kind| kind.ends_with("List"));
    let Some(items) = object
        .get("items")
        .and_then(Value::as_array)
        .filter(|_| is_list)
    else {
        return vec![(object, lines)];
    };
    let item_lines = lines.field("items").cloned().unwrap_or_default();
    items
        .iter()
        .enumerate()
        .map(|(index, item)| {
            (
                item.clone(),
                item_lines.list_entry(index).cloned().unwrap_or_default(),
            )
        })
        .collect()
}

impl LineTree {
    /// Returns the subtree for the field `name`, if this node is a YAML mapping.
    fn field(&self, name: &str) -> Option<&Self> {
        match &self.children {
            ChildLines::Fields(fields) => fields
                .iter()
                .find(|(field, _)| field == name)
                .map(|(_, l)| l),
            ChildLines::Leaf | ChildLines::Items(_) => None,
        }
    }

    /// Returns the subtree for the entry at `index`, if this node is a YAML list.
    fn list_entry(&self, index: usize) -> Option<&Self> {
        match &self.children {
            ChildLines::Items(items) => items.get(index),
            ChildLines::Leaf | ChildLines::Fields(_) => None,
        }
    }

    /// Returns all nodes below this YAML node, which is at `path`, each with its own path such as `spec.filters[1]`.
    fn descendants(&self, path: &str) -> Vec<(String, &Self)> {
        let children: Vec<(String, &Self)> = match &self.children {
            ChildLines::Leaf => Vec::new(),
            ChildLines::Fields(fields) => {
                let fields = fields.iter();
                let dot = if path.is_empty() { "" } else { "." };
                fields
                    .map(|(name, child)| (format!("{path}{dot}{name}"), child))
                    .collect()
            }
            ChildLines::Items(items) => {
                let items = items.iter().enumerate();
                items
                    .map(|(index, child)| (format!("{path}[{index}]"), child))
                    .collect()
            }
        };
        let mut all = Vec::new();
        for (path, child) in children {
            all.push((path.clone(), child));
            all.extend(child.descendants(&path));
        }
        all
    }

    /// Returns the line of the field at `path` below this node, or else of its nearest ancestor that has one.
    fn line_of(&self, path: &str) -> Option<u64> {
        let path = path.strip_prefix('.').unwrap_or(path);
        self.first_path_segment(path)
            .and_then(|(child, rest)| child.line_of(rest))
            .or(self.line)
    }

    /// Returns the field or list entry with which `path` begins, and the rest of the path. Names may contain dots,
    /// so that the path `a.b.c` can begin with the field `a` or with the field `a.b`: the longest name is taken.
    fn first_path_segment<'p>(&self, path: &'p str) -> Option<(&Self, &'p str)> {
        match &self.children {
            ChildLines::Leaf => None,
            ChildLines::Items(_) => {
                let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
                Some((self.list_entry(index.parse().ok()?)?, rest))
            }
            ChildLines::Fields(fields) => fields
                .iter()
                .filter_map(|(name, child)| Some((name.len(), child, path_after(path, name)?)))
                .max_by_key(|(length, ..)| *length)
                .map(|(_, child, rest)| (child, rest)),
        }
    }
}

/// Strips the leading field `name`, written as `name` or `[name]`, from a path; `None` if the path begins otherwise.
fn path_after<'p>(path: &'p str, name: &str) -> Option<&'p str> {
    let bare = path
        .strip_prefix(name)
        .filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    bare.or_else(|| {
        path.strip_prefix('[')?
            .strip_prefix(name)?
            .strip_prefix(']')
    })
}

// === reading YAML ===

enum Node {
    Scalar(Value),
    Fields(Vec<(Spanned<String>, Spanned<Self>)>),
    Items(Vec<Spanned<Self>>),
}

/// Returns the rest of the YAML text from this location on.
fn text_at(at: Location, text: &str) -> Option<&str> {
    text.get(usize::try_from(at.span().byte_offset()?).ok()?..)
}

/// Returns whether the YAML scalar at this location is plain: neither quoted nor a block (`|`, `>`).
fn is_plain(at: Location, text: &str) -> bool {
    text_at(at, text).is_some_and(|rest| !rest.starts_with(['"', '\'', '|', '>']))
}

/// Returns the name that kubectl makes of an unquoted field name; `None` if it is unchanged. Kubectl reads YAML 1.1,
/// where some names are booleans or numbers: `on` becomes `true`, and `0x10` becomes `16`.
fn kubectl_name(name: &str) -> Option<String> {
    let digits = name.replace('_', "");
    let is_number = name.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
        && digits.contains(|c: char| c.is_ascii_digit());
    let radix = |prefix: &str, radix| i64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok();
    let integer = radix("0x", 16)
        .or_else(|| radix("0b", 2))
        .or_else(|| radix("0o", 8))
        .or_else(|| radix("0", 8))
        .or_else(|| digits.parse().ok());
    let converted = match (vocabulary::yaml_bool(name), integer) {
        (Some(boolean), _) => boolean.to_string(),
        (None, _) if !is_number => return None,
        (None, Some(integer)) => integer.to_string(),
        (None, None) => digits.parse::<f32>().ok()?.to_string(),
    };
    (converted != name).then_some(converted)
}

/// Returns whether a node is a collection in `{ }` or `[ ]`.
fn is_flow(node: &Spanned<Node>, text: &str) -> bool {
    let source_text = text_at(node.referenced, text).unwrap_or_default();
    match &node.value {
        Node::Scalar(_) => false,
        Node::Fields(_) => source_text.starts_with('{'),
        // An unindented block list has the location of its first item, so the `[` may belong to that item.
        Node::Items(items) => {
            let first = items.first().map(|first| first.referenced);
            source_text.starts_with('[')
                && first.and_then(|at| text_at(at, text)) != Some(source_text)
        }
    }
}

/// Converts a YAML node to its JSON value and a tree of line numbers, with notes on what kubectl would read
/// differently. `in_flow` is true within `{ }` or `[ ]`. Returns `None` if the node nests deeper than `depth`.
fn to_json_and_lines(
    node: Spanned<Node>,
    text: &str,
    depth: usize,
    in_flow: bool,
) -> Option<(Value, LineTree)> {
    let depth = depth.checked_sub(1)?;
    let line = Some(node.referenced.line()).filter(|line| *line > 0);
    let is_plain_value = is_plain(node.referenced, text);
    let written = text_at(node.referenced, text).unwrap_or_default();
    let has_question_mark = |word: &str| word.contains('?') && written.starts_with(word);
    let needs_quotes = in_flow
        && matches!(&node.value, Node::Scalar(Value::String(word)) if has_question_mark(word));
    let in_flow = in_flow || is_flow(&node, text);
    let (value, children) = match node.value {
        Node::Scalar(Value::String(word)) if is_plain_value => {
            let value = vocabulary::yaml_bool(&word).map_or(Value::String(word), Value::Bool);
            (value, ChildLines::Leaf)
        }
        Node::Scalar(value) => (value, ChildLines::Leaf),
        Node::Fields(fields) => {
            let mut object = serde_json::Map::new();
            let mut field_lines = Vec::new();
            for (name, field) in fields {
                let (value, mut lines) = to_json_and_lines(field, text, depth, in_flow)?;
                if is_plain(name.referenced, text) {
                    lines.kubectl_name = kubectl_name(&name.value);
                }
                object.insert(name.value.clone(), value);
                field_lines.push((name.value, lines));
            }
            (Value::Object(object), ChildLines::Fields(field_lines))
        }
        Node::Items(items) => {
            let parts: Option<Vec<_>> = items
                .into_iter()
                .map(|item| to_json_and_lines(item, text, depth, in_flow))
                .collect();
            let (values, lines) = parts?.into_iter().unzip();
            (Value::Array(values), ChildLines::Items(lines))
        }
    };
    let lines = LineTree {
        line,
        kubectl_name: None,
        needs_quotes,
        children,
    };
    Some((value, lines))
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value that JSON has")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<Node, E> {
        serde_json::Number::from_f64(value)
            .map(|number| Node::Scalar(number.into()))
            .ok_or_else(|| E::custom("JSON has no such number"))
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Scalar(Value::Null))
    }

    fn visit_none<E>(self) -> Result<Node, E> {
        Ok(Node::Scalar(Value::Null))
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        Node::deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Node::Items(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut fields: Vec<(Spanned<String>, Spanned<Node>)> = Vec::new();
        let mut names = BTreeSet::new();
        while let Some((name, value)) = access.next_entry::<Spanned<String>, Spanned<Node>>()? {
            if !names.insert(name.value.clone()) {
                return Err(A::Error::custom(format!(
                    "the field {:?} is there twice",
                    name.value
                )));
            }
            fields.push((name, value));
        }
        Ok(Node::Fields(fields))
    }
}
