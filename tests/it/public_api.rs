//! Compares every path below `zen_fabric::` with the listing `contracts/rust-api.txt`: modules, items, fields, variants
//! and methods. Signatures and implemented traits are left to `released_programs`. A new `#[doc(hidden)]` item promises
//! nothing, and stays unlisted.
//!
//! The paths come from rustdoc's JSON, which `tools/rustdoc.sh` writes. Tools such as cargo-public-api don't follow
//! re-exports into other crates, and nearly all of this library is such.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
};

use serde_json::{Value, json};

use crate::{common::root, repository::read};

const LISTING: &str = "contracts/rust-api.txt";

/// Only the kinds gain paths freely. The count of all others rises only for a field or variant that a message needs.
const OPEN_PART: &str = "api::";
const CLOSED_PATHS: usize = 6_831;

/// The description of each of our crates, by name.
struct Crates(BTreeMap<String, Value>);

#[derive(Clone, Copy)]
struct Item<'a> {
    /// The description of the item's crate, in which its ids count.
    home: &'a Value,
    name: &'a str,
    kind: &'a str,
    inner: &'a Value,
    /// True if it has `#[doc(hidden)]`, or its re-export has.
    is_hidden: bool,
    is_non_exhaustive: bool,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn local_item<'a>(home: &'a Value, id: &str) -> Option<Item<'a>> {
    let item = home["index"].get(id).filter(|it| it["crate_id"] == 0)?;
    let (kind, inner) = item["inner"].as_object()?.iter().next()?;
    let name = text(&item["name"]);
    let attributes = item["attrs"].to_string();
    Some(Item {
        home,
        name,
        kind,
        inner,
        is_hidden: attributes.contains("doc(hidden)"),
        is_non_exhaustive: attributes.contains("non_exhaustive"),
    })
}

impl Item<'_> {
    /// Returns the items whose ids are listed at `pointer`.
    fn listed(self, pointer: &str) -> Vec<Self> {
        let ids = self.inner.pointer(pointer).and_then(Value::as_array);
        let ids = ids.into_iter().flatten();
        ids.filter_map(|id| local_item(self.home, &id.to_string()))
            .collect()
    }

    /// Returns whether users' literals, matches or implementations of `parent` must name this member, hidden or not.
    fn is_required_by(self, parent: Self) -> bool {
        match self.kind {
            "struct_field" | "variant" => !parent.is_non_exhaustive,
            "function" => parent.kind == "trait" && self.inner["has_body"] == false,
            _ => false,
        }
    }

    /// Returns what a user can do with the name. A struct may become an alias of another one.
    fn role(self) -> &'static str {
        match self.kind {
            "module" | "extern_crate" => "mod",
            "struct" | "enum" | "union" | "type_alias" | "assoc_type" => "type",
            "constant" | "assoc_const" | "static" | "variant" => "value",
            "function" => "fn",
            "struct_field" => "field",
            "trait" => "trait",
            "macro" | "proc_attribute" | "proc_derive" => "macro",
            other => panic!("{} is of the unknown kind {other:?}", self.name),
        }
    }
}

impl Crates {
    fn read() -> Self {
        let files = fs::read_dir(root().join("target/api")).expect("`make test-docs` writes it");
        let crates = files.map(|file| {
            let path = file.unwrap().path();
            let name = path.file_stem().unwrap().display().to_string();
            (name, read(path).parse().unwrap())
        });
        Self(crates.collect())
    }

    /// Finds an item in the crate that defines it. One of another project has no members here.
    fn resolve<'a>(&'a self, home: &'a Value, id: &Value) -> Option<Item<'a>> {
        let id = id.to_string();
        local_item(home, &id).or_else(|| {
            let wanted = home["paths"].get(&id)?;
            let (path, kind) = (&wanted["path"], text(&wanted["kind"]));
            if !text(&path[0]).starts_with("zen_fabric") {
                return Some(Item {
                    home,
                    name: "",
                    kind,
                    inner: &Value::Null,
                    is_hidden: false,
                    is_non_exhaustive: false,
                });
            }
            let home = self.0.get(text(&path[0]))?;
            let mut all = home["paths"].as_object()?.iter();
            let (id, _) = all.find(|(_, it)| it["path"] == *path && it["kind"] == kind)?;
            local_item(home, id)
        })
    }

    fn members<'a>(&'a self, item: Item<'a>) -> Vec<Item<'a>> {
        if item.kind == "type_alias" {
            let target = self.resolve(item.home, &item.inner["type"]["resolved_path"]["id"]);
            return target.map(|it| self.members(it)).unwrap_or_default();
        }
        let lists = [
            "/items",
            "/variants",
            "/kind/plain/fields",
            "/kind/struct/fields",
            "/kind/tuple",
        ];
        let impls = item.listed("/impls").into_iter();
        let inherent = impls.filter(|it| it.inner["trait"].is_null());
        let mut members: Vec<_> = inherent.flat_map(|it| it.listed("/items")).collect();
        let mut globbed = Vec::new();
        for member in lists.iter().flat_map(|list| item.listed(list)) {
            if member.kind != "use" {
                members.push(member);
                continue;
            }
            let target = self.resolve(item.home, &member.inner["id"]);
            let target = target.unwrap_or_else(|| panic!("nothing describes {}", member.inner));
            if member.inner["is_glob"] == true {
                globbed.extend(self.members(target));
            } else {
                let name = text(&member.inner["name"]);
                let is_hidden = member.is_hidden || target.is_hidden;
                members.push(Item {
                    name,
                    is_hidden,
                    ..target
                });
            }
        }
        // A module's own names hide those of a glob.
        let own: BTreeSet<_> = members.iter().map(|it| (it.name, it.role())).collect();
        globbed.retain(|it| !own.contains(&(it.name, it.role())));
        [members, globbed].concat()
    }

    /// Adds the paths below `item` to `lines`, without the hidden ones that aren't `listed`.
    fn list(
        &self,
        prefix: &str,
        item: Item<'_>,
        listed: &BTreeSet<String>,
        lines: &mut BTreeSet<String>,
    ) {
        for member in self.members(item) {
            let path = format!("{prefix}{}", member.name);
            let line = format!("{path} {}", member.role());
            if !member.is_hidden || member.is_required_by(item) || listed.contains(&line) {
                lines.insert(line);
                self.list(&format!("{path}::"), member, listed, lines);
            }
        }
    }
}

#[test]
fn a_hidden_member_stays_unlisted_unless_it_breaks_literals() {
    let paths_of_struct = |attributes: Value| {
        let hidden = json!([{ "other": "#[doc(hidden)]" }]);
        let item = |name, attrs: &Value, inner| json!({ "crate_id": 0, "name": name, "attrs": attrs, "inner": inner });
        let members = json!({ "kind": { "plain": { "fields": [1] } }, "impls": [2] });
        let home = json!({ "index": {
            "0": item("Released", &attributes, json!({ "struct": members })),
            "1": item("added", &hidden, json!({ "struct_field": {} })),
            "2": item("", &json!([]), json!({ "impl": { "items": [3, 4, 5] } })),
            "3": item("internal", &hidden, json!({ "function": {} })),
            "4": item("listed", &hidden, json!({ "function": {} })),
            "5": item("visible", &json!([]), json!({ "function": {} })),
        } });
        let listed = BTreeSet::from(["listed fn".to_owned()]);
        let mut paths = BTreeSet::new();
        Crates(BTreeMap::new()).list("", local_item(&home, "0").unwrap(), &listed, &mut paths);
        Vec::from_iter(paths)
    };
    assert_eq!(
        paths_of_struct(json!(["non_exhaustive"])),
        ["listed fn", "visible fn"]
    );
    assert_eq!(
        paths_of_struct(json!([])),
        ["added field", "listed fn", "visible fn"]
    );
}

#[test]
#[ignore = "needs rustdoc's description of the crates: make test-ignored"]
fn listing_has_just_the_public_paths() {
    let (crates, mut public) = (Crates::read(), BTreeSet::new());
    let library = &crates.0["zen_fabric"];
    let top = crates.resolve(library, &library["root"]).unwrap();
    let mut listed: BTreeSet<String> = read(LISTING).lines().map(str::to_owned).collect();
    crates.list("", top, &listed, &mut public);

    if env::var_os("UPDATE_GOLDEN").is_some() {
        listed.extend(
            public
                .iter()
                .filter(|it| it.starts_with(OPEN_PART))
                .cloned(),
        );
        let lines: String = listed.iter().map(|line| format!("{line}\n")).collect();
        fs::write(root().join(LISTING), lines).unwrap();
    }
    let (gone, new) = (&listed - &public, &public - &listed);
    let (of_kinds, others): (Vec<_>, Vec<_>) = new.iter().partition(|it| it.starts_with(OPEN_PART));
    assert!(
        gone.is_empty(),
        "users' programs need these paths; keep them in their crate's compat.rs: {gone:#?}"
    );
    assert!(
        others.is_empty(),
        "the library is closed; mark these #[doc(hidden)], and add no field or variant to an exhaustive type: {others:#?}"
    );
    assert!(of_kinds.is_empty(), "run `make public-api`: {of_kinds:#?}");
}

/// Adding a line by hand would reopen the library.
#[test]
fn only_the_kinds_gain_paths() {
    let listing = read(LISTING);
    let closed = listing.lines().filter(|it| !it.starts_with(OPEN_PART));
    assert_eq!(closed.count(), CLOSED_PATHS);
}
