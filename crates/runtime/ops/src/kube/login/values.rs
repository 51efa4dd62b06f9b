//! Reads the credentials of a kubeconfig's user as client-go does. Errors name a field, and never quote credentials.

use std::fs;

use base64::prelude::*;

use base::secret::trimmed;

/// Returns a value without white space around it. An empty one counts as missing.
pub(super) fn text(value: Option<&str>) -> Option<&str> {
    value.map(trimmed).filter(|text| !text.is_empty())
}

/// Returns the path of a file. The crate kube has turned an empty one into the kubeconfig's directory.
pub(super) fn path(value: Option<&str>) -> Option<&str> {
    text(value).filter(|path| !path.ends_with('/'))
}

/// Returns the content of `FIELD-data`, or else of the file that `FIELD` names.
pub(super) fn data_or_file(
    field: &str,
    data: Option<&str>,
    file: Option<&str>,
) -> Result<Option<Vec<u8>>, String> {
    if let Some(data) = text(data) {
        let decoded = BASE64_STANDARD.decode(data.split_whitespace().collect::<String>());
        return decoded.map(Some).map_err(|_quotes_data| {
            format!("{field}-data is not base64: write what `base64 FILE` prints")
        });
    }
    // The path isn't shown, because people paste the key itself there.
    path(file).map(fs::read).transpose().map_err(|error| {
        format!("cannot read the file that {field} names: {error}. Base64 belongs in {field}-data")
    })
}
