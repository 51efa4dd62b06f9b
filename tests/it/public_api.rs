//! Compares every path below `zen_fabric::` with the listing `contracts/rust-api.txt`: modules, items, fields, variants
//! and methods. Signatures and implemented traits are left to `released_programs`.
//!
//! The paths come from rustdoc's JSON, which `tools/rustdoc.sh` writes. Tools such as cargo-public-api don't follow
//! re-exports into other crates, and nearly all of this library is such.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
};

use serde_json::Value;

use crate::{common::root, repository::read};

const LISTING: &str = "contracts/rust-api.txt";

/// Only the kinds gain paths freely. The count of all others rises only for a field or variant that a message needs.
const OPEN_PART: &str = "api::";
const CLOSED_PATHS: usize = 6_788;

/// The description of each of our crates, by name.
struct Crates(BTreeMap<String, Value>);

#[derive(Clone, Copy)]
struct Item<'a> {
    /// The description of the item's crate, in which its ids count.
    home: &'a Value,
    name: &'a str,
    kind: &'a str,
    inner: &'a Value,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn local_item<'a>(home: &'a Value, id: &str) -> Option<Item<'a>> {
    let item = home["index"].get(id).filter(|it| it["crate_id"] == 0)?;
    let (kind, inner) = item["inner"].as_object()?.iter().next()?;
    let name = text(&item["name"]);
    Some(Item {
        home,
        name,
        kind,
        inner,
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
                members.push(Item { name, ..target });
            }
        }
        // A module's own names hide those of a glob.
        let own: BTreeSet<_> = members.iter().map(|it| (it.name, it.role())).collect();
        globbed.retain(|it| !own.contains(&(it.name, it.role())));
        [members, globbed].concat()
    }

    fn list(&self, prefix: &str, item: Item<'_>, lines: &mut BTreeSet<String>) {
        for member in self.members(item) {
            let path = format!("{prefix}{}", member.name);
            lines.insert(format!("{path} {}", member.role()));
            self.list(&format!("{path}::"), member, lines);
        }
    }
}

#[test]
#[ignore = "needs rustdoc's description of the crates: make test-all"]
fn listing_has_just_the_public_paths() {
    let (crates, mut public) = (Crates::read(), BTreeSet::new());
    let library = &crates.0["zen_fabric"];
    let top = crates.resolve(library, &library["root"]).unwrap();
    crates.list("", top, &mut public);

    let mut listed: BTreeSet<String> = read(LISTING).lines().map(str::to_owned).collect();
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
        "the library is closed; move these to a module that src/lib.rs doesn't re-export: {others:#?}"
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
