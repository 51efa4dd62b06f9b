//! Checks the sizes and labels of a decision spec.

use api::{DecisionSpec, limits};

use super::pipeline::CompileError;

/// Checks the size limits again, since the journal may hold specs from before the API server enforced them.
pub(super) fn check_size_limits(spec: &DecisionSpec, errors: &mut Vec<CompileError>) {
    let mut check_count = |field: &str, count: usize, limit: usize| {
        if count > limit {
            errors.push(CompileError::at(
                field,
                format!("{count} entries, more than {limit}"),
            ));
        }
    };
    check_count("filters", spec.filters.len(), limits::FILTERS);
    check_count(
        "dedup.fields",
        spec.dedup.fields.len(),
        limits::FINGERPRINT_FIELDS,
    );
    check_count(
        "dedup.updateOn",
        spec.dedup.update_on.len(),
        limits::FINGERPRINT_FIELDS,
    );
    check_count(
        "normalize.details",
        spec.normalize.details.len(),
        limits::DETAILS,
    );
    check_count(
        "output.observation.labels",
        spec.labels.len(),
        limits::LABELS,
    );
    for (key, value) in &spec.labels {
        let field = format!("output.observation.labels[{key:?}]");
        if key.starts_with("zen.io/") {
            errors.push(CompileError::at(
                &field,
                "keys with the prefix zen.io/ are the fabric's own",
            ));
        } else if !is_label_key(key) {
            errors.push(CompileError::at(
                &field,
                "the key is no qualified name, such as example.com/team",
            ));
        } else if !(value.is_empty() || is_label_name(value)) {
            errors.push(CompileError::at(
                &field,
                "a value has at most 63 letters, digits, dashes, underscores and dots, and begins and ends with a letter or digit",
            ));
        }
    }
}

fn is_label_key(key: &str) -> bool {
    let (prefix, name) = match key.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, key),
    };
    let is_subdomain = |prefix: &str| {
        prefix.len() <= limits::SUBDOMAIN
            && prefix.split('.').all(|part| {
                is_label_name(part)
                    && part
                        .bytes()
                        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
            })
    };
    is_label_name(name) && prefix.is_none_or(is_subdomain)
}

fn is_label_name(text: &str) -> bool {
    let is_alphanumeric = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    text.len() <= limits::LABEL
        && is_alphanumeric(text.chars().next())
        && is_alphanumeric(text.chars().next_back())
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}
