//! DNS server for the Pods of the test cluster, with the names of Services and their Pods (RFC 1035, only IPv4). Other
//! names don't exist, so that no packet leaves the lab.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use harness::error::{Attempt as _, Result};
use tokio::net::UdpSocket;

use super::{Shared, Site};

/// Address at which Pods reach the DNS server. `node.sh` tells it to the kubelet.
const ADDRESS: &str = "10.0.0.10:53";

/// Type A (IPv4 address) and class IN, as they stand in a DNS query.
const A: [u8; 4] = [0, 1, 0, 1];

/// Beginning of a DNS answer of type A: a pointer to the name in the question, a TTL of 5 seconds, and the
/// address's length.
const ANSWER: [u8; 12] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4];

/// Length in bytes of a DNS header, after which the question begins.
const HEADER: usize = 12;

/// Starts to answer the questions of Pods.
pub(super) async fn start(site: &Arc<Site>, directory: Shared) -> Result<()> {
    let socket = UdpSocket::bind(ADDRESS).await;
    let socket = socket.attempt(format!("answer for names at {ADDRESS}"))?;
    site.tasks.spawn("names", async move {
        // DNS over UDP allows no longer question.
        let mut buffer = [0; 512];
        loop {
            let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            };
            let question = buffer.get(..length).unwrap_or_default();
            let answer = answer(question, |name| {
                directory
                    .lock()
                    .resolve(name.strip_suffix(".cluster.local")?)
            });
            if let Some(answer) = answer {
                // A pod that gets no answer asks again.
                drop(socket.send_to(&answer, from).await);
            }
        }
    });
    Ok(())
}

/// Returns the answer to a DNS query, or `None` if it is malformed. `resolve` returns the addresses of a name, or
/// `None` if the name does not exist.
fn answer(question: &[u8], resolve: impl FnOnce(&str) -> Option<Vec<Ipv4Addr>>) -> Option<Vec<u8>> {
    let id = question.get(..2)?;
    let (name, length) = name(question.get(HEADER..)?)?;
    let end = HEADER + length + A.len();
    let kind = question.get(HEADER + length..end)?;
    let found = resolve(&name.to_lowercase());
    // Another type of a name that exists has no answer, and is no error.
    let addresses = found.as_deref().filter(|_| kind == A).unwrap_or_default();
    let code = if found.is_some() { 0 } else { 3 };
    let count = u16::try_from(addresses.len()).ok()?;
    let mut out = id.to_vec();
    // An answer with authority, to one question.
    out.extend([0x84, code, 0, 1]);
    out.extend(count.to_be_bytes());
    out.extend([0; 4]);
    out.extend(question.get(HEADER..end)?);
    for address in addresses {
        out.extend(ANSWER);
        out.extend(address.octets());
    }
    Some(out)
}

/// Returns the DNS name at the beginning of `bytes` and its encoded length.
fn name(bytes: &[u8]) -> Option<(String, usize)> {
    let mut labels = Vec::new();
    let mut at = 0;
    loop {
        let length = usize::from(*bytes.get(at)?);
        at += 1;
        if length == 0 {
            return Some((labels.join("."), at));
        }
        // Longer ones are pointers, which no question has.
        let label = bytes.get(at..at + length).filter(|_| length < 64)?;
        labels.push(std::str::from_utf8(label).ok()?.to_owned());
        at += length;
    }
}
