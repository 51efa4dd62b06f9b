//! Polls one journal for new events, and goes on while the service is slow or stands at a breakpoint.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::{MissedTickBehavior, interval},
};

use crate::{process::Client, team::journal_name};
use admin::history::{KeptRequest, LiveRequest};
use command::Failure;

/// Shortest time between two polls of a gateway.
const POLL_EVERY: Duration = Duration::from_millis(200);

/// Pause after a failed poll.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Maximum size of the events that wait for the service. Beyond it, polls wait, and gateways count what is missed.
const BUFFER_BYTES: u32 = 64 << 20;

/// Bytes that an item is taken to have beside its payload.
const ITEM_BYTES: usize = 512;

pub(super) enum Item {
    Event(Box<KeptRequest>),
    /// A line for the user, which keeps its place among the events.
    Note(String),
    /// The reason to stop, once the events in front of it are sent.
    End(Failure),
}

/// An item, and the room that it takes in the buffer.
type Buffered = (Item, OwnedSemaphorePermit);

pub(super) struct Buffer {
    items: mpsc::Sender<Buffered>,
    room: Arc<Semaphore>,
}

impl Buffer {
    pub(super) fn new() -> (Self, mpsc::Receiver<Buffered>) {
        let (items, receiver) = mpsc::channel(BUFFER_BYTES as usize / ITEM_BYTES);
        let room = Arc::new(Semaphore::new(BUFFER_BYTES as usize));
        (Self { items, room }, receiver)
    }

    /// Adds an item once there is room for it.
    pub(super) async fn push(&self, item: Item) {
        let bytes = match &item {
            Item::Event(event) => size_of_payload(event),
            Item::Note(note) => note.len(),
            Item::End(_) => 0,
        };
        let bytes =
            u32::try_from(bytes + ITEM_BYTES).map_or(BUFFER_BYTES, |it| it.min(BUFFER_BYTES));
        if let Ok(room) = Arc::clone(&self.room).acquire_many_owned(bytes).await {
            drop(self.items.send((item, room)).await);
        }
    }
}

fn size_of_payload(event: &KeptRequest) -> usize {
    let texts = event.payload.iter().flat_map(|payload| {
        let headers = payload.headers.iter();
        let headers = headers.flat_map(|(name, value)| [name, value]);
        let body = payload.body.iter().chain(&payload.body_base64);
        headers.chain(body).chain([&payload.query])
    });
    texts.map(String::len).sum()
}

pub(super) struct Poller<'a> {
    journal: &'a Client,
    ingestor: &'a str,
    buffer: &'a Buffer,
    request: LiveRequest,
    /// Id of the gateway's tap. `None`: it has never answered.
    tap: Option<String>,
    is_silent: bool,
}

impl<'a> Poller<'a> {
    pub(super) fn new(journal: &'a Client, ingestor: &'a str, buffer: &'a Buffer) -> Self {
        Self {
            journal,
            ingestor,
            buffer,
            request: LiveRequest::default(),
            tap: None,
            is_silent: false,
        }
    }

    pub(super) async fn run(mut self) -> ! {
        let mut pace = interval(POLL_EVERY);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            pace.tick().await;
            if self.poll().await.is_err() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Buffers the journal's next events, and notes about those that are missing. The error names the journal.
    pub(super) async fn poll(&mut self) -> Result<(), String> {
        let (noun, name) = (self.journal.noun(), journal_name(self.journal));
        let answer = self.journal.live(self.ingestor, &self.request).await;
        let was_silent = std::mem::replace(&mut self.is_silent, answer.is_err());
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                let why = format!("{noun} {name}: {}", Failure::from(error).in_one_line());
                if !was_silent {
                    self.note(format!("no events from {why}")).await;
                }
                return Err(why);
            }
        };
        if was_silent {
            self.note(format!("{noun} {name} answers again")).await;
        }
        let has_changed = self
            .tap
            .as_ref()
            .map_or(was_silent, |tap| *tap != answer.tap);
        if has_changed {
            self.note(format!("may have missed events at {name}")).await;
        }
        if answer.skipped > 0 {
            let count = answer.skipped;
            self.note(format!("missed {count} events at {name}")).await;
        }
        (self.tap, self.request.cursor) = (Some(answer.tap), Some(answer.cursor));
        for event in answer.events {
            self.buffer.push(Item::Event(Box::new(event))).await;
        }
        Ok(())
    }

    async fn note(&self, text: String) {
        self.buffer.push(Item::Note(text)).await;
    }
}
