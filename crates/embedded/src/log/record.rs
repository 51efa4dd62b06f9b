//! Encodes and decodes the records of the object log, the file in which the embedded API keeps its objects.

use bytes::Bytes;

use crate::store::{ObjectChange, Store};

/// First bytes of every file with the API server's objects, whatever its format. The format's number as a digit and
/// a line feed follow. A new format gets a new number if an older build would think that the file is damaged.
const NAME: &[u8] = b"zen-fabric-api";
/// Number of the format in which this build reads and writes the file with the API server's objects.
pub(super) const FORMAT: u8 = 1;
const MAGIC: &[u8; 16] = b"zen-fabric-api1\n";

/// Maximum size in bytes of a record in the file with the API server's objects. A record has an object and its key.
/// The object is at most as large as a request's body, or twice that size with the default values that the server
/// adds.
const MAX_RECORD: usize = 16 * 1024 * 1024;

/// First bytes of a mark in the file with the API server's objects. A mark says that everything before it was
/// safely on disk. A record of an object can't begin with these bytes: it begins with its length, which is never so
/// large.
const MARK: [u8; 4] = [0xff; 4];

/// Length in bytes of a mark in the object log, which says how much of the file was safely on disk before it. It
/// has the bytes [`MARK`], an offset and a checksum.
pub(super) const MARK_LENGTH: usize = 16;

/// Returns the mark to write before a batch of records. It says that everything in the object log before offset
/// `at` was durable when the batch was written.
pub(super) fn mark(at: u64) -> [u8; MARK_LENGTH] {
    let mut mark = [0; MARK_LENGTH];
    let sum = crc32c::crc32c(&at.to_le_bytes()).to_le_bytes();
    let bytes = MARK.into_iter().chain(at.to_le_bytes()).chain(sum);
    for (slot, byte) in mark.iter_mut().zip(bytes) {
        *slot = byte;
    }
    mark
}

fn is_mark(bytes: &[u8], at: usize) -> bool {
    bytes.starts_with(&MARK) && bytes.starts_with(&mark(u64::try_from(at).unwrap_or(u64::MAX)))
}

/// Reason why an object log, the file with the API server's objects, can't be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    /// The file doesn't begin like a file with an API server's objects.
    Foreign,
    /// A newer build has written the file, in the format with this number.
    Newer(u8),
    /// The record at this offset can't be read, although it was once safely on disk. A mark behind it shows this:
    /// marks are written only after everything before them was synced.
    Damaged(usize),
}

/// Returns the first bytes of a new object log: its magic bytes and the `resourceVersion` with which it begins.
pub(super) fn header(revision: u64) -> Vec<u8> {
    let mut header = MAGIC.to_vec();
    header.extend_from_slice(&revision.to_le_bytes());
    header
}

/// Appends the record of an object's change to `buffer`.
pub(super) fn encode(buffer: &mut Vec<u8>, change: &ObjectChange) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; 8]);
    buffer.extend_from_slice(&change.revision.to_le_bytes());
    for text in [&*change.shelf, &*change.key] {
        let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
        buffer.extend_from_slice(&length.to_le_bytes());
        buffer.extend_from_slice(text.as_bytes());
    }
    match &change.object {
        Some(object) => {
            buffer.push(1);
            buffer.extend_from_slice(object);
        }
        None => buffer.push(0),
    }
    let (sum, length) = {
        let payload = buffer.get(start.saturating_add(8)..).unwrap_or_default();
        (
            crc32c::crc32c(payload),
            u32::try_from(payload.len()).unwrap_or(u32::MAX),
        )
    };
    let head = length.to_le_bytes().into_iter().chain(sum.to_le_bytes());
    for (slot, byte) in buffer.iter_mut().skip(start).zip(head) {
        *slot = byte;
    }
}

/// Reads an object log and puts the changes of all complete records into the store. Returns the last
/// `resourceVersion` and the offset at which the complete records end. Data behind that offset was never durable.
pub(super) fn replay(bytes: &Bytes, store: &mut Store) -> Result<(u64, usize), Unreadable> {
    let total = bytes.len();
    if let Some(format) = format(bytes).filter(|format| *format != FORMAT) {
        return Err(Unreadable::Newer(format));
    }
    let (mut rest, mut revision) = read_header(bytes).ok_or(Unreadable::Foreign)?;
    let mut whole = total.saturating_sub(rest.len());
    loop {
        if is_mark(&rest, whole) {
            drop(rest.split_to(MARK_LENGTH));
        } else if let Some(change) = decode(&mut rest) {
            revision = revision.max(change.revision);
            // Copy the object, because a slice would keep the whole file in memory.
            let change = ObjectChange {
                object: change.object.map(|object| Bytes::copy_from_slice(&object)),
                ..change
            };
            store.restore(change);
        } else {
            break;
        }
        whole = total.saturating_sub(rest.len());
    }
    let marked = |at: usize| is_mark(bytes.get(at..).unwrap_or_default(), at);
    if (whole..total).any(marked) {
        return Err(Unreadable::Damaged(whole));
    }
    if whole < total {
        tracing::warn!(bytes = total - whole, "cut the torn tail of the object log");
    }
    Ok((revision, whole))
}

/// Returns the number of the format of a file with an API server's objects, even if this build can't read that
/// format. `None`: the file is of another kind.
fn format(bytes: &[u8]) -> Option<u8> {
    match bytes.strip_prefix(NAME)? {
        [digit @ b'1'..=b'9', b'\n', ..] => Some(digit - b'0'),
        _ => None,
    }
}

fn read_header(bytes: &Bytes) -> Option<(Bytes, u64)> {
    let mut rest = bytes
        .strip_prefix(MAGIC.as_slice())
        .map(|rest| bytes.slice_ref(rest))?;
    let revision = u64::from_le_bytes(take(&mut rest, 8)?.as_ref().try_into().ok()?);
    Some((rest, revision))
}

fn decode(rest: &mut Bytes) -> Option<ObjectChange> {
    let mut ahead = rest.clone();
    let length = take_u32(&mut ahead)?;
    let sum = take_u32(&mut ahead)?;
    let length = usize::try_from(length)
        .ok()
        .filter(|length| *length <= MAX_RECORD)?;
    let mut payload = take(&mut ahead, length)?;
    if crc32c::crc32c(&payload) != sum {
        return None;
    }
    let revision = u64::from_le_bytes(take(&mut payload, 8)?.as_ref().try_into().ok()?);
    let shelf = take_text(&mut payload)?;
    let key = take_text(&mut payload)?;
    let there = take(&mut payload, 1)?;
    *rest = ahead;
    Some(ObjectChange {
        revision,
        shelf: shelf.into(),
        key: key.into(),
        object: (there.as_ref() == [1]).then_some(payload),
        for_all: false,
    })
}

fn take(rest: &mut Bytes, count: usize) -> Option<Bytes> {
    (rest.len() >= count).then(|| rest.split_to(count))
}

fn take_u32(rest: &mut Bytes) -> Option<u32> {
    Some(u32::from_le_bytes(take(rest, 4)?.as_ref().try_into().ok()?))
}

fn take_text(rest: &mut Bytes) -> Option<String> {
    let length = usize::try_from(take_u32(rest)?).ok()?;
    String::from_utf8(take(rest, length)?.to_vec()).ok()
}
