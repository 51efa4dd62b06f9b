//! Finds fields of valid Ingestors that can't work: reads of data that no event has, and contradictory settings.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod batches;
mod constants;
mod senders;
pub mod sharing;

use cel::{Budget, Inputs, Lookup, Program, Scope, Value, Variable};
use decide::{forward::lower_case_advice, media, vocabulary};

use api::{
    Ingestor,
    ingestor::{ClusterSource, Dedup, Field, Normalize},
};
use endpoint::routes::Endpoint;

/// Operations that a condition gets to show that it is constant. One that is so by mistake needs a few.
const CONSTANT_OPERATIONS: u64 = 1_000;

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
/// `endpoint` is `None` if the Ingestor has no webhook.
#[must_use]
pub fn find(ingestor: &Ingestor, endpoint: Option<&Endpoint>) -> Vec<Finding> {
    let spec = ingestor.spec.expanded();
    let normalize = &spec.normalize;
    let context = LintContext {
        normalize,
        ..LintContext::new(ingestor, endpoint)
    };
    let mut findings = Vec::new();
    if let Some(text) = &spec.explode {
        // `explode` splits an event into items, so no Observation is made if it fails.
        let must_succeed = true;
        findings.extend(context.lint_expression("explode", text, must_succeed));
        findings.extend(lint_explode(text));
    }
    let scope = match spec.explode {
        Some(_) => Scope::REQUEST.with(Variable::Item),
        None => Scope::REQUEST,
    };
    for (name, field) in normalize_fields(normalize) {
        findings.extend(constants::lint_constants(
            &format!("normalize.{name}"),
            field,
            scope,
        ));
        let is_mandatory = ["category", "severity", "eventType"].contains(&name.as_str());
        if let Some(text) = &field.expression {
            let must_succeed = is_mandatory && field.default.is_none();
            let path = format!("normalize.{name}.expression");
            findings.extend(context.lint_expression(&path, text, must_succeed));
        }
    }
    let must_succeed = false;
    for (index, filter) in spec.filters.iter().enumerate() {
        let path = format!("filters[{index}].keepIf");
        findings.extend(context.lint_expression(&path, &filter.keep_if, must_succeed));
    }
    let entries = 0..spec.output.destinations.len();
    findings.extend(entries.flat_map(|index| find_in_entry(ingestor, endpoint, index)));
    findings.extend(context.lint_dedup(&spec.dedup));
    findings.extend(lint_vocabulary("severity", &normalize.severity, |word| {
        vocabulary::severity(word).is_some()
    }));
    findings.extend(lint_vocabulary("category", &normalize.category, |word| {
        vocabulary::category(word).is_some()
    }));
    if let Some(endpoint) = endpoint {
        findings.extend(senders::lint_endpoint(endpoint));
    }
    let webhook = spec.source.webhook.iter();
    findings.extend(webhook.flat_map(batches::lint_webhook));
    findings.dedup();
    findings
}

/// Returns the mistakes in `when` and `key` of the entry of `output.destinations` with this index.
#[must_use]
pub fn find_in_entry(
    ingestor: &Ingestor,
    endpoint: Option<&Endpoint>,
    index: usize,
) -> Vec<Finding> {
    let Some(entry) = ingestor.spec.output.destinations.get(index) else {
        return Vec::new();
    };
    let context = LintContext::new(ingestor, endpoint);
    let path = |field| format!("output.destinations[{index}].{field}");
    let (mut findings, must_succeed) = (Vec::new(), false);
    for (field, text) in [("when", &entry.when), ("key", &entry.key)] {
        let lint = |text: &String| context.lint_expression(&path(field), text, must_succeed);
        findings.extend(text.iter().flat_map(lint));
    }
    if entry.when.as_deref().is_some_and(is_false_by_mistake) {
        findings.push(Finding {
            field: path("when"),
            why: "it is false whatever the event: compare a field of body, headers or query"
                .to_owned(),
            fatal: false,
        });
    }
    findings
}

/// Returns a finding for each entry whose `when` fails on a body that lacks a field. Every event may have that, so no
/// status shows these. An entry that also reads something else, such as the header with the event's type, is trusted.
#[must_use]
pub fn unguarded_whens(ingestor: &Ingestor) -> Vec<Finding> {
    let entries = ingestor.spec.output.destinations.iter().enumerate();
    let finding = |(index, entry): (usize, &api::ingestor::Forward)| {
        let when = Program::compile(entry.when.as_ref()?, Scope::REQUEST).ok()?;
        let mut lookups = when.lookups().into_iter();
        let may_fail = when.uses() == Scope::default().with(Variable::Body)
            || lookups.any(|it| it.variable == Variable::Body && it.needed);
        let advice = decide::forward::when_advice(&when).filter(|_| may_fail)?;
        Some(Finding {
            field: format!("output.destinations[{index}].when"),
            why: format!("each event on which it fails becomes a dead letter. If {advice}"),
            fatal: false,
        })
    };
    entries.filter_map(finding).collect()
}

/// Returns whether a condition is false without reading anything. A plain `false` is meant so.
fn is_false_by_mistake(text: &str) -> bool {
    let evaluate = |program: Program| {
        let (no_inputs, mut budget) = (Inputs::default(), Budget::new(CONSTANT_OPERATIONS));
        program.evaluate(&no_inputs, &mut budget).ok()
    };
    let result = Program::compile(text, Scope::REQUEST)
        .ok()
        .and_then(evaluate);
    text.trim() != "false" && matches!(result, Some(Value::Bool(false)))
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
    cluster_source: Option<ClusterSource<'a>>,
    is_body_a_list: bool,
}

impl<'a> LintContext<'a> {
    fn new(ingestor: &'a Ingestor, endpoint: Option<&'a Endpoint>) -> Self {
        let webhook = ingestor.spec.source.webhook.as_ref();
        Self {
            endpoint,
            normalize: &ingestor.spec.normalize,
            cluster_source: ingestor.spec.source.in_cluster(),
            is_body_a_list: webhook.is_some_and(batches::is_body_a_list),
        }
    }

    /// Returns a finding for each field access (`Lookup`) in a CEL expression that can't work for any event. A finding
    /// is fatal if the expression must succeed for an Observation to be made, and fails without the field (`needed`).
    fn lint_expression(&self, path: &str, text: &str, must_succeed: bool) -> Vec<Finding> {
        let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
        // An expression that doesn't compile is reported elsewhere, and gives no finding here.
        let program = Program::compile(text, scope).ok();
        let lookups = program.iter().flat_map(Program::lookups);
        let finding = |lookup: Lookup| {
            Some(Finding {
                field: path.to_owned(),
                why: self.why_absent(&lookup)?,
                fatal: must_succeed && lookup.needed,
            })
        };
        let of_list = program.as_ref().filter(|_| self.is_body_a_list);
        let of_list = of_list.and_then(|it| batches::lint_list_as_map(path, it));
        lookups.filter_map(finding).chain(of_list).collect()
    }

    fn lint_dedup(&self, dedup: &Dedup) -> Vec<Finding> {
        let (mut findings, must_succeed) = (Vec::new(), false);
        for (list, entries) in [("fields", &dedup.fields), ("updateOn", &dedup.update_on)] {
            for (index, text) in entries.iter().enumerate() {
                let path = format!("dedup.{list}[{index}]");
                // Here a field of the Observation is written without `event.`.
                match text.strip_prefix("details.") {
                    Some(detail) if self.normalize.details.contains_key(detail) => {}
                    Some(detail) => findings.push(Finding {
                        field: path,
                        why: unknown_detail(detail),
                        fatal: false,
                    }),
                    None => findings.extend(self.lint_expression(&path, text, must_succeed)),
                }
            }
        }
        if let Some(text) = &dedup.scope {
            findings.extend(self.lint_expression("dedup.scope", text, must_succeed));
        }
        findings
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
                let has_fields = |name: &String| {
                    media::is_json(name) || name == "application/x-www-form-urlencoded"
                };
                if types.iter().any(has_fields) {
                    return None;
                }
                let (list, advice) = (types.join(", "), advice_for_text_body(types, name));
                Some(format!(
                    "the body is a text where contentTypes is {list}: {advice}"
                ))
            }
            Variable::Event => self.lint_event_field(lookup, name),
            Variable::Query | Variable::QueryValues => self
                .cluster_source
                .is_some()
                .then(|| format!("what comes from inside the cluster has no query: {name}")),
            Variable::Item
            | Variable::Source
            | Variable::Now
            | Variable::Object
            | Variable::This
            | Variable::Old => None,
        }
    }

    /// Explains why no stored event has the header `name`. `None`: an event may have it.
    fn why_header_absent(&self, name: &str) -> Option<String> {
        if let Some(advice) = lower_case_advice(name) {
            return Some(advice);
        }
        let Some(endpoint) = self.endpoint else {
            return self.cluster_source?.lacks_header(name);
        };
        let is_hidden = endpoint.hidden.iter().any(|header| header.as_str() == name);
        is_hidden.then(|| {
            format!("the header {name} carries a credential, and is not stored with the event")
        })
    }

    /// Explains why an access to `event.<name>` can't work: the field never exists, or never equals a string literal
    /// that the expression compares it with (`lookup.compared`). `None`: the access may work.
    fn lint_event_field(&self, lookup: &Lookup, name: &str) -> Option<String> {
        let subfield = lookup.path.get(1);
        let why_never_equal = |canonical: fn(&str) -> Option<&'static str>| {
            let mut compared = lookup.compared.iter().map(|word| &**word);
            let word = compared.find(|word| canonical(word) != Some(*word))?;
            let hint = canonical(word).map_or_else(String::new, |word| format!(": write '{word}'"));
            Some(format!("event.{name} is never '{word}'{hint}"))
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
            "details" => subfield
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
    let is_xml = |media: &String| media.ends_with("/xml") || media.ends_with("+xml");
    if types.iter().any(is_xml) {
        return format!("the element {name} is body.split('<{name}>')[1].split('</{name}>')[0]");
    }
    format!("a field of JSON in it is json.decode(body).{name}")
}

fn unknown_detail(name: &str) -> String {
    format!("normalize.details makes no {name}, so that no event has it")
}

/// Reports the string literals that the expression for `name` (`severity` or `category`) can return and are invalid.
fn lint_vocabulary(name: &str, field: &Field, is_known: fn(&str) -> bool) -> Vec<Finding> {
    let program = field.expression.as_deref();
    let scope = Scope::REQUEST.with(Variable::Item);
    let program = program.and_then(|text| Program::compile(text, scope).ok());
    let Some((texts, is_exhaustive)) = program.map(|program| program.constant_results()) else {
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

    const FATAL: bool = true;
    const MINOR: bool = false;

    /// Lints an Ingestor with a webhook, after putting values at paths of its spec.
    fn lint(changes: &[(&str, Value)]) -> Vec<Finding> {
        let mut object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
            "metadata": { "name": "a", "namespace": "team" },
            "spec": {
                "source": { "webhook": {
                    "auth": [{ "apiKey": { "header": "X-Key", "secretRef": { "name": "s" } } }],
                } },
                "normalize": {
                    "category": { "value": "security" }, "severity": { "value": "info" },
                    "eventType": { "value": "x" }, "details": { "rule": { "value": "x" } },
                },
            },
        });
        for (path, value) in changes {
            let names = path.split('.');
            *names.fold(&mut object["spec"], |parent, name| &mut parent[name]) = value.clone();
        }
        let ingestor: Ingestor = serde_json::from_value(object).unwrap();
        find(&ingestor, Endpoint::of(&ingestor).ok().as_ref())
    }

    /// Lints an Ingestor with this source and this expression for `eventType`.
    fn lint_type(source: &Value, expression: &str) -> Vec<Finding> {
        let field = json!({ "expression": expression });
        lint(&[("source", source.clone()), ("normalize.eventType", field)])
    }

    #[track_caller]
    fn assert_only(findings: Vec<Finding>, part: &str, fatal: bool) {
        let is_expected = |finding: &Finding| finding.why.contains(part) && finding.fatal == fatal;
        assert!(
            matches!(&findings[..], [only] if is_expected(only)),
            "{findings:?}"
        );
    }

    #[test]
    fn a_part_of_a_batch_is_not_taken_for_its_entry() {
        let with_split = |split: Value, path: &str, value: Value| {
            lint(&[
                ("source.webhook.split", split),
                ("source.webhook.idempotency", json!({ "byContent": true })),
                (path, value),
            ])
        };
        let when = |split: Value, text: &str| {
            let entries = json!([{ "name": "a", "when": text }]);
            with_split(split, "output.destinations", entries)
        };
        for text in ["body.event == 'a'", "body.?event.orValue('') == 'a'"] {
            assert_only(when(json!({}), text), "event is a field of body[0]", MINOR);
            assert_eq!(when(json!({ "at": "/events" }), text), []);
        }
        for text in [
            "body[0].event == 'a'",
            "body.exists(it, it.event == 'a')",
            "(type(body) == list ? body[0].event : body.event) == 'a'",
        ] {
            assert_eq!(when(json!({}), text), [], "{text}");
        }
        let types = |places| with_split(json!({}), "source.webhook.eventTypeFrom", places);
        assert_only(types(json!(["/event"])), "write /0/event", MINOR);
        assert_eq!(types(json!(["/event", "/0/event"])), []);
        assert_eq!(types(json!(["X-Topic"])), []);
        let text = with_split(
            json!({}),
            "source.webhook.contentTypes",
            json!(["text/xml"]),
        );
        assert_only(text, "only JSON is split", MINOR);
    }

    #[test]
    fn impossible_mappings_are_found() {
        let mapping = |field: &str, expression: &str| {
            let path = format!("normalize.{field}");
            lint(&[(&path, json!({ "expression": expression }))])
        };
        assert_eq!(mapping("details.rule", "body.rule"), []);
        let upper_case = mapping("eventType", "headers['X-GitHub-Event']");
        assert_only(upper_case, "headers['x-github-event']", FATAL);
        let with_default = json!({ "expression": "headers['X-Type']", "default": "x" });
        let with_default = lint(&[("normalize.eventType", with_default)]);
        assert_only(with_default, "in lower case", MINOR);
        let credential = mapping("severity", "headers['x-key']");
        assert_only(credential, "carries a credential", FATAL);
        let misspelled = mapping("severity", "'hihg'");
        assert_only(misspelled, "no severity that is known", FATAL);
        let sometimes = mapping("severity", "has(body.a) ? 'hihg' : 'low'");
        assert_only(sometimes, "'hihg'", MINOR);
        let detail = mapping("details.x", "headers.?Accept");
        assert_only(detail, "headers['accept']", MINOR);
        let dedup = json!({ "strategy": "fingerprint", "fields": ["details.image"] });
        assert_only(lint(&[("dedup", dedup)]), "makes no image", MINOR);
        let dedup = json!({ "updateOn": ["severity", "details.rule", "details.image"] });
        assert_only(lint(&[("dedup", dedup)]), "makes no image", MINOR);
        let dedup = json!({ "scope": "headers.Accept" });
        assert_only(lint(&[("dedup", dedup)]), "headers['accept']", MINOR);
        let explode = lint(&[("explode", json!("size(body.items)"))]);
        assert_only(explode, "never gives a list", FATAL);
    }

    #[test]
    fn filters_are_checked_against_a_built_in_mapping() {
        let lint_filter = |keep_if: &str| {
            lint(&[
                ("mapping", json!("trivy")),
                ("filters", json!([{ "name": "a", "keepIf": keep_if }])),
            ])
        };
        assert_eq!(lint_filter("event.details.package != 'tar'"), []);
        let unknown = lint_filter("event.details.rule != 'a'");
        assert_only(unknown, "makes no rule", MINOR);
    }

    #[test]
    fn impossible_filters_are_found() {
        for (keep_if, part) in [
            ("event.severity != 'WARNING'", "write 'medium'"),
            ("event.category in ['Security']", "write 'security'"),
            ("event.details.image == 'x'", "makes no image"),
            ("has(event.type)", "event has no type"),
            ("event.resource.kind == 'Pod'", "no resource"),
        ] {
            let filters = json!([{ "name": "a", "keepIf": keep_if }]);
            assert_only(lint(&[("filters", filters)]), part, MINOR);
        }
        let filters = json!([{ "name": "a", "keepIf": "event.details.rule == 'x'" }]);
        assert_eq!(lint(&[("filters", filters)]), []);
    }

    #[test]
    fn a_when_that_is_never_true_is_found() {
        let when = |text: &str| {
            lint(&[(
                "output.destinations",
                json!([{ "name": "a", "when": text }]),
            )])
        };
        assert_only(
            when("headers[?'X-Event'].orValue('') == 'push'"),
            "lower case",
            MINOR,
        );
        assert_only(when("'body.type' == 'push'"), "whatever the event", MINOR);
        for meant in [
            "false",
            "body.type == 'push'",
            "has(body.a)",
            "'a' in headers",
        ] {
            assert_eq!(when(meant), [], "{meant}");
        }
    }

    #[test]
    fn object_has_no_request() {
        let pods = json!({ "informer": { "version": "v1", "resource": "pods" } });
        assert_eq!(lint_type(&pods, "'pod_' + body.status.phase"), []);
        let header = lint_type(&pods, "headers['x-github-event']");
        assert_only(header, "has no header", FATAL);
        assert_only(lint_type(&pods, "query.kind"), "has no query", FATAL);
    }

    #[test]
    fn log_line_has_its_origin_but_no_fields() {
        let logs = json!({ "logs": { "podSelector": "app=web" } });
        for header in ["pod", "container", "time", "cut"] {
            assert_eq!(lint_type(&logs, &format!("headers.?{header}")), []);
        }
        assert_eq!(lint_type(&logs, "headers.?change").len(), 1);
        let either = "body.contains('x') ? headers.pod : headers.time";
        assert_eq!(lint_type(&logs, either), []);
        let field = lint_type(&logs, "body.level");
        assert_only(field, "json.decode(body).level", FATAL);
    }

    #[test]
    fn text_body_needs_json_decode() {
        let text =
            json!({ "webhook": { "auth": [{ "none": {} }], "contentTypes": ["text/plain"] } });
        let field = lint_type(&text, "body.Type");
        assert_only(field, "json.decode(body).Type", FATAL);
        assert_eq!(lint_type(&text, "json.decode(body).Type"), []);
    }

    #[test]
    fn advice_for_form_and_xml_works() {
        let form = "--limit\r\nContent-Disposition: form-data; name=\"kind\"\r\nContent-Type: text/plain\r\n\r\nplay\r\n--limit--\r\n";
        for (content_type, body) in [
            ("multipart/form-data", form),
            ("application/xml", "<a><kind>play</kind></a>"),
            ("application/rss+xml", "<a><kind>play</kind></a>"),
        ] {
            let advice = advice_for_text_body(&[content_type.to_owned()], "kind");
            let (_, advice) = advice.split_once(" is ").unwrap();
            let compared = format!("{advice} == 'play'");
            let program = Program::compile(&compared, Scope::REQUEST).unwrap();
            let mut inputs = Inputs::default();
            inputs.set(Variable::Body, cel::Value::text(body));
            let same = program.evaluate(&inputs, &mut Budget::default());
            assert!(
                matches!(same, Ok(cel::Value::Bool(true))),
                "{advice}: {same:?}"
            );
        }
    }

    #[test]
    fn provider_mismatches_are_found() {
        let entry = |scheme: &str| match scheme {
            "sns" => {
                json!({ "sns": { "topicArns": ["arn:aws:sns:eu-west-1:123456789012:alerts"] } })
            }
            "hmac" => {
                json!({ "hmac": { "secretRef": { "name": "s" }, "header": "x-zm-signature" } })
            }
            _ => json!({ scheme: { "secretRef": { "name": "s" } } }),
        };
        let webhook = |schemes: &str, settings: &Value| {
            let mut webhook = settings.clone();
            webhook["auth"] = schemes.split(',').map(entry).collect();
            lint(&[("source.webhook", webhook)])
        };
        let xml = json!({ "contentTypes": ["application/xml"] });
        let handshake = |name: &str| json!({ "handshake": name });
        let id_header = |name: &str| json!({ "idempotency": { "header": name } });
        let meta = |status: u16| json!({ "handshake": "meta", "response": { "status": status } });
        for (schemes, settings, part, fatal) in [
            ("github", xml.clone(), "GitHub sends", FATAL),
            ("stripe", xml.clone(), "Stripe sends", FATAL),
            ("stripe,shopify", xml, "Stripe sends", MINOR),
            ("sns", json!({}), "text/plain", FATAL),
            ("twilio", json!({}), "urlencoded", MINOR),
            ("github", json!({ "methods": ["PUT"] }), "POST", FATAL),
            ("github", handshake("slack"), "`slack`", MINOR),
            ("gitlabToken", handshake("github"), "`github`", MINOR),
            ("hmac", handshake("zoom"), "v0:{timestamp}:{body}", MINOR),
            ("bitbucket", id_header("X-Hook-UUID"), "names none", FATAL),
            ("shopify", id_header("X-Shopify-Topic"), "names none", FATAL),
            ("github", meta(204), "answered with 200", MINOR),
        ] {
            assert_only(webhook(schemes, &settings), part, fatal);
        }
        assert_eq!(webhook("slack", &handshake("slack")), []);
        assert_eq!(webhook("github", &meta(202)), []);
    }
}
