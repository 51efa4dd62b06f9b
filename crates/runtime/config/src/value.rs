//! Reads and shows the values of settings, in a way that depends on the value's type.

use std::{fmt, net::IpAddr, path::PathBuf, time::Duration};

use ipnet::IpNet;
use secrecy::{ExposeSecret as _, SecretString};

use super::{LogFormat, duration};

/// Value of a setting, which is read from text and shown as text. A secret is never shown.
pub trait Value {
    /// Reads the setting's value from text. On an error the value stays as it was.
    ///
    /// # Errors
    /// The text is no valid value of the setting. The error says which values are.
    fn set(&mut self, text: &str) -> Result<(), String>;

    /// Returns the setting's value as text that [`Value::set`] reads. The text is empty if the value is unset, and
    /// hidden for a secret.
    fn show(&self) -> String;
}

/// A size, written as `1024`, `64MiB` or `8GiB`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bytes(pub u64);

impl Bytes {
    #[must_use]
    pub const fn kib(count: u64) -> Self {
        Self(count * 1024)
    }

    #[must_use]
    pub const fn mib(count: u64) -> Self {
        Self::kib(count * 1024)
    }

    #[must_use]
    pub const fn gib(count: u64) -> Self {
        Self::mib(count * 1024)
    }

    /// Returns the number of bytes as a `usize`, or the largest `usize` if it doesn't fit.
    #[must_use]
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&show_with_unit(self.0, &SIZE_UNITS).unwrap_or_else(|| "0".to_owned()))
    }
}

/// Units of sizes, largest first, so that a size is shown in its shortest form.
const SIZE_UNITS: [(&str, u64); 5] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("", 1),
];

/// Durability of the journal: with or without a sync to disk before the sender's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// The event is synced before the sender gets its answer, so that it survives a power cut.
    Durable,
    /// For measurement only: events are not synced, so that a crash of the machine loses accepted events.
    UnsafeNoSync,
}

/// Value of the setting that switches syncing off. It is so long that nobody sets it by mistake.
const UNSAFE_NO_SYNC: &str = "unsafe-no-fdatasync-loses-acknowledged-events";

impl Value for SyncMode {
    /// Parses the journal's sync mode. The error names only `durable`, because the other mode loses events.
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "durable" => Self::Durable,
            UNSAFE_NO_SYNC => Self::UnsafeNoSync,
            _ => return Err(format!("want `durable`, not `{text}`")),
        };
        Ok(())
    }

    fn show(&self) -> String {
        match self {
            Self::Durable => "durable".to_owned(),
            Self::UnsafeNoSync => UNSAFE_NO_SYNC.to_owned(),
        }
    }
}

impl Value for Bytes {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = Self(parse_with_unit(text, &SIZE_UNITS).ok_or_else(|| {
            format!("`{text}` is not a size: write bytes, or a number with KiB, MiB, GiB or TiB")
        })?);
        Ok(())
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

/// Units of durations, largest first, so that a duration is shown in its shortest form.
const DURATION_UNITS: [(&str, u64); 5] = [
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1000),
    ("ms", 1),
];

impl Value for Duration {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = duration::parse(text).ok_or_else(|| {
            format!("`{text}` is not a duration: write numbers with ms, s, m, h, d or w, such as 25s or 1h30m")
        })?;
        Ok(())
    }

    fn show(&self) -> String {
        let millis = u64::try_from(self.as_millis()).unwrap_or(u64::MAX);
        show_with_unit(millis, &DURATION_UNITS).unwrap_or_else(|| "0s".to_owned())
    }
}

/// Parses digits that are followed by one of `units`, and returns the amount in the smallest unit.
fn parse_with_unit(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let unit = text.trim_start_matches(|char: char| char.is_ascii_digit());
    let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
    let (_, factor) = units.iter().find(|(name, _)| *name == unit)?;
    number.checked_mul(*factor)
}

/// Formats an amount in the first of `units` that divides it evenly, such as `64MiB`. Returns `None` for 0.
fn show_with_unit(amount: u64, units: &[(&str, u64)]) -> Option<String> {
    let (name, factor) = units
        .iter()
        .find(|(_, factor)| amount.is_multiple_of(*factor))?;
    (amount != 0).then(|| format!("{}{name}", amount / factor))
}

impl Value for bool {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "true" => true,
            "false" => false,
            _ => return Err(format!("`{text}` is neither true nor false")),
        };
        Ok(())
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

macro_rules! from_str {
    ($($type:ty: $want:literal),+ $(,)?) => {$(
        impl Value for $type {
            fn set(&mut self, text: &str) -> Result<(), String> {
                *self = text.parse().map_err(|error| {
                    format!(concat!("`{}` is not ", $want, ": {}"), text, error)
                })?;
                Ok(())
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )+};
}

from_str! {
    u8: "a number",
    u16: "a port",
    u32: "a number",
    u64: "a number",
    usize: "a number",
    f64: "a number",
    IpAddr: "an IP address",
}

impl Value for String {
    fn set(&mut self, text: &str) -> Result<(), String> {
        text.clone_into(self);
        Ok(())
    }

    fn show(&self) -> String {
        self.clone()
    }
}

impl Value for PathBuf {
    fn set(&mut self, text: &str) -> Result<(), String> {
        if text.is_empty() {
            return Err("a path may not be empty".to_owned());
        }
        *self = Self::from(text);
        Ok(())
    }

    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Value for SecretString {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = Self::from(text);
        Ok(())
    }

    fn show(&self) -> String {
        if self.expose_secret().is_empty() {
            String::new()
        } else {
            "(hidden)".to_owned()
        }
    }
}

/// Addresses of servers, each as `host:port`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostPorts(pub Vec<String>);

impl Value for HostPorts {
    fn set(&mut self, text: &str) -> Result<(), String> {
        let is_in_host = |char: char| char.is_ascii_alphanumeric() || "-._[]:".contains(char);
        let parse = |part: &str| match part.rsplit_once(':') {
            Some((host, port))
                if !host.is_empty()
                    && host.chars().all(is_in_host)
                    && port.parse::<u16>().is_ok() =>
            {
                Ok(part.to_owned())
            }
            _ => Err(format!(
                "`{part}` is no host:port such as main.kafka.svc:9093, without a scheme or a wildcard"
            )),
        };
        let parts = text.split(',').map(str::trim);
        let parts = parts.filter(|part| !part.is_empty());
        self.0 = parts.map(parse).collect::<Result<_, _>>()?;
        Ok(())
    }

    fn show(&self) -> String {
        self.0.join(",")
    }
}

impl Value for Vec<IpNet> {
    /// Parses a comma-separated list of CIDRs and single IP addresses.
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
            .map(|part| {
                let single_address = part.parse::<IpAddr>().map(IpNet::from);
                single_address
                    .or_else(|_| part.parse::<IpNet>())
                    .map_err(|error| format!("`{part}` is no network such as 10.0.0.0/8: {error}"))
            })
            .collect::<Result<_, _>>()?;
        Ok(())
    }

    fn show(&self) -> String {
        let parts: Vec<String> = self.iter().map(ToString::to_string).collect();
        parts.join(",")
    }
}

impl<T: Value + Default> Value for Option<T> {
    /// Parses an optional setting. An empty text unsets it, so that a flag can take back what the environment set.
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = if text.is_empty() {
            None
        } else {
            let mut value = T::default();
            value.set(text)?;
            Some(value)
        };
        Ok(())
    }

    fn show(&self) -> String {
        self.as_ref().map(Value::show).unwrap_or_default()
    }
}

impl Value for LogFormat {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = match text {
            "json" => Self::Json,
            "human" => Self::Human,
            _ => return Err(format!("`{text}` is neither json nor human")),
        };
        Ok(())
    }

    fn show(&self) -> String {
        match self {
            Self::Json => "json".to_owned(),
            Self::Human => "human".to_owned(),
        }
    }
}
