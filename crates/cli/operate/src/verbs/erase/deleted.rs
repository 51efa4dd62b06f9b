//! Lets `erase -A` search what deleted namespaces have left. No session can be created in them, so it asks admin ports.

use super::{Erasing, LEVELS, coverage::Gap, team::Team};
use crate::{
    journals::{Gateways, Silent},
    namespace::Namespace,
    verbs::{filter::Filter, find::Finder},
};
use admin::erasure::CoverageRequest;
use command::{Environment, Failure, Streams};

impl Erasing<'_> {
    pub(super) async fn add_deleted_namespaces(
        &mut self,
        gateways: &Gateways,
        api: &kube::Client,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let deleted = std::mem::take(&mut self.coverage.deleted_namespaces);
        if deleted.is_empty() {
            return Ok(());
        }
        let gateways = match self.args.cluster.admin_ports(gateways, environment).await {
            Ok(gateways) => gateways,
            Err(failure) => {
                let why = failure.in_one_line();
                writeln!(streams.err, "error: deleted namespaces are left out: {why}")?;
                let gap = Gap::Unanswered("what deleted namespaces have left".to_owned());
                self.coverage.gaps.insert(gap);
                return Ok(());
            }
        };
        let survey = gateways.survey().await;
        // Their publishers were searched with the namespaces that exist.
        let request = CoverageRequest {
            has_publishers: true,
            namespace_uids: None,
        };
        for (uid, name) in deleted {
            let of_namespace = gateways.for_namespace(&name, LEVELS).await?;
            let mut journals = of_namespace.journals(survey.clone(), Silent::Fails).await;
            for client in &mut journals.clients {
                client.deleted_namespace_uid = Some(uid.clone());
            }
            let api = api.clone();
            let namespace = Namespace { name, api };
            let finder = Finder::new(
                namespace,
                journals,
                Vec::new(),
                &Filter::of_objects(&self.args.objects),
            );
            let mut team = Team::new(finder);
            self.coverage
                .ask(&mut team.finder, &request, streams)
                .await?;
            self.teams.push(team);
        }
        Ok(())
    }
}
