//! Defines the layout of the journal's files (segments) on disk.
//!
//! ```text
//!  segment = header(64) batch*        header: log, salt, id, where the previous segment ends
//!  batch   = header(40) entry*        header: length, count, up to where this segment was durable
//!  entry   = header(24) payload       header: length, kind, position, checksum of the payload
//! ```
//!
//! Every header has its own checksum, seeded with the log's salt. The salt never leaves the disk, so that nobody can
//! send a body that looks like a header to a reader that searches for the next one.
//!
//! The segment's header names the format. The number rises when an older build would take something for damage: a new
//! kind of entry, or another layout. Every format keeps the first eight bytes, the length of the segment's header and
//! its checksum, by which an older build learns that it can't read the rest.

use std::ops::RangeInclusive;

use base::LogId;

pub(super) const SEGMENT_HEADER_LEN: usize = 64;
pub(super) const BATCH_HEADER_LEN: usize = 40;
pub(super) const ENTRY_HEADER_LEN: usize = 24;

/// Format of id files, and of the segments with only plain bodies that 0.7.0 writes.
pub(super) const PLAIN_FORMAT: u8 = 1;
/// Format of all new segments, which may have compressed bodies. That holds even where the journal doesn't compress,
/// since compaction copies older entries as they are.
pub(super) const COMPRESSED_FORMAT: u8 = 2;
/// The formats that this build reads.
pub(super) const FORMATS: RangeInclusive<u8> = PLAIN_FORMAT..=COMPRESSED_FORMAT;
/// The format follows it.
const SEGMENT_MAGIC: [u8; 7] = *b"ZENWAL\x00";
const BATCH_MAGIC: u32 = 0x5a46_4254;

/// No position or count of a journal gets beyond it: that takes 2,000 years at a million events a second. A higher one
/// is damage, even with a right checksum, so that nothing overflows which adds to them.
pub(super) const MAX_COUNT: u64 = 1 << 56;

/// Number of a segment, which is a file of the journal. The file is named after it.
pub(super) type SegmentId = u32;

/// Id files have the framing of segments, and the numbers from this one on. So one location can point into either.
pub(super) const FIRST_ID_FILE: SegmentId = 1 << 31;

pub(super) const fn is_id_file(id: SegmentId) -> bool {
    id >= FIRST_ID_FILE
}

pub(super) fn file_name(id: SegmentId) -> String {
    let extension = if is_id_file(id) { "ids" } else { "segment" };
    format!("{id:08x}.{extension}")
}

pub(super) fn parse_id_file_name(name: &str) -> Option<SegmentId> {
    let id = u32::from_str_radix(name.strip_suffix(".ids")?, 16).ok()?;
    (file_name(id) == name).then_some(id)
}

pub(super) fn parse_file_name(name: &str) -> Option<SegmentId> {
    let id = u32::from_str_radix(name.strip_suffix(".segment")?, 16).ok()?;
    (file_name(id) == name).then_some(id)
}

/// Where an entry of the journal is on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryLocation {
    pub(super) segment: SegmentId,
    /// Offset of the entry's header. 32 bits are enough, because a segment has at most 1 GiB and one more batch.
    pub(super) offset: u32,
    /// Length of the entry in bytes, header and payload together.
    pub(super) len: u32,
}

/// Where a segment ends. Data behind it is ignored for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentEnd {
    pub(super) segment: SegmentId,
    pub(super) len: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) format: u8,
    pub(super) log: LogId,
    pub(super) salt: u64,
    pub(super) id: SegmentId,
    pub(super) previous: Option<SegmentEnd>,
    pub(super) next_position: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchHeader {
    /// Bytes of the entries that follow this batch header.
    pub(super) len: u32,
    pub(super) count: u32,
    /// True if this batch is the snapshot of all Ingestors' counters with which each segment begins.
    pub(super) is_snapshot: bool,
    /// The offset up to which this segment was durable when the batch was written.
    pub(super) durable_len: u64,
    pub(super) written_at: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryKind {
    Event,
    /// An event that was written again to free disk space. It was counted when it first came.
    CopiedEvent,
    Spec,
    Commit,
    Claim,
    Key,
    DeadLetters,
    Snapshot,
    Deletion,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryHeader {
    /// Length of the entry's payload in bytes.
    pub(super) len: u32,
    pub(super) kind: EntryKind,
    pub(super) position: u64,
    pub(super) payload_crc: u32,
}

impl EntryKind {
    const ALL: [Self; 9] = [
        Self::Event,
        Self::CopiedEvent,
        Self::Spec,
        Self::Commit,
        Self::Claim,
        Self::Key,
        Self::DeadLetters,
        Self::Snapshot,
        Self::Deletion,
    ];

    /// Returns the number that stands for the entry's kind on disk.
    pub(super) const fn code(self) -> u8 {
        match self {
            Self::Event => 1,
            Self::CopiedEvent => 2,
            Self::Spec => 3,
            Self::Commit => 4,
            Self::Claim => 5,
            Self::Key => 6,
            Self::DeadLetters => 7,
            Self::Snapshot => 8,
            Self::Deletion => 9,
        }
    }

    pub(super) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

/// Initial value of every checksum in a journal. It follows from the journal's random salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CrcSeed(u32);

impl CrcSeed {
    /// Returns the initial value of a journal's header checksums, derived from its random salt.
    pub(super) fn for_log(salt: u64) -> Self {
        Self(crc32c::crc32c(&salt.to_le_bytes()))
    }

    /// Returns the initial checksum value for batch headers, which are thus valid only in their own segment.
    fn for_segment(self, id: SegmentId) -> u32 {
        crc32c::crc32c_append(self.0, &id.to_le_bytes())
    }
}

fn put_at<const N: usize>(out: &mut [u8], offset: usize, bytes: [u8; N]) {
    if let Some(slot) = out.get_mut(offset..offset + N) {
        slot.copy_from_slice(&bytes);
    }
}

fn array_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset + N)?.try_into().ok()
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; SEGMENT_HEADER_LEN] {
        let mut out = [0; SEGMENT_HEADER_LEN];
        put_at(&mut out, 0, SEGMENT_MAGIC);
        put_at(&mut out, 7, [self.format]);
        put_at(&mut out, 8, self.log.0.to_le_bytes());
        put_at(&mut out, 12, self.id.to_le_bytes());
        put_at(&mut out, 16, self.salt.to_le_bytes());
        // Segment 0 never exists, so 0 means that there is no previous segment.
        put_at(
            &mut out,
            24,
            self.previous.map_or(0, |end| end.segment).to_le_bytes(),
        );
        put_at(
            &mut out,
            32,
            self.previous.map_or(0, |end| end.len).to_le_bytes(),
        );
        put_at(&mut out, 40, self.next_position.to_le_bytes());
        let crc = crc32c::crc32c(out.get(..60).unwrap_or_default());
        put_at(&mut out, 60, crc.to_le_bytes());
        out
    }

    /// Returns the format version in a segment's header, even an unknown one. `None`: the header is damaged or foreign.
    pub(super) fn format(bytes: &[u8]) -> Option<u8> {
        let [magic @ .., format] = array_at::<8>(bytes, 0)?;
        let crc = u32::from_le_bytes(array_at(bytes, 60)?);
        (magic == SEGMENT_MAGIC && crc32c::crc32c(bytes.get(..60)?) == crc).then_some(format)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let format = Self::format(bytes).filter(|it| FORMATS.contains(it))?;
        let segment = u32::from_le_bytes(array_at(bytes, 24)?);
        let len = u64::from_le_bytes(array_at(bytes, 32)?);
        let header = Self {
            format,
            log: LogId(u32::from_le_bytes(array_at(bytes, 8)?)),
            id: u32::from_le_bytes(array_at(bytes, 12)?),
            salt: u64::from_le_bytes(array_at(bytes, 16)?),
            previous: (segment != 0).then_some(SegmentEnd { segment, len }),
            next_position: u64::from_le_bytes(array_at(bytes, 40)?),
        };
        // Recovery follows the links, and would never leave a circle.
        let links_back = header.previous.is_none_or(|end| end.segment < header.id);
        (links_back && header.next_position <= MAX_COUNT).then_some(header)
    }
}

impl BatchHeader {
    pub(super) fn encode(&self, seed: CrcSeed, segment: SegmentId) -> [u8; BATCH_HEADER_LEN] {
        let mut out = [0; BATCH_HEADER_LEN];
        put_at(&mut out, 0, BATCH_MAGIC.to_le_bytes());
        put_at(&mut out, 4, self.len.to_le_bytes());
        put_at(&mut out, 8, self.count.to_le_bytes());
        put_at(&mut out, 12, u32::from(self.is_snapshot).to_le_bytes());
        put_at(&mut out, 16, self.durable_len.to_le_bytes());
        put_at(&mut out, 24, self.written_at.to_le_bytes());
        let crc =
            crc32c::crc32c_append(seed.for_segment(segment), out.get(..36).unwrap_or_default());
        put_at(&mut out, 36, crc.to_le_bytes());
        out
    }

    pub(super) fn decode(bytes: &[u8], seed: CrcSeed, segment: SegmentId) -> Option<Self> {
        if array_at(bytes, 0)? != BATCH_MAGIC.to_le_bytes() {
            return None;
        }
        let crc = u32::from_le_bytes(array_at(bytes, 36)?);
        if crc32c::crc32c_append(seed.for_segment(segment), bytes.get(..36)?) != crc {
            return None;
        }
        Some(Self {
            len: u32::from_le_bytes(array_at(bytes, 4)?),
            count: u32::from_le_bytes(array_at(bytes, 8)?),
            is_snapshot: u32::from_le_bytes(array_at(bytes, 12)?) != 0,
            durable_len: u64::from_le_bytes(array_at(bytes, 16)?),
            written_at: i64::from_le_bytes(array_at(bytes, 24)?),
        })
    }
}

impl EntryHeader {
    pub(super) fn encode(&self, seed: CrcSeed) -> [u8; ENTRY_HEADER_LEN] {
        let mut out = [0; ENTRY_HEADER_LEN];
        put_at(&mut out, 0, self.len.to_le_bytes());
        put_at(&mut out, 4, [self.kind.code()]);
        put_at(&mut out, 8, self.position.to_le_bytes());
        put_at(&mut out, 16, self.payload_crc.to_le_bytes());
        let crc = crc32c::crc32c_append(seed.0, out.get(..20).unwrap_or_default());
        put_at(&mut out, 20, crc.to_le_bytes());
        out
    }

    pub(super) fn decode(bytes: &[u8], seed: CrcSeed) -> Option<Self> {
        let crc = u32::from_le_bytes(array_at(bytes, 20)?);
        if crc32c::crc32c_append(seed.0, bytes.get(..20)?) != crc {
            return None;
        }
        let [code] = array_at(bytes, 4)?;
        let position = u64::from_le_bytes(array_at(bytes, 8)?);
        Some(Self {
            len: u32::from_le_bytes(array_at(bytes, 0)?),
            kind: EntryKind::from_code(code)?,
            position: (position <= MAX_COUNT).then_some(position)?,
            payload_crc: u32::from_le_bytes(array_at(bytes, 16)?),
        })
    }
}

/// Reads an entry of the journal, and checks its header and payload.
pub(super) fn decode_entry(bytes: &[u8], seed: CrcSeed) -> Option<(EntryHeader, &[u8])> {
    let header = EntryHeader::decode(bytes, seed)?;
    let end = ENTRY_HEADER_LEN + usize::try_from(header.len).ok()?;
    let payload = bytes.get(ENTRY_HEADER_LEN..end)?;
    (crc32c::crc32c(payload) == header.payload_crc).then_some((header, payload))
}

/// Appends an entry of the journal to `out` and returns its length, header included.
pub(super) fn push_entry(
    out: &mut Vec<u8>,
    seed: CrcSeed,
    kind: EntryKind,
    position: u64,
    payload: &[u8],
    payload_crc: u32,
) -> u32 {
    let len = u32::try_from(payload.len()).unwrap_or(u32::MAX);
    let header = EntryHeader {
        len,
        kind,
        position,
        payload_crc,
    };
    out.extend_from_slice(&header.encode(seed));
    out.extend_from_slice(payload);
    // 24 is `ENTRY_HEADER_LEN`.
    len.saturating_add(24)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn headers_round_trip_and_detect_bit_flips(salt: u64, id in 1..u32::MAX, len: u32, at in 0_usize..(SEGMENT_HEADER_LEN - 1) * 8) {
            let header = SegmentHeader {
                format: COMPRESSED_FORMAT,
                log: LogId(7),
                salt,
                id,
                previous: Some(SegmentEnd { segment: id - 1, len: u64::from(len) }).filter(|cut| cut.segment > 0),
                next_position: 9,
            };
            let mut bytes = header.encode();
            prop_assert_eq!(SegmentHeader::decode(&bytes), Some(header));
            bytes[at / 8] ^= 1 << (at % 8);
            prop_assert_eq!(SegmentHeader::decode(&bytes), None);

            let seed = CrcSeed::for_log(salt);
            let batch = BatchHeader { len, count: 3, is_snapshot: false, durable_len: 5, written_at: -1 };
            let mut bytes = batch.encode(seed, id);
            prop_assert_eq!(BatchHeader::decode(&bytes, seed, id), Some(batch));
            prop_assert_eq!(BatchHeader::decode(&bytes, seed, id ^ 1), None);
            bytes[at % BATCH_HEADER_LEN] ^= 0x10;
            prop_assert_eq!(BatchHeader::decode(&bytes, seed, id), None);
        }

        #[test]
        fn entry_round_trips_and_detects_bit_flips(payload in proptest::collection::vec(any::<u8>(), 0..64), at: usize) {
            let seed = CrcSeed::for_log(1);
            let mut bytes = Vec::new();
            push_entry(&mut bytes, seed, EntryKind::Event, 5, &payload, crc32c::crc32c(&payload));
            let (header, read) = decode_entry(&bytes, seed).unwrap();
            prop_assert_eq!((header.position, read), (5, payload.as_slice()));
            let at = at % (bytes.len() * 8);
            bytes[at / 8] ^= 1 << (at % 8);
            prop_assert!(decode_entry(&bytes, seed).is_none());
        }
    }

    #[test]
    fn unknown_format_version_is_read() {
        let header = SegmentHeader {
            format: PLAIN_FORMAT,
            log: LogId(7),
            salt: 1,
            id: 1,
            previous: None,
            next_position: 1,
        };
        let mut bytes = header.encode();
        assert_eq!(SegmentHeader::format(&bytes), Some(PLAIN_FORMAT));
        bytes[7] = 3;
        assert_eq!(
            SegmentHeader::format(&bytes),
            None,
            "the checksum covers it"
        );
        let crc = crc32c::crc32c(&bytes[..60]);
        bytes[60..].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(SegmentHeader::format(&bytes), Some(3));
        assert_eq!(SegmentHeader::decode(&bytes), None);
    }

    #[test]
    fn only_segment_file_names_parse() {
        assert_eq!(parse_file_name(&file_name(0xabc)), Some(0xabc));
        assert_eq!(parse_file_name("lock"), None);
        assert_eq!(parse_file_name("1.segment"), None);
        assert_eq!(parse_file_name("+0000001.segment"), None);
        assert_eq!(parse_file_name("ffffffff.segment"), None);
    }

    #[test]
    fn a_header_that_no_writer_makes_is_damage() {
        let is_read = |segment, next_position| {
            let header = SegmentHeader {
                format: PLAIN_FORMAT,
                log: LogId(7),
                salt: 1,
                id: 5,
                previous: Some(SegmentEnd { segment, len: 64 }),
                next_position,
            };
            SegmentHeader::decode(&header.encode()).is_some()
        };
        assert!(is_read(4, MAX_COUNT));
        assert!(!is_read(5, 1), "it links to itself");
        assert!(!is_read(6, 1), "it links to a later one");
        assert!(!is_read(4, u64::MAX));

        let (seed, mut bytes) = (CrcSeed::for_log(1), Vec::new());
        push_entry(&mut bytes, seed, EntryKind::Event, u64::MAX, &[], 0);
        assert_eq!(decode_entry(&bytes, seed), None);
    }
}
