//! Ports for servers that are told where to listen, that start again, or whose port must stay closed after their end.
//!
//! Port 0 is only right while its socket stays open: afterwards, the kernel gives that port to anybody.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    ops::Range,
};

use parking_lot::Mutex;
use tokio::net::TcpSocket;

/// Above the ports of common services, and below those that Linux chooses by itself, which begin at 32768.
const PORTS: Range<u16> = 15_000..30_000;

/// So many ports share a lock, so that a process with a thousand ports needs only 20 file descriptors.
const BLOCK: u16 = 50;

/// Returns a free TCP port that no other call returns, in any process, until this process ends.
pub fn reserve() -> io::Result<u16> {
    static ALLOCATOR: Mutex<Allocator> = Mutex::new(Allocator::new());
    ALLOCATOR.lock().reserve()
}

/// Returns an address on the loopback interface with a port from [`reserve`].
pub fn reserve_address() -> io::Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, reserve()?).into())
}

struct Allocator {
    unused: Range<u16>,
    /// A block belongs to the process that has bound its first port for UDP. The kernel frees that port however the
    /// process ends.
    locks: Vec<UdpSocket>,
}

impl Allocator {
    const fn new() -> Self {
        Self {
            unused: 0..0,
            locks: Vec::new(),
        }
    }

    fn reserve(&mut self) -> io::Result<u16> {
        loop {
            match self.unused.next() {
                Some(port) if is_free(port)? => return Ok(port),
                Some(_) => {}
                None => self.unused = self.lock_block()?,
            }
        }
    }

    fn lock_block(&mut self) -> io::Result<Range<u16>> {
        let mut blocks: Vec<u16> = PORTS.step_by(BLOCK.into()).collect();
        // Each process begins elsewhere, since the children of an earlier one may still be ending.
        let start = std::process::id() as usize % blocks.len();
        blocks.rotate_left(start);
        for first in blocks {
            if let Some(lock) = unless_in_use(UdpSocket::bind((Ipv4Addr::LOCALHOST, first)))? {
                self.locks.push(lock);
                return Ok(first..first + BLOCK);
            }
        }
        Err(io::Error::other(format!(
            "all ports in {PORTS:?} are reserved"
        )))
    }
}

/// The socket must not listen: a child that another thread is starting has a copy of it for a moment, which would
/// block the port.
fn is_free(port: u16) -> io::Result<bool> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    let bound = socket.bind((Ipv4Addr::LOCALHOST, port).into());
    Ok(unless_in_use(bound)?.is_some())
}

fn unless_in_use<T>(bound: io::Result<T>) -> io::Result<Option<T>> {
    match bound {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, net::TcpListener};

    use super::*;

    /// Like two processes, the allocators share nothing but the kernel.
    #[test]
    fn two_allocators_never_return_the_same_port() {
        let mut allocators = [Allocator::new(), Allocator::new()];
        let mut seen = BTreeSet::new();
        for _ in 0..3 * BLOCK {
            for allocator in &mut allocators {
                let port = allocator.reserve().unwrap();
                assert!(PORTS.contains(&port), "{port}");
                assert!(seen.insert(port), "{port} came twice");
            }
        }
    }

    #[test]
    fn a_port_with_a_listener_is_skipped() {
        let mut allocator = Allocator::new();
        let port = allocator.reserve().unwrap();
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        allocator.unused.start = port;
        assert_ne!(allocator.reserve().unwrap(), port);
    }
}
