//! Removes the fields of an object that its schema doesn't know.

use serde_json::Value;

use super::{Additional, Schema};
use crate::value::join_path;

impl Schema {
    /// Removes unknown fields and returns their paths. `apiVersion`, `kind` and `metadata` of the
    /// object itself are kept.
    pub(crate) fn prune(&self, object: &mut Value) -> Vec<String> {
        let mut dropped = Vec::new();
        self.prune_node(object, "", true, &mut dropped);
        dropped
    }

    /// Removes unknown fields from a part of an object and returns their paths. Unlike in [`Schema::prune`],
    /// `apiVersion`, `kind` and `metadata` are ordinary fields there.
    pub(super) fn prune_below(&self, value: &mut Value) -> Vec<String> {
        let mut dropped = Vec::new();
        self.prune_node(value, "", false, &mut dropped);
        dropped
    }

    fn prune_node(&self, value: &mut Value, path: &str, root: bool, dropped: &mut Vec<String>) {
        match value {
            Value::Object(map) => {
                let keep = |name: &str| {
                    (root || self.embedded) && matches!(name, "apiVersion" | "kind" | "metadata")
                };
                if !self.preserve && matches!(self.additional, Additional::None) {
                    map.retain(|name, _| {
                        let known = keep(name) || self.properties.contains_key(name);
                        if !known {
                            dropped.push(join_path(path, name));
                        }
                        known
                    });
                }
                for (name, child) in map.iter_mut() {
                    if !keep(name)
                        && let Some(schema) = self.field_schema(name)
                    {
                        schema.prune_node(child, &join_path(path, name), false, dropped);
                    }
                }
            }
            Value::Array(list) => {
                if let Some(items) = &self.items {
                    for (at, item) in list.iter_mut().enumerate() {
                        items.prune_node(item, &format!("{path}[{at}]"), false, dropped);
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}
