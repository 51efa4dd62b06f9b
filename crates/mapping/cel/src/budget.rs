//! Limits the work and the memory of evaluating CEL expressions.
//!
//! One unit is one operation on a number or a reference, one element of a list or map that is
//! looked at or copied, or 16 bytes of text: some 10 to 50 ns. The count depends on the expression
//! and its inputs alone, so that every process comes to the same end.

use std::{borrow::Cow, sync::Arc};

use crate::{Literals, functions, value::Value};

/// Maximum units of work for one expression (some 30 ms), equal to `PerCallLimit` of a Kubernetes API server.
pub(super) const PER_EXPRESSION: u64 = 1_000_000;

/// Maximum units of work for one event (some 300 ms), equal to an API server's `RuntimeCELCostBudget` for one object. A
/// thousand items with ten expressions of a hundred operations each need a tenth of it.
pub(super) const PER_EVENT: u64 = 10_000_000;

/// Maximum bytes of the values that the expressions for one item create, also those that are dropped again. Work alone
/// doesn't bound them: a unit can create over 100 bytes. It is four texts of the largest size that one expression makes.
const MAX_CREATED_BYTES: usize = 64 * 1_024 * 1_024;

/// Reason why a CEL expression gave no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The expression or event has no units of work left. Unlike [`Fault::Error`], this always fails the expression.
    #[error("it needs more than {} operations on this event; simplify it", .0)]
    Budget(u64),
    /// An operation failed. `||` and `&&` ignore this if another term decides their result.
    #[error("{0}")]
    Error(Cow<'static, str>),
}

impl Fault {
    pub(super) fn err<T>(message: impl Into<Cow<'static, str>>) -> Result<T, Self> {
        Err(Self::Error(message.into()))
    }
}

/// Number of decoded JSON texts cached for one event. Expressions mostly decode the same text, and seldom two.
const JSON_CACHE_ENTRIES: usize = 2;

/// Units of work left for the CEL expressions of one event, and a cache of the JSON texts that they have decoded.
#[derive(Clone, Debug)]
pub struct Budget {
    /// The units with which it began, for the message.
    event_units: u64,
    event_units_left: u64,
    expr_units_left: u64,
    /// Bytes that count against [`MAX_CREATED_BYTES`].
    created_bytes: usize,
    /// Part of the bytes that the current expression has created which stays in `json_cache`.
    newly_cached_bytes: usize,
    /// Bytes that were created before the first item, such as the list of items. `None`: no item has begun.
    bytes_before_items: Option<usize>,
    /// JSON texts of this event with their decoded values, so that none is decoded twice.
    json_cache: Vec<CachedJson>,
    /// `None`: numbers are written as the doubles that they are.
    pub(super) literals: Option<Box<Literals>>,
}

#[derive(Clone, Debug)]
struct CachedJson {
    /// Key of the entry, by its memory address. The entry keeps the text alive, so that no other gets this address.
    text: Arc<str>,
    value: Value,
    /// Memory of the entry that isn't counted in [`Budget::bytes_before_items`].
    bytes: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(PER_EVENT)
    }
}

impl Budget {
    /// Creates a budget of `event` units for all expressions of one event.
    #[must_use]
    pub const fn new(event: u64) -> Self {
        Self {
            event_units: event,
            event_units_left: event,
            expr_units_left: 0,
            created_bytes: 0,
            newly_cached_bytes: 0,
            bytes_before_items: None,
            json_cache: Vec::new(),
            literals: None,
        }
    }

    /// Creates the budget for writing one value as JSON, which is separate from that of the event's CEL expressions.
    #[must_use]
    pub const fn for_output() -> Self {
        Self {
            event_units: PER_EVENT,
            event_units_left: PER_EVENT,
            expr_units_left: PER_EXPRESSION,
            created_bytes: 0,
            newly_cached_bytes: 0,
            bytes_before_items: None,
            json_cache: Vec::new(),
            literals: None,
        }
    }

    /// Returns the literals of the event's documents. From the first call on, expressions keep the digits of copied numbers.
    pub fn literals(&mut self) -> &mut Literals {
        self.literals.get_or_insert_default()
    }

    pub(super) fn scalar_text(&mut self, value: &Value) -> Option<String> {
        match &mut self.literals {
            Some(literals) => literals.scalar_text(value),
            None => functions::scalar_text(value),
        }
    }

    /// Returns the number of units of work that the expression may still use.
    pub(super) fn remaining(&self) -> usize {
        usize::try_from(self.expr_units_left.min(self.event_units_left)).unwrap_or(usize::MAX)
    }

    /// Returns the cached value of a JSON text that was decoded for this event before.
    pub(super) fn cached_json(&self, text: &Arc<str>) -> Option<&Value> {
        let mut cached = self.json_cache.iter();
        cached.find_map(|entry| Arc::ptr_eq(&entry.text, text).then_some(&entry.value))
    }

    /// Caches the value of a JSON text that an expression has decoded; `bytes` is the value's memory. A full cache
    /// drops its oldest entry.
    pub(super) fn cache_json(&mut self, text: &Arc<str>, value: &Value, bytes: usize) {
        if self.json_cache.len() == JSON_CACHE_ENTRIES {
            self.json_cache.remove(0);
        }
        self.newly_cached_bytes += bytes + text.len();
        self.json_cache.push(CachedJson {
            text: Arc::clone(text),
            value: value.clone(),
            bytes: self.bytes_before_items.map_or(0, |_| bytes + text.len()),
        });
    }

    /// Begins the next item of an event. The caller must have dropped the values of the previous one, whose memory
    /// counts as free again.
    pub fn begin_item(&mut self) {
        let before_items = *self.bytes_before_items.get_or_insert(self.created_bytes);
        let cached: usize = self.json_cache.iter().map(|entry| entry.bytes).sum();
        self.created_bytes = before_items + cached;
    }

    /// Returns how many more bytes of values the expressions of this item may create.
    pub(super) const fn remaining_memory(&self) -> usize {
        MAX_CREATED_BYTES.saturating_sub(self.created_bytes)
    }

    /// Counts `bytes` of memory for a new value.
    ///
    /// # Errors
    /// The item's values would exceed their limit. The expression can't go on, but later ones may create less.
    pub fn charge_memory(&mut self, bytes: usize) -> Result<(), Fault> {
        if bytes > self.remaining_memory() {
            self.expr_units_left = 0;
            let mib = MAX_CREATED_BYTES / (1_024 * 1_024);
            return Fault::err(format!(
                "the expressions create more than {mib} MiB of values on this event; let them select less"
            ));
        }
        self.created_bytes += bytes;
        Ok(())
    }

    /// Begins a new CEL expression, which gets the full limit of work for one expression.
    pub fn begin(&mut self) {
        self.expr_units_left = PER_EXPRESSION;
        self.newly_cached_bytes = 0;
    }

    /// Frees the memory of an expression whose result keeps none of its values. `remaining_before` is what
    /// [`Budget::remaining_memory`] gave at its beginning.
    pub(super) fn free_temporaries(&mut self, remaining_before: usize) {
        let kept = MAX_CREATED_BYTES - remaining_before + self.newly_cached_bytes;
        self.created_bytes = self.created_bytes.min(kept);
    }

    /// Takes `units` of work from the budget. Must be called before the work is done.
    pub fn charge(&mut self, units: usize) -> Result<(), Fault> {
        let units = u64::try_from(units).unwrap_or(u64::MAX);
        if units > self.expr_units_left {
            self.expr_units_left = 0;
            return Err(Fault::Budget(PER_EXPRESSION));
        }
        if units > self.event_units_left {
            self.event_units_left = 0;
            return Err(Fault::Budget(self.event_units));
        }
        self.expr_units_left -= units;
        self.event_units_left -= units;
        Ok(())
    }

    /// Takes the units of work for copying or reading `bytes` of text from the budget.
    pub(super) fn charge_bytes(&mut self, bytes: usize) -> Result<(), Fault> {
        self.charge(1 + bytes / 16)
    }
}
