//! Reads points in time, in the formats that senders write, and durations.

use std::borrow::Cow;

use jiff::{
    SignedDuration, Timestamp,
    civil::DateTime,
    fmt::{rfc2822, strtime},
    tz::TimeZone,
};

use crate::functions::arithmetic;

/// Maximum length of an RFC 3339 text in bytes: with nanoseconds and an offset.
const RFC3339_LENGTH: usize = 35;

/// Maximum length in bytes of a text that is read as a time: that of JavaScript's `Date`, with the zone's name.
const MAX_TIME_BYTES: usize = 96;

/// Time formats with a month name and single spaces: C's `ctime` and `date`, web server logs, JavaScript's `Date`.
const MONTH_NAME_FORMATS: [&str; 4] = [
    "%a %b %d %H:%M:%S %Y",
    "%d/%b/%Y:%H:%M:%S %z",
    "%a %b %d %Y %H:%M:%S GMT%z",
    "%a %b %d %Y %H:%M:%S",
];

/// Unambiguous zone abbreviations with their offsets in minutes. CST, IST, BST, PST, MST and others are ambiguous.
const ZONES: [(&str, i64); 32] = [
    ("WET", 0),
    ("WEST", 60),
    ("CET", 60),
    ("CEST", 120),
    ("MEZ", 60),
    ("MESZ", 120),
    ("EET", 120),
    ("EEST", 180),
    ("MSK", 180),
    ("WAT", 60),
    ("CAT", 120),
    ("SAST", 120),
    ("EAT", 180),
    ("PKT", 300),
    ("WIB", 420),
    ("HKT", 480),
    ("SGT", 480),
    ("AWST", 480),
    ("JST", 540),
    ("KST", 540),
    ("ACST", 570),
    ("ACDT", 630),
    ("AEST", 600),
    ("AEDT", 660),
    ("NZST", 720),
    ("NZDT", 780),
    ("EST", -300),
    ("EDT", -240),
    ("MDT", -360),
    ("PDT", -420),
    ("AKST", -540),
    ("AKDT", -480),
];

/// Names of time zones that have one meaning in RFC 2822, the format of times in mails.
const RFC2822_ZONES: [&str; 8] = ["EST", "EDT", "CST", "CDT", "MST", "MDT", "PST", "PDT"];

/// Error for a time whose zone has an ambiguous or unknown name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the zone {0} stands for several offsets, or for none that is known: let the sender write the time in UTC or with an offset, such as +08:00"
)]
pub struct UnclearZone(String);

/// Reads RFC 3339: date, `T`, time, and `Z` or an offset.
#[must_use]
pub fn rfc3339(text: &str) -> Option<Timestamp> {
    let has_shape = (20..=RFC3339_LENGTH).contains(&text.len())
        && matches!(text.as_bytes().get(10), Some(b'T' | b't' | b' '))
        && text
            .bytes()
            .all(|b| b.is_ascii_digit() || b"TtZz:-+. ".contains(&b));
    has_shape.then(|| text.parse().ok()).flatten()
}

/// Reads a Unix time in seconds, milli-, micro- or nanoseconds: the first of these that gives a year before 5138.
#[must_use]
pub fn unix(number: f64) -> Option<Timestamp> {
    const FAR: f64 = 1e11;
    let mut seconds = number;
    for _ in 0..3 {
        if seconds.abs() >= FAR {
            seconds /= 1_000.0;
        }
    }
    let millis = crate::exact_i64((seconds * 1_000.0).floor())?;
    Timestamp::from_millisecond(millis).ok()
}

/// Returns whether a time stands for "not set": year 1 in Go and .NET, or the Unix epoch where times are numbers.
#[must_use]
pub fn is_unset(at: Timestamp) -> bool {
    // All of year 1 counts as unset, because a zone's offset may shift Go's zero time.
    const YEAR_2: i64 = -62_104_060_800;
    at.as_second() < YEAR_2 || at == Timestamp::UNIX_EPOCH
}

/// Reads a time from a text: RFC 3339 and similar forms, a Unix time, RFC 2822, and the formats of common
/// programming languages. A time without a zone is UTC.
#[must_use]
pub fn parse_common(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    if text.is_empty() || text.len() > MAX_TIME_BYTES {
        return None;
    }
    let number = || {
        let digits = text
            .bytes()
            .all(|b| b.is_ascii_digit() || b"+-.".contains(&b));
        digits.then(|| text.parse().ok()).flatten().and_then(unix)
    };
    rfc3339(text)
        .or_else(number)
        .or_else(|| parse_iso8601(text))
        .or_else(|| parse_with_month_name(text))
}

/// Parses a time as [`parse_common`] does (RFC 3339, RFC 2822, Unix time and others), and also dates with slashes or
/// dots, .NET's `/Date(…)/`, and zone abbreviations such as `CET`. `Ok(None)`: the text is no time.
///
/// # Errors
/// The name of the time zone has several meanings, or none that is known.
pub fn parse_any(input: &str) -> Result<Option<Timestamp>, UnclearZone> {
    let input = input.trim();
    if input.len() > MAX_TIME_BYTES {
        return Ok(None);
    }
    if let Some(inner) = input.strip_prefix("/Date(") {
        return Ok(parse_dotnet(inner));
    }
    let input = normalize_date(input);
    let Some(zone) = zone_abbreviation(&input) else {
        return Ok(parse_common(&input));
    };
    if RFC2822_ZONES.contains(&zone)
        && let Some(at) = parse_rfc2822(&input)
    {
        return Ok(Some(at));
    }
    // The time is first read as if it were in GMT. If that fails, the text is no time, and its zone is no error.
    let Some(local) = parse_common(&input.replacen(zone, "GMT", 1)) else {
        return Ok(None);
    };
    let entry = ZONES.iter().find(|(name, _)| *name == zone);
    let (_, offset_minutes) = entry.ok_or_else(|| UnclearZone(zone.to_owned()))?;
    Ok(Timestamp::from_second(local.as_second() - offset_minutes * 60).ok())
}

/// Reads the inner part of .NET's `/Date(1797757687123+0100)/`: milliseconds in UTC. The sender's offset is ignored.
fn parse_dotnet(inner: &str) -> Option<Timestamp> {
    let inner = inner.strip_suffix(")/")?;
    let offset = inner.rfind(['+', '-']).filter(|at| *at > 0);
    let (millis, _) = inner.split_at_checked(offset.unwrap_or(inner.len()))?;
    Timestamp::from_millisecond(millis.parse().ok()?).ok()
}

/// Rewrites `2026/12/1`, `2026.12.1` and `1.12.2026`, with or without a time, as ISO 8601. A date with slashes and
/// the year last stays as it is: nobody can tell day and month apart.
fn normalize_date(input: &str) -> Cow<'_, str> {
    let end = input.find([' ', 'T']).unwrap_or(input.len());
    let (date, time) = input.split_at(end);
    let parts: Vec<&str> = date.split(['/', '.']).collect();
    let (year, month, day) = match parts[..] {
        [year, month, day] if year.len() == 4 => (year, month, day),
        [day, month, year] if year.len() == 4 && !date.contains('/') => (year, month, day),
        _ => return input.into(),
    };
    // `8:00` is written as `08:00`.
    let (separator, time) = time.split_at(time.len().min(1));
    let padding = if time.find(':') == Some(1) { "0" } else { "" };
    format!("{year}-{month:0>2}-{day:0>2}{separator}{padding}{time}").into()
}

/// Returns the zone abbreviation, such as `CET`, that follows the time of day. Returns `None` if the text has a numeric
/// offset, or names UTC or GMT, which need no conversion.
fn zone_abbreviation(input: &str) -> Option<&str> {
    let mut words = input.split_whitespace();
    let time = words.find(|word| word.contains(':'))?;
    let has_offset = |word: &str| word.contains(['+', '-']);
    if has_offset(time.split_once(':')?.1) || words.clone().any(has_offset) {
        return None;
    }
    words.find(|word| {
        (2..=5).contains(&word.len())
            && word.bytes().all(|b| b.is_ascii_uppercase())
            && !["UTC", "GMT", "UT", "AM", "PM"].contains(word)
    })
}

/// Reads variants of ISO 8601: a comma as decimal point, an offset without a colon, no zone. Go and Ruby put a
/// space before the offset, and Go adds the zone's name and more.
fn parse_iso8601(text: &str) -> Option<Timestamp> {
    let mut parts = text.split(' ');
    let date = parts.next()?;
    if !date.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let joined = match (parts.next(), parts.next()) {
        (None, _) => date.to_owned(),
        (Some(time), None) => format!("{date}T{time}"),
        (Some(time), Some("UTC" | "GMT" | "Z")) => format!("{date}T{time}Z"),
        (Some(time), Some(offset)) => format!("{date}T{time}{offset}"),
    };
    let utc = |local: DateTime| Some(local.to_zoned(TimeZone::UTC).ok()?.timestamp());
    joined
        .parse()
        .ok()
        .or_else(|| joined.parse().ok().and_then(utc))
}

fn parse_rfc2822(text: &str) -> Option<Timestamp> {
    let parser = rfc2822::DateTimeParser::new().relaxed_weekday(true);
    parser.parse_timestamp(text).ok()
}

fn parse_with_month_name(text: &str) -> Option<Timestamp> {
    if let Some(at) = parse_rfc2822(text) {
        return Some(at);
    }
    // The zone's name is removed: JavaScript appends it in parentheses, and `date` puts it before the year.
    let plain = text.split(" (").next().unwrap_or_default();
    let plain: Vec<&str> = plain
        .split_whitespace()
        .filter(|word| !matches!(*word, "UTC" | "GMT"))
        .collect();
    let plain = plain.join(" ");
    MONTH_NAME_FORMATS.iter().find_map(|form| {
        let parsed = strtime::parse(form, &plain).ok()?;
        parsed.to_timestamp().ok().or_else(|| {
            let local = parsed.to_datetime().ok()?;
            Some(local.to_zoned(TimeZone::UTC).ok()?.timestamp())
        })
    })
}

/// Reads a duration in Go's syntax: numbers with units, such as `-1h30m0.5s`.
#[must_use]
pub fn duration(text: &str) -> Option<SignedDuration> {
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    // Only `0` is valid without a unit. An empty text is refused, and so is one longer than any real duration.
    if rest == "0" || rest.is_empty() || rest.len() > 64 {
        return (rest == "0").then_some(SignedDuration::ZERO);
    }
    let mut nanos = 0_i128;
    while !rest.is_empty() {
        let number_end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, after_number) = rest.split_at_checked(number_end)?;
        let unit_end = after_number
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(after_number.len());
        let (unit, after) = after_number.split_at_checked(unit_end)?;
        let unit_nanos: i128 = match unit {
            "h" => 3_600_000_000_000,
            "m" => 60_000_000_000,
            "s" => 1_000_000_000,
            "ms" => 1_000_000,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
            "ns" => 1,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        let amount: i128 = if whole.is_empty() {
            0
        } else {
            whole.parse().ok()?
        };
        nanos = nanos.checked_add(amount.checked_mul(unit_nanos)?)?;
        let mut scale = unit_nanos;
        for digit in fraction.chars() {
            scale /= 10;
            nanos = nanos.checked_add(scale * i128::from(digit.to_digit(10)?))?;
        }
        rest = after;
    }
    let nanos = if negative { -nanos } else { nanos };
    let seconds = i64::try_from(nanos / 1_000_000_000).ok()?;
    let subsecond = i32::try_from(nanos % 1_000_000_000).ok()?;
    Some(SignedDuration::new(seconds, subsecond))
        .filter(|span| arithmetic::is_valid_duration(*span))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_formats_are_read() {
        const AT: &str = "2026-12-20T09:08:07Z";
        for written in [
            "2026-12-20T09:08:07.123456789Z",
            "2026-12-20T10:08:07+01:00",
            "2026-12-20T10:08:07.123+0100",
            "2026-12-20T10:08:07+01",
            "2026-12-20 09:08:07Z",
            "2026-12-20 09:08:07",
            "2026-12-20T09:08:07.123456",
            "2026-12-20 09:08:07,123",
            "20261220T090807Z",
            // Go and Ruby.
            "2026-12-20 09:08:07.123456789 +0000 UTC m=+0.000012345",
            "2026-12-20 10:08:07 +0100 CET",
            "2026-12-20 09:08:07 UTC",
            // Mail and HTTP.
            "Sun, 20 Dec 2026 09:08:07 GMT",
            "Sun, 20 Dec 2026 10:08:07 +0100",
            "20 Dec 2026 09:08:07 +0000",
            // C, a shell, a web server's log, JavaScript.
            "Sun Dec 20 09:08:07 2026",
            "Sun Dec 20 09:08:07 UTC 2026",
            "20/Dec/2026:10:08:07 +0100",
            "Sun Dec 20 2026 10:08:07 GMT+0100 (Central European Standard Time)",
            "1797757687",
            "1797757687.5",
            "1797757687123",
            "1797757687123456",
            "1797757687123456789",
            " 1797757687 ",
        ] {
            let read = parse_common(written).map(Timestamp::as_second);
            let wanted: Timestamp = AT.parse().unwrap();
            assert_eq!(read, Some(wanted.as_second()), "{written}");
        }
        assert_eq!(
            parse_common("Tue Dec  1 09:08:07 2026").map(Timestamp::as_second),
            Some(1_796_116_087)
        );
        assert_eq!(
            parse_common("2026-12-20")
                .map(|at| at.to_string())
                .as_deref(),
            Some("2026-12-20T00:00:00Z")
        );
    }

    #[test]
    fn later_formats_are_read() {
        let wanted: Timestamp = "2026-12-01T08:09:10Z".parse().unwrap();
        for written in [
            "2026/12/01 08:09:10",
            "2026/12/1 8:09:10",
            "2026.12.01 08:09:10.123",
            "1.12.2026 08:09:10",
            "2026/12/01T08:09:10Z",
            "2026/12/01 09:09:10 +0100",
            "2026-12-01 09:09:10 CET",
            "2026/12/01 09:09:10 CET",
            "Tue Dec  1 09:09:10 CET 2026",
            "Tue, 01 Dec 2026 09:09:10 CET",
            "2026-12-01 03:09:10 EST",
            "2026-12-01 17:39:10 ACST",
            // RFC 2822 says which CST is meant in a mail, and an offset says it anywhere.
            "Tue, 01 Dec 2026 02:09:10 CST",
            "2026-12-01 16:09:10 +0800 CST",
            "/Date(1796112550000)/",
            "/Date(1796112550000+0100)/",
            "1796112550",
        ] {
            let read = parse_any(written).unwrap().map(Timestamp::as_second);
            assert_eq!(read, Some(wanted.as_second()), "{written}");
        }
        assert!(
            parse_any("/Date(-62135596800000)/")
                .unwrap()
                .is_some_and(is_unset)
        );
        for written in [
            "01/12/2026 08:09:10",
            "2026/13/01",
            "/Date(x)/",
            "8:00 AND MORE",
            "1.2.3",
            "",
        ] {
            assert_eq!(parse_any(written), Ok(None), "{written}");
        }
    }

    #[test]
    fn ambiguous_zone_is_reported() {
        for (written, zone) in [
            ("2026-12-01 08:09:10 CST", "CST"),
            ("2026/12/01 08:09:10 IST", "IST"),
            ("Tue Dec  1 08:09:10 PST 2026", "PST"),
            ("Tue, 01 Dec 2026 08:09:10 BST", "BST"),
        ] {
            let told = parse_any(written).unwrap_err().to_string();
            assert!(told.contains(&format!("the zone {zone} ")), "{told}");
        }
    }

    #[test]
    fn invalid_time_is_none() {
        for written in [
            "",
            " ",
            "yesterday",
            "12/20/2026",
            "2026-13-01",
            "1.2.3",
            "Sun",
            "10:08",
            "-",
            &"9".repeat(97),
        ] {
            assert_eq!(parse_common(written), None, "{written}");
        }
        assert_eq!(unix(f64::NAN), None);
        assert_eq!(unix(1e300), None);
    }

    #[test]
    fn unset_time_is_recognized() {
        for written in [
            "0001-01-01T00:00:00Z",
            "0001-01-01T00:00:00",
            "0001-01-01 00:00:00 +0000 UTC",
            "0001-01-01T01:00:00+01:00",
            "1970-01-01T00:00:00.000+0000",
            "0",
            "-62135596800",
            "-62135596800000",
        ] {
            assert!(parse_common(written).is_some_and(is_unset), "{written}");
        }
        assert!(!parse_common("1970-01-02T00:00:00Z").is_some_and(is_unset));
    }
    #[test]
    fn go_durations_are_read() {
        let nanos = |text| duration(text).map(|span| span.as_nanos());
        assert_eq!(nanos("1h30m"), Some(5_400_000_000_000));
        assert_eq!(nanos("-1.5s"), Some(-1_500_000_000));
        assert_eq!(nanos("10ms"), Some(10_000_000));
        for bad in ["", "1", "1x", "s", "1d", "--1s"] {
            assert_eq!(nanos(bad), None, "{bad}");
        }
    }
}
