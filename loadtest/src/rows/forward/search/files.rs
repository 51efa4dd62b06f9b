//! Writes the history of days at 20 events a second, in the files that a gateway with a store makes of it.

use std::{io, ops::Range};

use base::{
    Event, HISTORY_QUEUE, IngestorUid, Millis, Origin, PackedHeaders, PayloadDigest, Position,
    SpecDigest, disk::Disk,
};
use decide::forward::{
    records::{DESTINATIONS_NOTE, REQUEST_ID_NOTE},
    webhook_id,
};
use delivery::attempts::AttemptLine;
use harness::endpoints::LOAD;
use journal::{StoredEvent, wal::history::Codec};

pub(super) const INGESTOR: &str = "kept";
pub(super) const DESTINATION: &str = "service";
pub(super) const RARE_TYPE: &str = "charge.dispute.created";

/// Numbers of the events that are scattered evenly among the others.
pub(super) const RARE: u64 = 100;
pub(super) const FAILED: u64 = 10;
const RETRIED: u64 = 1_000;

/// They take 700 KiB.
const EVENTS_PER_FILE: u64 = 512;
const MILLIS_PER_EVENT: u64 = 50;

#[derive(Clone)]
pub(super) struct History {
    pub(super) uid: IngestorUid,
    pub(super) events: u64,
    /// A team sees no event from before its namespace, so these lie in the future.
    pub(super) begins_at: Millis,
}

pub(super) fn senders_id(number: u64) -> String {
    format!("evt_{number:020}")
}

impl History {
    /// `disk` is the history's folder, which a gateway has opened before.
    pub(super) fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        let salt_in = |name: &String| {
            u64::from_str_radix(name.strip_prefix("format-1-")?.split_once('-')?.1, 16).ok()
        };
        let salt = disk.list()?.iter().find_map(salt_in);
        let codec =
            Codec::new(salt.ok_or_else(|| io::Error::other("the history has no format 1"))?);
        for first in (0..self.events.div_ceil(EVENTS_PER_FILE)).map(|it| it * EVENTS_PER_FILE) {
            self.write_file(disk, codec, first..self.events.min(first + EVENTS_PER_FILE))?;
        }
        Ok(())
    }

    fn write_file(&self, disk: &dyn Disk, codec: Codec, numbers: Range<u64>) -> io::Result<()> {
        // Each event takes three positions in the journal.
        let position = |number| Position(3 * number + 1);
        let mut events = Vec::new();
        let mut lines = Vec::new();
        for number in numbers.clone() {
            let event = self.event(number);
            for line in self.attempts(number, &event) {
                serde_json::to_writer(&mut lines, &line)?;
                lines.push(b'\n');
            }
            events.push((position(number), StoredEvent::encode(event)));
        }
        let Range { start, end } = numbers;
        let name = format!(
            "{}-{}-{}-{}-{start}",
            self.uid,
            position(start).0,
            self.time_of(start).0,
            self.time_of(end).0
        );
        disk.create(&name, 0)?.write_at(0, &codec.encode(&events))?;
        disk.create(&format!("{name}.attempts"), 0)?
            .write_at(0, &lines)
    }

    const fn time_of(&self, number: u64) -> Millis {
        Millis(
            self.begins_at
                .0
                .saturating_add_unsigned(number * MILLIS_PER_EVENT),
        )
    }

    /// Each `offset` gives another `count` of events.
    const fn is_among(&self, number: u64, count: u64, offset: u64) -> bool {
        let distance = self.events / count;
        number % distance == offset % distance && number / distance < count
    }

    fn event(&self, number: u64) -> Event {
        let id = senders_id(number);
        let kind = if self.is_among(number, RARE, 0) {
            RARE_TYPE
        } else {
            "invoice.paid"
        };
        let item = format!(
            r#"{{"description":"Seats in the plan for teams","amount":{number},"currency":"eur"}},"#
        );
        let body = format!(
            r#"{{"id":"{id}","customer":"customer-{number}@example.com","lines":[{}{{}}],"type":"{kind}"}}"#,
            item.repeat(11)
        );
        let request_id = format!("00000000-0000-4000-8000-{number:012x}");
        let headers = [
            ("content-type", "application/json"),
            (DESTINATIONS_NOTE, DESTINATION),
            (REQUEST_ID_NOTE, &request_id),
        ];
        Event {
            ingestor: self.uid.forward_queue(HISTORY_QUEUE),
            spec: SpecDigest([1; 32]),
            event_id: format!("stripe/{id}").into(),
            key: None,
            payload: PayloadDigest([2; 32]),
            accepted_at: self.time_of(number),
            origin: Origin::Request,
            traceparent: None,
            headers: PackedHeaders::new(&headers),
            query: "".into(),
            body: format!("{body:1024}").into(),
        }
    }

    pub(super) fn webhook_id(&self, number: u64) -> String {
        webhook_id(&self.event(number), LOAD, INGESTOR, DESTINATION)
    }

    fn attempts(&self, number: u64, event: &Event) -> Vec<AttemptLine> {
        let is_retried = self.is_among(number, RETRIED, 1);
        let gave_up = is_retried || self.is_among(number, FAILED, 2);
        let first = AttemptLine {
            sent: !gave_up,
            gave_up,
            status: Some(if gave_up { 400 } else { 200 }),
            webhook_id: webhook_id(event, LOAD, INGESTOR, DESTINATION),
            ..AttemptLine::begin(event, DESTINATION, 1, event.accepted_at)
        };
        let retry = is_retried.then(|| AttemptLine {
            at: first.at + 1,
            sent: true,
            gave_up: false,
            resent: true,
            status: Some(200),
            ..first.clone()
        });
        [first].into_iter().chain(retry).collect()
    }
}
