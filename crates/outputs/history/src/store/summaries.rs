//! Chooses the files that get the next summary: the newest that have none, or whose attempts have outgrown it.

use std::{io, ops::Range, sync::Arc, time::Duration};

use super::{Folder, IngestorFiles, Store, StoredSummary};
use crate::{
    names::SummaryName,
    summary::{Job, Shape},
};
use base::Millis;

/// Least time between two summaries of the same files. Searches read the attempts that have come meanwhile.
const FOLD_EVERY: Duration = Duration::from_mins(10);

/// Closed files in a row that have the same summary, or none.
struct Run {
    indexes: Range<usize>,
    summary: Option<Arc<StoredSummary>>,
}

impl Store {
    pub(crate) fn next_summary(&mut self, now: Millis) -> Option<Job> {
        let folder = self.folder.clone().ok()?;
        let shape = self.shape;
        let large = self
            .ingestors
            .values_mut()
            .filter(|it| it.bytes() >= shape.covered_bytes);
        let jobs = large.filter_map(|it| it.next_summary(&folder, shape, now));
        // Ingestors take turns, so that a busy one holds up no other.
        let job = jobs.min_by_key(|it| {
            (
                Some(&it.name.uid) <= self.last_summarized.as_ref(),
                it.name.uid.clone(),
            )
        })?;
        self.last_summarized = Some(job.name.uid.clone());
        folder.expect_summary(job.name.clone());
        Some(job)
    }

    pub(crate) fn add_summary(&mut self, name: &SummaryName, content: &[u8]) -> io::Result<()> {
        let folder = self.folder.clone().map_err(io::Error::other)?;
        if !self.make_room(&folder, Some(&name.uid), content.len() as u64)? {
            return Err(io::Error::other("the history is full"));
        }
        folder.write_summary(name, content)
    }
}

impl IngestorFiles {
    fn next_summary(&mut self, folder: &Folder, shape: Shape, now: Millis) -> Option<Job> {
        let due = |run: Run| match &run.summary {
            Some(summary) => {
                let has_tails = self.attempt_bytes(&run.indexes) != summary.name.attempt_bytes;
                let may_fold = now.since(summary.name.built_at) >= FOLD_EVERY;
                (summary.is_unreadable() || has_tails && may_fold).then_some(run)
            }
            None => Some(Run {
                indexes: self.newest_group(run.indexes, shape)?,
                summary: None,
            }),
        };
        let Run { indexes, summary } = self.runs(folder).into_iter().rev().find_map(due)?;
        let files: Vec<_> = indexes.clone().filter_map(|it| self.view(it)).collect();
        let name = SummaryName {
            uid: self.uid.clone(),
            files: files.first()?.positions.start..=files.last()?.positions.start,
            attempt_bytes: self.attempt_bytes(&indexes),
            built_at: now,
        };
        let of_owner = self.owner.as_ref().and_then(|it| it.identity.clone());
        let ingestor = of_owner.or_else(|| self.read_identity(folder).cloned())?;
        Some(Job {
            folder: folder.clone(),
            shape,
            name,
            ingestor,
            files,
            earlier: summary,
        })
    }

    fn runs(&self, folder: &Folder) -> Vec<Run> {
        let mut runs = Vec::<Run>::new();
        for (index, (file, _)) in self.files.range(..self.closed_count()).enumerate() {
            let summary = folder.summary_at(&self.uid, file.position);
            match runs.last_mut() {
                Some(run)
                    if run.summary.as_ref().map(Arc::as_ptr)
                        == summary.as_ref().map(Arc::as_ptr) =>
                {
                    run.indexes.end += 1;
                }
                Some(_) | None => runs.push(Run {
                    indexes: index..index + 1,
                    summary,
                }),
            }
        }
        runs
    }

    /// The two ends of a history get no small summary, since they change soon.
    fn newest_group(&self, uncovered: Range<usize>, shape: Shape) -> Option<Range<usize>> {
        let mut bytes = 0;
        for (index, (_, len)) in uncovered
            .clone()
            .zip(self.files.range(uncovered.clone()))
            .rev()
        {
            bytes += len;
            if bytes >= shape.covered_bytes {
                return Some(index..uncovered.end);
            }
        }
        (uncovered.start > 0 && uncovered.end < self.closed_count()).then_some(uncovered)
    }

    fn closed_count(&self) -> usize {
        self.files.len().saturating_sub(1)
    }

    fn attempt_bytes(&self, indexes: &Range<usize>) -> u64 {
        let files = self.files.range(indexes.clone());
        files
            .filter_map(|(file, _)| self.companions.len_of(*file))
            .sum()
    }
}
