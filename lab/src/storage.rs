//! Provides persistent volumes: a folder for each `PersistentVolumeClaim`.

use std::{fs, path::Path, sync::Arc, time::Duration};

use harness::{
    error::{Attempt as _, Result},
    objects::{name_of, text},
};
use http::Method;
use serde_json::{Value, json};

use crate::cluster::Site;

const VOLUMES: &str = "/api/v1/persistentvolumes";

/// Name of the storage class.
const CLASS: &str = "lab";

/// Interval between two checks for new claims. Creating a volume takes at most this much longer.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Creates the storage class, and starts to create volumes for claims and to delete released ones.
pub(crate) async fn start(site: &Arc<Site>) -> Result<()> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {
            "name": CLASS,
            "annotations": { "storageclass.kubernetes.io/is-default-class": "true" },
        },
        "provisioner": "zen.io/lab", "reclaimPolicy": "Delete", "volumeBindingMode": "Immediate",
    });
    let classes = "/apis/storage.k8s.io/v1/storageclasses";
    site.objects.ensure(classes, &class).await?;
    let shared_site = Arc::clone(site);
    site.tasks.spawn("storage", async move {
        loop {
            if let Err(error) = reconcile(&shared_site).await {
                shared_site.log(&error.chain());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    Ok(())
}

async fn reconcile(site: &Site) -> Result<()> {
    for claim in site.list("/api/v1/persistentvolumeclaims").await? {
        let is_ours = text(&claim, "/spec/storageClassName") == CLASS;
        if is_ours && text(&claim, "/spec/volumeName").is_empty() {
            create_volume(site, &claim).await?;
        }
    }
    for volume in site.list(VOLUMES).await? {
        if text(&volume, "/status/phase") != "Released" {
            continue;
        }
        let folder = Path::new(text(&volume, "/spec/local/path"));
        if folder.starts_with(site.dir.join("volumes")) && folder.exists() {
            fs::remove_dir_all(folder).attempt(format!("remove {}", folder.display()))?;
        }
        let path = format!("{VOLUMES}/{}", name_of(&volume));
        // It may have been deleted since.
        drop(site.objects.send(Method::DELETE, &path, None).await);
    }
    Ok(())
}

/// Creates the volume of a claim, unless it exists.
async fn create_volume(site: &Site, claim: &Value) -> Result<()> {
    let name = format!("pvc-{}", text(claim, "/metadata/uid"));
    let folder = site.dir.join("volumes").join(&name);
    fs::create_dir_all(&folder).attempt(format!("make {}", folder.display()))?;
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
        "spec": {
            "capacity": claim["spec"]["resources"]["requests"],
            "accessModes": claim["spec"]["accessModes"], "storageClassName": CLASS,
            "persistentVolumeReclaimPolicy": "Delete",
            // A kubelet applies the pod's `fsGroup` to volumes of the kind `local`, and not to those of `hostPath`.
            "local": { "path": folder },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [
                { "key": "kubernetes.io/os", "operator": "In", "values": ["linux"] },
            ] }] } },
            "claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": claim["metadata"]["namespace"], "name": claim["metadata"]["name"],
                "uid": claim["metadata"]["uid"],
            },
        },
    });
    site.objects.ensure(VOLUMES, &volume).await
}
