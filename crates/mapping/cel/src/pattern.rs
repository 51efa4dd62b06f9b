//! Compiles and runs CEL's regular expressions (RE2 syntax), within limits for their size and work.

use regex::{Regex, RegexBuilder};

use super::budget::{Budget, Fault};

/// Maximum length of a regular expression in bytes.
const MAX_LENGTH: usize = 512;

/// Size limits in KiB for a compiled regular expression, which are tried one after the other until one is enough.
/// The largest allows some 2,000 states. Matching a text takes at most one step for each state and byte, and so
/// many steps are subtracted from the event's budget for CEL expressions.
const SIZE_LIMITS_KIB: [usize; 6] = [2, 4, 8, 16, 32, 64];

/// Maximum of [`wide_classes`] in all patterns of one CEL expression.
pub(super) const MAX_WIDE_CLASSES: usize = 32;

/// A range that ends below it has few characters. It lies behind the alphabets of Europe.
const FIRST_FAR_CHAR: char = '\u{3000}';

/// A compiled regular expression. It is compiled once with its CEL expression, since patterns are constants.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    regex: Regex,
    /// Size limit in KiB with which the regular expression was compiled: the first of [`SIZE_LIMITS_KIB`] that was enough.
    size_kib: usize,
}

impl Pattern {
    /// Compiles a pattern with the smallest size limit that is enough, because that limit sets the cost of matching.
    pub(super) fn compile(pattern: &str) -> Result<Self, String> {
        if pattern.len() > MAX_LENGTH {
            return Err(format!("a pattern longer than {MAX_LENGTH} bytes"));
        }
        let translated = from_re2(pattern);
        let mut last_error = String::new();
        for size in SIZE_LIMITS_KIB {
            let compiled = RegexBuilder::new(&translated)
                .size_limit(size * 1_024)
                // This limits the lazy DFA's cache, which each matching thread has, to a few hundred states.
                .dfa_size_limit(64 * 1_024)
                // This limits nested groups, because the compiler recurses over them.
                .nest_limit(32)
                .build();
            match compiled {
                Ok(regex) => {
                    return Ok(Self {
                        regex,
                        size_kib: size,
                    });
                }
                Err(regex::Error::CompiledTooBig(_)) => {
                    last_error.clear();
                    last_error.push_str(
                        "the pattern is too large: its repetitions or classes make more than \
                            some 2,000 states",
                    );
                }
                Err(error) => return Err(format!("no regular expression: {error}")),
            }
        }
        Err(last_error)
    }

    /// Returns about how many bytes of memory the pattern takes at most: an automaton for each direction, and as much
    /// again for the states that matching adds to its caches.
    pub(super) const fn memory_bytes(&self) -> usize {
        4 * self.size_kib * 1_024
    }

    /// Charges the budget for the worst case of matching `text`: its length times the compiled pattern's size.
    fn charge(&self, text: &str, budget: &mut Budget) -> Result<(), Fault> {
        budget.charge(1 + text.len().saturating_mul(self.size_kib) / 4)
    }

    pub(super) fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, Fault> {
        self.charge(text, budget)?;
        Ok(self.regex.is_match(text))
    }

    pub(super) fn find<'t>(&self, text: &'t str, budget: &mut Budget) -> Result<&'t str, Fault> {
        self.charge(text, budget)?;
        Ok(self.regex.find(text).map_or("", |found| found.as_str()))
    }

    /// Returns up to `limit` matches of the regular expression in a text. Each match charges the whole rest of the text
    /// to `budget`, because a search may have to read to the end (as with `.*[^a]|a`).
    pub(super) fn find_all<'t>(
        &self,
        text: &'t str,
        limit: usize,
        budget: &mut Budget,
    ) -> Result<Vec<&'t str>, Fault> {
        let mut found = Vec::new();
        let mut offset = 0;
        while found.len() < limit {
            let rest = text.get(offset..).unwrap_or_default();
            self.charge(rest, budget)?;
            let Some(next) = self.regex.find_at(text, offset) else {
                break;
            };
            found.push(next.as_str());
            let after_match = text.get(next.end()..).unwrap_or_default();
            offset = match (next.is_empty(), after_match.chars().next()) {
                (false, _) => next.end(),
                (true, Some(next_char)) => next.end() + next_char.len_utf8(),
                (true, None) => break,
            };
        }
        Ok(found)
    }
}

/// Returns how often, at most, compiling a pattern adds the other case to a class with much of Unicode. Each time takes
/// milliseconds, which no size limit sees: the compiler looks at each character, and again for each bracket around it.
pub(super) fn wide_classes(pattern: &str) -> usize {
    let has_flag = |flag: char| {
        let groups = pattern.split("(?").skip(1);
        let mut flags = groups.filter_map(|it| it.split([')', ':', '<']).next());
        flags.any(|it| it.contains(flag))
    };
    if !has_flag('i') {
        return 0;
    }
    // With this flag, spaces and comments may stand between any two characters.
    let is_loose = has_flag('x');
    let (mut count, mut depth, mut previous) = (0, 0_usize, ' ');
    let mut chars = pattern.chars();
    while let Some(char) = chars.next() {
        let escaped = (char == '\\').then(|| chars.next()).flatten();
        let may_end_range = is_loose || previous == '-';
        match (char, escaped) {
            (_, Some('p' | 'P')) => count += depth + 1,
            (_, Some('D' | 'S' | 'W')) => count += depth,
            (_, Some('u' | 'U' | 'x')) | (FIRST_FAR_CHAR.., _) if may_end_range => count += depth,
            ('^', _) => count += depth.saturating_sub(1),
            ('[', _) => depth += 1,
            (']', _) if !is_loose && !matches!(previous, '[' | '^') => {
                depth = depth.saturating_sub(1);
            }
            _ => {}
        }
        previous = char;
    }
    count
}

/// Translates a pattern from RE2's syntax to that of the crate `regex`. `\d`, `\s`, `\w` and `\b` mean ASCII in RE2
/// and Unicode in `regex`, whose Unicode classes alone are larger than most patterns.
fn from_re2(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('s') => out.push_str(r"[\t\n\f\r ]"),
            Some('S') => out.push_str(r"[^\t\n\f\r ]"),
            Some('w') => out.push_str("[0-9A-Za-z_]"),
            Some('W') => out.push_str("[^0-9A-Za-z_]"),
            Some('b') => out.push_str(r"(?-u:\b)"),
            Some('B') => out.push_str(r"(?-u:\B)"),
            Some(other) => {
                out.push('\\');
                out.push(other);
            }
            None => out.push('\\'),
        }
    }
    out
}
