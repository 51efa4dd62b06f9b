//! Finds expressions, documents, forms and requests in the tree.

use std::{collections::BTreeSet, fs, path::Path};

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use fuzz::{
    in_tree, input_of, paths_in,
    signatures::{CASES, is_accepted, items, text},
};

use crate::Seeds;

const BODY: &str = r#"{"a":{"b":[1,2.5,"x"]},"n":7,"s":"Ab c-d","at":"2027-01-08T10:00:00Z","list":[{"k":null},true]}"#;

fn contents(path: &Path) -> Vec<String> {
    if path.is_dir() {
        return paths_in(path).iter().flat_map(|it| contents(it)).collect();
    }
    fs::read_to_string(path).into_iter().collect()
}

/// Returns whatever looks like a quotation in these files and folders. The callers keep what their parser takes.
fn quotations(paths: &[&str]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for content in paths.iter().flat_map(|it| contents(&in_tree(it))) {
        let raw = content.split("r#\"").skip(1);
        found.extend(raw.filter_map(|it| Some(it.split_once("\"#")?.0.to_owned())));
        for line in content.lines() {
            let escaped = line.replace("\\\"", "\0");
            let quoted = escaped.split('"').skip(1).step_by(2);
            found.extend(quoted.map(|it| it.replace('\0', "\"").replace("\\\\", "\\")));
            found.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
            found.extend(line.split_once(": ").map(|it| it.1.to_owned()));
        }
    }
    found
}

pub fn expressions() -> Seeds {
    let all = quotations(&["crates/mapping", "docs/expressions.md", "examples"]).into_iter();
    all.filter(|it| cel::Program::compile(it, fuzz::cel::SCOPE).is_ok())
        .map(|it| input_of(&[&it, BODY]))
        .collect()
}

pub fn documents() -> Seeds {
    let events = contents(&in_tree("tests/data/events"));
    let all = quotations(&["crates/mapping"]).into_iter().chain(events);
    all.filter(|it| cel::check_json(it, cel::DEPTH, usize::MAX).is_ok())
        .map(String::into_bytes)
        .collect()
}

pub fn forms() -> Seeds {
    let all = quotations(&[
        "crates/mapping/decide",
        "crates/security/verify/src/twilio.rs",
    ]);
    let is_type = |it: &&String| it.starts_with("application/") || it.starts_with("text/");
    let is_form = |it: &&String| it.contains('=') && !it.contains(' ');
    let types = all.iter().filter(is_type).map(|it| input_of(&[it, BODY]));
    let forms = all.iter().filter(is_form);
    types
        .chain(forms.map(|it| input_of(&[fuzz::forms::FORM, it])))
        .collect()
}

pub fn requests() -> Seeds {
    let mut seeds = Seeds::new();
    for (id, case) in CASES.iter() {
        let json = &case.json;
        let lines = items(&json["headers"]).map(|it| format!("{}:{}", text(&it[0]), text(&it[1])));
        let lines = lines.collect::<Vec<_>>().join("\n");
        let token = lines.split_once("Bearer ").unwrap_or_default().1;
        let half = |index| {
            let half = token.split('.').nth(index).unwrap_or_default();
            BASE64_URL_SAFE_NO_PAD.decode(half).unwrap_or_default()
        };
        let is_first = id.contains("-001") || id == "mtls";
        let key = case.keys.first().filter(|_| is_first);
        seeds.push(input_of(&[
            id.as_bytes(),
            text(&json["url"]).as_bytes(),
            lines.as_bytes(),
            &BASE64_STANDARD.decode(text(&json["body_b64"])).unwrap(),
            key.map_or(&[], |it| &it.1),
            &half(0),
            &half(1),
        ]));
    }
    let accepted = seeds.iter().filter(|it| is_accepted(it)).count();
    assert!(
        accepted * 5 > seeds.len(),
        "only {accepted} cases are accepted"
    );
    seeds
}
