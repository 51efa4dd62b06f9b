//! Keeps a queue's connections between requests, and from one reading of its Destination to the next.

use std::sync::Arc;

use fetch::KeepAlive;
use parking_lot::Mutex;

use base::pool::Permit;

struct Idle {
    connection: KeepAlive,
    slot: Permit,
    /// Number of the reading that has used it last.
    reading: u64,
}

#[derive(Default)]
pub(super) struct IdleConnections {
    /// Shared with earlier readings, whose requests may still be under way.
    all: Arc<Mutex<Vec<Idle>>>,
    reading: u64,
}

impl IdleConnections {
    /// Passes on the connections that this reading has used, and closes the others.
    pub(super) fn for_next_reading(&self) -> Self {
        self.all.lock().retain(|it| it.reading >= self.reading);
        Self {
            all: Arc::clone(&self.all),
            reading: self.reading + 1,
        }
    }

    pub(super) fn take(&self) -> Option<(KeepAlive, Permit)> {
        let mut idle = self.all.lock().pop()?;
        if idle.reading < self.reading {
            idle.connection.expire();
        }
        Some((idle.connection, idle.slot))
    }

    pub(super) fn put(&self, connection: KeepAlive, slot: Permit) {
        self.all.lock().push(Idle {
            connection,
            slot,
            reading: self.reading,
        });
    }

    /// Closes all but those that DNS has failed to replace.
    pub(super) fn close_replaceable(&self) {
        self.all.lock().retain(|it| it.connection.is_expired());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::pool::FairPool;

    #[test]
    fn a_connection_expires_with_its_reading_and_stays_while_it_is_used() {
        let (slots, first) = (FairPool::new(16), IdleConnections::default());
        for _ in 0..2 {
            first.put(KeepAlive::default(), slots.try_take_in("shop", 1).unwrap());
        }
        let second = first.for_next_reading();
        let (connection, slot) = second.take().unwrap();
        assert!(connection.is_expired());
        second.put(connection, slot);
        second.close_replaceable();
        assert_eq!(slots.held(), 1);
        let third = second.for_next_reading();
        assert_eq!(slots.held(), 1);
        assert!(third.for_next_reading().take().is_none());
    }
}
