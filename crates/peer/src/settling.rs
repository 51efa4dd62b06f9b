//! Decides when changed certificate files are refused. While the files are replaced one after the other,
//! certificate and key don't match for a moment, so only files that stay unusable are refused.

/// Number of checks in a row, a second apart, that must find unusable certificate files before the files are
/// refused. Replacing three files takes far less time.
const CHECKS_BEFORE_REFUSAL: u32 = 3;

/// Digest of the content of certificate files.
pub type Digest = [u8; 32];

/// Certificate files that were refused last, so that the same ones are logged only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RefusedFiles {
    #[default]
    Nothing,
    Unreadable,
    Content(Digest),
}

/// Decides whether changed certificate files are really unusable, or are only being replaced at the moment.
#[derive(Debug, Default)]
pub struct Settling {
    /// Number of checks in a row that found unusable certificate files.
    failed_checks: u32,
    last_logged: RefusedFiles,
}

impl Settling {
    /// Records that a check found the certificate files unchanged, or the new ones usable.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Records that a check found unusable certificate files. `digest` is the digest of their content; `None`: they
    /// can't even be read. Returns whether to log this: after the third such check in a row, and only once for the
    /// same content.
    pub fn record_unusable(&mut self, digest: Option<Digest>) -> bool {
        self.failed_checks = self.failed_checks.saturating_add(1);
        let digest = digest.map_or(RefusedFiles::Unreadable, RefusedFiles::Content);
        self.failed_checks >= CHECKS_BEFORE_REFUSAL
            && std::mem::replace(&mut self.last_logged, digest) != digest
    }
}

/// Names of earlier releases.
#[doc(hidden)]
impl Settling {
    pub fn refuses(&mut self, digest: Option<Digest>) -> bool {
        self.record_unusable(digest)
    }

    pub fn settled(&mut self) {
        self.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_failure_is_logged_once() {
        let mut files = Settling::default();
        assert!(!files.record_unusable(Some([1; 32])));
        assert!(!files.record_unusable(None));
        files.reset();
        let logged: Vec<bool> = (0..5)
            .map(|_| files.record_unusable(Some([2; 32])))
            .collect();
        assert_eq!(logged, [false, false, true, false, false]);
        assert!(files.record_unusable(Some([3; 32])), "another content");
    }
}
