//! Trial that installs with `values-small.yaml`, and adds up what the Pods request.

use harness::{
    error::{Error, Result},
    objects::text,
    report::{Bar, Measured},
};
use serde_json::Value;

use super::{NAMESPACE, PODS, Trial};

impl Trial {
    pub(super) async fn small(&self) -> Result<Vec<Measured>> {
        self.install_with(&["--values=charts/zen-fabric/values-small.yaml"])
            .await?;
        let (seen, [rules, refused]) = self.first_observation().await?;
        let pods = self.load.in_namespace(NAMESPACE).list(PODS).await?;
        let sum = |resource: &str, unit: &str, most: f64| {
            let what = format!("{resource} that {} Pods request", pods.len());
            let sum = requested(&pods, resource, unit);
            sum.map(|sum| Measured::from_value(&self.name, &what, unit, sum, &Bar::max(most)))
        };
        Ok(vec![
            sum("cpu", "m", 100.0)?,
            sum("memory", "Mi", 160.0)?,
            self.time("from Ready to the first Observation", seen, &Bar::max(5.0)),
            rules,
            refused,
        ])
    }
}

/// Adds up the requests of all containers for a resource. Each must be written in `unit`.
fn requested(pods: &[Value], resource: &str, unit: &str) -> Result<f64> {
    let containers = pods
        .iter()
        .filter_map(|pod| pod["spec"]["containers"].as_array());
    let mut sum = 0.0;
    for container in containers.flatten() {
        let request = text(container, &format!("/resources/requests/{resource}"));
        let number = request
            .strip_suffix(unit)
            .and_then(|it| it.parse::<f64>().ok());
        sum += number.ok_or_else(|| Error::new(format!("read {request:?} in {unit}")))?;
    }
    Ok(sum)
}
