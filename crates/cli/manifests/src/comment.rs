//! Makes users' text safe to print in a comment of YAML.

/// Replaces line breaks and control characters by spaces: a YAML comment ends with its line.
pub(crate) fn one_line(text: &str) -> String {
    let ends_line = |char: char| char.is_control() || matches!(char, '\u{2028}' | '\u{2029}');
    text.replace(ends_line, " ")
}
