//! Reads the journal at start: finds its segments and the place where it ends, and builds the index.

mod entries;
mod id_files;

use std::{collections::BTreeMap, io, sync::Arc};

use tracing::{info, warn};

use super::{
    disk::{Disk, DiskFile},
    format::{
        self, COMPRESSED_FORMAT, CrcSeed, FORMATS, SEGMENT_HEADER_LEN, SegmentEnd, SegmentHeader,
        SegmentId,
    },
    index::{Index, Segment, to_u64},
    options::Options,
    scan::{ScanItem, Scanner, has_more_than_snapshot, last_synced_offset},
};
use base::{LogId, Millis};

#[cfg(feature = "testing")]
use super::options::Mutant;

use self::entries::apply_entry;
pub(super) use self::entries::{CURRENT_SPEC_FLAG, digest_prefix};

/// Error of a journal that can't be read at start. Nothing that it holds was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error("{attempt} failed")]
    Disk {
        /// The operation at which the disk failed.
        attempt: String,
        #[source]
        source: io::Error,
    },
    #[error(
        "no segment of the journal has a readable header, but {file} holds data; restore the directory, or move it away"
    )]
    Unreadable { file: String },
    /// A newer build has written the journal, in a format that this build can't read.
    #[error(
        "{file} has format {format} of the journal, and this build reads formats up to {COMPRESSED_FORMAT}: start the build that wrote it, or a newer one; nothing was changed"
    )]
    Newer { file: String, format: u8 },
    /// The directory holds segments of two journals.
    #[error("{file} belongs to another log than the newest segment; move one of the two away")]
    Mixed { file: String },
    /// A segment in the middle of the journal is missing.
    #[error(
        "{file} of the journal is missing, but the older {older} exists. Restore it, or move {older} and all older files away, which loses their events"
    )]
    Missing { file: String, older: String },
}

#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) index: Index,
    pub(super) log: LogId,
    pub(super) salt: u64,
    pub(super) next_position: u64,
    pub(super) next_segment: SegmentId,
    /// Where the newest segment ends; `None` if there was no segment.
    pub(super) previous_end: Option<SegmentEnd>,
    pub(super) files: BTreeMap<SegmentId, Arc<dyn DiskFile>>,
    pub(super) torn_bytes: u64,
}

struct SegmentFile {
    file: Arc<dyn DiskFile>,
    header: Option<SegmentHeader>,
}

/// A segment. `closed_len` is the offset at which it ends according to the next segment's header.
struct ChainedSegment {
    id: SegmentId,
    file: Arc<dyn DiskFile>,
    next_position: u64,
    closed_len: Option<u64>,
}

fn disk_error(attempt: impl Into<String>) -> impl FnOnce(io::Error) -> RecoverError {
    let attempt = attempt.into();
    move |source| RecoverError::Disk { attempt, source }
}

/// Reads the journal at start, or begins a new one if there is none. `new_identity` has the id and the checksum salt
/// for a new journal. The salt keeps senders from forging journal entries inside a request body.
pub(super) fn recover(
    disk: &dyn Disk,
    options: &Options,
    now: Millis,
    new_identity: (LogId, u64),
) -> Result<Recovered, RecoverError> {
    let names = disk
        .list()
        .map_err(disk_error("listing the journal's directory"))?;
    let found_files = open_segments(disk, &names)?;
    let next_segment = found_files.keys().next_back().map_or(1, |last| last + 1);
    let newest = found_files.values().rev().find_map(|found| found.header);
    let Some(newest) = newest else {
        return recover_empty(
            disk,
            options,
            &names,
            found_files,
            next_segment,
            new_identity,
        );
    };
    let seed = CrcSeed::for_log(newest.salt);
    check_single_log(&found_files, newest.log)?;
    let chain = segment_chain(&found_files, newest, seed)?;
    let mut reader = LogReader {
        index: Index::new(newest.log, options),
        crc_seed: seed,
        next_position: 1,
        torn_bytes: 0,
        now,
    };
    let mut previous_end = None;
    let mut files = BTreeMap::new();
    let mut tails = Vec::new();
    for segment in &chain {
        let extent = reader.read_segment(segment).map_err(disk_error(format!(
            "reading {}",
            format::file_name(segment.id)
        )))?;
        if let Some(from) = extent.unsynced_from {
            tails.push((segment, from, extent.end));
        }
        previous_end = Some(SegmentEnd {
            segment: segment.id,
            len: extent.end,
        });
        files.insert(segment.id, Arc::clone(&segment.file));
    }
    reader.read_id_files(disk, &names)?;
    reader.index.letter_notes = super::notes_file::load(disk, newest.log);
    reader.index.finish_recovery(now);
    sync_tails(options, tails)?;
    disk.sync_dir()
        .map_err(disk_error("syncing the journal's directory"))?;
    for id in found_files.keys().filter(|id| !files.contains_key(id)) {
        info!(
            segment = id,
            "removing a segment that is not part of the log"
        );
        disk.remove(&format::file_name(*id))
            .map_err(disk_error(format!("removing {}", format::file_name(*id))))?;
    }
    if reader.torn_bytes > 0 {
        info!(
            bytes = reader.torn_bytes,
            "cut the torn tail of the journal"
        );
    }
    if reader.index.damaged_events > 0 {
        warn!(
            records = reader.index.damaged_events,
            "records of the journal are damaged"
        );
    }
    Ok(Recovered {
        index: reader.index,
        log: newest.log,
        salt: newest.salt,
        next_position: reader.next_position,
        next_segment,
        previous_end,
        files,
        torn_bytes: reader.torn_bytes,
    })
}

/// Checks that all segments in the directory belong to one journal.
fn check_single_log(
    found_files: &BTreeMap<SegmentId, SegmentFile>,
    log: LogId,
) -> Result<(), RecoverError> {
    let is_foreign = |found: &SegmentFile| found.header.is_some_and(|header| header.log != log);
    match found_files.iter().find(|(_, found)| is_foreign(found)) {
        Some((id, _)) => Err(RecoverError::Mixed {
            file: format::file_name(*id),
        }),
        None => Ok(()),
    }
}

/// Opens all segment files and reads their headers. Fails if one has a format that this build can't read.
fn open_segments(
    disk: &dyn Disk,
    names: &[String],
) -> Result<BTreeMap<SegmentId, SegmentFile>, RecoverError> {
    let mut found_files = BTreeMap::new();
    for name in names {
        let Some(id) = format::parse_file_name(name) else {
            continue;
        };
        let file = disk
            .open(name)
            .map_err(disk_error(format!("opening {name}")))?;
        let mut bytes = [0; SEGMENT_HEADER_LEN];
        file.read_at(0, &mut bytes)
            .map_err(disk_error(format!("reading {name}")))?;
        if let Some(format) = SegmentHeader::format(&bytes).filter(|it| !FORMATS.contains(it)) {
            return Err(RecoverError::Newer {
                file: name.clone(),
                format,
            });
        }
        let header = SegmentHeader::decode(&bytes).filter(|header| header.id == id);
        found_files.insert(id, SegmentFile { file, header });
    }
    Ok(found_files)
}

/// Begins a new journal in a directory in which no segment has a readable header, and removes the leftover files. Fails
/// if a file has data after its header. That means damage, because a header is synced before other writes.
fn recover_empty(
    disk: &dyn Disk,
    options: &Options,
    names: &[String],
    found_files: BTreeMap<SegmentId, SegmentFile>,
    next_segment: SegmentId,
    (log, salt): (LogId, u64),
) -> Result<Recovered, RecoverError> {
    for (id, found) in found_files {
        let file = format::file_name(id);
        let mut bytes = [0; 4096];
        let count = found
            .file
            .read_at(to_u64(SEGMENT_HEADER_LEN), &mut bytes)
            .map_err(disk_error(format!("reading {file}")))?;
        if bytes.iter().take(count).any(|byte| *byte != 0) {
            return Err(RecoverError::Unreadable { file });
        }
        disk.remove(&file)
            .map_err(disk_error(format!("removing {file}")))?;
    }
    let mut index = Index::new(log, options);
    // These have no live id, so the first round removes them.
    for id in id_files::numbers(names) {
        index.id_files.grow(id, 0);
    }
    Ok(Recovered {
        index,
        log,
        salt,
        next_position: 1,
        next_segment,
        previous_end: None,
        files: BTreeMap::new(),
        torn_bytes: 0,
    })
}

/// Returns the segments of the journal, oldest first. Starts at `newest`, and follows each header's link to the
/// previous segment. If a header is unreadable, the next older file is taken.
fn segment_chain(
    found_files: &BTreeMap<SegmentId, SegmentFile>,
    newest: SegmentHeader,
    seed: CrcSeed,
) -> Result<Vec<ChainedSegment>, RecoverError> {
    let mut chain = Vec::new();
    // A newer file has no readable header. It is part of the journal if it has batches, or else left by a crash.
    for (id, found) in found_files.range(newest.id + 1..).rev() {
        let synced_len = last_synced_offset(found.file.as_ref(), seed, *id)
            .map_err(disk_error(format!("reading {}", format::file_name(*id))))?;
        if synced_len.is_some() {
            chain.push(ChainedSegment {
                id: *id,
                file: Arc::clone(&found.file),
                next_position: 0,
                closed_len: None,
            });
        }
    }
    let mut next = Some((newest.id, None));
    while let Some((id, closed_len)) = next {
        let Some(found) = found_files.get(&id) else {
            check_no_gap(found_files, id, seed)?;
            break;
        };
        chain.push(ChainedSegment {
            id,
            file: Arc::clone(&found.file),
            next_position: found.header.map_or(0, |header| header.next_position),
            closed_len,
        });
        next = match found.header {
            Some(header) => header
                .previous
                .map(|previous_end| (previous_end.segment, Some(previous_end.len))),
            None => found_files
                .range(..id)
                .next_back()
                .map(|(older, _)| (*older, None)),
        };
    }
    chain.reverse();
    Ok(chain)
}

/// Checks that the segment `missing` was trimmed and not lost. Trimming removes segments oldest first, each one durably
/// before the next. So an older segment that still has entries proves a loss.
fn check_no_gap(
    found_files: &BTreeMap<SegmentId, SegmentFile>,
    missing: SegmentId,
    seed: CrcSeed,
) -> Result<(), RecoverError> {
    for (id, found) in found_files.range(..missing).rev() {
        let older = format::file_name(*id);
        let has_entries = has_more_than_snapshot(found.file.as_ref(), seed, *id)
            .map_err(disk_error(format!("reading {older}")))?;
        if has_entries {
            return Err(RecoverError::Missing {
                file: format::file_name(missing),
                older,
            });
        }
    }
    Ok(())
}

/// Rewrites and syncs the ends of segments that a crash may have left unsynced. Each tail is a segment with a start and
/// an end offset. The mutant is a bug that tests plant: it skips the rewrite.
#[cfg_attr(
    not(feature = "testing"),
    expect(unused_variables, reason = "for a planted mistake")
)]
fn sync_tails(
    options: &Options,
    tails: Vec<(&ChainedSegment, u64, u64)>,
) -> Result<(), RecoverError> {
    for (segment, from, end) in tails {
        #[cfg(feature = "testing")]
        let from = if options.has_mutant(Mutant::TrustCleanPages) {
            end
        } else {
            from
        };
        rewrite_and_sync(segment.file.as_ref(), from, end).map_err(disk_error(format!(
            "making {} durable",
            format::file_name(segment.id)
        )))?;
    }
    Ok(())
}

/// Rewrites and syncs a range of a segment that a crash may have left unsynced. A sync alone is not enough: after a
/// failed sync the kernel marks the pages as clean, and the next sync succeeds without writing them.
fn rewrite_and_sync(file: &dyn DiskFile, from: u64, end: u64) -> io::Result<()> {
    const CHUNK: usize = 256 * 1024;
    let mut bytes = vec![0; CHUNK];
    let mut offset = from;
    while offset < end {
        let len = usize::try_from(end - offset).map_or(CHUNK, |remaining| remaining.min(CHUNK));
        let count = file.read_at(offset, bytes.get_mut(..len).unwrap_or_default())?;
        if count == 0 {
            break;
        }
        file.write_at(offset, bytes.get(..count).unwrap_or_default())?;
        offset += to_u64(count);
    }
    file.sync()
}

/// Offset at which a segment ends, and how much of it is surely durable.
struct SegmentExtent {
    end: u64,
    /// Offset from which a crash may have left the segment unsynced. `None`: it was closed, so all of it is synced.
    unsynced_from: Option<u64>,
}

struct LogReader {
    index: Index,
    crc_seed: CrcSeed,
    next_position: u64,
    torn_bytes: u64,
    now: Millis,
}

impl LogReader {
    /// Reads one segment into the index. Returns where its valid data ends, and from where on it may be unsynced.
    fn read_segment(&mut self, segment: &ChainedSegment) -> io::Result<SegmentExtent> {
        self.next_position = self.next_position.max(segment.next_position);
        let file = segment.file.as_ref();
        let file_len = file.len()?;
        // A closed segment's length is in the next segment's header. Otherwise the whole file is scanned, and the sync
        // marks in its batch headers say up to which offset it was durable.
        let (scan_end, durable_len) = match segment.closed_len {
            Some(closed_len) => (closed_len.min(file_len), closed_len),
            None => (
                file_len,
                last_synced_offset(file, self.crc_seed, segment.id)?.unwrap_or(0),
            ),
        };
        self.index.segments.entry(segment.id).or_default();
        let mut scanner = Scanner::new(file, self.crc_seed, segment.id, scan_end, durable_len);
        let (mut begun_at, mut written_at) = (None, Millis(0));
        let mut valid_end = to_u64(SEGMENT_HEADER_LEN);
        let mut damaged = 0_u64;
        loop {
            match scanner.next()? {
                None => break,
                Some(ScanItem::Batch(header)) => {
                    written_at = Millis(header.written_at);
                    begun_at.get_or_insert(written_at);
                }
                Some(ScanItem::Entry {
                    header,
                    location,
                    payload,
                }) => {
                    valid_end = u64::from(location.offset) + u64::from(location.len);
                    self.next_position = self.next_position.max(header.position + 1);
                    if apply_entry(&mut self.index, &header, location, payload, written_at)
                        .is_none()
                    {
                        damaged += 1;
                    }
                }
                Some(ScanItem::Damage) => damaged += 1,
                Some(ScanItem::TornWrite { offset: at, bytes }) => {
                    self.torn_bytes += bytes;
                    valid_end = valid_end.min(at);
                }
            }
        }
        if damaged > 0 {
            warn!(
                segment = segment.id,
                places = damaged,
                "a segment of the journal is damaged; the rest was read"
            );
        }
        let end = segment.closed_len.map_or_else(
            || valid_end.max(durable_len.min(file_len)),
            |closed_len| closed_len.min(file_len),
        );
        self.index.segments.insert(
            segment.id,
            Segment {
                bytes: end,
                begun_at: begun_at.unwrap_or_default(),
                ..self
                    .index
                    .segments
                    .get(&segment.id)
                    .copied()
                    .unwrap_or_default()
            },
        );
        // A sync mark that covers only the header proves nothing: the first batch is written with it, before any sync.
        let synced_len = if durable_len > to_u64(SEGMENT_HEADER_LEN) {
            durable_len
        } else {
            0
        };
        let unsynced_from = segment.closed_len.is_none().then_some(synced_len);
        Ok(SegmentExtent { end, unsynced_from })
    }
}
