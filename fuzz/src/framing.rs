//! Turns parts into the files of a journal or a history, with right lengths and checksums, and back.
//!
//! The first byte of a part says what it is:
//!
//! | byte | the rest |
//! |---|---|
//! | `F` | the name of the next file |
//! | `S` | the header of a segment, without its checksum |
//! | `B` | the header of a batch, without its checksum. The size of the entries behind it is added to its length |
//! | `E` | the header of an entry without its checksum, and the payload. Its length and checksum are added likewise |
//! | `C` | nothing: it stands for the checksum with which a summary ends |
//! | any other | bytes as they are, which is damage in most files |

use base::{disk::Disk as _, testing::disk::SimDisk};
use crc32c::{crc32c, crc32c_append};

const SEGMENT_FIELDS: usize = 60;
const BATCH_FIELDS: usize = 36;
const ENTRY_FIELDS: usize = 20;
const CRC_BYTES: usize = 4;
const MAX_NAME_BYTES: usize = 255;

pub type File = (String, Vec<u8>);

/// The values from which the checksums of a file's headers begin.
#[derive(Clone, Copy)]
struct Seeds {
    entry: u32,
    batch: u32,
}

impl Seeds {
    fn new(salt: &[u8], segment: &[u8]) -> Self {
        let entry = crc32c(salt);
        let batch = crc32c_append(entry, segment);
        Self { entry, batch }
    }

    fn of_segment(header: &[u8]) -> Self {
        Self::new(&header[16..24], &header[12..16])
    }
}

fn number_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(*bytes[at..].first_chunk().unwrap())
}

fn add_at(bytes: &mut [u8], at: usize, more: u32) {
    let sum = number_at(bytes, at).wrapping_add(more);
    bytes[at..at + 4].copy_from_slice(&sum.to_le_bytes());
}

fn padded(part: &[u8], len: usize) -> Vec<u8> {
    let mut fields = part.to_vec();
    fields.resize(len, 0);
    fields
}

fn with_checksum(seed: u32, mut fields: Vec<u8>) -> Vec<u8> {
    fields.extend(crc32c_append(seed, &fields).to_le_bytes());
    fields
}

fn entry(seeds: Seeds, part: &[u8]) -> Vec<u8> {
    let payload = part.get(ENTRY_FIELDS..).unwrap_or_default();
    let mut fields = padded(part, ENTRY_FIELDS);
    add_at(&mut fields, 0, payload.len().try_into().unwrap());
    add_at(&mut fields, 16, crc32c(payload));
    [&with_checksum(seeds.entry, fields), payload].concat()
}

fn batch_header(seeds: Seeds, part: &[u8], following: &[&[u8]]) -> Vec<u8> {
    let sizes = following
        .iter()
        .map_while(|part| match part.split_first()? {
            (b'F' | b'S' | b'B', _) => None,
            (b'E', rest) => Some(rest.len().max(ENTRY_FIELDS) + CRC_BYTES),
            (_, rest) => Some(rest.len()),
        });
    let mut fields = padded(part, BATCH_FIELDS);
    add_at(&mut fields, 4, sizes.sum::<usize>().try_into().unwrap());
    with_checksum(seeds.batch, fields)
}

/// Returns the files of an input. `salt` is that of a history, since only a segment has its own.
pub fn files_of(input: &[u8], salt: u64) -> Vec<File> {
    let (parts, mut files) = (crate::parts(input), Vec::<File>::new());
    let mut seeds = Seeds::new(&salt.to_le_bytes(), &[]);
    for (index, part) in parts.iter().enumerate() {
        match (part.split_first(), files.last_mut()) {
            (Some((b'F', name)), _) => {
                let name = &name[..name.len().min(MAX_NAME_BYTES)];
                files.push((String::from_utf8_lossy(name).into_owned(), Vec::new()));
            }
            (Some((b'S', rest)), Some((_, file))) => {
                let fields = padded(rest, SEGMENT_FIELDS);
                seeds = Seeds::of_segment(&fields);
                file.extend(with_checksum(0, fields));
            }
            (Some((b'B', rest)), Some((_, file))) => {
                file.extend(batch_header(seeds, rest, &parts[index + 1..]));
            }
            (Some((b'E', rest)), Some((_, file))) => file.extend(entry(seeds, rest)),
            (Some((b'C', _)), Some((_, file))) => file.extend(crc32c(file).to_be_bytes()),
            (Some((_, rest)), Some((_, file))) => file.extend(rest),
            _ => {}
        }
    }
    files
}

/// Returns the parts from which [`files_of`] makes a file again, without the zeros at the end of a segment.
pub fn parts_of((name, content): &File, salt: u64) -> Vec<Vec<u8>> {
    let mut parts = vec![[b"F", name.as_bytes()].concat()];
    let mut seeds = Seeds::new(&salt.to_le_bytes(), &[]);
    let mut rest = content.as_slice();
    if let Some(fields) = take_header(&mut rest, SEGMENT_FIELDS, 0) {
        seeds = Seeds::of_segment(&fields);
        parts.push([b"S", &*fields].concat());
    }
    loop {
        if let Some(mut fields) = take_header(&mut rest, BATCH_FIELDS, seeds.batch) {
            fields[4..8].fill(0);
            parts.push([b"B", &*fields].concat());
        } else if let Some(mut fields) = take_header(&mut rest, ENTRY_FIELDS, seeds.entry) {
            let payload = rest.split_off(..number_at(&fields, 0) as usize).unwrap();
            fields[..4].fill(0);
            fields[16..].fill(0);
            parts.push([b"E", &*fields, payload].concat());
        } else {
            break;
        }
    }
    match rest.split_last_chunk() {
        Some((summary, crc)) if *crc == crc32c(summary).to_be_bytes() && !summary.is_empty() => {
            parts.extend([[b"R", summary].concat(), b"C".to_vec()]);
        }
        _ if parts.len() == 1 && !rest.is_empty() => parts.push([b"R", rest].concat()),
        _ => {}
    }
    parts
}

/// Takes a header off `rest` if its checksum is right, and returns its fields.
fn take_header(rest: &mut &[u8], len: usize, seed: u32) -> Option<Vec<u8>> {
    let (header, behind) = rest.split_at_checked(len + CRC_BYTES)?;
    let fields = &header[..len];
    (number_at(header, len) == crc32c_append(seed, fields)).then(|| {
        *rest = behind;
        fields.to_vec()
    })
}

/// Writes files to a disk. Of those with the same name, the first counts.
pub fn write_all(disk: &SimDisk, files: &[File]) {
    for (name, content) in files {
        if let Ok(file) = disk.create(name, 0) {
            file.write_at(0, content).unwrap();
        }
    }
}

pub fn read_all(disk: &SimDisk) -> Vec<File> {
    let names = disk.list().unwrap().into_iter();
    names.map(|it| (it.clone(), disk.contents(&it))).collect()
}
