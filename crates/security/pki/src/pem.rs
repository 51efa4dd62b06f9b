//! Reads PEM as editors and shells save it.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use zeroize::Zeroizing;

/// The parser's own errors quote lines, which might be those of a key. So they aren't passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("it is not a PEM certificate: it has no line -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error("it is not a PEM certificate: a block is cut off, or has lost its line breaks")]
    Damaged,
    #[error("it is not an unencrypted PEM key: `openssl pkey -in FILE` prints one")]
    NoKey,
}

/// Returns PEM without byte order marks and indentation, and with a line break between files that `cat` has joined.
/// PEM is ASCII, so dropping all other bytes also decodes UTF-16.
#[must_use]
pub fn normalized(pem: &[u8]) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(pem.len() + 1));
    for line in pem.split(|byte| b"\r\n".contains(byte)) {
        let printable = line.iter().filter(|byte| (b' '..=b'~').contains(*byte));
        let line = Zeroizing::new(printable.copied().map(char::from).collect::<String>());
        if !line.trim().is_empty() {
            text.extend([line.trim(), "\n"]);
        }
    }
    Zeroizing::new(text.replace("----------BEGIN ", "-----\n-----BEGIN "))
}

/// Returns all certificates, of which there is at least one.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = normalized(pem);
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    match parsed {
        Ok(all) if all.is_empty() => Err(Error::NoCertificate),
        Ok(all) => Ok(all),
        Err(_) => Err(Error::Damaged),
    }
}

/// Returns the first private key.
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, Error> {
    PrivateKeyDer::from_pem_slice(normalized(pem).as_bytes()).map_err(|_quotes_key| Error::NoKey)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &str = "-----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----\n";

    #[test]
    fn no_certificate_of_a_bundle_is_skipped() {
        let marked = format!("\u{feff}{BLOCK}");
        let files: [Vec<u8>; 7] = [
            marked.clone().into(),
            marked.trim_end().into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            BLOCK.replace('\n', "\t\r\n").into(),
            BLOCK.replace('\n', "\n    ").into(),
            format!("subject=CN = Zürich\n{BLOCK}").into(),
        ];
        for file in files {
            let expected = vec![CertificateDer::from(vec![1, 2, 3]); 2];
            assert_eq!(certificates(&file.repeat(2)), Ok(expected), "{file:?}");
        }
    }

    #[test]
    fn other_text_is_refused() {
        assert_eq!(certificates(b"AQID"), Err(Error::NoCertificate));
        assert_eq!(certificates(&BLOCK.as_bytes()[..32]), Err(Error::Damaged));
        assert_eq!(private_key(BLOCK.as_bytes()), Err(Error::NoKey));
    }
}
