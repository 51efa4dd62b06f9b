//! Measures the cost of verifying signatures: the same load goes to an endpoint without verification, to one that checks
//! an HMAC of the body, and to one whose senders present a token that the gateway already knows.

use api::ingestor::Auth;
use base::time::{Clock as _, SystemClock};
use harness::{
    endpoints::SECRET,
    error::{Attempt as _, Error, Result},
    objects::{INGESTORS, text},
    report::{Measured, percentile},
};
use http::{Method, StatusCode, Uri};
use ops::samples::Samples;
use serde_json::{Value, json};
use verify::{Descriptor, Outgoing, sign};

use crate::{
    generator::{Requests, SendMode, Sender, Window},
    rig::{Api, Bench, PACED, Rig, path_of, webhook},
};

/// Number of turns of each endpoint. Turns that follow each other are compared, so that other load on the machine
/// affects all endpoints equally.
const ROUNDS: usize = 7;

pub(super) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let issued_by = json!({ "jwt": {
        "issuer": "https://issuer.example.test", "audiences": ["load"],
        "keys": { "configMapRef": { "name": "issuer" } },
    } });
    let token = token(&rig, &issued_by).await?;
    let hmac = json!({ "github": { "secretRef": { "name": "load" } } });
    let mut senders = Vec::new();
    for (name, auth) in [
        ("nothing", json!({ "none": {} })),
        ("hmac", hmac),
        ("token", issued_by),
    ] {
        let mut ingestor = webhook(name, PACED);
        ingestor["spec"]["source"]["webhook"]["auth"] = json!([auth]);
        let made = rig.load.create(INGESTORS, &ingestor).await?;
        let path = path_of(name);
        let open = name == "nothing";
        let served = if open {
            StatusCode::ACCEPTED
        } else {
            StatusCode::UNAUTHORIZED
        };
        rig.until_status(&path, served).await?;
        // One header names the delivery in all three cases.
        let requests = Requests::new(&path, "Idempotency-Key", |body| match name {
            "hmac" => format!(
                "X-Hub-Signature-256: {}\r\n",
                sign::github(SECRET.as_bytes(), body)
            ),
            "token" => token.clone(),
            _ => String::new(),
        });
        let uid = text(&made, "/metadata/uid");
        senders.push(Sender::new(
            rig.node.address("gateway")?,
            256,
            uid,
            requests,
        ));
    }
    let mut rates = [const { Vec::new() }; 3];
    for round in 0..ROUNDS {
        let mut turns: Vec<_> = senders.iter_mut().zip(&mut rates).collect();
        // Another one begins each time.
        turns.rotate_left(round % 3);
        for (sender, rates) in turns {
            let outcome = sender.send(SendMode::Closed, Window::seconds(1, 4))?;
            if !outcome.errors.is_empty() {
                return Err(Error::new(format!("send events: {:?}", outcome.errors)));
            }
            rates.push(outcome.per_second);
        }
    }
    Ok(vec![judge(&rates)])
}

fn judge([nothing, hmac, token]: &[Vec<f64>; 3]) -> Measured {
    let median = |values: &Samples| percentile(values, 50);
    let cost = |rates: &[f64]| {
        let ratios = rates
            .iter()
            .zip(nothing)
            .map(|(with, without)| with / without);
        100.0 - 100.0 * median(&ratios.collect())
    };
    let (hmac_costs, token_costs) = (cost(hmac), cost(token));
    let rate = |rates: &[f64]| format!("{:.0}/s", median(&rates.iter().copied().collect()));
    Measured {
        row: "verification".to_owned(),
        what: "throughput that verification of 1 KiB costs".to_owned(),
        bar: "HMAC ≤ 8 %, a known JWT ≤ 10 %, of that without verification".to_owned(),
        result: format!("HMAC {hmac_costs:.1} %, a known JWT {token_costs:.1} %"),
        met: Some(hmac_costs <= 8.0 && token_costs <= 10.0),
        details: Vec::new(),
    }
    .with("without verification", rate(nothing))
    .with("with an HMAC", rate(hmac))
    .with("with a known JWT", rate(token))
}

/// Returns an `Authorization` header line with a token that `auth` accepts. Creates the `ConfigMap` with the issuer's
/// key.
async fn token(rig: &Rig, auth: &Value) -> Result<String> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).attempt("make a key")?;
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "issuer" }, "data": { "load": key.public_key_pem() },
    });
    rig.load.create(("v1", "configmaps"), &map).await?;
    let auth: Auth = serde_json::from_value(auth.clone()).attempt("read an entry of auth")?;
    let outgoing = Outgoing {
        method: &Method::POST,
        uri: &Uri::from_static("http://localhost/"),
        body: b"",
        content_type: b"application/json",
        id: "load",
        request_id: "",
        event: None,
        now: SystemClock.now().0 / 1_000,
    };
    let scheme = Descriptor::find(&auth).ok_or_else(|| Error::new("find the scheme of tokens"))?;
    let signed = scheme.sign(&auth, key.serialize_pem().as_bytes(), &outgoing);
    let headers = signed.attempt("make a token")?;
    let lines = headers.iter().map(|(name, value)| {
        let value = value.to_str().unwrap_or_default();
        format!("{name}: {value}\r\n")
    });
    Ok(lines.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bad_round_decides_nothing() {
        let nothing = vec![100.0, 50.0, 100.0, 100.0, 100.0];
        let times =
            |factor: f64| -> Vec<f64> { nothing.iter().map(|rate| rate * factor).collect() };
        let mut token = times(0.91);
        token[4] = 1.0;
        let measured = judge(&[nothing.clone(), times(0.95), token.clone()]);
        assert_eq!(measured.result, "HMAC 5.0 %, a known JWT 9.0 %");
        assert_eq!(measured.met, Some(true));
        assert_eq!(
            judge(&[nothing.clone(), times(0.91), token]).met,
            Some(false)
        );
    }
}
