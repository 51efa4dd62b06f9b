use http::{HeaderValue, Method, Uri};

use super::*;

fn options() -> Options {
    Options {
        signature_header: None,
        algorithm: Algorithm::Sha256,
        encoding: Encoding::Hex,
        prefix: String::new(),
        template: "{body}".to_owned(),
        timestamp_header: None,
        timestamp_prefix: None,
        id_header: None,
        tenant: None,
        issuer: None,
        audience: None,
        claims: Vec::new(),
        public_url: None,
    }
}

fn scheme(options: &Options, name: &str, secret: &str) -> Result<Scheme, String> {
    let mut schemes = SCHEMES.iter();
    let descriptor = schemes.find(|scheme| scheme.about.flag == name).unwrap();
    options.scheme(descriptor, Some(&secret.into()))
}

fn headers(scheme: &Scheme, id: &str, now: i64, body: &[u8]) -> Vec<(HeaderName, HeaderValue)> {
    let outgoing = Outgoing {
        method: &Method::POST,
        uri: &Uri::from_static("http://127.0.0.1/hooks/a/b"),
        body,
        content_type: b"application/json",
        id,
        request_id: "78bfb51f-9a0b-41c7-96d7-76ff504772a8",
        event: None,
        now,
    };
    scheme.headers(&outgoing).unwrap()
}

fn value(headers: &[(HeaderName, HeaderValue)], name: &str) -> String {
    let found = headers.iter().find(|(header, _)| header == name);
    found.unwrap().1.to_str().unwrap().to_owned()
}

#[test]
fn github_matches_documented_example() {
    // docs.github.com, "Validating webhook deliveries", "Testing the webhook payload validation".
    let scheme = scheme(&options(), "github", "It's a Secret to Everybody").unwrap();
    let headers = headers(&scheme, "id", 0, b"Hello, World!");
    assert_eq!(
        value(&headers, "x-hub-signature-256"),
        "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
    );
    assert_eq!(value(&headers, "x-github-delivery"), "id");
}

#[test]
fn standard_webhooks_matches_reference() {
    // The case that the reference implementations of standard-webhooks/standard-webhooks share.
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let scheme = scheme(&options(), "standard-webhooks", secret).unwrap();
    let body = br#"{"test": 2432232314}"#;
    let headers = headers(&scheme, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, body);
    assert_eq!(
        value(&headers, "webhook-signature"),
        "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
    );
}

#[test]
fn an_hmac_template_signs_timestamp_and_body() {
    let mut options = options();
    options.signature_header = Some(HeaderName::from_static("x-sig"));
    options.template = "{timestamp}:{body}".to_owned();
    let refused = scheme(&options, "hmac", "key").unwrap_err();
    assert!(refused.contains("--timestamp-header"), "{refused}");
    options.timestamp_header = Some(HeaderName::from_static("x-time"));
    options.prefix = "v1=".to_owned();
    let templated = scheme(&options, "hmac", "key").unwrap();
    let with_template = headers(&templated, "id", 7, b"body");
    options.template = "{body}".to_owned();
    options.timestamp_header = None;
    let plain = scheme(&options, "hmac", "key").unwrap();
    let over_whole = headers(&plain, "id", 7, b"7:body");
    assert_eq!(value(&with_template, "x-sig"), value(&over_whole, "x-sig"));
    assert_eq!(value(&with_template, "x-time"), "7");
    assert!(value(&with_template, "x-sig").starts_with("v1="));
}

#[test]
fn missing_flags_are_named_and_secrets_hidden() {
    for descriptor in SCHEMES {
        // Only Amazon can sign for `sns`.
        let needs = descriptor.about.secret.is_some() || descriptor.about.name == "sns";
        let lacking = options().scheme(descriptor, None);
        assert_eq!(lacking.is_err(), needs, "{descriptor:?}");
    }
    let refused = scheme(&options(), "api-key", "hunter2").unwrap_err();
    assert!(refused.contains("--signature-header"), "{refused}");
    let scheme = scheme(&options(), "github", "hunter2").unwrap();
    assert!(!format!("{scheme:?}").contains("hunter2"));
}
