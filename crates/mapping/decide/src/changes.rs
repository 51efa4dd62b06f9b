//! Computes the values of an object that `informer.onChangeOf` names, and says which of them differ between two versions.

mod wording;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
};

use cel::{Budget, Fault, Inputs, Program, Scope, Value, Variable};

use crate::{body, pipeline::CompileError, text::clip};

/// Header with `created`, `updated`, `unknown` or `deleted`.
pub const CHANGE_HEADER: &str = "change";

/// Header of an update, such as `image[web]: a → b; replicas: 2 → 3`.
pub const CHANGES_HEADER: &str = "changes";

/// Header with the field manager that has made a change.
pub const MANAGER_HEADER: &str = "manager";

/// Ends a name whose expression gives `[key, value]` pairs.
const PAIRS_SUFFIX: &str = ".*";

/// The longest name of a container.
const MAX_KEY_CHARS: usize = 63;

/// Memory for the pairs of one name in one object: some 60 long images. More are compared as a whole.
const MAX_PAIRS_BYTES: usize = 8 << 10;

/// Once the changes of one name fill this much of the header, the others are only counted. So every name has its place.
const MAX_LISTED_BYTES: usize = 1 << 10;

#[derive(Debug)]
pub struct ChangeExpressions(Vec<(String, Program)>);

/// A value that is neither absent nor null.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Compared<Text> {
    digest: u64,
    /// Empty for a list or a map, which may hold passwords, as a container's `env` does.
    shown: Text,
}

/// The values of one name, by their keys. The key `None` stands for the name's whole value.
type ByKey<Text> = BTreeMap<Option<Text>, Compared<Text>>;

/// The values of one object. A core keeps them for every watched object, so they take only two allocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values {
    slots: Box<[Slot]>,
    /// The key and the shown text of each slot, one after the other.
    texts: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Slot {
    digest: u64,
    name_index: u16,
    key_bytes: Option<u16>,
    shown_bytes: u16,
}

impl Values {
    fn pack(by_name: &[ByKey<String>]) -> Self {
        // The limits of keys and of kept texts are far below 64 KiB.
        let length = |text: &String| u16::try_from(text.len()).unwrap_or(u16::MAX);
        let mut slots = Vec::with_capacity(by_name.iter().map(ByKey::len).sum());
        let mut texts = Vec::new();
        for (name_index, by_key) in (0..=u16::MAX).zip(by_name) {
            for (key, value) in by_key {
                texts.extend([key.as_deref().unwrap_or_default(), value.shown.as_str()]);
                slots.push(Slot {
                    digest: value.digest,
                    name_index,
                    key_bytes: key.as_ref().map(length),
                    shown_bytes: length(&value.shown),
                });
            }
        }
        Self {
            slots: slots.into(),
            texts: texts.concat().into(),
        }
    }

    fn unpack(&self, name_index: usize) -> ByKey<&str> {
        let mut rest = &*self.texts;
        let mut take = |bytes: u16| {
            let (text, later) = rest.split_at_checked(bytes.into()).unwrap_or_default();
            rest = later;
            text
        };
        let mut by_key = ByKey::new();
        for slot in &self.slots {
            let key = slot.key_bytes.map(&mut take);
            let (digest, shown) = (slot.digest, take(slot.shown_bytes));
            if usize::from(slot.name_index) == name_index {
                by_key.insert(key, Compared { digest, shown });
            }
        }
        by_key
    }

    /// Returns about how much memory they own.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.slots) + self.texts.len().next_multiple_of(16)
    }
}

fn digest(content: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    hasher.finish()
}

impl Compared<String> {
    fn hidden(content: &impl Hash) -> Self {
        Self {
            digest: digest(content),
            shown: String::new(),
        }
    }

    fn of(value: &Value, budget: &mut Budget) -> Result<Option<Self>, Fault> {
        let value = value.content();
        Ok(match (value, cel::scalar_text(value)) {
            (Value::Null, _) => None,
            (_, Some(text)) => Some(Self {
                digest: digest(&text),
                shown: wording::kept(&text),
            }),
            (_, None) => Some(Self::hidden(&cel::json_text(value, budget)?)),
        })
    }
}

/// Names only the type of what was found, since its content may be a password.
fn no_pairs(what: &str, found: &Value) -> Fault {
    let found = found.type_name();
    let message = format!(
        "{what} has the type {found}. A name that ends in {PAIRS_SUFFIX} needs a list of [key, value] pairs, such as body.spec.containers.map(it, [it.name, it.image])"
    );
    Fault::Error(message.into())
}

fn pairs(value: &Value, budget: &mut Budget) -> Result<ByKey<String>, Fault> {
    let mut by_key = ByKey::<String>::new();
    if matches!(value, Value::Null) {
        return Ok(by_key);
    }
    let Value::List(items) = value else {
        return Err(no_pairs("the result", value));
    };
    for item in items.iter() {
        let Value::List(pair) = item else {
            return Err(no_pairs("an item", item));
        };
        let [key, value] = pair.as_slice() else {
            return Err(no_pairs("an item without exactly two elements", item));
        };
        let key = key.content();
        // Many pairs can share one long text, which has cost the expression nothing.
        budget.charge(1 + key.read_cost() + value.content().read_cost())?;
        let key = cel::scalar_text(key).ok_or_else(|| no_pairs("a key", key))?;
        let Some(value) = Compared::of(value, budget)? else {
            continue;
        };
        by_key
            .entry(Some(wording::one_line(&clip(&key, MAX_KEY_CHARS))))
            .and_modify(|earlier| *earlier = Compared::hidden(&(earlier.digest, value.digest)))
            .or_insert(value);
    }
    let bytes = by_key.iter().map(|(key, value)| {
        size_of::<Slot>() + key.as_ref().map_or(0, String::len) + value.shown.len()
    });
    if bytes.sum::<usize>() > MAX_PAIRS_BYTES {
        let digests: Vec<_> = by_key.iter().map(|(key, it)| (key, it.digest)).collect();
        return Ok([(None, Compared::hidden(&digests))].into());
    }
    Ok(by_key)
}

fn evaluate(name: &str, program: &Program, inputs: &Inputs) -> Result<ByKey<String>, Fault> {
    let mut budget = Budget::default();
    let value = program.evaluate(inputs, &mut budget)?;
    if name.ends_with(PAIRS_SUFFIX) {
        return pairs(value.content(), &mut budget);
    }
    let whole = Compared::of(&value, &mut budget)?;
    Ok(whole.into_iter().map(|it| (None, it)).collect())
}

/// Returns a text for each value of one name that differs.
fn differences(name: &str, old: &ByKey<&str>, new: &ByKey<&str>) -> Vec<String> {
    let stem = name.strip_suffix(PAIRS_SUFFIX);
    let keys: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();
    // One side may have had too many pairs, so that no key can be compared.
    if let Some(stem) = stem
        && keys.contains(&None)
    {
        return Vec::from_iter((old != new).then(|| format!("{stem}: {}", wording::CHANGED)));
    }
    let name = stem.unwrap_or(name);
    let mut differing = keys.iter().filter(|key| old.get(*key) != new.get(*key));
    let (mut texts, mut bytes) = (Vec::new(), 0);
    while bytes < MAX_LISTED_BYTES
        && let Some(key) = differing.next()
    {
        let [old, new] = [old, new].map(|side| side.get(key).map(|it| it.shown));
        let change = wording::change(old, new);
        let text = match key {
            Some(key) => format!("{name}[{key}]: {change}"),
            None => format!("{name}: {change}"),
        };
        bytes += text.len();
        texts.push(text);
    }
    let further = differing.count();
    texts.extend((further > 0).then(|| format!("{name}: {further} more")));
    texts
}

impl ChangeExpressions {
    /// Compiles `informer.onChangeOf`.
    ///
    /// # Errors
    /// An expression doesn't compile.
    pub fn new(texts: &BTreeMap<String, String>) -> Result<Self, CompileError> {
        let compile = |(name, text): (&String, &String)| {
            let program = Program::compile(text, Scope::default().with(Variable::Body));
            program
                .map(|it| (name.clone(), it))
                .map_err(|error| CompileError {
                    field: format!("source.informer.onChangeOf.{name}"),
                    message: error.to_string(),
                })
        };
        texts
            .iter()
            .map(compile)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Returns the values of an object in JSON, and the first error. An expression that fails gives no value.
    #[must_use]
    pub fn values(&self, object: &[u8]) -> (Values, Option<String>) {
        let (mut inputs, mut first_error) = (Inputs::default(), None);
        match body::parse("application/json", object) {
            Ok(body) => inputs.set(Variable::Body, body),
            Err(error) => first_error = Some(format!("the object can't be read: {error}")),
        }
        let values_of = |(name, program): &(String, Program)| {
            evaluate(name, program, &inputs).unwrap_or_else(|fault| {
                first_error
                    .get_or_insert_with(|| format!("source.informer.onChangeOf.{name}: {fault}"));
                ByKey::new()
            })
        };
        let by_name: Vec<_> = self.0.iter().map(values_of).collect();
        (Values::pack(&by_name), first_error)
    }

    /// Returns the text of [`CHANGES_HEADER`], which is empty if no value differs.
    #[must_use]
    pub fn describe(&self, old: &Values, new: &Values) -> String {
        let names = self.0.iter().enumerate();
        let texts = names.flat_map(|(index, (name, _))| {
            differences(name, &old.unpack(index), &new.unpack(index))
        });
        texts.collect::<Vec<_>>().join("; ")
    }
}

#[cfg(test)]
mod tests;
