//! Escapes control and bidi characters in output for people: senders choose some of it, and terminals interpret them.

use std::io::{self, Write};

/// Writer that escapes control and bidi characters as JSON does, such as `\u202e`. Line ends and tabs stay unchanged.
#[derive(Debug)]
pub struct Escaped<W>(pub W);

/// Returns whether a terminal would interpret the character instead of showing it: a Unicode bidi control, or a
/// control character other than newline and tab.
#[must_use]
pub fn is_terminal_control(char: char) -> bool {
    is_bidi_control(char) || (char.is_control() && !matches!(char, '\n' | '\t'))
}

#[must_use]
pub const fn is_bidi_control(char: char) -> bool {
    matches!(
        char,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    )
}

impl<W: Write> Write for Escaped<W> {
    /// Escapes the characters that a terminal would interpret. Uses a single write, so that a log line stays whole.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut escaped = Vec::with_capacity(bytes.len());
        for chunk in bytes.utf8_chunks() {
            for char in chunk.valid().chars() {
                if is_terminal_control(char) {
                    write!(escaped, "\\u{:04x}", u32::from(char))?;
                } else {
                    escaped.extend_from_slice(char.encode_utf8(&mut [0; 4]).as_bytes());
                }
            }
            escaped.extend_from_slice(chunk.invalid());
        }
        self.0.write_all(&escaped)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_controls_are_escaped() {
        let text = "a\u{1b}[2J\u{9b}1m\r\u{7f} \u{202e}gnp.exe\u{2069} é 日本 שלום\t\n";
        let mut written = Escaped(Vec::new());
        written.write_all(text.as_bytes()).unwrap();
        written.write_all(b"\xff").unwrap();
        let (end, written) = written.0.split_last().unwrap();
        assert_eq!(*end, 0xff);
        let escaped = str::from_utf8(written).unwrap();
        assert_eq!(
            escaped,
            "a\\u001b[2J\\u009b1m\\u000d\\u007f \\u202egnp.exe\\u2069 é 日本 שלום\t\n"
        );
        let json = serde_json::to_string(text).unwrap();
        let mut written = Escaped(Vec::new());
        written.write_all(json.as_bytes()).unwrap();
        let read: String = serde_json::from_slice(&written.0).unwrap();
        assert_eq!(read, text);
    }
}
