//! Compiles decision specs, which say what an Ingestor's events become, and keeps the compiled ones while they are
//! used.

use std::{collections::HashMap, sync::Arc};

use api::DecisionSpec;
use base::SpecDigest;
use parking_lot::Mutex;

use super::queue::Home;
use decide::pipeline::Compiled;

/// A compiled decision spec, which says what an Ingestor's events become, and the namespace in which its
/// Observations are written.
#[derive(Clone, Debug)]
pub struct Decider {
    pub compiled: Arc<Compiled>,
    pub home: Arc<Home>,
}

/// Reason why a decision spec, the rules for what an Ingestor's events become, can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text in the journal can't be read as a decision spec, the settings by which events are processed.
    #[error("the recorded decision spec {digest:?} can't be read: {why}")]
    Unreadable {
        digest: SpecDigest,
        /// Message of the JSON parser.
        why: String,
    },
    /// This version can't compile an expression of the decision spec, the settings by which events are processed.
    #[error(
        "the recorded decision spec {digest:?} doesn't compile here: {why}; an older release wrote it: go back to that, or drop its dead events"
    )]
    DoesNotCompile {
        digest: SpecDigest,
        /// Error of the first expression that doesn't compile.
        why: String,
    },
}

/// Number of decision specs (settings by which events are processed) that are kept in compiled form: one for each
/// of 1,000 busy Ingestors, and some that have changed. Others are compiled when needed, in about a millisecond.
const CAPACITY: usize = 1_500;

#[derive(Debug, Default)]
pub struct Specs {
    cache: Mutex<Cache>,
}

#[derive(Debug, Default)]
struct Cache {
    by_digest: HashMap<SpecDigest, (u64, Decider)>,
    tick: u64,
}

impl Specs {
    /// Returns a decision spec, by which events are processed, in compiled form. Calls `text` only to compile it.
    ///
    /// # Errors
    /// The spec's text can't be parsed, or its expressions don't compile. A spec without a text is no error, but
    /// gives `Ok(None)`.
    pub fn get(
        &self,
        digest: SpecDigest,
        text: impl FnOnce() -> Option<Arc<str>>,
    ) -> Result<Option<Decider>, Error> {
        if let Some(known) = self.cached(digest) {
            return Ok(Some(known));
        }
        let Some(text) = text() else {
            return Ok(None);
        };
        let decider = compile(digest, &text)?;
        self.insert(digest, decider.clone());
        Ok(Some(decider))
    }

    fn cached(&self, digest: SpecDigest) -> Option<Decider> {
        let mut cache = self.cache.lock();
        cache.tick += 1;
        let tick = cache.tick;
        let (last_used, decider) = cache.by_digest.get_mut(&digest)?;
        *last_used = tick;
        Some(decider.clone())
    }

    fn insert(&self, digest: SpecDigest, decider: Decider) {
        let mut cache = self.cache.lock();
        if cache.by_digest.len() >= CAPACITY {
            let oldest = cache
                .by_digest
                .iter()
                .min_by_key(|(_, (last_used, _))| *last_used);
            if let Some(oldest) = oldest.map(|(digest, _)| *digest) {
                cache.by_digest.remove(&oldest);
            }
        }
        let tick = cache.tick;
        cache.by_digest.insert(digest, (tick, decider));
    }
}

fn compile(digest: SpecDigest, text: &str) -> Result<Decider, Error> {
    let spec: DecisionSpec = serde_json::from_str(text).map_err(|error| Error::Unreadable {
        digest,
        why: error.to_string(),
    })?;
    let home = Arc::new(Home {
        namespace: spec.ingestor.namespace.as_str().into(),
        uid: spec.ingestor.namespace_uid.as_str().into(),
    });
    let compiled = Compiled::new(spec).map_err(|errors| Error::DoesNotCompile {
        digest,
        why: errors.first().map(ToString::to_string).unwrap_or_default(),
    })?;
    Ok(Decider {
        compiled: Arc::new(compiled),
        home,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(name: usize) -> Arc<str> {
        let spec = serde_json::json!({
            "ingestor": { "uid": "u", "namespace": "team", "namespaceUid": "n", "name": name.to_string() },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "low" },
                "eventType": { "value": "x" },
            },
            "dedup": { "window": "10m" },
        });
        spec.to_string().into()
    }

    #[test]
    fn cache_evicts_least_recently_used() {
        let specs = Specs::default();
        for name in 0..CAPACITY + 100 {
            let text = text(name);
            let digest = SpecDigest::of(&text);
            assert!(specs.get(digest, || Some(text)).unwrap().is_some());
            let first = SpecDigest::of(&self::text(0));
            assert!(specs.get(first, || None).unwrap().is_some(), "in use");
        }
        assert_eq!(specs.cache.lock().by_digest.len(), CAPACITY);
    }

    #[test]
    fn a_spec_that_cannot_be_read_says_so() {
        let error = specs_of("{}").unwrap_err();
        assert!(error.to_string().contains("can't be read"), "{error}");
        assert_eq!(
            Specs::default()
                .get(SpecDigest([0; 32]), || None)
                .unwrap()
                .map(drop),
            None
        );
    }

    fn specs_of(text: &str) -> Result<Option<Decider>, Error> {
        Specs::default().get(SpecDigest::of(text), || Some(text.into()))
    }
}
