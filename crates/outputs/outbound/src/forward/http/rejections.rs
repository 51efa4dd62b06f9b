//! Counts the events that `giveUpOn` gives up, so that a broken service can't turn a whole queue into dead letters.

/// Number of events that are given up without a success between them.
const MAX_IN_A_ROW: usize = 5;

#[derive(Default)]
pub(super) struct Rejections {
    in_a_row: usize,
    has_had_success: bool,
}

impl Rejections {
    pub(super) const fn record_success(&mut self) {
        (self.in_a_row, self.has_had_success) = (0, true);
    }

    /// Counts a rejection. Returns false if it is one too many to give its event up.
    pub(super) const fn record_rejection(&mut self) -> bool {
        self.in_a_row = self.in_a_row.saturating_add(1);
        self.in_a_row <= MAX_IN_A_ROW
    }

    /// Counts the rejections that dead letters show, unless a success has followed. They include those counted so far.
    pub(super) fn recall(&mut self, letters: usize) {
        if !self.has_had_success {
            self.in_a_row = self.in_a_row.max(letters);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given_up(rejections: &mut Rejections) -> usize {
        (0..20).filter(|_| rejections.record_rejection()).count()
    }

    #[test]
    fn earlier_rejections_count_until_a_success() {
        let mut rejections = Rejections::default();
        assert!(rejections.record_rejection());
        rejections.recall(3);
        assert_eq!(given_up(&mut rejections), 2);
        rejections.record_success();
        rejections.recall(3);
        assert_eq!(given_up(&mut rejections), 5);
    }
}
