//! Writes and reads single HTTP/2 frames, to test the gateway with connections that no ordinary client makes.

use std::io;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::world::{World, closes};
use crate::common::soon;

pub(super) const DATA: u8 = 0;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const GOAWAY: u8 = 7;

pub(super) const HEADERS: u8 = 1;
pub(super) const CONTINUATION: u8 = 9;
pub(super) const END_STREAM: u8 = 1;
pub(super) const END_HEADERS: u8 = 4;

const SETTINGS: u8 = 4;

#[derive(Debug)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) stream: u32,
    pub(super) payload: Vec<u8>,
}

/// An HTTP/2 client that ignores all frames to which it should react.
pub(super) struct RawHttp2(TcpStream);

impl RawHttp2 {
    pub(super) async fn connect(world: &World) -> Self {
        let mut client = Self(world.connect().await);
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        client.0.write_all(preface).await.unwrap();
        client.send(SETTINGS, 0, 0, b"").await;
        client
    }

    /// Starts an HTTP/2 POST request whose body follows later.
    pub(super) async fn begin(&mut self, stream: u32, path: &str) {
        self.send(HEADERS, END_HEADERS, stream, &header(path)).await;
    }

    /// Sends an HTTP/2 POST request without a body.
    pub(super) async fn post(&mut self, stream: u32, path: &str) {
        let flags = END_HEADERS | END_STREAM;
        self.send(HEADERS, flags, stream, &header(path)).await;
    }

    async fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.write(&[(kind, flags, stream, payload)]).await.unwrap();
    }

    /// Writes several HTTP/2 frames at once. Each has kind, flags, stream and payload.
    pub(super) async fn write(&mut self, frames: &[(u8, u8, u32, &[u8])]) -> io::Result<()> {
        let mut bytes = Vec::new();
        for (kind, flags, stream, payload) in frames {
            let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
            bytes.extend_from_slice(&length[1..]);
            bytes.extend_from_slice(&[*kind, *flags]);
            bytes.extend_from_slice(&stream.to_be_bytes());
            bytes.extend_from_slice(payload);
        }
        self.0.write_all(&bytes).await
    }

    /// Waits until the gateway has closed the HTTP/2 connection.
    pub(super) async fn closed(&mut self) {
        closes(&mut self.0).await;
    }

    /// Returns the next HTTP/2 frame that `wanted` accepts, and skips the others.
    pub(super) async fn frame(&mut self, wanted: impl Fn(&Frame) -> bool) -> Frame {
        let reading = async {
            loop {
                let mut head = [0; 9];
                self.0.read_exact(&mut head).await.unwrap();
                let [a, b, c, kind, _, stream @ ..] = head;
                let length = u32::from_be_bytes([0, a, b, c]);
                let mut payload = vec![0; usize::try_from(length).unwrap()];
                self.0.read_exact(&mut payload).await.unwrap();
                let stream = u32::from_be_bytes(stream);
                let frame = Frame {
                    kind,
                    stream,
                    payload,
                };
                if wanted(&frame) {
                    return frame;
                }
            }
        };
        soon("the gateway sends the frame", reading).await
    }
}

/// Returns the uncompressed HTTP/2 headers (RFC 7541) of a POST request to `path`, with the names as numbers of the
/// static table.
pub(super) fn header(path: &str) -> Vec<u8> {
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    let post_over_http = vec![0x83, 0x86];
    let path = [vec![0x04], text(path)].concat();
    let authority = [vec![0x01], text("hooks.example.test")].concat();
    // The number 31 does not fit the prefix of four bits.
    let content_type = [vec![0x0f, 0x10], text("application/json")].concat();
    [post_over_http, path, authority, content_type].concat()
}
