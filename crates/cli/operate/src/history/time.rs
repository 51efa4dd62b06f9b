//! Reads times as people type them. It does no I/O.

use std::time::Duration;

use jiff::{
    Timestamp,
    civil::{self, Date, DateTime},
    tz::TimeZone,
};

use crate::replicas;

const DAY_SECONDS: i64 = 24 * 60 * 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Time {
    At(Timestamp),
    /// A date or a time without a zone. UTC is assumed, in which all output is.
    InUtc(Timestamp),
    /// A time of day in UTC, so many days ago.
    DaysAgo(i64, civil::Time),
    Ago(Duration),
}

impl Time {
    pub(crate) const fn assumes_utc(self) -> bool {
        matches!(self, Self::InUtc(_) | Self::DaysAgo(..))
    }

    pub(crate) fn at(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(at) | Self::InUtc(at) => at,
            Self::DaysAgo(days, time) => {
                let day = now.as_second().div_euclid(DAY_SECONDS) - days;
                let seconds = time.duration_since(civil::Time::midnight()).as_secs();
                Timestamp::from_second(day * DAY_SECONDS + seconds).unwrap_or_default()
            }
            Self::Ago(ago) => now
                .checked_sub(ago)
                .unwrap_or_default()
                .max(Timestamp::UNIX_EPOCH),
        }
    }
}

pub(crate) fn parse_time(text: &str) -> Result<Time, &'static str> {
    let text = text.trim();
    if text.starts_with('+') {
        return Err(
            "a duration counts back from now, so it takes no +: write 2h for two hours ago, or a time such as '2026-03-01 14:00'",
        );
    }
    let time = match &*text.to_lowercase() {
        "now" => Some(Time::Ago(Duration::ZERO)),
        "today" => Some(Time::DaysAgo(0, civil::Time::midnight())),
        "yesterday" => Some(Time::DaysAgo(1, civil::Time::midnight())),
        lower_case => parse_instant(text)
            .or_else(|| parse_day_and_time(lower_case))
            .or_else(|| parse_ago(text).map(Time::Ago)),
    };
    time.ok_or(
        "write a duration ago such as 90m, 2h or 1w; today or yesterday; or a time such as 14:00, 'yesterday 14:00', 2026-03-01, '2026-03-01 14:00' or 2026-03-01T14:00:00+01:00",
    )
}

fn parse_instant(text: &str) -> Option<Time> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        let number = text.parse().ok()?;
        return match text.len() {
            // As Unix time, `2026030114` would be in 2034.
            10 if text.starts_with("20") && DateTime::strptime("%Y%m%d%H", text).is_ok() => None,
            10 => Timestamp::from_second(number).ok().map(Time::At),
            13 => Timestamp::from_millisecond(number).ok().map(Time::At),
            _ => None,
        };
    }
    let text = text
        .to_uppercase()
        .replace(" UTC", "Z")
        .replace(" +", "+")
        .replace(" -", "-");
    if let Ok(at) = text.parse() {
        return Some(Time::At(at));
    }
    // A zone in brackets would be ignored.
    let civil = text
        .parse::<DateTime>()
        .ok()
        .filter(|_| !text.contains('['))?;
    Some(Time::InUtc(civil.to_zoned(TimeZone::UTC).ok()?.timestamp()))
}

/// Reads `14:00`, `yesterday 14:00` and `2026-03-01 9:00`.
fn parse_day_and_time(text: &str) -> Option<Time> {
    let (day, time) = text.rsplit_once(' ').unwrap_or(("today", text));
    let time = ["%H:%M", "%H:%M:%S"]
        .into_iter()
        .find_map(|format| civil::Time::strptime(format, time).ok())?;
    match day.trim_end() {
        "today" => Some(Time::DaysAgo(0, time)),
        "yesterday" => Some(Time::DaysAgo(1, time)),
        date => {
            let at = date.parse::<Date>().ok()?.to_datetime(time);
            Some(Time::InUtc(at.to_zoned(TimeZone::UTC).ok()?.timestamp()))
        }
    }
}

fn parse_ago(text: &str) -> Option<Duration> {
    let after = |word: &str| {
        let (start, rest) = text.split_at_checked(word.len())?;
        start.eq_ignore_ascii_case(word).then_some(rest)
    };
    let before_ago = || {
        let (rest, word) = text.rsplit_once(' ')?;
        word.eq_ignore_ascii_case("ago").then(|| rest.trim_end())
    };
    let duration = after("now-").or_else(|| after("-")).or_else(before_ago);
    replicas::duration(duration.unwrap_or(text)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        let now = "2026-12-26T12:00:00Z".parse().unwrap();
        for (typed, meant, assumes_utc) in [
            ("2026-03-01T15:00:00+01:00", "2026-03-01T14:00:00Z", false),
            ("2026-03-01 15:00:00 +0100", "2026-03-01T14:00:00Z", false),
            ("2026-03-01 14:00:00 UTC", "2026-03-01T14:00:00Z", false),
            ("2026-03-01t14:00:00z", "2026-03-01T14:00:00Z", false),
            ("1772373600", "2026-03-01T14:00:00Z", false),
            ("2026-03-01", "2026-03-01T00:00:00Z", true),
            ("2026-12-26 10:00", "2026-12-26T10:00:00Z", true),
            ("today", "2026-12-26T00:00:00Z", true),
            ("Yesterday", "2026-12-25T00:00:00Z", true),
            ("10:00:00", "2026-12-26T10:00:00Z", true),
            ("9:30", "2026-12-26T09:30:00Z", true),
            ("Yesterday 14:00", "2026-12-25T14:00:00Z", true),
            ("2026-03-01 9:00", "2026-03-01T09:00:00Z", true),
            ("now", "2026-12-26T12:00:00Z", false),
            ("1h30m", "2026-12-26T10:30:00Z", false),
            ("1.5h", "2026-12-26T10:30:00Z", false),
            ("30min", "2026-12-26T11:30:00Z", false),
            ("2H", "2026-12-26T10:00:00Z", false),
            ("-2h", "2026-12-26T10:00:00Z", false),
            ("now-2h", "2026-12-26T10:00:00Z", false),
            ("2 hours ago", "2026-12-26T10:00:00Z", false),
            ("1d12h", "2026-12-25T00:00:00Z", false),
            ("7d", "2026-12-19T12:00:00Z", false),
            ("1w", "2026-12-19T12:00:00Z", false),
        ] {
            let time = parse_time(typed).unwrap_or_else(|_| panic!("{typed}"));
            assert_eq!(
                (time.at(now).to_string().as_str(), time.assumes_utc()),
                (meant, assumes_utc),
                "{typed}"
            );
        }
        for wrong in [
            "",
            "2",
            "25:00",
            "tomorrow 14:00",
            "1M",
            "1mo",
            "1M ago",
            "+2h",
            "+PT2H",
            "now+2h",
            "now-+2h",
            "in 2h",
            "1,440m",
            "2026030114",
            "26.12.2026",
            "2026-03-01 14:00 CET",
            "2026-03-01T14:00[Europe/Berlin]",
        ] {
            assert!(parse_time(wrong).is_err(), "{wrong}");
        }
    }
}
