//! Notifies people of Zen Fabric's own objects by Observations. These have no Ingestor, so no rule reacts to them.
//!
//! Alarms and proposals have a state, which follows the same rules as that of alerts: see [`resources::series`].

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::{ResourceExt as _, core::ObjectMeta};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tracing::warn;

use crate::Context;
use api::{
    Observation, ObservationSpec,
    annotations::{ALERT_ID_LABEL, RECEIVED_AT, SOURCE_LABEL, SUBJECT},
    decision::Identity,
    limits::SUBDOMAIN,
    observation::{Lifecycle, State},
};
use base::Millis;
use decide::names;
use ops::kube::failure::{Failure, Verb};
pub use remedy::announcement::missed_end;
use resources::{
    observations::{Observations, time},
    series::{Series, correct},
};

/// The `spec.source` of these Observations.
pub const SOURCE: &str = "zen-fabric";

/// TTL of these Observations, in seconds: as long as a finished remediation is kept.
pub const TTL_SECONDS: u32 = 7 * 24 * 3_600;

/// Reason why a notification has to be tried again.
#[derive(Debug)]
pub enum NotCreated {
    /// The limit of Observations is reached, or a right or the CRD is missing. The text is for the object's status.
    Waits(String),
    /// The API server doesn't answer, or is overloaded.
    Failed(Failure),
}

/// Creates an Observation about an object, unless that was done before under the same `id`.
/// It counts towards the limit of Observations, and waits at that limit, as those of events do.
///
/// With `ended` or a `lifecycle.id` in `spec`, it gets a state, and takes the place of its open predecessor.
pub async fn create(
    context: &Context,
    subject: &ObjectMeta,
    id: &str,
    spec: &Value,
) -> Result<(), NotCreated> {
    let identity = Identity {
        uid: subject.uid.clone().unwrap_or_default(),
        name: subject.name.clone().unwrap_or_default(),
        namespace: subject.namespace.clone().unwrap_or_default(),
        namespace_uid: String::new(),
    };
    if let Some(why) = context.observation_room.wait_message(&identity.namespace) {
        return Err(waits(&why));
    }
    let about = format!("{}/{}", identity.namespace, identity.name);
    let spec = match ObservationSpec::deserialize(spec) {
        Ok(spec) => spec,
        Err(failure) => {
            warn!(%about, %failure, "people are not notified");
            return Ok(());
        }
    };
    let mut new = Observation::new(&names::event(&identity, id, 0), spec);
    new.metadata.namespace = Some(identity.namespace);
    identify(&mut new, subject);
    let failure = store(context, new).await.err();
    let retry = failure.and_then(|it| reason_to_retry(&about, it));
    retry.map_or(Ok(()), Err)
}

/// Ends the open proposal with this `lifecycle.id` in place, as news. That needs no room.
pub async fn end(
    context: &Context,
    namespace: &str,
    id: &str,
    state: State,
    by: Option<&str>,
) -> Result<(), NotCreated> {
    let ending = async {
        let observations = Observations::new(context.client.clone());
        let series = observations.series(namespace, id, None).await?;
        mark_predecessors(context, namespace, &series).await?;
        let Some(name) = series.open_name() else {
            return Ok(());
        };
        update(context, namespace, name, |stored| {
            let lifecycle = stored.spec.lifecycle.as_ref();
            let is_open = lifecycle.is_some_and(Lifecycle::is_open);
            end_as_news(stored, state, by, context.clock.now());
            is_open
        })
        .await
    };
    let failure = ending.await.err();
    let retry = failure.and_then(|it| reason_to_retry(&format!("{namespace}/{id}"), it));
    retry.map_or(Ok(()), Err)
}

/// Ends a proposal so that Destinations tell of it. A proposal has no other news, so the time can't repeat.
pub fn end_as_news(proposal: &mut Observation, state: State, by: Option<&str>, now: Millis) {
    let open = proposal.spec.lifecycle.take();
    proposal.spec.lifecycle = open.map(|open| Lifecycle {
        changed_at: Some(MicroTime(time(now).0)),
        by: by.map(|user| user.chars().take(SUBDOMAIN).collect()),
        ..open.ended(state, time(now))
    });
}

/// Sets the labels, and the annotation that names its Ingestor or remediation.
pub fn identify(observation: &mut Observation, subject: &ObjectMeta) {
    let [name, uid] = [&subject.name, &subject.uid].map(|it| it.as_deref().unwrap_or_default());
    let spec = &observation.spec;
    let id = match &spec.lifecycle {
        Some(lifecycle) => Some(lifecycle.id.clone()),
        None => spec.ended.map(|_| names::alarm_id(uid, spec)),
    };
    let source = spec.source.clone();
    let labels = observation.labels_mut();
    labels.insert(SOURCE_LABEL.to_owned(), source);
    if let Some(id) = id {
        labels.insert(ALERT_ID_LABEL.to_owned(), id);
    }
    let annotations = observation.annotations_mut();
    annotations.insert(SUBJECT.to_owned(), format!("{name}/{uid}"));
}

async fn store(context: &Context, mut new: Observation) -> Result<(), Failure> {
    let observations = Observations::new(context.client.clone());
    let (namespace, name) = (new.namespace().unwrap_or_default(), new.name_any());
    let mut series = None;
    if let Some(id) = new.labels().get(ALERT_ID_LABEL) {
        let before = observations.series(&namespace, id, new.spec.ended).await?;
        // The former owner's clock may be ahead, and the new one must come last all the same.
        let last = before.last_accepted_at().unwrap_or_default();
        let at = context.clock.now().max(last.plus(Duration::from_millis(1)));
        let annotations = new.annotations_mut();
        annotations.insert(RECEIVED_AT.to_owned(), time(at).0.to_string());
        series = Some((before.admit(&mut new), before));
    }
    context.audience.record(&mut new).await;
    let body = json!(new).to_string().into();
    let series = match observations.create_sized(&namespace, &name, body).await {
        Ok((_, bytes)) => {
            context.observation_room.record_created(&namespace, bytes);
            series.map(|(after, _)| after)
        }
        // An earlier attempt may have ended before it marked the predecessor.
        Err(failure) if failure.cause.code() == Some(409) => {
            match (series, new.labels().get(ALERT_ID_LABEL)) {
                (Some((_, before)), Some(id)) if before.may_lack_its_end(new.spec.ended) => {
                    Some(observations.series(&namespace, id, None).await?)
                }
                (series, _) => series.map(|(_, before)| before),
            }
        }
        Err(failure) => return Err(failure),
    };
    match series {
        Some(series) => mark_predecessors(context, &namespace, &series).await,
        None => Ok(()),
    }
}

async fn mark_predecessors(
    context: &Context,
    namespace: &str,
    series: &Series,
) -> Result<(), Failure> {
    for (name, right) in series.corrections() {
        match update(context, namespace, &name, |stored| correct(stored, right)).await {
            Err(failure) if failure.verb == Verb::Update && is_refusal(&failure) => {
                warn!(%failure, "an earlier notification stays open; each sweep tries again");
            }
            updated => updated?,
        }
    }
    Ok(())
}

/// Reads an Observation, and writes it back if `change` returns true. One that is gone needs no change.
async fn update(
    context: &Context,
    namespace: &str,
    name: &str,
    change: impl FnOnce(&mut Observation) -> bool + Send,
) -> Result<(), Failure> {
    let observations = Observations::new(context.client.clone());
    let mut stored = match observations.get(namespace, name).await {
        Err(failure) if failure.cause.is_object_missing() => return Ok(()),
        read => read?,
    };
    if !change(&mut stored) {
        return Ok(());
    }
    context.audience.record(&mut stored).await;
    stored.metadata.managed_fields = None;
    let body = json!(stored).to_string().into();
    observations.update(namespace, name, body).await
}

fn waits(why: &str) -> NotCreated {
    NotCreated::Waits(format!("a notification waits: {why}"))
}

/// Returns false for a failure that passes by itself.
const fn is_refusal(failure: &Failure) -> bool {
    !matches!(failure.cause.code(), None | Some(409 | 429 | 500..))
}

/// Returns `None`, and logs the failure, if no retry can help.
fn reason_to_retry(about: &str, failure: Failure) -> Option<NotCreated> {
    if !is_refusal(&failure) {
        return Some(NotCreated::Failed(failure));
    }
    // A list is refused while the CRD is outdated, and lacks the selectable state.
    if failure.cause.may_be_from_start() || failure.verb == Verb::List {
        return Some(waits(&failure.to_string()));
    }
    warn!(%about, %failure, "people are not notified");
    None
}
