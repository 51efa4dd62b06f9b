//! Tests which sample objects a start of `zen-fabric dev` creates or leaves alone.

use std::sync::Arc;

use kube::api::DeleteParams;

use super::*;
use base::{tasks::Tasks, time::SystemClock};
use embedded::Server;

struct World {
    client: Client,
    _api: embedded::Handle,
}

impl World {
    async fn new() -> Self {
        let api = Server::in_memory(Arc::new(SystemClock), &Tasks::new());
        let client = api.client();
        install_crds(&client).await.unwrap();
        Self { client, _api: api }
    }

    fn namespaces(&self) -> Api<Namespace> {
        Api::all(self.client.clone())
    }

    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    fn ingestors(&self) -> Api<Ingestor> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    async fn seed(&self) -> Option<String> {
        seed(&self.client, ([127, 0, 0, 1], 1).into())
            .await
            .unwrap()
    }

    async fn stored_secret(&self) -> String {
        let data = self.secrets().get(SECRET_NAME).await.unwrap().data.unwrap();
        String::from_utf8(data[SECRET_KEY].0.clone()).unwrap()
    }

    async fn put_secret(&self, value: &str) {
        let value = json!({ "stringData": { SECRET_KEY: value } });
        let (params, patch) = (PatchParams::default(), Patch::Merge(value));
        self.secrets()
            .patch(SECRET_NAME, &params, &patch)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn user_changes_are_kept() {
    let world = World::new().await;
    let secret_value = world.seed().await.unwrap();
    assert_eq!(secret_value, world.stored_secret().await);
    world.put_secret("somebody's real secret").await;
    assert_eq!(world.seed().await, None, "it is not printed");
    world.put_secret(&secret_value).await;
    assert_eq!(world.seed().await, Some(secret_value));
    let delete = DeleteParams::default();
    world.secrets().delete(SECRET_NAME, &delete).await.unwrap();
    assert_eq!(world.seed().await, None);
    assert!(
        world
            .secrets()
            .get_opt(SECRET_NAME)
            .await
            .unwrap()
            .is_none()
    );
    world
        .ingestors()
        .delete(INGESTOR_NAME, &delete)
        .await
        .unwrap();
    assert_eq!(world.seed().await, None);
    assert!(
        world
            .ingestors()
            .get_opt(INGESTOR_NAME)
            .await
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
async fn partial_sample_is_completed() {
    let post = PostParams::default();
    for secret_made in [false, true] {
        let world = World::new().await;
        let (namespace, secret) = (new_namespace(), new_secret());
        world.namespaces().create(&post, &namespace).await.unwrap();
        if secret_made {
            world.secrets().create(&post, &secret).await.unwrap();
        }
        let secret_value = world.seed().await.unwrap();
        assert_eq!(secret_value, world.stored_secret().await);
        let made = secret.string_data.unwrap()[SECRET_KEY] == secret_value;
        assert_eq!(made, secret_made, "what was there stays");
        assert!(
            world
                .ingestors()
                .get_opt(INGESTOR_NAME)
                .await
                .unwrap()
                .is_some()
        );
    }
}

#[tokio::test]
async fn foreign_namespace_is_left_alone() {
    let world = World::new().await;
    let post = PostParams::default();
    let mut namespace = new_namespace();
    namespace.metadata.annotations = None;
    world.namespaces().create(&post, &namespace).await.unwrap();
    assert_eq!(world.seed().await, None);
    assert!(
        world
            .secrets()
            .get_opt(SECRET_NAME)
            .await
            .unwrap()
            .is_none()
    );
    assert!(
        world
            .ingestors()
            .get_opt(INGESTOR_NAME)
            .await
            .unwrap()
            .is_none()
    );
    world.secrets().create(&post, &new_secret()).await.unwrap();
    let foreign = new_ingestor().unwrap();
    world.ingestors().create(&post, &foreign).await.unwrap();
    assert_eq!(world.seed().await, None);
}
