//! Requests of the generator, which are signed before the run. Later only the delivery id and the path are written.

use std::io::Write as _;

use base::testing::seeded::Seeded;
use harness::{endpoints::SECRET, ledger::DeliveryId};
use verify::sign;

use super::payloads;

/// Number of different bodies. Each names another repository.
const BODIES: usize = 1_024;

/// Size of each body in bytes, unless a row chooses another.
const BYTES: usize = 1_024;

#[derive(Clone, Debug)]
pub(crate) struct Requests {
    prepared: Vec<Vec<u8>>,
    /// Position of the delivery id in every request.
    id_at: usize,
    /// If there are any, they replace the prepared path in turn. Each must have its length.
    pub(crate) paths: Vec<String>,
}

impl Requests {
    /// Prepares requests to a path, signed as GitHub does.
    pub(crate) fn github(path: &str) -> Self {
        Self::github_with(path, |number| body(number, BYTES))
    }

    /// Like [`Requests::github`], but a gateway finds no delivery id to remember.
    pub(crate) fn github_without_ids(path: &str) -> Self {
        Self::new(path, "X-Number", github_signature)
    }

    /// Like [`Requests::github`], with bodies that list commits, and that compress no better than real ones.
    pub(crate) fn github_varied(path: &str, body_bytes: usize) -> Self {
        Self::github_with(path, |number| varied_body(number, body_bytes))
    }

    /// Like [`Requests::github`], with bodies that a journal stores at their full size.
    pub(crate) fn github_incompressible(path: &str, body_bytes: usize) -> Self {
        Self::github_with(path, |number| incompressible_body(number, body_bytes))
    }

    /// Prepares requests with GitHub's own example payloads, which `make data` provides.
    pub(crate) fn github_examples(path: &str) -> Self {
        Self::github_events(path, payloads::github_examples())
    }

    fn github_with(path: &str, body: impl Fn(usize) -> String) -> Self {
        Self::github_events(path, pushes(body))
    }

    fn github_events(path: &str, events: Vec<(&str, String)>) -> Self {
        Self::with_bodies(path, "X-GitHub-Delivery", events, github_signature)
    }

    /// Prepares requests to a path. `id` names the header with the delivery id, and `sign` returns the header lines
    /// that prove who sends a body.
    pub(crate) fn new(path: &str, id: &str, sign: impl Fn(&[u8]) -> String) -> Self {
        Self::with_bodies(path, id, pushes(|number| body(number, BYTES)), sign)
    }

    fn with_bodies(
        path: &str,
        id: &str,
        events: Vec<(&str, String)>,
        sign: impl Fn(&[u8]) -> String,
    ) -> Self {
        let mut id_at = 0;
        let request = |(event_type, body): (&str, String)| {
            let start = format!("POST {path} HTTP/1.1\r\n{id}: ");
            id_at = start.len();
            let rest = format!(
                "{}\r\nHost: localhost\r\nContent-Type: application/json\r\nX-GitHub-Event: {event_type}\r\n{}\
                 Content-Length: {}\r\n\r\n{body}",
                DeliveryId(0),
                sign(body.as_bytes()),
                body.len()
            );
            (start + &rest).into_bytes()
        };
        let prepared = events.into_iter().map(request).collect();
        Self {
            prepared,
            id_at,
            paths: Vec::new(),
        }
    }

    /// Returns the request for the event with this number.
    pub(super) fn write(&mut self, number: u64) -> &[u8] {
        let turn = usize::try_from(number).unwrap_or_default();
        let index = turn % self.prepared.len();
        let Some(request) = self.prepared.get_mut(index) else {
            return &[];
        };
        if let Some(mut id) = request.get_mut(self.id_at..self.id_at + DeliveryId::LENGTH) {
            let written = write!(id, "{}", DeliveryId(number));
            debug_assert!(written.is_ok(), "every id has the same length");
        }
        if !self.paths.is_empty() {
            let path = self.paths[turn % self.paths.len()].as_bytes();
            request["POST ".len()..][..path.len()].copy_from_slice(path);
        }
        request
    }
}

fn github_signature(body: &[u8]) -> String {
    let signature = sign::github(SECRET.as_bytes(), body);
    format!("X-Hub-Signature-256: {signature}\r\n")
}

/// Returns the type and the body of [`BODIES`] push events.
fn pushes(body: impl Fn(usize) -> String) -> Vec<(&'static str, String)> {
    (0..BODIES).map(|number| ("push", body(number))).collect()
}

/// Returns the body of a GitHub push event, filled up to its size.
fn body(number: usize, bytes: usize) -> String {
    filled_body(number, bytes, |length| "x".repeat(length))
}

/// LZ4 only replaces repetitions, and random letters and digits have next to none.
fn incompressible_body(number: usize, bytes: usize) -> String {
    const ALPHABET: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut random = Seeded::new(number as u64);
    let character = |_| char::from(ALPHABET[random.index(ALPHABET.len())]);
    filled_body(number, bytes, |length| (0..length).map(character).collect())
}

fn filled_body(number: usize, bytes: usize, fill: impl FnOnce(usize) -> String) -> String {
    let frame = |filling: &str| {
        format!(
            r#"{{"ref":"refs/heads/main","repository":{{"full_name":"load/repository-{number:05}"}},"sender":{{"login":"load"}},"filling":"{filling}"}}"#
        )
    };
    frame(&fill(bytes.saturating_sub(frame("").len())))
}

/// Returns the body of a GitHub push event with as many commits as fit, each with its own hashes, time and author.
pub(crate) fn varied_body(number: usize, bytes: usize) -> String {
    let mut random = Seeded::new(number as u64);
    let mut hash = |digits: usize| -> String {
        let digit = |_| char::from_digit(u32::try_from(random.below(16)).ok()?, 16);
        (0..digits).filter_map(digit).collect()
    };
    let frame = |commits: &[String], after: &str| {
        let commits = commits.join(",");
        format!(
            r#"{{"ref":"refs/heads/main","repository":{{"full_name":"load/repository-{number:05}"}},"sender":{{"login":"load"}},"commits":[{commits}],"after":"{after}"}}"#
        )
    };
    let mut commits = Vec::new();
    while frame(&commits, "").len() <= bytes {
        let (id, tree, author, file) = (hash(40), hash(40), hash(8), hash(12));
        let (minute, second) = (number % 60, commits.len() % 60);
        commits.push(format!(
            r#"{{"id":"{id}","tree_id":"{tree}","timestamp":"2026-01-05T09:{minute:02}:{second:02}Z","author":{{"username":"user-{author}"}},"modified":["src/{file}.rs"]}}"#
        ));
    }
    commits.pop();
    let rest = bytes.saturating_sub(frame(&commits, "").len());
    frame(&commits, &hash(rest))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::{Requests, incompressible_body, varied_body};

    #[test]
    fn paths_take_turns() {
        let mut requests = Requests::github("/a");
        requests.paths = vec!["/b".to_owned(), "/c".to_owned()];
        for (number, path) in [(0, "/b"), (1, "/c"), (2, "/b")] {
            assert_eq!(requests.write(number), Requests::github(path).write(number));
        }
    }

    #[test]
    fn an_incompressible_body_is_json_of_its_size_without_repetitions() {
        let body = incompressible_body(0, 65_536);
        assert_eq!(body.len(), 65_536);
        serde_json::from_str::<serde_json::Value>(&body).unwrap();
        // The shortest repetition that LZ4 replaces has four bytes.
        let different: HashSet<_> = body.as_bytes().windows(4).collect();
        assert!(different.len() > body.len() * 99 / 100);
    }

    #[test]
    fn varied_bodies_are_json_of_their_size() {
        for bytes in [1_024, 8_192] {
            let [one, other] = [0, 1].map(|number| varied_body(number, bytes));
            let commits = |body: &str| {
                assert_eq!(body.len(), bytes);
                serde_json::from_str::<serde_json::Value>(body).unwrap()["commits"].take()
            };
            assert_ne!(commits(&one)[0]["id"], commits(&other)[0]["id"]);
        }
    }
}
