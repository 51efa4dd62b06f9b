//! Finds where header blocks begin and end in an HTTP/2 client's bytes (RFC 9113, 4.1 and 6.2). Does no I/O.
//!
//! The library reports a request only when its whole header has come, and sets no limit to how long
//! that takes. Other frames, such as answers to pings, don't count as the beginning of a header.

/// First bytes that an HTTP/2 client sends (RFC 9113, 3.4).
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Size, in bytes, of the header of an HTTP/2 frame: length, type, flags and stream.
const FRAME_HEADER_LEN: usize = 9;

const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;
const END_HEADERS: u8 = 0x4;

/// Parser that finds the beginning and the end of requests' headers in the HTTP/2 frames that a client sends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FrameScanner {
    /// Number of bytes of the preface that have arrived.
    preface_len: usize,
    /// Header of the current frame, and how many of its bytes have arrived.
    frame_header: [u8; FRAME_HEADER_LEN],
    frame_header_len: usize,
    /// Number of bytes of the current frame's payload that haven't arrived yet.
    payload_remaining: usize,
    /// Flags of the latest frame of the request's header that is being received. `None`: none is.
    open_block_flags: Option<u8>,
}

impl FrameScanner {
    /// Parses bytes from a client as HTTP/2 frames. Only frame headers are copied; payloads are skipped.
    pub(crate) fn scan(&mut self, mut bytes: &[u8]) {
        self.preface_len += skip(&mut bytes, PREFACE.len() - self.preface_len);
        while !bytes.is_empty() {
            if self.payload_remaining > 0 {
                self.payload_remaining -= skip(&mut bytes, self.payload_remaining);
                self.end_of_frame();
                continue;
            }
            let unfilled = self.frame_header.iter_mut().skip(self.frame_header_len);
            for (to, from) in unfilled.zip(bytes) {
                *to = *from;
            }
            let count = skip(&mut bytes, FRAME_HEADER_LEN - self.frame_header_len);
            self.frame_header_len += count;
            if self.frame_header_len == FRAME_HEADER_LEN {
                self.frame_header_len = 0;
                self.begin_frame();
                self.end_of_frame();
            }
        }
    }

    /// Returns whether the client is in the middle of the HTTP/2 preface or of a request's header.
    pub(crate) const fn is_within_header(&self) -> bool {
        self.preface_len < PREFACE.len() || self.open_block_flags.is_some()
    }

    /// Reads the payload's length and the flags from a frame header that has just become complete.
    fn begin_frame(&mut self) {
        let [high, middle, low, kind, flags, ..] = self.frame_header;
        self.payload_remaining =
            usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        if matches!(kind, HEADERS | CONTINUATION) {
            self.open_block_flags = Some(flags);
        }
    }

    /// Closes the open HTTP/2 header block if the current frame is complete and has the flag `END_HEADERS`.
    fn end_of_frame(&mut self) {
        if self.payload_remaining == 0 {
            let is_last = |flags: u8| flags & END_HEADERS != 0;
            if self.open_block_flags.is_some_and(is_last) {
                self.open_block_flags = None;
            }
        }
    }
}

/// Removes up to `max` bytes from the front of `bytes`, and returns how many.
fn skip(bytes: &mut &[u8], max: usize) -> usize {
    let count = bytes.len().min(max);
    *bytes = bytes.get(count..).unwrap_or_default();
    count
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let [_, a, b, c] = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&[a, b, c, kind, flags, 0, 0, 0, 1], payload].concat()
    }

    const SETTINGS: u8 = 0x4;
    const PING: u8 = 0x6;

    #[test]
    fn header_spans_first_to_last_frame() {
        let mut frames = FrameScanner::default();
        assert!(frames.is_within_header(), "the preface is due");
        frames.scan(PREFACE);
        assert!(!frames.is_within_header());
        frames.scan(&frame(SETTINGS, 0, &[0; 6]));
        frames.scan(&frame(PING, 1, &[0; 8]));
        assert!(!frames.is_within_header(), "no header yet");
        let whole = frame(HEADERS, END_HEADERS, b"abc");
        let (first, last) = whole.split_at(whole.len() - 1);
        frames.scan(first);
        assert!(frames.is_within_header());
        frames.scan(last);
        assert!(!frames.is_within_header());
        frames.scan(&frame(HEADERS, 0, b"abc"));
        frames.scan(&frame(CONTINUATION, 0, b""));
        assert!(frames.is_within_header(), "it goes on");
        frames.scan(&frame(CONTINUATION, END_HEADERS, b""));
        assert!(!frames.is_within_header());
        frames.scan(&frame(0, 0, b"data that looks like \x01 a header"));
        assert!(!frames.is_within_header());
    }

    proptest! {
        #[test]
        fn result_is_independent_of_read_boundaries(
            frames in prop::collection::vec(
                (0_u8..11, any::<u8>(), prop::collection::vec(any::<u8>(), 0..40)), 0..12,
            ),
            cuts in prop::collection::vec(1_usize..60, 1..60),
        ) {
            let sent = frames.iter().flat_map(|(kind, flags, payload)| frame(*kind, *flags, payload));
            let sent: Vec<u8> = PREFACE.iter().copied().chain(sent).collect();
            let mut whole = FrameScanner::default();
            whole.scan(&sent);
            let (mut cut, mut rest) = (FrameScanner::default(), sent.as_slice());
            for length in cuts.iter().cycle() {
                let (now, later) = rest.split_at((*length).min(rest.len()));
                cut.scan(now);
                rest = later;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(whole, cut);
        }
    }
}
