//! Finds fields of valid Ingestors that can't work: expressions that read something that no event has, and settings
//! that contradict each other.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod constants;
mod senders;

use cel::{Lookup, Program, Scope, Variable};
use decide::{media, vocabulary};

use api::{
    Ingestor,
    ingestor::{Field, Inside, Normalize},
};
use endpoint::routes::Endpoint;

/// Field of a valid Ingestor that can't work as it is written, such as an expression that reads a missing header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Path of the field that can't work, below the Ingestor's `spec`.
    pub field: String,
    pub why: String,
    /// True if this mistake keeps every event of the Ingestor from becoming an Observation.
    pub fatal: bool,
}

/// Returns the mistakes in a valid Ingestor, such as an expression that reads a header that no event has.
/// `endpoint` is `None` if the Ingestor's events come from inside the cluster.
#[must_use]
pub fn find(ingestor: &Ingestor, endpoint: Option<&Endpoint>) -> Vec<Finding> {
    let spec = &ingestor.spec;
    let normalize = &spec.normalize;
    let context = LintContext {
        endpoint,
        normalize,
        cluster_source: spec.source.inside(),
    };
    let mut findings = Vec::new();
    if let Some(text) = &spec.explode {
        findings.extend(context.lint_expression("explode", text, true));
        findings.extend(lint_explode(text));
    }
    let scope = match spec.explode {
        Some(_) => Scope::REQUEST.with(Variable::Item),
        None => Scope::REQUEST,
    };
    for (name, field) in normalize_fields(normalize) {
        findings.extend(constants::find(&format!("normalize.{name}"), field, scope));
        let is_required = ["category", "severity", "eventType"].contains(&name.as_str());
        if let Some(text) = &field.expression {
            let is_needed = is_required && field.default.is_none();
            let path = format!("normalize.{name}.expression");
            findings.extend(context.lint_expression(&path, text, is_needed));
        }
    }
    for (index, filter) in spec.filters.iter().enumerate() {
        let path = format!("filters[{index}].keepIf");
        findings.extend(context.lint_expression(&path, &filter.keep_if, false));
    }
    for (index, text) in spec.dedup.fields.iter().enumerate() {
        let path = format!("dedup.fields[{index}]");
        // A field of the Observation is written without `why_event_field_absent`.
        match text.strip_prefix("details.") {
            Some(detail) if normalize.details.contains_key(detail) => {}
            Some(detail) => findings.push(Finding {
                field: path,
                why: unknown_detail(detail),
                fatal: false,
            }),
            None => findings.extend(context.lint_expression(&path, text, false)),
        }
    }
    findings.extend(lint_vocabulary("severity", &normalize.severity, |word| {
        vocabulary::severity(word).is_some()
    }));
    findings.extend(lint_vocabulary("category", &normalize.category, |word| {
        vocabulary::category(word).is_some()
    }));
    if let Some(endpoint) = endpoint {
        findings.extend(senders::find(endpoint));
    }
    findings.dedup();
    findings
}

/// Returns the fields of an Ingestor's `normalize`, each with its path below `normalize`.
fn normalize_fields(normalize: &Normalize) -> Vec<(String, &Field)> {
    let resource = normalize.resource.iter().flat_map(|resource| {
        [
            ("resource.apiVersion", resource.api_version.as_ref()),
            ("resource.kind", resource.kind.as_ref()),
            ("resource.namespace", resource.namespace.as_ref()),
            ("resource.name", resource.name.as_ref()),
        ]
    });
    let top_level = [
        ("source", normalize.source.as_ref()),
        ("category", Some(&normalize.category)),
        ("severity", Some(&normalize.severity)),
        ("eventType", Some(&normalize.event_type)),
        ("detectedAt", normalize.detected_at.as_ref()),
        ("ended", normalize.ended.as_ref()),
    ];
    let named = top_level.into_iter().chain(resource);
    let named = named.filter_map(|(name, field)| Some((name.to_owned(), field?)));
    let details = normalize.details.iter();
    let details = details.map(|(name, field)| (format!("details.{name}"), field));
    named.chain(details).collect()
}

struct LintContext<'a> {
    endpoint: Option<&'a Endpoint>,
    normalize: &'a Normalize,
    /// Source inside the cluster, if the Ingestor has one instead of an endpoint.
    cluster_source: Option<Inside<'a>>,
}

impl LintContext<'_> {
    /// Returns a finding for each part of an expression that reads something that no event has. `is_needed`:
    /// without the expression's result, no event becomes an Observation.
    fn lint_expression(&self, path: &str, text: &str, is_needed: bool) -> Vec<Finding> {
        let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
        // One that doesn't compile has its own error.
        let program = Program::compile(text, scope).ok();
        let lookups = program.iter().flat_map(Program::lookups);
        lookups
            .filter_map(|lookup| {
                Some(Finding {
                    field: path.to_owned(),
                    why: self.why_absent(&lookup)?,
                    fatal: is_needed && lookup.needed,
                })
            })
            .collect()
    }

    /// Returns why no event has the value that an expression reads with `lookup`. `None`: an event may have it.
    fn why_absent(&self, lookup: &Lookup) -> Option<String> {
        let name = lookup.path.first()?;
        match lookup.variable {
            Variable::Headers | Variable::HeaderValues => self.why_header_absent(name),
            Variable::Body => {
                if let Some(source) = self.cluster_source {
                    return source.lacks_field(name);
                }
                let types = &self.endpoint?.content_types;
                let is_text = types.iter().all(|media_type| {
                    !media::is_json(media_type) && media_type != "application/x-www-form-urlencoded"
                });
                is_text.then(|| {
                    format!(
                        "the body is a text where contentTypes is {}: {}",
                        types.join(", "),
                        advice_for_text_body(types, name)
                    )
                })
            }
            Variable::Event => self.why_event_field_absent(lookup, name),
            Variable::Query | Variable::QueryValues => self
                .endpoint
                .is_none()
                .then(|| format!("what comes from inside the cluster has no query: {name}")),
            Variable::Item
            | Variable::Source
            | Variable::Now
            | Variable::Object
            | Variable::This
            | Variable::Old => None,
        }
    }

    fn why_header_absent(&self, name: &str) -> Option<String> {
        let lower = name.to_ascii_lowercase();
        if *name != *lower {
            return Some(format!(
                "header names are in lower case here, whatever the sender writes: headers['{lower}']"
            ));
        }
        let Some(endpoint) = self.endpoint else {
            return self.cluster_source?.lacks_header(name);
        };
        let is_hidden = endpoint
            .hidden
            .iter()
            .any(|is_hidden| is_hidden.as_str() == name);
        is_hidden.then(|| {
            format!("the header {name} carries a credential, and is not stored with the event")
        })
    }

    fn why_event_field_absent(&self, lookup: &Lookup, name: &str) -> Option<String> {
        let inner = lookup.path.get(1);
        let why_never_equal = |canonical: fn(&str) -> Option<&'static str>| {
            let mut compared = lookup.compared.iter().map(|word| &**word);
            let word = compared.find(|word| canonical(word) != Some(*word))?;
            let hint = canonical(word).map(|word| format!(": write '{word}'"));
            Some(format!(
                "event.{name} is never '{word}'{}",
                hint.unwrap_or_default()
            ))
        };
        match name {
            "severity" => {
                why_never_equal(|word| vocabulary::severity(word).map(vocabulary::severity_word))
            }
            "category" => {
                why_never_equal(|word| vocabulary::category(word).map(vocabulary::category_word))
            }
            "resource" if self.normalize.resource.is_none() => {
                Some("normalize makes no resource, so that no event has one".to_owned())
            }
            "ended" if self.normalize.ended.is_none() => {
                Some("normalize has no ended, so that no event has it".to_owned())
            }
            "source" | "eventType" | "detectedAt" | "ended" | "resource" => None,
            "details" => inner
                .filter(|detail| !self.normalize.details.contains_key(&***detail))
                .map(|detail| unknown_detail(detail)),
            _ => Some(format!(
                "event has no {name}, but source, category, severity, eventType, detectedAt, ended, resource and details"
            )),
        }
    }
}

/// Returns advice for the author of an expression on how to get a field out of a body that is text.
fn advice_for_text_body(types: &[String], name: &str) -> String {
    if types.iter().any(|media| media.starts_with("multipart/")) {
        return format!(
            r#"the field {name} of a form is body.split('name="{name}"')[1].split('\r\n\r\n')[1].split('\r\n--')[0]"#
        );
    }
    if types
        .iter()
        .any(|media| media.ends_with("/xml") || media.ends_with("+xml"))
    {
        return format!("the element {name} is body.split('<{name}>')[1].split('</{name}>')[0]");
    }
    format!("a field of JSON in it is json.decode(body).{name}")
}

fn unknown_detail(name: &str) -> String {
    format!("normalize.details makes no {name}, so that no event has it")
}

/// Finds the texts that the expression of the field `name` can return and that aren't valid there, such as a
/// misspelled severity.
fn lint_vocabulary(name: &str, field: &Field, is_known: fn(&str) -> bool) -> Vec<Finding> {
    let program = field.expression.as_deref();
    let scope = Scope::REQUEST.with(Variable::Item);
    let program = program.and_then(|text| Program::compile(text, scope).ok());
    let Some((texts, is_exhaustive)) = program.map(|program| program.outcomes()) else {
        return Vec::new();
    };
    let is_valid =
        |text: &str| field.map.contains_key(text) || vocabulary::is_blank(text) || is_known(text);
    let is_never_valid =
        is_exhaustive && field.default.is_none() && !texts.iter().any(|text| is_valid(text));
    let invalid = texts.iter().filter(|text| !is_valid(text));
    invalid
        .map(|text| Finding {
            field: format!("normalize.{name}.expression"),
            why: format!("it can give '{text}', which is no {name} that is known"),
            fatal: is_never_valid,
        })
        .collect()
}

/// Returns a finding if `explode`, which splits an event into items, never returns a list.
fn lint_explode(text: &str) -> Option<Finding> {
    let program = Program::compile(text, Scope::REQUEST).ok()?;
    program.never_lists().then(|| Finding {
        field: "explode".to_owned(),
        why: "it never gives a list, and so no event has an item".to_owned(),
        fatal: true,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn found(change: impl Fn(&mut Value)) -> Vec<(String, bool)> {
        let mut object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
            "metadata": { "name": "a", "namespace": "team" },
            "spec": {
                "source": { "webhook": {
                    "auth": [{ "apiKey": { "header": "X-Key", "secretRef": { "name": "s" } } }],
                } },
                "normalize": {
                    "category": { "value": "security" }, "severity": { "value": "info" },
                    "eventType": { "value": "x" }, "details": { "rule": { "expression": "body.rule" } },
                },
            },
        });
        change(&mut object["spec"]);
        let ingestor: Ingestor = serde_json::from_value(object).unwrap();
        let endpoint = Endpoint::of(&ingestor).ok();
        let found = find(&ingestor, endpoint.as_ref()).into_iter();
        found
            .map(|one| (format!("{}: {}", one.field, one.why), one.fatal))
            .collect()
    }

    /// Returns mistakes for the test to put into an Ingestor's spec: path, value, a part of the expected finding,
    /// and whether the finding is fatal.
    fn cases() -> Vec<(&'static str, Value, &'static str, bool)> {
        vec![
            (
                "/normalize/eventType",
                json!({ "expression": "headers['X-GitHub-Event']" }),
                "headers['x-github-event']",
                true,
            ),
            (
                "/normalize/eventType",
                json!({ "expression": "headers['X-Type']", "default": "x" }),
                "in lower case",
                false,
            ),
            (
                "/normalize/severity",
                json!({ "expression": "headers['x-key']" }),
                "carries a credential",
                true,
            ),
            (
                "/normalize/severity",
                json!({ "expression": "'hihg'" }),
                "no severity that is known",
                true,
            ),
            (
                "/normalize/severity",
                json!({ "expression": "has(body.a) ? 'hihg' : 'low'" }),
                "'hihg'",
                false,
            ),
            (
                "/normalize/details/x",
                json!({ "expression": "headers.?Accept" }),
                "headers['accept']",
                false,
            ),
            (
                "/filters",
                json!([{ "name": "a", "keepIf": "event.severity != 'WARNING'" }]),
                "write 'medium'",
                false,
            ),
            (
                "/filters",
                json!([{ "name": "a", "keepIf": "event.category in ['Security']" }]),
                "write 'security'",
                false,
            ),
            (
                "/filters",
                json!([{ "name": "a", "keepIf": "event.details.image == 'x'" }]),
                "makes no image",
                false,
            ),
            (
                "/filters",
                json!([{ "name": "a", "keepIf": "has(event.type)" }]),
                "event has no type",
                false,
            ),
            (
                "/filters",
                json!([{ "name": "a", "keepIf": "event.resource.kind == 'Pod'" }]),
                "no resource",
                false,
            ),
            (
                "/dedup",
                json!({ "strategy": "fingerprint", "fields": ["details.image"] }),
                "makes no image",
                false,
            ),
            (
                "/explode",
                json!("size(body.items)"),
                "never gives a list",
                true,
            ),
        ]
    }

    fn put(spec: &mut Value, at: &str, value: &Value) {
        let mut place = spec;
        for name in at.trim_start_matches('/').split('/') {
            place = &mut place[name];
        }
        *place = value.clone();
    }

    #[test]
    fn impossible_lookups_are_found() {
        assert_eq!(found(|_| {}), []);
        for (at, value, told, fatal) in cases() {
            let found = found(|spec| put(spec, at, &value));
            assert_eq!(found.len(), 1, "{value}: {found:?}");
            assert!(found[0].0.contains(told), "{found:?}");
            assert_eq!(found[0].1, fatal, "{found:?}");
        }
    }

    #[test]
    fn log_line_has_its_origin() {
        let told = |expression: &str| {
            found(|spec| {
                spec["source"] = json!({ "logs": { "podSelector": "app" } });
                let expression = json!({ "expression": expression });
                put(spec, "/normalize/details/x", &expression);
                put(spec, "/normalize/details/rule", &json!({ "value": "x" }));
            })
        };
        for header in ["pod", "container", "time", "cut"] {
            assert_eq!(told(&format!("headers.?{header}")), []);
        }
        assert_eq!(told("headers.?change").len(), 1);
    }

    #[test]
    fn object_has_no_request() {
        let told = |expression: &str| {
            found(|spec| {
                spec["source"] = json!({ "informer": { "version": "v1", "resource": "pods" } });
                let expression = json!({ "expression": expression });
                put(spec, "/normalize/eventType", &expression);
            })
        };
        assert_eq!(told("'pod_' + body.status.phase"), []);
        for (expression, why) in [
            ("headers['x-github-event']", "has no header"),
            ("query.kind", "has no query"),
        ] {
            let found = told(expression);
            assert!(
                matches!(&found[..], [(told, true)] if told.contains(why)),
                "{found:?}"
            );
        }
    }

    #[test]
    fn log_line_has_pod_but_no_fields() {
        let told = |expression: &str| {
            found(|spec| {
                spec["normalize"].as_object_mut().unwrap().remove("details");
                spec["source"] = json!({ "logs": { "podSelector": "app=web" } });
                let expression = json!({ "expression": expression });
                put(spec, "/normalize/eventType", &expression);
            })
        };
        assert_eq!(told("body.contains('x') ? headers.pod : headers.time"), []);
        let found = told("body.level");
        assert!(
            matches!(&found[..], [(told, true)] if told.contains("json.decode(body).level")),
            "{found:?}"
        );
    }

    #[test]
    fn text_body_needs_json_decode() {
        let plain = |expression: &'static str| {
            move |spec: &mut Value| {
                put(spec, "/source/webhook/contentTypes", &json!(["text/plain"]));
                put(spec, "/normalize/details", &json!({}));
                put(
                    spec,
                    "/normalize/eventType",
                    &json!({ "expression": expression }),
                );
            }
        };
        let [(told, fatal)] = &found(plain("body.Type"))[..] else {
            panic!()
        };
        assert!(told.contains("json.decode(body).Type") && *fatal, "{told}");
        assert_eq!(found(plain("json.decode(body).Type")), []);
    }

    #[test]
    fn advice_for_form_and_xml_works() {
        let form = "--limit\r\nContent-Disposition: form-data; name=\"kind\"\r\nContent-Type: text/plain\r\n\r\nplay\r\n--limit--\r\n";
        for (content_type, body) in [
            ("multipart/form-data", form),
            ("application/xml", "<a><kind>play</kind></a>"),
            ("application/rss+xml", "<a><kind>play</kind></a>"),
        ] {
            let told = advice_for_text_body(&[content_type.to_owned()], "kind");
            let (_, advice) = told.split_once(" is ").unwrap();
            let compared = format!("{advice} == 'play'");
            let program = Program::compile(&compared, Scope::REQUEST).unwrap();
            let mut inputs = cel::Inputs::default();
            inputs.set(Variable::Body, cel::Value::text(body));
            let same = program.evaluate(&inputs, &mut cel::Budget::default());
            assert!(
                matches!(same, Ok(cel::Value::Bool(true))),
                "{advice}: {same:?}"
            );
        }
    }

    #[test]
    fn provider_mismatches_are_found() {
        let secret = json!({ "name": "s" });
        let by = |scheme: &str| json!({ scheme: { "secretRef": secret } });
        let sns = json!({ "sns": { "topicArns": ["arn:aws:sns:eu-west-1:123456789012:alerts"] } });
        let hmac = json!({ "hmac": { "secretRef": secret, "header": "x-zm-signature" } });
        let xml = json!(["application/xml"]);
        let rows = [
            (
                json!([by("github")]),
                "contentTypes",
                xml.clone(),
                "GitHub sends",
                true,
            ),
            (
                json!([by("stripe")]),
                "contentTypes",
                xml.clone(),
                "Stripe sends",
                true,
            ),
            (
                json!([by("stripe"), by("shopify")]),
                "contentTypes",
                xml,
                "Stripe sends",
                false,
            ),
            (
                json!([sns]),
                "maxBodyBytes",
                json!(1_000),
                "text/plain",
                true,
            ),
            (
                json!([by("twilio")]),
                "maxBodyBytes",
                json!(1_000),
                "urlencoded",
                false,
            ),
            (
                json!([by("github")]),
                "methods",
                json!(["PUT"]),
                "POST",
                true,
            ),
            (
                json!([by("github")]),
                "handshake",
                json!("slack"),
                "`slack`",
                false,
            ),
            (
                json!([by("gitlabToken")]),
                "handshake",
                json!("github"),
                "`github`",
                false,
            ),
            (
                json!([hmac]),
                "handshake",
                json!("zoom"),
                "v0:{timestamp}:{body}",
                false,
            ),
            (
                json!([by("bitbucket")]),
                "idempotency",
                json!({ "header": "X-Hook-UUID" }),
                "names none",
                true,
            ),
            (
                json!([by("shopify")]),
                "idempotency",
                json!({ "header": "X-Shopify-Topic" }),
                "names none",
                true,
            ),
        ];
        for (auth, field, value, told, fatal) in rows {
            let found = found(|spec| {
                put(spec, "/normalize/details", &json!({}));
                put(spec, "/source/webhook/auth", &auth);
                put(spec, &format!("/source/webhook/{field}"), &value);
            });
            assert_eq!(found.len(), 1, "{auth} {value}: {found:?}");
            assert!(found[0].0.contains(told), "{found:?}");
            assert_eq!(found[0].1, fatal, "{found:?}");
        }
        let found = |scheme: &str, handshake: &str, status: u16| {
            found(|spec| {
                put(spec, "/source/webhook/auth", &json!([by(scheme)]));
                put(spec, "/source/webhook/handshake", &json!(handshake));
                let answer = json!({ "status": status });
                put(spec, "/source/webhook/response", &answer);
            })
        };
        assert_eq!(found("slack", "slack", 202), []);
        assert_eq!(found("github", "meta", 202), []);
        let again = &found("github", "meta", 204)[..];
        assert!(matches!(again, [(told, false)] if told.contains("answered with 200")));
    }
}
