//! Finds the credentials of a kubeconfig's user, in client-go's order of precedence.

use std::{fs, time::Duration};

use http::HeaderValue;
use kube::config::{AuthInfo, ExecConfig};
use secrecy::ExposeSecret;

use super::{plugin, values};
use base::{Millis, secret::trimmed};
use pki::Identity;

/// Interval at which a token file is read again, as in client-go.
const TOKEN_FILE_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone, Default, PartialEq)]
pub(super) struct Credentials {
    /// Value of the header `Authorization`.
    pub(super) bearer: Option<HeaderValue>,
    pub(super) identity: Option<Identity>,
    pub(super) expires_at: Option<Millis>,
}

/// Where new credentials come from.
pub(super) enum Source {
    Kubeconfig,
    /// `auth-provider: oidc`. Only kubectl renews its token, because the new refresh token must be written back.
    Oidc,
    TokenFile(String),
    Plugin(Box<ExecConfig>),
}

impl Source {
    /// Returns the source, and the credentials that the kubeconfig itself has. `user` keeps what is left to the crate
    /// kube: impersonation, a password, and other auth providers.
    pub(super) fn take_from(user: &mut AuthInfo) -> Result<(Self, Credentials), String> {
        user.username.take_if(|name| name.is_empty());
        user.impersonate.take_if(|name| name.is_empty());
        user.impersonate_uid.take_if(|uid| uid.is_empty());
        let (token, file, plugin) = (user.token.take(), user.token_file.take(), user.exec.take());
        let oidc = user.auth_provider.take_if(|it| it.name == "oidc");
        let id_token = oidc.as_ref().and_then(|it| it.config.get("id-token"));
        let token = values::text(token.as_ref().map(ExposeSecret::expose_secret))
            .or_else(|| values::text(id_token.map(String::as_str)));
        let written = Credentials {
            bearer: token.map(bearer).transpose()?,
            identity: client_certificate(user)?,
            expires_at: None,
        };
        let has_password = user.username.is_some() && user.password.is_some();
        let needs_plugin = written == Credentials::default() && !has_password;
        let source = match (values::path(file.as_deref()), plugin) {
            (Some(path), _) => Self::TokenFile(path.to_owned()),
            (None, Some(plugin)) if needs_plugin => Self::Plugin(Box::new(plugin)),
            (None, _) if oidc.is_some() => Self::Oidc,
            (None, _) => Self::Kubeconfig,
        };
        Ok((source, written))
    }

    /// Returns the credentials that follow `last`. It blocks while a plugin runs.
    pub(super) fn load(&self, last: &Credentials, now: Millis) -> Result<Credentials, String> {
        let path = match self {
            Self::Kubeconfig | Self::Oidc => return Ok(last.clone()),
            Self::Plugin(config) => return plugin::run(config),
            Self::TokenFile(path) => path,
        };
        let text = fs::read_to_string(path).map_err(|error| error.to_string());
        // The last token stays in use if its file was removed, or is just being written.
        let token = text.and_then(|text| bearer(&text)).or_else(|why| {
            let last = last.bearer.clone();
            last.ok_or_else(|| format!("cannot use the file that tokenFile names: {why}"))
        })?;
        Ok(Credentials {
            bearer: Some(token),
            identity: last.identity.clone(),
            expires_at: Some(now.plus(TOKEN_FILE_INTERVAL)),
        })
    }

    /// Says what to do if even renewed credentials are refused.
    pub(super) fn remedy(&self) -> String {
        match self {
            Self::Kubeconfig => "log in to the cluster again, or get a new kubeconfig".to_owned(),
            Self::Oidc => "only kubectl renews the id-token of `auth-provider: oidc`. Run `kubectl auth whoami` and try again, or use a credential plugin such as kubelogin".to_owned(),
            Self::TokenFile(_) => "write a new token into its tokenFile".to_owned(),
            Self::Plugin(config) => format!(
                "log in again for the credential plugin {}, and check with `kubectl auth whoami`",
                config.command.as_deref().unwrap_or_default()
            ),
        }
    }
}

pub(super) fn bearer(token: &str) -> Result<HeaderValue, String> {
    let token = trimmed(token);
    if token.is_empty() {
        return Err("the token is empty".to_owned());
    }
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_invalid| {
        "the token has a line break or another control character in it: write it on one line"
    })?;
    value.set_sensitive(true);
    Ok(value)
}

fn client_certificate(user: &AuthInfo) -> Result<Option<Identity>, String> {
    let data = user.client_certificate_data.as_deref();
    let file = user.client_certificate.as_deref();
    let Some(chain) = values::data_or_file("client-certificate", data, file)? else {
        return Ok(None);
    };
    let data = user.client_key_data.as_ref();
    let data = data.map(ExposeSecret::expose_secret);
    let key = values::data_or_file("client-key", data, user.client_key.as_deref())?;
    let key = key.ok_or("the user has a client-certificate without a key: add client-key")?;
    Identity::from_pem(&chain, &key)
        .map(Some)
        .map_err(|why| format!("cannot use client-certificate and client-key: {why}"))
}
