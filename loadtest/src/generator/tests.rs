use std::{
    io::{Read as _, Write as _},
    net::TcpListener,
    thread,
};

use super::{connection::parse, *};

/// Starts an HTTP server that answers every request with 202 and then, if `closes`, closes the connection.
fn server(closes: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let size = Requests::github("load").write(0).len();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            thread::spawn(move || {
                let mut request = vec![0; size];
                while stream.read_exact(&mut request).is_ok() {
                    let close = if closes { "connection: close\r\n" } else { "" };
                    let answer =
                        format!("HTTP/1.1 202 Accepted\r\n{close}content-length: 2\r\n\r\n{{}}");
                    stream.write_all(answer.as_bytes()).unwrap();
                    if closes {
                        return;
                    }
                }
            });
        }
    });
    address
}

#[test]
fn answer_is_read_when_it_is_whole() {
    let whole = b"HTTP/1.1 202 Accepted\r\nContent-Length: 5\r\n\r\nhello";
    for cut in 0..whole.len() {
        assert_eq!(parse(&whole[..cut]), None, "{cut}");
    }
    assert_eq!(parse(whole), Some((202, false)));
    let last = b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n";
    assert_eq!(parse(last), Some((204, true)));
}

#[test]
fn schedule_is_due_when_it_says() {
    for per_second in [1, 3, 200, 15_000] {
        for number in [0, 1, 2, 999, 1_000_000] {
            let at = due_at(number, per_second);
            assert!(due_by(at, per_second) > number, "{number} at {per_second}");
        }
    }
}

#[test]
fn every_event_is_sent_and_acknowledged_once() {
    for (mode, closes) in [
        (SendMode::Closed, false),
        (SendMode::Open(2_000), false),
        (SendMode::Closed, true),
    ] {
        let mut sender = Sender::new(server(closes), 8, "uid", Requests::github("load"));
        let stop = AtomicBool::new(false);
        let outcome = sender.run(mode, Window::events(500), &stop).unwrap();
        assert!(outcome.errors.is_empty(), "{mode:?}: {:?}", outcome.errors);
        assert_eq!(
            (sender.ledger.sent(), sender.ledger.acknowledged()),
            (500, 500)
        );
        assert_eq!(outcome.latencies.len(), 500);
    }
}

#[test]
fn open_loop_sends_all_that_is_due() {
    let address = server(false);
    for millis in [1, 7, 10] {
        let mut sender = Sender::new(address, 8, "uid", Requests::github("load"));
        let window = Window {
            measure: Duration::from_millis(millis),
            ..Window::seconds(0, 0)
        };
        let stop = AtomicBool::new(false);
        let outcome = sender.run(SendMode::Open(15_000), window, &stop).unwrap();
        assert_eq!(
            sender.ledger.acknowledged(),
            usize::try_from(15 * millis).unwrap()
        );
        assert!(outcome.errors.is_empty(), "{:?}", outcome.errors);
    }
}

#[test]
fn random_pace_sends_its_rate() {
    let mut sender = Sender::new(server(false), 4, "", Requests::github("load"));
    let outcome = sender.send(SendMode::Random(50), Window::seconds(0, 1));
    assert_eq!(outcome.unwrap().latencies.len(), 50);
}

#[test]
fn paced_closed_loop_waits_for_the_receiver() {
    let mut sender = Sender::new(server(false), 4, "", Requests::github("load"));
    sender.paced_by = Some(Arc::default());
    sender
        .send(SendMode::Closed, Window::seconds(0, 2))
        .unwrap();
    assert_eq!(sender.ledger.sent(), 4);
}
