//! Defines the users who can log in to the API server of a test's cluster.

/// A user whom the API server knows by a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    name: String,
    groups: Vec<String>,
}

impl User {
    /// Creates a user with this name in these groups. The user has only the rights that RBAC roles give to the name
    /// or the groups.
    pub fn new<'a>(name: &str, groups: impl IntoIterator<Item = &'a str>) -> Self {
        Self {
            name: name.to_owned(),
            groups: groups.into_iter().map(ToOwned::to_owned).collect(),
        }
    }

    /// Returns the user who may do everything.
    pub fn admin() -> Self {
        Self::new("admin", ["system:masters"])
    }

    /// Returns a user that stands for the service account `namespace/name`. It has the rights that manifests give
    /// to this account.
    pub fn service_account(namespace: &str, name: &str) -> Self {
        let all_of_namespace = format!("system:serviceaccounts:{namespace}");
        Self::new(
            &format!("system:serviceaccount:{namespace}:{name}"),
            ["system:serviceaccounts", all_of_namespace.as_str()],
        )
    }

    /// Returns the user to whom the manifests in `deploy/rbac` give the rights of a core.
    pub fn core() -> Self {
        Self::service_account("zen-system", "zen-fabric-core")
    }

    /// Returns the user to whom the manifests in `deploy/rbac` give the rights of a gateway.
    pub fn gateway() -> Self {
        Self::service_account("zen-system", "zen-fabric-gateway")
    }

    /// Returns a user without any rights.
    pub fn nobody() -> Self {
        Self::new("nobody", [])
    }

    /// Returns the user's name, as the API server knows it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the user's groups beside `system:authenticated`.
    pub fn groups(&self) -> &[String] {
        &self.groups
    }

    /// Returns the user's name in a form that can be a part of a file name.
    pub(super) fn file_name(&self) -> String {
        self.name.replace([':', '/'], "-")
    }
}
