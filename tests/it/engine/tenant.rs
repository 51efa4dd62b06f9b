//! Tests that events of a deleted namespace create no Observations in a new namespace with the same name.

use base::IngestorUid;
use embedded::faults::{Fault, RequestMatcher, Verb};
use serde_json::json;

use super::rig::{Rig, observations};
use journal::port::Letters as _;

fn namespaces(verb: Verb) -> RequestMatcher {
    RequestMatcher::verb(verb).resource("namespaces")
}

async fn assert_dead_lettered(rig: &Rig, uid: &IngestorUid) {
    assert_eq!(rig.finished(uid).await.dead_lettered, 1);
    let letters = rig.journal.letters(None, 1).await;
    assert_eq!(&*letters[0].letter.reason, "NamespaceReplaced");
    assert!(rig.observations().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn replaced_before_fetch() {
    let mut rig = Rig::new().await;
    rig.namespace.metadata.uid = Some("the-one-before".into());
    let (uid, spec) = rig.accepting("github", json!({})).await;
    rig.push(&uid, spec, "e1").await;
    let _engine = rig.engine().await;
    assert_dead_lettered(&rig, &uid).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn replaced_before_write() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    let _engine = rig.engine().await;
    let create = observations(Verb::Create);
    rig.faults().plan(2, create, Fault::InternalError);
    rig.push(&uid, spec, "e1").await;
    // It is fetched, and waits for its third attempt.
    rig.until("two failed", || async { rig.faults().pending() == 0 })
        .await;
    rig.replace_namespace().await;
    assert_dead_lettered(&rig, &uid).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn replaced_while_watch_fails() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    // The namespaces are listed, but their watch never works.
    rig.fail(namespaces(Verb::Watch), Fault::InternalError);
    let _engine = rig.engine().await;
    rig.push(&uid, spec, "e1").await;
    rig.finished(&uid).await;
    rig.fail(namespaces(Verb::List), Fault::InternalError);
    rig.replace_namespace().await;
    rig.push(&uid, spec, "e2").await;
    assert_dead_lettered(&rig, &uid).await;
    rig.close().await;
}
