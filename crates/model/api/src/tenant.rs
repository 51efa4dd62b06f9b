//! Reads the limits that an operator sets for a tenant (a namespace) from the annotations of its Namespace.

use std::{collections::BTreeMap, time::Duration};

use super::{
    duration::{self, IDEMPOTENCY_WINDOW},
    ingestor::RateLimit,
};

/// Annotation on a Namespace: maximum number of verified requests per second to all its endpoints together, in each gateway. `0`: only the limits of the single endpoints apply.
pub const RATE: &str = "zen.io/requests-per-second";

/// Annotation on a Namespace: number of verified requests to all its endpoints that may come at once. Default: twice the rate per second.
pub const BURST: &str = "zen.io/burst";

/// Annotation on a Namespace: shortest time for which gateways remember deliveries to its endpoints, even if its Ingestors ask for less.
pub const WINDOW: &str = "zen.io/replay-window";

/// Highest rate limit that the annotations of a Namespace can set, as high as that of one endpoint.
pub const MAX_RATE_LIMIT: RateLimit = RateLimit {
    requests_per_second: 1_000_000,
    burst: 10_000_000,
};

/// Maximum length of an invalid annotation's value in an error message, in characters. Longer values are cut.
const EXCERPT_CHARS: usize = 40;

/// Limits of a tenant, which is a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantLimits {
    /// Rate limit that all endpoints of the namespace share. `None`: each endpoint has only a limit of its own.
    pub rate: Option<RateLimit>,
    /// Shortest time for which a gateway remembers a delivery, to recognise it when it is repeated.
    pub window: Duration,
}

/// An annotation of a Namespace with an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{annotation}: {why}")]
pub struct Unusable {
    /// Name of the annotation whose value is invalid.
    pub annotation: &'static str,
    /// Fault in the value of this annotation of the Namespace, and the values that are expected.
    pub why: String,
}

/// Returns an error (`Unusable`) for each limit annotation of a Namespace that is invalid under any gateway flags.
#[must_use]
pub fn invalid_annotations(annotations: &BTreeMap<String, String>) -> Vec<Unusable> {
    // Assume some default rate: a burst annotation alone is valid if a gateway's flags set the rate.
    let (requests_per_second, default_burst) = (1, 0);
    let rate = rate(requests_per_second, default_burst);
    let defaults = TenantLimits {
        rate,
        ..TenantLimits::default()
    };
    let (_limits, invalid) = defaults.with(annotations);
    invalid
}

/// Builds a rate limit from two settings. A rate of 0 means no limit (`None`), and a burst of 0 twice the rate.
#[must_use]
pub fn rate(requests_per_second: u32, burst: u32) -> Option<RateLimit> {
    let burst = if burst == 0 {
        requests_per_second.saturating_mul(2)
    } else {
        burst
    };
    (requests_per_second > 0).then_some(RateLimit {
        requests_per_second,
        burst,
    })
}

impl TenantLimits {
    /// Overrides these limits by the annotations of a Namespace: `RATE`, `BURST`, and the idempotency `WINDOW`. Also
    /// returns an error (`Unusable`) for each invalid annotation, which changes nothing.
    #[must_use]
    pub fn with(mut self, annotations: &BTreeMap<String, String>) -> (Self, Vec<Unusable>) {
        let mut unusable = Vec::new();
        let mut reject = |annotation, why| unusable.push(Unusable { annotation, why });
        let mut read_number = |annotation, max| {
            let parsed = parse_number(annotations.get(annotation)?, max);
            parsed.map_err(|why| reject(annotation, why)).ok()
        };
        if let Some(per_second) = read_number(RATE, MAX_RATE_LIMIT.requests_per_second) {
            // A burst of 0 stands for twice the rate.
            self.rate = rate(per_second, 0);
        }
        match (read_number(BURST, MAX_RATE_LIMIT.burst), &mut self.rate) {
            (Some(0), _) => reject(BURST, "must be at least 1".to_owned()),
            (Some(burst), Some(rate)) => rate.burst = burst,
            (Some(_), None) => reject(BURST, format!("says nothing without {RATE}")),
            (None, _) => {}
        }
        if let Some(text) = annotations.get(WINDOW) {
            match duration::parse_within(text, &IDEMPOTENCY_WINDOW) {
                Ok(window) => self.window = window,
                Err(error) => reject(WINDOW, error.to_string()),
            }
        }
        (self, unusable)
    }
}

fn parse_number(text: &str, max: u32) -> Result<u32, String> {
    let number = text.parse().ok().filter(|number| *number <= max);
    number.ok_or_else(|| {
        let excerpt: String = text.chars().take(EXCERPT_CHARS).collect();
        format!("{excerpt:?} is not a whole number from 0 to {max}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: TenantLimits = TenantLimits {
        rate: Some(RateLimit {
            requests_per_second: 100,
            burst: 300,
        }),
        window: Duration::ZERO,
    };

    fn read(usual: TenantLimits, annotations: &[(&str, &str)]) -> (TenantLimits, Vec<String>) {
        let annotations = annotations.iter();
        let annotations =
            annotations.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let (allowance, unusable) = usual.with(&annotations.collect());
        let messages = unusable.iter().map(ToString::to_string);
        (allowance, messages.collect())
    }

    #[test]
    fn annotations_override_defaults() {
        for (annotations, per_second, burst) in [
            (&[][..], 100, 300),
            (&[("other", "x"), (BURST, "7")], 100, 7),
            (&[(RATE, "50")], 50, 100),
            (&[(RATE, "50"), (BURST, "60")], 50, 60),
        ] {
            let (allowance, unusable) = read(USUAL, annotations);
            let rate = allowance.rate.unwrap();
            assert_eq!((rate.requests_per_second, rate.burst), (per_second, burst));
            assert_eq!(unusable, Vec::<String>::new());
        }
        assert_eq!(read(USUAL, &[(RATE, "0")]).0.rate, None);
        let window = read(USUAL, &[(WINDOW, "72h")]).0.window;
        assert_eq!(window, Duration::from_hours(72));
    }

    #[test]
    fn invalid_annotation_is_ignored_and_reported() {
        let annotations = [(RATE, "many"), (BURST, "-1"), (WINDOW, "3w")];
        let (allowance, unusable) = read(USUAL, &annotations);
        assert_eq!(allowance, USUAL);
        assert_eq!(
            unusable,
            [
                "zen.io/requests-per-second: \"many\" is not a whole number from 0 to 1000000",
                "zen.io/burst: \"-1\" is not a whole number from 0 to 10000000",
                "zen.io/replay-window: \"3w\" is no duration: write days, hours, minutes and seconds such as 7d, 10m or 1h30m",
            ]
        );
        let alone = read(TenantLimits::default(), &[(BURST, "5")]).1;
        assert_eq!(
            alone,
            ["zen.io/burst: says nothing without zen.io/requests-per-second"]
        );
        let burst = BTreeMap::from([(BURST.to_owned(), "5".to_owned())]);
        assert_eq!(invalid_annotations(&burst), []);
        assert_eq!(read(USUAL, &[(BURST, "0")]).1.len(), 1);
        let long = "9".repeat(100_000);
        assert!(read(USUAL, &[(RATE, &long)]).1[0].len() < 200);
    }
}
