//! Goals of a real day that depend on the processor, since Zen Fabric hashes each body more often than Bento.

use harness::error::{Attempt as _, Result};

/// Goals at the limit, as multiples of Bento's figures.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct AtLimit {
    pub(super) max_cpu: f64,
    pub(super) min_rate: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Goals {
    pub(super) recommended: AtLimit,
    /// Without history and signing.
    pub(super) like_bento: AtLimit,
    /// CPU at the highest steady rate, as a multiple of Bento's.
    pub(super) max_steady_cpu: f64,
    /// Milliseconds to the service at that rate.
    pub(super) max_steady_p99: f64,
}

const WITH_SHA: Goals = Goals {
    recommended: AtLimit {
        max_cpu: 0.95,
        min_rate: 1.15,
    },
    like_bento: AtLimit {
        max_cpu: 0.55,
        min_rate: 1.8,
    },
    max_steady_cpu: 1.5,
    max_steady_p99: 150.0,
};

const WITHOUT_SHA: Goals = Goals {
    recommended: AtLimit {
        max_cpu: 1.15,
        min_rate: 0.95,
    },
    like_bento: AtLimit {
        max_cpu: 0.65,
        min_rate: 1.55,
    },
    max_steady_cpu: 1.6,
    max_steady_p99: 200.0,
};

impl Goals {
    pub(super) fn of_this_machine() -> Result<Self> {
        let cpuinfo = std::fs::read_to_string("/proc/cpuinfo");
        Ok(Self::of(&cpuinfo.attempt("read the processor's features")?))
    }

    /// Linux calls the SHA-256 instructions `sha_ni` on x86, and `sha2` on Arm.
    fn of(cpuinfo: &str) -> Self {
        let mut words = cpuinfo.split_whitespace();
        if words.any(|it| matches!(it, "sha_ni" | "sha2")) {
            WITH_SHA
        } else {
            WITHOUT_SHA
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goals_follow_the_sha_instructions() {
        assert_eq!(Goals::of("flags\t\t: avx2 sha_ni xsaveopt\n"), WITH_SHA);
        assert_eq!(Goals::of("Features\t: aes sha1 sha2\n"), WITH_SHA);
        assert_eq!(Goals::of("flags\t\t: avx2 user_shstk\n"), WITHOUT_SHA);
    }
}
