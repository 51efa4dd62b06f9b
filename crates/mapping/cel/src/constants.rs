//! Tells which parts of a result the author of an expression has written, so that no input can choose them.

use crate::{
    Program,
    lookups::collect_constant_results,
    tree::{Element, Kind, Node, Operator},
};

#[derive(Clone, Copy)]
enum ListEnd {
    Front,
    Back,
}

impl Program {
    /// Returns whether the element at `index` surely is a string literal, if the result is a list of `len` elements.
    #[must_use]
    pub fn is_constant_element(&self, index: usize, len: usize) -> bool {
        is_constant_element(&self.tree, ListEnd::Front, index)
            || is_constant_element(&self.tree, ListEnd::Back, len.saturating_sub(index + 1))
    }

    /// Returns whether this key of the resulting map surely is a string literal.
    #[must_use]
    pub fn is_constant_key(&self, key: &str) -> bool {
        is_constant_key(&self.tree, key)
    }
}

fn is_constant_element(node: &Node, end: ListEnd, distance: usize) -> bool {
    match (&node.kind, end) {
        (Kind::List(elements), ListEnd::Front) => is_nth_constant(elements.iter(), distance),
        (Kind::List(elements), ListEnd::Back) => is_nth_constant(elements.iter().rev(), distance),
        (Kind::Binary(Operator::Add, pair), _) => match (&**pair, end) {
            ([list, _], ListEnd::Front) | ([_, list], ListEnd::Back) => {
                is_constant_element(list, end, distance)
            }
        },
        (Kind::If(parts), _) => {
            let [_, branches @ ..] = &**parts;
            branches
                .iter()
                .all(|branch| is_constant_element(branch, end, distance))
        }
        _ => false,
    }
}

fn is_nth_constant<'a>(elements: impl Iterator<Item = &'a Element>, index: usize) -> bool {
    // An optional element may be absent, which moves those behind it.
    let element = elements.take_while(|it| !it.optional).nth(index);
    element.is_some_and(|it| collect_constant_results(&it.value, &mut Vec::new()))
}

fn is_constant_key(node: &Node, key: &str) -> bool {
    match &node.kind {
        Kind::Map(entries) => {
            let (mut constants, mut are_all_constant) = (Vec::new(), true);
            for entry in entries {
                are_all_constant &= collect_constant_results(&entry.key, &mut constants);
            }
            are_all_constant || constants.iter().any(|constant| **constant == *key)
        }
        Kind::If(parts) => {
            let [_, branches @ ..] = &**parts;
            branches.iter().all(|branch| is_constant_key(branch, key))
        }
        _ => false,
    }
}
