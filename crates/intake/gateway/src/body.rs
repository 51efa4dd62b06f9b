//! Reads the bodies of requests, with limits for their size, their time, and the memory of all of them together.

use core::net::IpAddr;
use std::{
    fmt::Display,
    hash::{BuildHasher as _, Hash, RandomState},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Body;

use endpoint::{
    limits::network_of,
    problem::{Kind, Problem},
};

/// Maximum bytes that are allocated for a body before its data arrives, because a declared length is only a promise.
const INITIAL_CAPACITY: usize = 64 * 1_024;

/// Number of counters that limit how much memory the request bodies of each client take. Tenants have as many of
/// their own; each set takes 64 KiB. A client's counter follows from its address and a random key, so nobody can
/// choose to share another's, and the few that do share one have a common limit.
const COUNTERS: usize = 4_096;

/// Counts the bytes of bodies in memory: in all, by client and by tenant. Its fixed counters need no lock.
#[derive(Debug)]
pub(super) struct BodyBudget {
    total: ByteCounter,
    clients: Vec<ByteCounter>,
    tenants: Vec<ByteCounter>,
    hasher: RandomState,
}

/// Number of bytes that some request bodies take in memory, and how many they may take.
#[derive(Debug)]
struct ByteCounter {
    used: AtomicUsize,
    limit: usize,
}

/// Reservation of one body in the memory budget, released on drop. It is held until the event is durable, which may
/// take longer than the request.
#[derive(Debug)]
pub(super) struct BodyMemory {
    budget: Arc<BodyBudget>,
    /// Index of the counter for this client's bodies in memory. `None`: a trusted proxy, which has no such limit.
    client_index: Option<usize>,
    tenant_index: usize,
    bytes: usize,
}

/// Received body of a request, and the memory that it takes from the budget for all bodies.
#[derive(Debug)]
pub(super) struct Payload {
    /// Content of the request's body. Empty if the body was only checked and not kept.
    pub(super) bytes: Bytes,
    /// Number of bytes of the request's body that were received, also if they weren't kept.
    pub(super) length: usize,
    /// Memory that the body takes from the budget for all bodies. `None` if the body wasn't kept.
    pub(super) memory: Option<BodyMemory>,
}

impl ByteCounter {
    const fn new(limit: usize) -> Self {
        let used = AtomicUsize::new(0);
        Self { used, limit }
    }

    /// Counts `bytes` more, even beyond the limit. Returns whether the limit is exceeded.
    fn add(&self, bytes: usize) -> bool {
        let before = self.used.fetch_add(bytes, Ordering::Relaxed);
        before.saturating_add(bytes) > self.limit
    }
}

impl BodyBudget {
    /// Creates a memory budget for request bodies with three limits in bytes: in total, per client address and per
    /// namespace. Addresses and namespaces are hashed into fixed arrays of counters, so the budget needs no lock.
    pub(super) fn new(total: usize, per_client: usize, per_tenant: usize) -> Self {
        let counters = |limit| (0..COUNTERS).map(|_| ByteCounter::new(limit)).collect();
        Self {
            total: ByteCounter::new(total),
            clients: counters(per_client),
            tenants: counters(per_tenant),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.total.used.load(Ordering::Relaxed)
    }

    /// Begins to count the memory of a body that `client` sends to an endpoint of `tenant`. If `client` is `None`,
    /// as for a trusted proxy, the body counts only against the tenant's limit and the total.
    pub(super) fn reserve(self: &Arc<Self>, client: Option<IpAddr>, tenant: &str) -> BodyMemory {
        BodyMemory {
            budget: Arc::clone(self),
            client_index: client.map(|client| self.counter_index(network_of(client))),
            tenant_index: self.counter_index(tenant),
            bytes: 0,
        }
    }

    fn counter_index(&self, key: impl Hash) -> usize {
        let hash = self.hasher.hash_one(key);
        usize::try_from(hash).unwrap_or_default() % COUNTERS
    }
}

impl BodyMemory {
    /// Extends the memory that is reserved for this body to `bytes` in all, unless it already has as many.
    pub(super) fn reserve_at_least(&mut self, bytes: usize) -> Result<(), Problem> {
        match bytes.checked_sub(self.bytes) {
            None | Some(0) => Ok(()),
            Some(more) => self.grow(more),
        }
    }

    /// Reserves memory for the parts of this body's batch. They may exceed the limit of one address, which is there
    /// for senders that aren't verified yet.
    pub(super) fn reserve_for_parts(&self, bytes: usize) -> Result<Self, Problem> {
        let mut memory = Self {
            budget: Arc::clone(&self.budget),
            client_index: None,
            tenant_index: self.tenant_index,
            bytes: 0,
        };
        memory.grow(bytes).map(|()| memory)
    }

    /// Counts `bytes` more for this body, and refuses the request if that exceeds one of the limits.
    fn grow(&mut self, bytes: usize) -> Result<(), Problem> {
        self.bytes += bytes;
        let reasons = [
            "too many bodies are being read; try again",
            "too many bodies of this address are being read; try again",
            "too many bodies for this namespace are being read; try again",
        ];
        let mut first_reason = None;
        // Every counter must count the bytes, even after one has exceeded its limit, because `drop` subtracts from all.
        for (counter, reason) in self.counters().into_iter().zip(reasons) {
            let Some(counter) = counter else { continue };
            let is_exceeded = counter.add(bytes);
            if is_exceeded && first_reason.is_none() {
                first_reason = Some(reason);
            }
        }
        first_reason.map_or(Ok(()), |reason| Err(Kind::Overloaded.because(reason)))
    }

    /// Returns the counters of all bodies, of this body's client, and of its tenant.
    fn counters(&self) -> [Option<&ByteCounter>; 3] {
        let budget = &*self.budget;
        let client = self
            .client_index
            .and_then(|index| budget.clients.get(index));
        let tenant = budget.tenants.get(self.tenant_index);
        [Some(&budget.total), client, tenant]
    }
}

impl Drop for BodyMemory {
    fn drop(&mut self) {
        for counter in self.counters().into_iter().flatten() {
            counter.used.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

/// Reads a request's body of at most `max` bytes within `timeout`. The body is kept only if there is a `reservation` to
/// charge its memory to. Without one, the bytes are counted and discarded. With `zero_copy`, a body of one frame stays
/// in the connection's buffer, which HTTP/1 doesn't need until the response.
///
/// # Errors
/// The body is too large (413), too slow (408) or broken off (400), or the memory budget is used up (503).
pub(super) async fn read(
    body: impl Body<Data = Bytes, Error: Display> + Unpin,
    zero_copy: bool,
    max: usize,
    timeout: Duration,
    reservation: Option<BodyMemory>,
) -> Result<Payload, Problem> {
    // The timer is armed only when the body isn't there yet.
    tokio::time::timeout(timeout, collect(body, zero_copy, max, reservation))
        .await
        .unwrap_or_else(|_| Err(Kind::Timeout.because("the body did not come in time")))
}

/// Reads a body of at most `max` bytes, without a time limit. Without a `memory` reservation, the bytes are only
/// counted and dropped. With `zero_copy`, a body that comes in one frame isn't copied.
async fn collect(
    mut body: impl Body<Data = Bytes, Error: Display> + Unpin,
    zero_copy: bool,
    max: usize,
    mut memory: Option<BodyMemory>,
) -> Result<Payload, Problem> {
    // A body without a declared length may be as long as the limit.
    let declared_len = body.size_hint().exact();
    let expected_len = declared_len.and_then(|length| usize::try_from(length).ok());
    let expected_len = expected_len.unwrap_or(max);
    let (mut buffer, mut length): (Vec<u8>, usize) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            Kind::Aborted.because(format!("the body broke off or is malformed: {error}"))
        })?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        length = length.saturating_add(data.len());
        if length > max {
            return Err(Problem::too_large(max));
        }
        if let Some(reservation) = &mut memory {
            reservation.grow(data.len())?;
            if zero_copy && buffer.is_empty() && body.is_end_stream() {
                return Ok(Payload {
                    bytes: data,
                    length,
                    memory,
                });
            }
            if buffer.capacity() < length {
                buffer.reserve_exact(additional_capacity(buffer.len(), data.len(), expected_len));
            }
            buffer.extend_from_slice(&data);
        }
    }
    Ok(Payload {
        bytes: buffer.into(),
        length,
        memory,
    })
}

/// Returns how many bytes to add to the buffer of a request's body when more bytes have arrived. The buffer doubles
/// each time, so that the body is rarely copied, but only up to the expected length.
fn additional_capacity(buffered: usize, incoming: usize, expected_len: usize) -> usize {
    let missing = expected_len.saturating_sub(buffered);
    buffered.max(INITIAL_CAPACITY).min(missing).max(incoming)
}

#[cfg(test)]
mod tests {
    use http_body_util::{Full, StreamBody};
    use hyper::body::Frame;

    use super::*;

    const LONG: Duration = Duration::from_secs(10);

    async fn read_hello(max: usize, memory: Option<BodyMemory>) -> Result<Payload, Kind> {
        let body = Full::new(Bytes::from_static(b"hello"));
        let payload = read(body, false, max, LONG, memory).await;
        payload.map_err(|problem| problem.kind)
    }

    #[test]
    fn parts_count_for_their_namespace_and_not_for_their_address() {
        let budget = Arc::new(BodyBudget::new(100, 10, 50));
        let body = budget.reserve(Some([192, 0, 2, 1].into()), "team");
        let parts = body.reserve_for_parts(40).unwrap();
        assert_eq!(
            body.reserve_for_parts(11).unwrap_err().kind,
            Kind::Overloaded
        );
        assert_eq!(budget.used_bytes(), 40);
        drop(parts);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn body_is_counted_until_dropped() {
        let budget = Arc::new(BodyBudget::new(9, 9, 9));
        let hello = async |max| read_hello(max, Some(budget.reserve(None, ""))).await;
        let payload = hello(5).await.unwrap();
        assert_eq!(&payload.bytes[..], b"hello");
        assert_eq!(hello(4).await.unwrap_err(), Kind::TooLarge);
        assert_eq!(hello(5).await.unwrap_err(), Kind::Overloaded);
        assert_eq!(budget.used_bytes(), 5);
        drop(payload.memory);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn discarded_body_is_still_size_checked() {
        let payload = read_hello(5, None).await.unwrap();
        assert_eq!((payload.bytes.len(), payload.length), (0, 5));
        assert_eq!(read_hello(4, None).await.unwrap_err(), Kind::TooLarge);
    }

    #[test]
    fn buffer_grows_by_doubling() {
        const PIECE: usize = 16 * 1_024;
        for (end, copies) in [
            (10, 1),
            (INITIAL_CAPACITY, 1),
            (1 << 20, 5),
            ((25 << 20) + 1, 10),
        ] {
            let (mut read, mut room, mut reserved) = (0, 0, 0);
            while read < end {
                let next = PIECE.min(end - read);
                if room < read + next {
                    room = read + additional_capacity(read, next, end);
                    reserved += 1;
                }
                read += next;
                assert!((read..=end).contains(&room), "{room} for {read} of {end}");
            }
            assert_eq!((room, reserved), (end, copies));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_body_times_out() {
        let frames =
            futures::stream::once(async { Ok::<_, String>(Frame::data(Bytes::from_static(b"x"))) });
        let never = futures::stream::pending();
        let body = StreamBody::new(Box::pin(futures::StreamExt::chain(frames, never)));
        let budget = Arc::new(BodyBudget::new(100, 100, 100));
        let refused = read(body, false, 5, LONG, Some(budget.reserve(None, ""))).await;
        assert_eq!(refused.unwrap_err().kind, Kind::Timeout);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn client_limit_leaves_room_for_others() {
        let budget = Arc::new(BodyBudget::new(100, 40, 100));
        let client = |text: &str| text.parse::<IpAddr>().ok();
        // Two addresses of one /64 are one client.
        let mut first = budget.reserve(client("2001:db8::1"), "a");
        let mut second = budget.reserve(client("2001:db8::2"), "a");
        assert!(first.grow(40).is_ok());
        assert_eq!(second.grow(1).unwrap_err().kind, Kind::Overloaded);
        // Another address shares the counter once in 4,096 times; then the next one doesn't.
        let other = (1..=2_u8).map(|n| IpAddr::from([192, 0, 2, n]));
        let ours = budget.counter_index(network_of(client("2001:db8::1").unwrap()));
        let other = other.max_by_key(|address| budget.counter_index(address) != ours);
        assert!(budget.reserve(other, "a").grow(40).is_ok());
        // A trusted proxy has no limit of its own.
        assert!(budget.reserve(None, "a").grow(50).is_ok());
        drop((first, second));
        assert!(budget.reserve(client("2001:db8::3"), "a").grow(40).is_ok());
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn tenant_limit_leaves_room_for_others() {
        let budget = Arc::new(BodyBudget::new(100, 100, 75));
        let mut first = budget.reserve(None, "a");
        assert!(first.grow(75).is_ok());
        let refused = budget.reserve(None, "a").grow(1);
        assert_eq!(refused.unwrap_err().kind, Kind::Overloaded);
        // Another one shares the counter once in 4,096 times; then the next one doesn't.
        let other = ["b", "c"].into_iter();
        let other = other.max_by_key(|it| budget.counter_index(it) != budget.counter_index("a"));
        assert!(budget.reserve(None, other.unwrap()).grow(25).is_ok());
        drop(first);
        assert_eq!(budget.used_bytes(), 0);
    }
}
