//! Unpacks the bodies of requests that were compressed, up to a maximum size.

use std::io::Read;

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::{HeaderMap, header::CONTENT_ENCODING};
use ruzstd::decoding::StreamingDecoder;

use super::problem::{Kind, Problem};

/// Compressions that the gateway accepts for the body of a request, as the value of `Accept-Encoding`.
pub const ACCEPTED: &str = "gzip, zstd, deflate";

/// Number of bytes that are unpacked of a compressed body before the limits for its size are checked again.
const CHUNK_BYTES: usize = 64 * 1_024;

/// Maximum zstd window of a request's body, in bytes (RFC 9659). A frame's header may ask for gigabytes.
const MAX_ZSTD_WINDOW: u64 = 8 * 1_024 * 1_024;

/// Compression of a request's body, as `Content-Encoding` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coding {
    Gzip,
    Zstd,
    Deflate,
}

/// Returns the compression of the request's body that the `Content-Encoding` header names. Some senders write the
/// name of a character set there by mistake, which is ignored.
///
/// # Errors
/// The header names an unsupported compression, or several compressions (415).
pub fn declared(headers: &HeaderMap) -> Result<Option<Coding>, Problem> {
    let mut declared_coding = None;
    let values = headers.get_all(CONTENT_ENCODING).iter();
    for name in values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')) {
        let coding = match name.trim_ascii().to_ascii_lowercase().as_slice() {
            b"" | b"identity" | b"none" | b"utf-8" | b"utf8" | b"us-ascii" | b"iso-8859-1"
            | b"7bit" | b"8bit" | b"binary" => continue,
            b"gzip" | b"x-gzip" => Coding::Gzip,
            b"zstd" => Coding::Zstd,
            b"deflate" => Coding::Deflate,
            _ => return Err(unsupported_problem()),
        };
        if declared_coding.replace(coding).is_some() {
            return Err(unsupported_problem());
        }
    }
    Ok(declared_coding)
}

/// Returns the names of a request's headers that describe its compressed body, and so aren't stored. There are some
/// even if a proxy has unpacked the body, and left the headers.
#[must_use]
pub fn headers_of_packed_body(headers: &HeaderMap) -> &'static [&'static str] {
    if !matches!(declared(headers), Ok(Some(_))) {
        return &[];
    }
    &HEADERS_ABOUT_BODY
}

/// Headers that are wrong for any other bytes than those that the sender sent.
pub(crate) const HEADERS_ABOUT_BODY: [&str; 6] = [
    "content-encoding",
    "content-length",
    "content-digest",
    "content-md5",
    "digest",
    "repr-digest",
];

fn unsupported_problem() -> Problem {
    Kind::UnsupportedEncoding.because(format!(
        "Content-Encoding may be one of {ACCEPTED}, or absent"
    ))
}

impl Coding {
    /// Returns whether a request's body begins like data in this compression. It doesn't if a proxy has unpacked
    /// the body and left the `Content-Encoding` header.
    pub fn matches_magic(self, body: &[u8]) -> bool {
        match self {
            Self::Gzip => body.starts_with(&[0x1f, 0x8b]),
            Self::Zstd => {
                // The magic number of a data frame, or of a skippable frame.
                body.starts_with(&[0x28, 0xb5, 0x2f, 0xfd])
                    || matches!(body, [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
            }
            Self::Deflate => !matches!(
                body.trim_ascii_start().first(),
                None | Some(b'{' | b'[' | b'"')
            ),
        }
    }

    /// Unpacks a compressed body to at most `max` bytes. `reserve` is called with the size that the unpacked body may
    /// reach, before memory is used for it.
    ///
    /// # Errors
    /// The unpacked body would have more than `max` bytes (413), the body can't be unpacked (400), or `reserve`
    /// refuses the memory.
    pub fn unpack(
        self,
        body: &[u8],
        max: usize,
        reserve: impl FnMut(usize) -> Result<(), Problem>,
    ) -> Result<Vec<u8>, Problem> {
        match self {
            Self::Gzip => read_bounded(MultiGzDecoder::new(body), max, reserve),
            // `deflate` means the zlib format, but some senders send raw deflate without the zlib header.
            Self::Deflate if is_zlib(body) => read_bounded(ZlibDecoder::new(body), max, reserve),
            Self::Deflate => read_bounded(DeflateDecoder::new(body), max, reserve),
            Self::Zstd => {
                let max_window = MAX_ZSTD_WINDOW.max(as_u64(max));
                if zstd_window_size(body).is_none_or(|window| window > max_window) {
                    let why = "its window is larger than 8 MiB, or it is damaged";
                    return Err(unpack_problem(why));
                }
                let frame = StreamingDecoder::new(body).map_err(unpack_problem)?;
                read_bounded(frame, max, reserve)
            }
        }
    }
}

fn as_u64(size: usize) -> u64 {
    u64::try_from(size).unwrap_or(u64::MAX)
}

fn unpack_problem(why: impl std::fmt::Display) -> Problem {
    Kind::InvalidBody.because(format!(
        "the body can't be unpacked as its Content-Encoding says: {why}"
    ))
}

/// Decompresses up to `max` bytes in chunks. `reserve` gets the total size that each chunk may bring the body to.
fn read_bounded(
    mut decoder: impl Read,
    max: usize,
    mut reserve: impl FnMut(usize) -> Result<(), Problem>,
) -> Result<Vec<u8>, Problem> {
    let mut unpacked = Vec::new();
    loop {
        let old_len = unpacked.len();
        let chunk_len = as_u64(CHUNK_BYTES.min(max + 1 - old_len));
        reserve(old_len + CHUNK_BYTES)?;
        (&mut decoder)
            .take(chunk_len)
            .read_to_end(&mut unpacked)
            .map_err(unpack_problem)?;
        if unpacked.len() > max {
            return Err(Kind::TooLarge.because(format!(
                "the body has more than {max} bytes when it is unpacked"
            )));
        }
        if unpacked.len() == old_len {
            return Ok(unpacked);
        }
    }
}

/// Returns whether a compressed body begins with the two bytes of zlib's header: method 8, and a multiple of 31.
fn is_zlib(body: &[u8]) -> bool {
    matches!(body, [method, check, ..]
        if method & 0x0f == 8 && (u16::from(*method) << 8 | u16::from(*check)) % 31 == 0)
}

/// Returns how many bytes of memory are needed to unpack a zstd frame (RFC 8878, section 3.1.1.1): the size of its
/// window or, for a frame without one, of its whole content.
fn zstd_window_size(frame: &[u8]) -> Option<u64> {
    let (descriptor, rest) = frame.get(4..)?.split_first()?;
    // Without the single-segment flag, the next byte has the window size as exponent and mantissa.
    if descriptor & 0x20 == 0 {
        let window_byte = rest.first()?;
        let base = 1_u64 << (10 + (window_byte >> 3));
        return Some(base + base / 8 * u64::from(window_byte & 7));
    }
    let dictionary_id_len = [0, 1, 2, 4].get(usize::from(descriptor & 3))?;
    let size_field_len = [1, 2, 4, 8].get(usize::from(descriptor >> 6))?;
    let mut size = [0; 8];
    size.get_mut(..*size_field_len)?
        .copy_from_slice(rest.get(*dictionary_id_len..dictionary_id_len + size_field_len)?);
    let size = u64::from_le_bytes(size);
    Some(if *size_field_len == 2 {
        size + 256
    } else {
        size
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::{
        Compression,
        write::{DeflateEncoder, GzEncoder, ZlibEncoder},
    };
    use http::HeaderValue;
    use proptest::prelude::*;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    fn packed(text: &[u8]) -> [(Coding, Vec<u8>); 4] {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text).unwrap();
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        zlib.write_all(text).unwrap();
        let mut bare = DeflateEncoder::new(Vec::new(), Compression::fast());
        bare.write_all(text).unwrap();
        let zstd = compress_to_vec(text, CompressionLevel::Fastest);
        [
            (Coding::Gzip, gzip.finish().unwrap()),
            (Coding::Zstd, zstd),
            (Coding::Deflate, zlib.finish().unwrap()),
            (Coding::Deflate, bare.finish().unwrap()),
        ]
    }

    #[test]
    fn body_round_trips_within_limit() {
        let text = br#"{"a":1}"#.repeat(30_000);
        for (coding, packed) in packed(&text) {
            assert!(coding.matches_magic(&packed), "{coding:?}");
            let mut reserved = 0;
            let reserve = |bytes| {
                reserved = bytes;
                Ok(())
            };
            let unpacked = coding.unpack(&packed, text.len(), reserve);
            assert_eq!(unpacked.unwrap(), text, "{coding:?}");
            assert!(reserved >= text.len());
            let failure = |body, max| coding.unpack(body, max, |_| Ok(())).unwrap_err().kind;
            assert_eq!(failure(&packed, text.len() - 1), Kind::TooLarge);
            let half = &packed[..packed.len() / 2];
            assert_eq!(failure(half, text.len()), Kind::InvalidBody, "{coding:?}");
            let no_memory = |_| Err(Kind::Overloaded.because(""));
            let refused = coding.unpack(&packed, text.len(), no_memory);
            assert_eq!(refused.unwrap_err().kind, Kind::Overloaded);
        }
    }

    #[test]
    fn header_names_one_coding_or_none() {
        let unsupported = Err(Kind::UnsupportedEncoding);
        for (values, expected) in [
            (&[][..], Ok(None)),
            (&["UTF-8"], Ok(None)),
            (&[""], Ok(None)),
            (&["identity", "none"], Ok(None)),
            (&["GZIP"], Ok(Some(Coding::Gzip))),
            (&["deflate"], Ok(Some(Coding::Deflate))),
            (&["identity, zstd"], Ok(Some(Coding::Zstd))),
            (&["br"], unsupported),
            (&["gzip, gzip"], unsupported),
            (&["gzip", "zstd"], unsupported),
            (&["compress"], unsupported),
        ] {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(CONTENT_ENCODING, HeaderValue::from_str(value).unwrap());
            }
            let coding = declared(&headers).map_err(|problem| problem.kind);
            assert_eq!(coding, expected, "{values:?}");
        }
    }

    #[test]
    fn huge_zstd_window_is_refused() {
        // A window of 2 GiB, and a single segment of as much.
        for frame in [
            &b"\x28\xb5\x2f\xfd\x00\xa8"[..],
            b"\x28\xb5\x2f\xfd\xa0\0\0\0\x80",
        ] {
            let refused = Coding::Zstd.unpack(frame, 1_000, |_| Ok(())).unwrap_err();
            assert_eq!(refused.kind, Kind::InvalidBody);
            assert!(refused.detail.contains("window"), "{}", refused.detail);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), flip in 0..300_usize) {
            let mut bodies = vec![bytes.clone()];
            for (_, mut packed) in packed(&bytes) {
                let at = flip % packed.len();
                packed[at] ^= 1;
                bodies.push(packed);
            }
            for body in bodies {
                for coding in [Coding::Gzip, Coding::Zstd, Coding::Deflate] {
                    if let Ok(read) = coding.unpack(&body, 1_000, |_| Ok(())) {
                        prop_assert!(read.len() <= 1_000);
                    }
                }
            }
        }
    }
}
