//! The token that guards the dead letters: random, new at every start, in a file that only the process's user can read.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    net::SocketAddr,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use axum::{
    extract::{Request, State},
    http::{StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use rand::{TryRng as _, rngs::SysRng};
use secrecy::{ExposeSecret as _, SecretString};
use subtle::ConstantTimeEq as _;

use ops::admin_port::loopback::refuse_unless_loopback;

/// Name of the file in the data directory that has the admin port's token.
pub const TOKEN_FILE: &str = "admin-token";

/// Name of the file in the data directory that holds the admin server's URL.
pub const URL_FILE: &str = "admin-url";

/// File in the data directory with the web page's token, which opens only the page, the dead letters and the history.
pub const PAGE_FILE: &str = "page-token";

/// Token that callers must send to the guarded routes of the admin port (`Authorization: Bearer`).
#[derive(Clone, Debug)]
pub struct Token {
    secret: SecretString,
    /// A second token that is accepted, too.
    second_secret: Option<SecretString>,
}

/// Name of the token that a request has shown to a guard whose first token is the admin's, for the audit.
#[derive(Clone, Copy, Debug)]
pub struct TokenUser(pub &'static str);

/// Error when a file with the admin port's token or URL could not be written or read.
#[derive(Debug, thiserror::Error)]
#[error("cannot {attempt} {}", path.display())]
pub struct FileError {
    attempt: &'static str,
    path: PathBuf,
    #[source]
    source: io::Error,
}

impl Token {
    /// Creates a new token for the admin port, and writes it and the port's URL into `data_dir`.
    ///
    /// # Errors
    /// The random source or the disk fails. One of the two files may have been written then.
    pub fn write(data_dir: &Path, address: SocketAddr) -> Result<Self, FileError> {
        let token = Self::generate(&data_dir.join(TOKEN_FILE))?;
        write_atomically(&data_dir.join(URL_FILE), &format!("http://{address}"))?;
        Ok(token)
    }

    /// Creates a token for the web page, and writes it into `data_dir`. With `reuse`, the token of an earlier process
    /// is used again, so that an open page works on after a restart.
    pub fn write_page(data_dir: &Path, reuse: bool) -> Result<Self, FileError> {
        let path = data_dir.join(PAGE_FILE);
        match fs::read_to_string(&path) {
            Ok(text) if reuse && text.len() == TOKEN_LENGTH => Ok(Self::from_text(text)),
            Ok(_) | Err(_) => Self::generate(&path),
        }
    }

    /// Creates a token that is in no file.
    pub fn random() -> io::Result<Self> {
        let mut random = [0_u8; 32];
        let filled = SysRng.try_fill_bytes(&mut random);
        filled.map_err(io::Error::other)?;
        Ok(Self::from_text(BASE64_URL_SAFE_NO_PAD.encode(random)))
    }

    /// Creates a random token and writes it to the file `path`.
    fn generate(path: &Path) -> Result<Self, FileError> {
        let token = Self::random().map_err(|source| FileError {
            attempt: "make a token for",
            path: path.to_owned(),
            source,
        })?;
        write_atomically(path, token.secret.expose_secret())?;
        Ok(token)
    }

    /// Creates a token that accepts only `text`. [`Self::or`] can add a second accepted secret.
    fn from_text(text: String) -> Self {
        Self {
            secret: SecretString::from(text),
            second_secret: None,
        }
    }

    /// Returns this token with `other` as an alternative: callers may send either of the two.
    #[must_use]
    pub fn or(self, other: &Self) -> Self {
        Self {
            second_secret: Some(other.secret.clone()),
            ..self
        }
    }

    /// Returns this token without the alternative that [`Self::or`] has added.
    #[must_use]
    pub fn without_alternative(&self) -> Self {
        Self {
            secret: self.secret.clone(),
            second_secret: None,
        }
    }

    /// Returns the URL of the admin port's web page, with this token. The token is in the fragment, which browsers
    /// don't send to servers.
    #[must_use]
    pub fn link(&self, admin_url: &str) -> String {
        format!("{admin_url}/#{}", self.secret.expose_secret())
    }

    /// Reads the admin port's token and URL from `data_dir`.
    ///
    /// # Errors
    /// A file can't be read, because no server was started with this data directory, or another user has started
    /// it.
    pub fn read(data_dir: &Path) -> Result<(Self, String), FileError> {
        Self::read_file(data_dir, TOKEN_FILE)
    }

    /// Reads the admin port's token from `data_dir`, for a request to `url`.
    ///
    /// # Errors
    /// A file can't be read, or `url` leads elsewhere than the URL beside the token. Another server must not get it.
    pub fn read_for(data_dir: &Path, url: &str) -> Result<Self, FileError> {
        let (token, stored_url) = Self::read(data_dir)?;
        if is_same_port(&stored_url, url) {
            return Ok(token);
        }
        Err(FileError {
            attempt: "compare --admin-url with",
            path: data_dir.join(URL_FILE),
            source: io::Error::other(format!(
                "the admin token is sent only to {stored_url}. If {url} leads to the same process, as a forwarded port does, write it into that file"
            )),
        })
    }

    /// Reads the token in the file `name` of `data_dir`, and the admin port's URL.
    pub fn read_file(data_dir: &Path, name: &str) -> Result<(Self, String), FileError> {
        let read = |name| {
            let path = data_dir.join(name);
            fs::read_to_string(&path)
                .map(|text| text.trim().to_owned())
                .map_err(|source| FileError {
                    attempt: "read",
                    path,
                    source,
                })
        };
        Ok((Self::from_text(read(name)?), read(URL_FILE)?))
    }

    /// Returns the value of an `Authorization` header with this token.
    #[must_use]
    pub fn bearer(&self) -> String {
        format!("Bearer {}", self.secret.expose_secret())
    }

    /// Returns whether an `Authorization` header has this token or its alternative. Compares in constant time.
    #[must_use]
    pub fn accepts(&self, authorization: &[u8]) -> bool {
        let mut tokens = std::iter::once(&self.secret).chain(&self.second_secret);
        tokens.any(|token| {
            let bearer = format!("Bearer {}", token.expose_secret());
            bearer.as_bytes().ct_eq(authorization).into()
        })
    }

    /// Returns whether a request has this token in its `Authorization` header.
    #[must_use]
    pub fn authorizes(&self, request: &Request) -> bool {
        let authorization = request.headers().get(header::AUTHORIZATION);
        authorization.is_some_and(|value| self.accepts(value.as_bytes()))
    }
}

/// Returns whether `url` leads to the socket of `stored_url`, although it may name this machine otherwise.
fn is_same_port(stored_url: &str, url: &str) -> bool {
    let url = url.trim_end_matches('/');
    let socket = |url: &str| {
        let address = url.strip_prefix("http://")?;
        let address = address.replace("localhost:", "127.0.0.1:");
        address.parse::<SocketAddr>().ok()
    };
    let (Some(stored), Some(given)) = (socket(stored_url), socket(url)) else {
        return stored_url.trim_end_matches('/') == url;
    };
    let is_local = stored.ip().is_unspecified() && given.ip().is_loopback();
    stored == given || is_local && stored.port() == given.port()
}

/// Writes a file of mode 0600 beside `path` and moves it there, so that a reader finds the old text
/// or the new.
fn write_atomically(path: &Path, text: &str) -> Result<(), FileError> {
    let write_error = |source| FileError {
        attempt: "write",
        path: path.to_owned(),
        source,
    };
    let temporary = path.with_extension("new");
    if let Err(error) = fs::remove_file(&temporary)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(write_error(error));
    }
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)
        .map_err(write_error)?;
    file.write_all(text.as_bytes()).map_err(write_error)?;
    fs::rename(&temporary, path).map_err(write_error)
}

/// Length of a token: 32 bytes in base64.
const TOKEN_LENGTH: usize = 43;

/// Refuses a request unless it comes from a loopback address and has the bearer token.
pub async fn guard(State(token): State<Token>, mut request: Request, next: Next) -> Response {
    if let Some(refusal) = refuse_unless_loopback(&request) {
        return refusal;
    }
    if !token.authorizes(&request) {
        let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
        let message = format!(
            "show the token in `{TOKEN_FILE}` of the data directory; `zen-fabric page` prints the page's link\n"
        );
        return (StatusCode::UNAUTHORIZED, challenge, message).into_response();
    }
    let is_admin = token.without_alternative().authorizes(&request);
    let user = TokenUser(if is_admin { TOKEN_FILE } else { PAGE_FILE });
    request.extensions_mut().insert(user);
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn token_is_private_and_new_per_start() {
        let dir = tempfile::tempdir().unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], 8081));
        let first = Token::write(dir.path(), address).unwrap();
        let second = Token::write(dir.path(), address).unwrap();
        let metadata = fs::metadata(dir.path().join(TOKEN_FILE)).unwrap();
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
        let (read, url) = Token::read(dir.path()).unwrap();
        assert_eq!(url, "http://127.0.0.1:8081");
        assert!(second.accepts(read.bearer().as_bytes()));
        assert!(!first.accepts(read.bearer().as_bytes()));
        assert!(!second.accepts(b""));
        assert!(!format!("{second:?}").contains(second.secret.expose_secret()));
    }

    #[test]
    fn missing_token_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let error = Token::read(dir.path()).unwrap_err();
        assert!(error.to_string().ends_with(TOKEN_FILE));
    }
}
