//! Fills GitHub's example payloads with new names, ids, hashes, times and texts. Mere copies would compress far
//! better than real events.

use std::collections::HashMap;

use base::testing::seeded::Seeded;
use cluster::samples::github_payloads;
use harness::objects::text;
use serde_json::Value;

/// Number of different bodies. They take about 50 MB, which is more than any compression looks back.
const BODIES: usize = 4_001;

/// Percent of the events that have each type. This is a guess at an organization with CI.
const MIX: [(&str, usize); 11] = [
    ("workflow_job", 20),
    ("check_run", 18),
    ("push", 12),
    ("status", 10),
    ("workflow_run", 10),
    ("pull_request", 10),
    ("check_suite", 8),
    ("issue_comment", 5),
    ("pull_request_review", 3),
    ("pull_request_review_comment", 2),
    ("issues", 2),
];

/// Fields that people write.
const PROSE: [&str; 5] = ["body", "title", "message", "description", "summary"];

/// What stands around a name, an id or a hash in a URL or a mail address.
const SEPARATORS: [char; 8] = ['/', '.', '@', ':', '?', '{', '#', '+'];

/// Smaller numbers are counts, which stay.
const SMALLEST_ID: u64 = 10_000;

const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz";
const HEX_DIGITS: &[u8] = b"0123456789abcdef";

/// Returns the type and the body of each event. They are the same in every run.
pub(crate) fn github_examples() -> Vec<(&'static str, String)> {
    let mut examples: HashMap<String, Vec<Value>> = HashMap::new();
    for payload in github_payloads() {
        let of_type = examples.entry(payload.event).or_default();
        of_type.extend(serde_json::from_slice::<Value>(&payload.body));
    }
    let types = MIX.map(|(name, percent)| vec![name; percent]).concat();
    let mut random = Seeded::new(1);
    let event = |_| {
        let event_type = types[random.index(types.len())];
        let of_type = &examples[event_type];
        let example = &of_type[random.index(of_type.len())];
        (event_type, vary(example, random.bits()).to_string())
    };
    (0..BODIES).map(event).collect()
}

fn vary(example: &Value, seed: u64) -> Value {
    let mut names = vec![text(example, "/repository/name")];
    collect_logins(example, &mut names);
    let mut body = example.clone();
    Variation { seed, names }.apply("", &mut body);
    body
}

fn collect_logins<'a>(value: &'a Value, logins: &mut Vec<&'a str>) {
    logins.extend(value["login"].as_str());
    let fields = value
        .as_object()
        .into_iter()
        .flat_map(serde_json::Map::values);
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        collect_logins(child, logins);
    }
}

/// The new values of one body.
struct Variation<'a> {
    seed: u64,
    /// The example's repository and users.
    names: Vec<&'a str>,
}

impl Variation<'_> {
    fn apply(&self, field: &str, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, child) in fields {
                    self.apply(name, child);
                }
            }
            Value::Array(items) => {
                for item in items {
                    self.apply(field, item);
                }
            }
            Value::String(old) => *old = self.string(field, old),
            Value::Number(old) => {
                if let Some(id) = self.id(&old.to_string()) {
                    *old = id.into();
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }

    /// Derives the choices from the old value, so that the body repeats whatever the example repeats.
    fn random_for(&self, old: &str) -> Seeded {
        let mix = |seed: u64, byte: u8| Seeded::new(seed ^ u64::from(byte)).bits();
        Seeded::new(old.bytes().fold(self.seed, mix))
    }

    fn id(&self, old: &str) -> Option<u64> {
        let is_id = old.parse::<u64>().is_ok_and(|it| it >= SMALLEST_ID);
        is_id.then(|| SMALLEST_ID + self.random_for(old).below(10_000_000_000))
    }

    fn string(&self, field: &str, old: &str) -> String {
        if PROSE.contains(&field) && !old.is_empty() {
            prose(&mut self.random_for(old))
        } else if field == "node_id" {
            word(&mut self.random_for(old), LETTERS, 20)
        } else if field.ends_with("_at") || ["date", "timestamp"].contains(&field) {
            timestamp(&mut self.random_for(old))
        } else {
            let mut new = String::new();
            let mut separators = old.matches(SEPARATORS);
            for part in old.split(SEPARATORS) {
                new.push_str(self.part(part).as_deref().unwrap_or(part));
                new.extend(separators.next());
            }
            new
        }
    }

    /// Returns what replaces a name, a commit's hash or an id. `None`: it is none of these.
    fn part(&self, old: &str) -> Option<String> {
        if self.names.contains(&old) {
            Some(word(&mut self.random_for(old), LETTERS, 12))
        } else if old.len() == 40 && old.bytes().all(|it| it.is_ascii_hexdigit()) {
            Some(word(&mut self.random_for(old), HEX_DIGITS, old.len()))
        } else {
            self.id(old).map(|id| id.to_string())
        }
    }
}

fn word(random: &mut Seeded, alphabet: &[u8], length: usize) -> String {
    let letter = |_| char::from(alphabet[random.index(alphabet.len())]);
    (0..length).map(letter).collect()
}

/// Returns 4 to 64 words of 2 to 9 letters.
fn prose(random: &mut Seeded) -> String {
    let count = 4_usize << random.index(5);
    let words = (0..count).map(|_| {
        let length = 2 + random.index(8);
        word(random, LETTERS, length)
    });
    words.collect::<Vec<_>>().join(" ")
}

fn timestamp(random: &mut Seeded) -> String {
    let [month, day] = [12, 28].map(|last| 1 + random.below(last));
    let [hour, minute, second] = [24, 60, 60].map(|end| random.below(end));
    format!("2026-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn body_has_new_values_and_repeats_what_its_example_repeats() {
        let example = json!({
            "action": "opened", "comments": 3, "id": 123_456, "title": "Hello",
            "after": "a".repeat(40), "closed_at": "2019-05-15T15:20:33Z",
            "repository": { "name": "shop" }, "users": [{ "login": "ada" }],
            "url": "https://example.com/ada/shop/123456",
        });
        let [one, other] = [1, 2].map(|seed| vary(&example, seed));
        for field in ["id", "title", "after", "closed_at", "repository", "users"] {
            assert_ne!(one[field], other[field]);
        }
        for field in ["action", "comments"] {
            assert_eq!(one[field], example[field]);
        }
        let (login, name) = (text(&one, "/users/0/login"), text(&one, "/repository/name"));
        let url = format!("https://example.com/{login}/{name}/{}", one["id"]);
        assert_eq!(one["url"], url);
    }
}
