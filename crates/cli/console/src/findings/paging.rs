//! Cuts sorted lines into pages. It does no I/O.
//!
//! A cursor is the sort key of a page's first line. So a page keeps its beginning while lines before it come and go.

use std::{fmt, ops::RangeInclusive};

use serde::Serialize;

/// Number of rows that the browser gets at once.
const PAGE_ROWS: usize = 100;

/// Number of values by which a list sorts before the name.
const RANKS: usize = 6;

/// The least comes first. Names are unique, so no two lines share a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SortKey<'a> {
    pub(super) ranks: [i64; RANKS],
    pub(super) name: &'a str,
}

impl<'a> SortKey<'a> {
    fn parse(cursor: &'a str) -> Option<Self> {
        let mut parts = cursor.splitn(RANKS + 1, '_');
        let mut ranks = [0; RANKS];
        for rank in &mut ranks {
            *rank = parts.next()?.parse().ok()?;
        }
        let name = parts.next()?;
        Some(Self { ranks, name })
    }
}

impl fmt::Display for SortKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for rank in self.ranks {
            write!(f, "{rank}_")?;
        }
        f.write_str(self.name)
    }
}

#[derive(Serialize)]
pub(super) struct Page<T> {
    rows: Vec<T>,
    /// Number of lines before this page.
    skipped: usize,
    total: usize,
    /// Cursor of the page before. The first page's is empty, so that it always begins with the first line.
    newer: Option<String>,
    older: Option<String>,
}

/// Returns the page that begins at `cursor`. If no line is left there, that is the last page.
pub(super) fn page<L, T>(
    mut lines: Vec<(SortKey<'_>, L)>,
    cursor: &str,
    show: impl Fn(&L) -> T,
) -> Page<T> {
    let first = SortKey::parse(cursor);
    let before = lines.iter().filter(|(key, _)| Some(*key) < first);
    let mut skipped = before.count();
    if skipped == lines.len() {
        skipped = skipped.saturating_sub(PAGE_ROWS);
    }
    // Only this page is needed in order, and the beginnings of its neighbours.
    let (start, end) = (skipped.saturating_sub(PAGE_ROWS), skipped + PAGE_ROWS);
    sort_range(&mut lines, start..=end);
    let cursor_at = |index: usize| lines.get(index).map(|(key, _)| key.to_string());
    let rows = lines.iter().skip(skipped).take(PAGE_ROWS);
    Page {
        rows: rows.map(|(_, line)| show(line)).collect(),
        skipped,
        total: lines.len(),
        newer: match skipped {
            0 => None,
            1..=PAGE_ROWS => Some(String::new()),
            _ => cursor_at(skipped - PAGE_ROWS),
        },
        older: cursor_at(skipped + PAGE_ROWS),
    }
}

/// Puts those lines into `range` that a whole sort would put there, in a time that grows only with the number of lines.
fn sort_range<L>(mut lines: &mut [(SortKey<'_>, L)], range: RangeInclusive<usize>) {
    let (start, end) = range.into_inner();
    if end < lines.len() {
        (lines, _, _) = lines.select_nth_unstable_by_key(end, |(key, _)| *key);
    }
    if start < lines.len() {
        (_, _, lines) = lines.select_nth_unstable_by_key(start, |(key, _)| *key);
    }
    lines.sort_unstable_by_key(|(key, _)| *key);
}
