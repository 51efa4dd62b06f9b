//! Chooses how `listen` signs: as the Destination does, but with a secret that exists only on this machine.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use rand::{TryRng as _, rngs::SysRng};
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::Value;

use super::{Args, destination::Destination};
use crate::{
    send::{read_secret_file, sign::Scheme},
    senders::CATALOGUE,
};
use api::ingestor::{Auth, HmacAuth, KeyEncoding};
use command::{Environment, Failure, connection::non_empty_variable};
use verify::Descriptor;

const UNSIGNED: &str = "Requests aren't signed; --scheme and --secret-file change that.";

/// Returns the scheme, and a sentence that tells the user how to verify the requests. It is that of `--scheme`, else
/// the Destination's, else the Ingestor's.
pub(super) fn choose(
    args: &Args,
    ingestor: &Value,
    destination: Option<&Destination>,
    environment: &Environment,
    warnings: &mut Vec<String>,
) -> Result<(Scheme, String), Failure> {
    let secret = match &args.secret_file {
        Some(path) => read_secret_file(path)?,
        None => local_secret(environment)?,
    };
    if let Some(descriptor) = args.scheme {
        let scheme = args.options.scheme(descriptor, Some(&secret));
        let checked = scheme.and_then(|it| with_secret(args, it.auth().clone(), &secret));
        return checked.map_err(Failure::usage);
    }
    // This reads the whole catalogue, so it waits until it is needed.
    let of_ingestor = std::iter::once_with(|| {
        let mut entries = entries_with_shared_secret(ingestor);
        // A made-up login is the last resort.
        entries.sort_by_key(|auth| auth.basic.is_some() && args.secret_file.is_none());
        entries
    });
    let of_destination = destination.and_then(|it| it.http.sign.clone());
    for auth in of_destination.into_iter().chain(of_ingestor.flatten()) {
        match with_secret(args, auth, &secret) {
            Ok(chosen) => return Ok(chosen),
            Err(why) => warnings.push(why),
        }
    }
    Ok((Scheme::none(), UNSIGNED.to_owned()))
}

/// Returns the scheme of an entry with its sentence, or says why the secret doesn't fit.
fn with_secret(args: &Args, auth: Auth, secret: &SecretString) -> Result<(Scheme, String), String> {
    let (secret, shown) = if let Some(path) = &args.secret_file {
        (secret.clone(), format!("the secret in {}", path.display()))
    } else {
        // It opens nothing but the service on this machine, which has to be given it.
        let shown = in_form_of(&auth, secret.expose_secret());
        (shown.as_str().into(), shown)
    };
    let scheme = args.options.scheme_of_entry(auth, secret);
    let Some(name) = scheme.signs_as() else {
        return Ok((scheme, UNSIGNED.to_owned()));
    };
    scheme.check_secret().map_err(|why| {
        format!("cannot sign as {name}: {why}. Name a file with such a key by --secret-file")
    })?;
    Ok((scheme, format!("Signing as {name} with {shown}")))
}

/// Returns the local secret in the form that a scheme needs.
fn in_form_of(auth: &Auth, secret: &str) -> String {
    let key_encoding = auth.hmac.as_ref().and_then(|it| it.key_encoding);
    if key_encoding == Some(KeyEncoding::Hex) {
        secret.trim_start_matches("whsec_").to_owned()
    } else if auth.basic.is_some() && !secret.contains(':') {
        format!("listen:{secret}")
    } else {
        secret.to_owned()
    }
}

/// Returns the entries of the Ingestor's `auth` for which sender and receiver share a secret, ready to sign with.
fn entries_with_shared_secret(ingestor: &Value) -> Vec<Auth> {
    let mut entries: Vec<Auth> = super::known_items(ingestor, "/spec/source/webhook/auth");
    entries.retain(|auth| {
        // The Secrets of these may hold public keys.
        let is_shared = auth.jwt.is_none() && auth.mtls.is_none() && auth.public_key.is_none();
        is_shared && Descriptor::find(auth).is_some_and(|it| it.secret(auth).is_some())
    });
    let namespace = ingestor
        .pointer("/metadata/namespace")
        .and_then(Value::as_str);
    for auth in &mut entries {
        if let Some(zen) = auth.zen.as_mut().filter(|it| it.tenant.is_none()) {
            // Otherwise the tenant is taken from the URL, which here has none.
            zen.tenant = namespace.map(str::to_owned);
        }
        if let Some(hmac) = &mut auth.hmac {
            adopt_senders_format(hmac);
        }
    }
    entries
}

/// An Ingestor accepts several spellings of a signature, and a sender's library only one. Takes that one from the
/// catalogue, if a recipe there has the same headers.
fn adopt_senders_format(hmac: &mut HmacAuth) {
    let parse = |entry| serde_json::from_value::<Auth>(entry).ok()?.hmac;
    let is_same = |recipe: HmacAuth| {
        recipe.header.eq_ignore_ascii_case(&hmac.header)
            && recipe.timestamp_header == hmac.timestamp_header
            && recipe.encoding == hmac.encoding
    };
    let mut senders = CATALOGUE.values();
    let sender = senders.find(|it| parse(it.auth_entry("listen")).is_some_and(is_same));
    if let Some(signing) = sender.and_then(|it| parse(it.signing_entry("listen"))) {
        hmac.encoding = signing.encoding;
        hmac.separator = hmac.separator.or(signing.separator);
        hmac.timestamp_format = hmac.timestamp_format.or(signing.timestamp_format);
    }
}

/// Reads the user's secret for `listen`, and creates it at the first use.
fn local_secret(environment: &Environment) -> Result<SecretString, Failure> {
    let folder = |name| non_empty_variable(environment, name).map(PathBuf::from);
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
    let config = config.ok_or("HOME isn't set: name a file with a secret by --secret-file")?;
    let path = config.join("zen-fabric/listen-secret");
    if !path.exists() {
        create_secret(&path).map_err(|error| {
            let path = path.display();
            format!("cannot create {path}: {error}. Name another file by --secret-file")
        })?;
    }
    read_secret_file(&path)
}

fn create_secret(path: &Path) -> io::Result<()> {
    let mut random = [0_u8; 24];
    let filled = SysRng.try_fill_bytes(&mut random);
    filled.map_err(io::Error::other)?;
    path.parent().map(fs::create_dir_all).transpose()?;
    // Two commands may start at once, and both must read the same whole secret.
    let draft = path.with_extension(std::process::id().to_string());
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&draft)?;
    // These 48 hex digits are base64, too, as Standard Webhooks wants it.
    writeln!(file, "whsec_{}", base::text::hex(&random))?;
    let linked = fs::hard_link(&draft, path);
    fs::remove_file(&draft)?;
    linked.or_else(|error| if path.exists() { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        args: Args,
    }

    /// Returns the settings with which the local secret signs for an Ingestor with this entry.
    fn signing_entry(entry: Value) -> Auth {
        let args = CommandLine::parse_from(["listen", "hook", "--to=3000"]).args;
        let ingestor = json!({ "spec": { "source": { "webhook": { "auth": [entry] } } } });
        let auth = entries_with_shared_secret(&ingestor).remove(0);
        let secret = format!("whsec_{}", "0f".repeat(24)).into();
        with_secret(&args, auth, &secret).unwrap().0.auth().clone()
    }

    #[test]
    fn without_a_destination_each_sender_gets_its_own_format() {
        for (name, sender) in CATALOGUE.iter() {
            if sender.key.is_some() && !sender.has_public_key() {
                let expected: Auth = serde_json::from_value(sender.signing_entry("key")).unwrap();
                assert_eq!(signing_entry(sender.auth_entry("key")), expected, "{name}");
            }
        }
    }

    #[test]
    fn the_local_secret_serves_for_a_login_and_for_zen() {
        let settings = json!({ "secretRef": { "name": "key" } });
        assert!(signing_entry(json!({ "basic": settings })).basic.is_some());
        assert!(signing_entry(json!({ "zen": settings })).zen.is_some());
    }
}
