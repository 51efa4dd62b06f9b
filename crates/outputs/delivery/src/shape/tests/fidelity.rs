//! Tests that a copied value arrives unchanged, or that the attempt says why it doesn't.

use percent_encoding::percent_decode_str;
use proptest::prelude::*;

use super::*;

/// What a receiver reads where the value was copied to, and whether there is a warning.
type Arrival = Result<(String, bool), String>;

fn shaped(spec: Json, body: &str, read: impl Fn(&Request<Bytes>) -> String) -> Arrival {
    let mut event = copy(&Json::Null);
    event.body = body.to_owned().into();
    let request = shape(spec).unwrap().request(&event, &[])?;
    Ok((
        read(&request),
        request.extensions().get::<Warning>().is_some(),
    ))
}

fn body_text(request: &Request<Bytes>) -> String {
    String::from_utf8(request.body().to_vec()).unwrap()
}

fn decoded_after(separator: char, text: &str) -> String {
    let last = text.rsplit(separator).next().unwrap();
    percent_decode_str(last).decode_utf8().unwrap().into_owned()
}

/// Copies the first element of a JSON list to each part of a request. The path comes last.
fn arrivals(list: &str) -> [Arrival; 9] {
    let in_json = |request: &Request<Bytes>| {
        serde_json::from_slice(request.body()).unwrap_or_else(|_| body_text(request))
    };
    let typed = |body: &str, content_type: &str| json!({ "body": body, "headers": [{ "name": "content-type", "value": content_type }] });
    let header = json!({ "headers": [{ "name": "x-a", "expression": "body[0]" }] });
    let form = typed("{'a': body[0]}", "application/x-www-form-urlencoded");
    [
        shaped(
            json!({ "body": "body.map(it, {'a': it})[0].?a.orValue(0)" }),
            list,
            in_json,
        ),
        shaped(json!({ "body": "string(body[0])" }), list, in_json),
        shaped(
            json!({ "body": "json.decode(body)[0]" }),
            &json!(list).to_string(),
            in_json,
        ),
        shaped(typed("json.encode(body[0])", "text/plain"), list, in_json),
        shaped(
            typed("'%s'.format([body[0]])", "text/plain"),
            list,
            body_text,
        ),
        shaped(form, list, |it| decoded_after('=', &body_text(it))),
        shaped(header, list, |it| {
            String::from_utf8_lossy(it.headers()["x-a"].as_bytes().trim_ascii()).into_owned()
        }),
        shaped(json!({ "query": "{'a': body[0]}" }), list, |it| {
            decoded_after('=', it.uri().query().unwrap())
        }),
        shaped(json!({ "path": "[body[0]]" }), list, |it| {
            decoded_after('/', it.uri().path())
        }),
    ]
}

/// Returns the exact value of a number: its sign, its digits without outer zeros, and their power of ten.
fn decimal(number: &str) -> Option<(bool, String, i64)> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let digits = all.trim_end_matches('0');
    let power = exponent.parse::<i64>().unwrap() + whole.len() as i64 - digits.len() as i64;
    let digits = digits.trim_start_matches(['-', '0']);
    (!digits.is_empty()).then(|| (number.starts_with('-'), digits.to_owned(), power))
}

fn numbers() -> impl Strategy<Value = String> {
    prop_oneof![
        r"-?(0|[1-9][0-9]{0,40})(\.[0-9]{1,40})?([eE][+-]?[0-9]{1,3})?",
        any::<f64>().prop_map(|it| format!("{it:e}")),
        (-180.0..180.0_f64).prop_map(|it| it.to_string()),
        any::<i64>().prop_map(|it| it.to_string()),
        r"2500000000000000000[0-2]|0\.10{20}[0-2]|-?0|-?1e-999",
        "[1-9]{120,140}",
    ]
}

proptest! {
    #[test]
    fn a_copied_number_keeps_its_value_or_has_a_warning(number in numbers(), other in numbers()) {
        let double: f64 = number.parse().unwrap();
        let may_warn = !double.is_finite() || number.len() > 128 || other.parse::<f64>() == Ok(double);
        let [elsewhere @ .., path] = arrivals(&format!("[{number}, {other}]"));
        // Only a path may refuse a number.
        for (arrived, warns) in elsewhere.into_iter().map(Result::unwrap).chain(path) {
            let is_right = if warns { may_warn } else { decimal(&arrived) == decimal(&number) };
            prop_assert!(is_right, "arrived as {}, warning: {}", arrived, warns);
        }
    }

    #[test]
    fn a_copied_string_keeps_its_value_or_the_attempt_says_why_not(
        text in "(?s)(.|[ \"\\\\%+&=1\u{fffd}\u{10fefc}]){0,8}",
        half in proptest::option::weighted(0.2, 0xd800..0xe000_u16),
    ) {
        let units = text.encode_utf16().chain(half);
        let escaped: String = units.map(|unit| format!("\\u{unit:04x}")).collect();
        let all = arrivals(&format!("[\"{escaped}\"]"));
        let [in_bodies @ .., _header, _query, _path] = &all;
        for arrival in in_bodies {
            prop_assert_eq!(arrival.as_ref().unwrap().1, half.is_some());
        }
        for (arrived, warns) in all.into_iter().flatten() {
            prop_assert!(warns || (half.is_none() && arrived == text), "arrived as {:?}", arrived);
        }
    }
}

#[test]
fn no_number_gets_the_digits_of_another() {
    for (expression, body, sent, warns) in [
        (
            "body",
            r#"["\"1.0", 1.00000000000000000001]"#,
            r#"["\"1.0",1.00000000000000000001]"#,
            false,
        ),
        (
            "body",
            "[1.00000000000000000001, 1.00000000000000000002]",
            "[1.0,1.0]",
            true,
        ),
        (
            "body[2]",
            "[1.00000000000000000001, 1.0, 2.5]",
            "2.5",
            false,
        ),
        (
            "math.floor(body[0])",
            "[1.00000000000000000001]",
            "1.0",
            true,
        ),
        (
            "[1.0, size(body)]",
            "[1.00000000000000000001]",
            "[1.0,1]",
            true,
        ),
    ] {
        let arrival = shaped(json!({ "body": expression }), body, body_text);
        assert_eq!(arrival, Ok((sent.to_owned(), warns)), "{expression}");
    }
}

#[test]
fn bytes_that_are_not_utf8_have_a_warning_unless_they_stay_in_a_header_or_the_query() {
    let mut event = copy(&Json::Null);
    event.headers = base::PackedHeaders::from_iter([
        ("zen-query", "name=M%FCller"),
        ("x-name", &*forward::stored_value(b"M\xFCller")),
    ]);
    for (spec, warns) in [
        (json!({ "query": "queryValues" }), false),
        (json!({ "query": "{'a': 'Dear ' + query.name}" }), true),
        (json!({ "body": "headers['x-name']" }), true),
        (
            json!({ "headers": [{ "name": "x-a", "expression": "headers['x-name']" }] }),
            false,
        ),
    ] {
        let request = shape(spec).unwrap().request(&event, &[]).unwrap();
        assert_eq!(request.extensions().get::<Warning>().is_some(), warns);
    }
    let request = shape(json!({ "query": "{'n': query.name}" }))
        .unwrap()
        .request(&event, &[]);
    assert!(request.unwrap().uri().to_string().ends_with("n=M%FCller"));
}
