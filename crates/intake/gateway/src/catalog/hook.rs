//! Derives the work on an Ingestor's hook from its spec, its status and its Secret.

use hooks::{Credentials, Wanted};
use http::{HeaderMap, Method, Uri};
use k8s_openapi::jiff::Timestamp;
use secrecy::ExposeSecret as _;

use super::{key_objects::KeyCaches, name_of, verifiers::build_verifier};
use crate::catalog::secrets::{KeySource, SecretRead};
use api::{
    Ingestor,
    ingestor::{Auth, HOOK_HEALTHY, HOOK_SECRET},
};
use base::Millis;
use outbound::hooks::Job;
use reports::facts::{HookReport, IngestorState, SecretState};
use verify::{Descriptor, EndpointInfo, Message, Outgoing, Verifier};

/// Returns the job of the gateway that the status names. `None`: it names none, or the endpoint doesn't serve yet.
pub(super) fn job(
    ingestor: &Ingestor,
    facts: &IngestorState,
    key_objects: &KeyCaches,
) -> Option<Job> {
    let register = ingestor.spec.register().filter(|_| ingestor.spec.enabled)?;
    let status = ingestor.status.as_ref()?;
    let registration = status.registration.as_ref()?;
    let (gateway, endpoint) = (registration.gateway.clone()?, facts.endpoint.as_ref()?);
    let wanted = match credentials(ingestor, key_objects)? {
        Ok(_) if !facts.serving => return None,
        Ok(credentials) => Ok(Wanted::new(register, endpoint, credentials)),
        Err(why) => Err(why),
    };
    let condition = status.conditions.iter().find(|it| it.type_ == HOOK_HEALTHY);
    let last_loss = registration.last_loss.as_deref();
    let last_loss = last_loss.and_then(|at| at.parse::<Timestamp>().ok());
    let (namespace, name) = name_of(&ingestor.metadata);
    Some(Job {
        title: format!("{namespace}/{name}"),
        generation: ingestor.metadata.generation,
        gateway,
        wanted,
        stored: HookReport {
            reason: condition.map(|it| it.reason.clone()).unwrap_or_default(),
            id: registration.id.clone(),
            cursor: registration.cursor.clone(),
            pending: u64::try_from(registration.pending).unwrap_or_default(),
            last_loss: last_loss.map(|at| Millis(at.as_millisecond())),
            ..HookReport::default()
        },
    })
}

/// Returns the hook's token and secret, or why they can't be used. `None`: the Secret hasn't been read yet.
fn credentials(
    ingestor: &Ingestor,
    key_objects: &KeyCaches,
) -> Option<Result<Credentials, String>> {
    let (auth, secret_ref) = ingestor.spec.hook_auth()?;
    let (namespace, name) = (name_of(&ingestor.metadata).0, secret_ref.name.clone());
    let secrets = &key_objects.get(KeySource::Secret).contents;
    let credentials = match secrets.get(&(namespace.clone(), name.clone()))? {
        SecretRead::Values(values) => Credentials::of(values),
        SecretRead::Forbidden => return Some(Err(SecretState::Forbidden { name }.to_string())),
        SecretRead::Missing | SecretRead::Away(_) => {
            return Some(Err(SecretState::Missing { name }.to_string()));
        }
    };
    let info = EndpointInfo {
        namespace: &namespace,
        ..EndpointInfo::default()
    };
    let has_register = true;
    let verifier = build_verifier(info, auth, key_objects, has_register);
    let checked = credentials.and_then(|credentials| match verifier {
        Ok((verifier, ..)) if accepts(&verifier, auth, &credentials) => Ok(credentials),
        Ok(_) | Err(_) => Err(format!(
            "has a {HOOK_SECRET} that the endpoint wouldn't accept: name it in secretRef.key, and put in the secret itself, not its hash"
        )),
    });
    Some(checked.map_err(|why| format!("secret {name} {why}")))
}

/// Returns whether the verifier accepts a request that is signed as the provider would sign it.
fn accepts(verifier: &Verifier, auth: &Auth, credentials: &Credentials) -> bool {
    let probe = Outgoing {
        method: &Method::POST,
        uri: &Uri::default(),
        body: b"{}",
        content_type: b"application/json",
        id: "probe",
        request_id: "",
        event: None,
        now: 0,
    };
    let secret = credentials.secret.expose_secret().as_bytes();
    let signed = Descriptor::find(auth).and_then(|scheme| scheme.sign(auth, secret, &probe).ok());
    let headers: HeaderMap = signed.into_iter().flatten().collect();
    let message = Message {
        headers: &headers,
        body: probe.body,
        now: probe.now,
    };
    verifier.verify(&message).is_ok()
}
