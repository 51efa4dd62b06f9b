//! Lists the files of `src/web/` that browsers load, for `files.rs` to embed.

use std::{env, fs, io, path::Path};

const FOLDER: &str = "src/web";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={FOLDER}");
    let mut entries = Vec::new();
    list("", &mut entries)?;
    entries.sort();
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR isn't set"))?;
    let table = format!("&[\n{}]\n", entries.concat());
    fs::write(Path::new(&out).join("files.rs"), table)
}

/// `below` is empty, or ends with a slash.
fn list(below: &str, entries: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new(FOLDER).join(below))? {
        let entry = entry?;
        let name = format!("{below}{}", entry.file_name().display());
        let content_type = match name.rsplit('.').next() {
            _ if entry.file_type()?.is_dir() => {
                list(&format!("{name}/"), entries)?;
                continue;
            }
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some(_) | None => continue,
        };
        let path = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{FOLDER}/{name}\")");
        entries.push(format!(
            "({name:?}, {content_type:?}, include_str!({path})),\n"
        ));
    }
    Ok(())
}
