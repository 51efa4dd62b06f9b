//! Reads the parts of an HTTP request from the flags `--header` and `--data`.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use bytes::Bytes;
use http::{HeaderName, HeaderValue};

use super::{Failure, Streams};

/// Extensions of files with a body. A word that ends in one is a mistyped name rather than a body.
const BODY_EXTENSIONS: [&str; 8] = ["json", "jsonl", "ndjson", "xml", "txt", "yaml", "yml", "gz"];

/// Maximum size of an input. A body may have 25 MiB, an object 1.5 MiB, and a thousand Ingestors have about one.
const MAX_BYTES: u64 = 64 * 1_024 * 1_024;

/// Reads a header from the form `NAME: VALUE`.
pub fn parse_header(text: &str) -> Result<(HeaderName, HeaderValue), String> {
    let (name, value) = text
        .split_once(':')
        .ok_or_else(|| format!("`{text}` is not NAME: VALUE"))?;
    let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|error| error.to_string())?;
    let value = HeaderValue::from_str(value.trim()).map_err(|error| error.to_string())?;
    Ok((name, value))
}

/// Returns the body that `--data` means: standard input for `-`, a file for `@NAME` or an existing name, else the text.
pub fn read_body(data: &str, streams: &mut Streams<'_>) -> Result<Bytes, Failure> {
    if data == "-" || data == "@-" {
        return read_standard_input(streams).map(Bytes::from);
    }
    if let Some(name) = data.strip_prefix('@') {
        return read_file(Path::new(name)).map(Bytes::from);
    }
    let path = Path::new(data);
    if !data.starts_with(['{', '[']) && path.is_file() {
        return read_file(path).map(Bytes::from);
    }
    if looks_like_file_name(data) {
        return Err(Failure::usage(format!(
            "--data: there is no file {data}. If this text is the body, give it on standard input, with --data -"
        )));
    }
    Ok(Bytes::copy_from_slice(data.as_bytes()))
}

fn looks_like_file_name(text: &str) -> bool {
    let extension = Path::new(text).extension().unwrap_or_default();
    let is_known = BODY_EXTENSIONS
        .iter()
        .any(|it| extension.eq_ignore_ascii_case(it));
    is_known && !text.contains(['{', '[', '"', '<', '=', ':', ' ', '\n'])
}

pub fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    File::open(path)
        .and_then(read_bounded)
        .map_err(|error| Failure::from(format!("cannot read {}: {error}", path.display())))
}

pub fn read_standard_input(streams: &mut Streams<'_>) -> Result<Vec<u8>, Failure> {
    read_bounded(&mut *streams.input)
        .map_err(|error| Failure::from(format!("cannot read standard input: {error}")))
}

/// Reads to the end, but fails before a wrong file has filled the memory.
pub fn read_bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if source.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
        let why = format!("is larger than {MAX_BYTES} bytes");
        return Err(io::Error::other(why));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_input_is_refused() {
        let error = read_bounded(io::repeat(0)).unwrap_err();
        assert_eq!(error.to_string(), "is larger than 67108864 bytes");
    }
}
