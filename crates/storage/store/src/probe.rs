//! Finds out whether the store obeys conditions. One that ignores them would let two gateways write one journal.

use bytes::Bytes;
use object_store::PutMode;

use crate::{
    StartError,
    client::Written,
    context::{Context, random_id},
};

/// Tries both conditions on the object `probe/NAME`. It waits for as long as the store is down.
pub(crate) async fn check_conditions(context: &Context) -> Result<(), StartError> {
    let client = &context.client;
    let name = format!("probe/{}", context.settings.own_journal);
    let fresh = || Bytes::from(random_id());
    let ignores = |header: &str| {
        StartError(format!(
            "the store {} ignores {header}, and without conditional writes two gateways could write one journal: use a store, or a version of it, that supports them",
            context.settings.bucket.url
        ))
    };
    loop {
        // Only conditional writes are used, so that no attempt which arrives late can bring an old version back.
        let found = client.get(&name, 0).await;
        let Written::Yes(outdated) = client.write_if(&name, fresh(), found.as_ref()).await else {
            continue;
        };
        let Written::Yes(_) = client.write_if(&name, fresh(), Some(&outdated)).await else {
            continue;
        };
        let if_outdated = PutMode::Update(outdated.version);
        for (mode, header) in [
            (PutMode::Create, "If-None-Match"),
            (if_outdated, "If-Match"),
        ] {
            if client.put(&name, &fresh(), &mode).await.is_some() {
                return Err(ignores(header));
            }
        }
        return Ok(());
    }
}
