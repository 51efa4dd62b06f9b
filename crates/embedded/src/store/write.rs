//! Creates, replaces and patches objects.

use bytes::Bytes;
use serde_json::{Value, json};

use super::{
    Answer, At, Body, NAMESPACES, Store, Stored, Subresource, Target, Write,
    admit::{admit, check},
    decode, encode,
    expiry::EVENTS,
    shown, shows_as_stored, storage_form, strategy, viewed,
};
use crate::{
    definition,
    kind::{BuiltIn, Kind},
    meta,
    patch::Patch,
    refusal::{FieldError, Refusal},
};

/// Maximum length of `metadata.generateName` that is kept in a generated name, so that the whole name is a valid
/// DNS label.
const GENERATED_BASE: usize = 58;
/// The letters of generated names, as in `k8s.io/apimachinery/pkg/util/rand`. There are no vowels,
/// so that no words result.
const GENERATED_LETTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";

/// An update of an existing object, before it is checked.
struct Update<'s> {
    stored: &'s Stored,
    dry_run: bool,
    warnings: Vec<String>,
    /// True if the client sent a patch. In a patch, another UID is refused as a change of an immutable field, not as a
    /// conflict.
    patched: bool,
}

impl Store {
    pub(super) fn create(
        &mut self,
        at: &At,
        kind: &Kind,
        namespace: Option<&str>,
        mut object: Value,
        write: &Write,
    ) -> Result<Answer, Refusal> {
        let mut warnings = admit(kind, &mut object, namespace, write, None)?;
        if !meta::text(&object, "resourceVersion").is_empty() {
            let message = "resourceVersion should not be set on objects to be created";
            return Err(Refusal::plain(500, "", message));
        }
        if let Some(namespace) = namespace {
            self.check_namespace(kind, namespace, meta::text(&object, "name"))?;
        }
        name_and_stamp(at, kind, &mut object);
        strategy::prepare_create(kind, &mut object);
        let name = meta::text(&object, "name").to_owned();
        check(kind, &object, None, &name)?;
        strategy::to_storage(kind, &mut object);
        if kind.is(BuiltIn::Definition) {
            warnings.extend(self.accept_definition(at, kind, &mut object)?);
        }
        let key = Kind::key(namespace, &name);
        if self.stored(kind, &key).is_some() {
            return Err(Refusal::already_exists(kind, &name));
        }
        let stored = if write.dry_run {
            encode(&object)
        } else {
            self.write(at, kind, &key, object)
        };
        Ok(Self::write_answer(kind, 201, stored, warnings))
    }

    pub(super) fn update(
        &mut self,
        at: &At,
        kind: &Kind,
        target: &Target,
        mut object: Value,
        write: &Write,
    ) -> Result<Answer, Refusal> {
        let (namespace, name) = (target.namespace.as_deref(), target.name());
        let mut warnings = admit(kind, &mut object, namespace, write, None)?;
        check_named(&object, name)?;
        let Some(stored) = self.stored(kind, &target.key()).cloned() else {
            if target.part == Subresource::Whole && strategy::creates_on_update(kind) {
                let mut answer = self.create(at, kind, namespace, object, write)?;
                answer.warnings.append(&mut warnings);
                return Ok(answer);
            }
            return Err(Refusal::not_found(kind, name));
        };
        if meta::text(&object, "resourceVersion").is_empty() && strategy::needs_version(kind) {
            let why = "must be specified for an update";
            let error = FieldError::invalid_shown("metadata.resourceVersion", "0", why);
            let resource = kind.qualified();
            let refusal = Refusal::invalid_as(&resource, &kind.group, &kind.plural, name, &[error]);
            return Err(refusal);
        }
        let update = Update {
            stored: &stored,
            dry_run: write.dry_run,
            warnings,
            patched: false,
        };
        self.replace(at, kind, target, object, update)
    }

    pub(super) fn patch(
        &mut self,
        at: &At,
        kind: &Kind,
        target: &Target,
        patch: &Patch,
        write: &Write,
    ) -> Result<Answer, Refusal> {
        let (namespace, name) = (target.namespace.as_deref(), target.name());
        let stored = self.existing(kind, target)?.clone();
        let mut object = viewed(kind, &stored);
        patch.apply(kind, &mut object)?;
        let text = object.to_string();
        let warnings = admit(kind, &mut object, namespace, write, Some(&text))?;
        check_named(&object, name)?;
        let update = Update {
            stored: &stored,
            dry_run: write.dry_run,
            warnings,
            patched: true,
        };
        self.replace(at, kind, target, object, update)
    }

    /// Replaces the stored object by `object`.
    fn replace(
        &mut self,
        at: &At,
        kind: &Kind,
        target: &Target,
        mut object: Value,
        update: Update<'_>,
    ) -> Result<Answer, Refusal> {
        let mut warnings = update.warnings;
        let (name, key, stored) = (target.name(), target.key(), update.stored);
        let mut old = viewed(kind, stored);
        check_identity(kind, name, &object, &old, update.patched)?;
        // Normalize the old object too, so that both are compared in canonical form.
        meta::normalize(kind, &mut old)?;
        strategy::restore_other_subresources(kind, target.part, &mut object, &old);
        strategy::prepare_write(kind, &mut object);
        strategy::bump_generation(kind, &mut object, &old);
        check(kind, &object, Some(&old), name)?;
        strategy::to_storage(kind, &mut object);
        if kind.is(BuiltIn::Definition) && target.part == Subresource::Whole {
            warnings.extend(self.accept_definition(at, kind, &mut object)?);
        }
        let version = meta::text(&old, "resourceVersion");
        meta::set(&mut object, "resourceVersion", version);
        let unchanged = if shows_as_stored(kind, stored) {
            object == old
        } else {
            object == storage_form(kind, stored)
        };
        if update.dry_run || unchanged {
            return Ok(Self::write_answer(kind, 200, encode(&object), warnings));
        }
        let bytes = if strategy::is_finished(kind, &object) {
            self.remove(kind, &key, object)
        } else {
            self.write(at, kind, &key, object)
        };
        // This may have removed the last object that a terminating namespace or
        // definition waited for.
        self.finalize_terminating(at);
        Ok(Self::write_answer(kind, 200, bytes, warnings))
    }

    fn write(&mut self, at: &At, kind: &Kind, key: &str, object: Value) -> Bytes {
        let bytes = self.put(kind, key, object);
        if &*kind.shelf == EVENTS {
            self.event_written(at, key);
        }
        bytes
    }

    /// Returns the answer to a write, with the object in its storage version.
    fn write_answer(kind: &Kind, code: u16, bytes: Bytes, warnings: Vec<String>) -> Answer {
        let stored = Stored {
            bytes,
            epoch: kind.epoch,
        };
        Answer {
            code,
            body: Body::Object(shown(kind, &stored)),
            warnings,
        }
    }

    /// Refuses a new object unless its namespace exists and is not being deleted.
    fn check_namespace(&self, kind: &Kind, namespace: &str, name: &str) -> Result<(), Refusal> {
        let stored = self
            .shelves
            .get(NAMESPACES)
            .and_then(|shelf| shelf.get(namespace))
            .ok_or_else(|| Refusal::no_namespace(namespace))?;
        // Decode only terminating namespaces; there are hardly ever any.
        if self.leaving.contains(namespace) && meta::is_terminating(&decode(&stored.bytes)) {
            let why = format!(
                "unable to create new content in namespace {namespace} because it is being terminated"
            );
            let causes = json!([{
                "reason": "NamespaceTerminating",
                "message": format!("namespace {namespace} is being terminated"),
                "field": "metadata.namespace",
            }]);
            return Err(Refusal::forbidden(kind, name, &why, &causes));
        }
        Ok(())
    }

    /// Checks a CRD, writes the status that a real server's controllers would write, and returns the warnings.
    fn accept_definition(
        &self,
        at: &At,
        kind: &Kind,
        object: &mut Value,
    ) -> Result<Vec<String>, Refusal> {
        let name = meta::text(object, "name");
        definition::kinds(object, 0).map_err(|errors| Refusal::invalid(kind, name, &errors))?;
        let taken = definition::conflicting_name(object, &self.registry);
        definition::write_status(object, taken.as_deref(), &strategy::timestamp(at.now));
        Ok(definition::warnings(object))
    }
}

/// Checks that a client's change is meant for the stored object: a UID or `resourceVersion` in the change must be
/// that of the stored object. The change also must not set another `deletionTimestamp`.
fn check_identity(
    kind: &Kind,
    name: &str,
    object: &Value,
    old: &Value,
    patched: bool,
) -> Result<(), Refusal> {
    let differs = |field: &str| {
        let (asked, found) = (meta::text(object, field), meta::text(old, field));
        (!asked.is_empty() && asked != found).then_some((asked, found))
    };
    let immutable = |field: &str, asked: &str| {
        let path = format!("metadata.{field}");
        let error = FieldError::invalid_text(path, asked, "field is immutable");
        Err(Refusal::invalid(kind, name, &[error]))
    };
    if differs("resourceVersion").is_some() {
        return Err(Refusal::modified(kind, name));
    }
    if let Some((asked, found)) = differs("uid") {
        if patched {
            return immutable("uid", asked);
        }
        let why = format!(
            "Precondition failed: UID in precondition: {asked}, UID in object meta: {found}"
        );
        return Err(Refusal::conflict(kind, name, &why));
    }
    match differs("deletionTimestamp") {
        Some((asked, _)) => immutable("deletionTimestamp", asked),
        None => Ok(()),
    }
}

fn check_named(object: &Value, name: &str) -> Result<(), Refusal> {
    let found = meta::text(object, "name");
    if found == name {
        Ok(())
    } else {
        Err(Refusal::bad_request(format!(
            "the name of the object ({found}) does not match the name on the URL ({name})"
        )))
    }
}

/// Sets the metadata that the server gives a new object: a generated name, the UID, the time and the generation.
fn name_and_stamp(at: &At, kind: &Kind, object: &mut Value) {
    for field in meta::SYSTEM {
        meta::clear(object, field);
    }
    let base = meta::text(object, "generateName").to_owned();
    if meta::text(object, "name").is_empty() && !base.is_empty() {
        meta::set(object, "name", generate_name(&base, at.entropy));
    }
    let uid = uuid::Builder::from_random_bytes(at.entropy.to_be_bytes()).into_uuid();
    meta::set(object, "uid", uid.to_string());
    meta::set(object, "creationTimestamp", strategy::timestamp(at.now));
    if kind.is_custom() || kind.is(BuiltIn::Definition) {
        meta::set(object, "generation", 1);
    }
}

fn generate_name(base: &str, entropy: u128) -> String {
    let mut name: String = base.chars().take(GENERATED_BASE).collect();
    let mut rest = entropy;
    for _ in 0..5 {
        let letters = u128::try_from(GENERATED_LETTERS.len()).unwrap_or(1);
        let at = usize::try_from(rest % letters).unwrap_or(0);
        rest /= letters;
        name.push(GENERATED_LETTERS.get(at).copied().map_or('x', char::from));
    }
    name
}
