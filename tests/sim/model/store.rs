//! API server of the model checker's simulation, with compare-and-swap and the CRD's rule for the ShardMap. Each
//! object has its own count of versions, so that the order of requests for two objects has no effect.

use std::{collections::BTreeMap, sync::Arc};

use coordination::port::{Answer, Object, Op, Record, Stored};

#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    objects: BTreeMap<Object, (u64, Option<Record>)>,
}

impl Store {
    /// Returns a Lease or the ShardMap with its resource version, as a read does.
    pub(crate) fn read(&self, object: &Object) -> Option<Stored> {
        let (version, record) = self.objects.get(object)?;
        Some(Stored {
            record: record.clone()?,
            resource_version: version.to_string().into(),
            uid: Arc::from("uid"),
        })
    }

    /// Returns all Leases and the ShardMap.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Object, Option<Stored>)> {
        self.objects
            .keys()
            .map(|object| (object, self.read(object)))
    }

    /// Executes a replica's request on the simulated API, and returns the answer.
    pub(crate) fn apply(&mut self, object: &Object, op: &Op) -> Answer {
        let found = self.read(object);
        match op {
            Op::Read => found.map_or(Answer::Absent, Answer::Done),
            Op::Create(_) if found.is_some() => Answer::Exists,
            Op::Create(record) => self.write(object, Some(record.clone())),
            Op::Replace {
                record,
                resource_version,
            } => {
                let Some(found) = found else {
                    return Answer::Absent;
                };
                // Only mutants write without a version.
                if !resource_version.is_empty() && *resource_version != found.resource_version {
                    return Answer::Conflict;
                }
                if !rises(&found.record, record) {
                    return Answer::Refused("the rule of the definition".into());
                }
                self.write(object, Some(record.clone()))
            }
            Op::Delete {
                resource_version, ..
            } => match found {
                Some(found) if found.resource_version == *resource_version => {
                    self.write(object, None)
                }
                Some(_) => Answer::Conflict,
                None => Answer::Absent,
            },
        }
    }

    fn write(&mut self, object: &Object, record: Option<Record>) -> Answer {
        let entry = self.objects.entry(object.clone()).or_default();
        *entry = (entry.0 + 1, record);
        self.read(object).map_or(Answer::Absent, Answer::Done)
    }
}

fn rises(old: &Record, new: &Record) -> bool {
    let (Record::Map(old), Record::Map(new)) = (old, new) else {
        return true;
    };
    let same = new.term == old.term && new.leader == old.leader;
    new.version > old.version && (new.term > old.term || same)
}
