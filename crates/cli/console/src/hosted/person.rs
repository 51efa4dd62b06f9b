//! Decides by the claims of a verified token who a person is, and in which of the listed groups.

use serde_json::Value;

use super::{
    refusal::Refusal,
    settings::{Members, Settings},
};

/// Maximum length of a name: that of an e-mail address (RFC 5321).
pub(super) const MAX_NAME_BYTES: usize = 254;

/// Somebody who has logged in, and is in a listed group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Person {
    /// Has only visible ASCII characters.
    pub(super) name: String,
    /// Keys of [`Settings::groups`], in their order.
    pub(super) groups: Vec<String>,
}

impl Person {
    pub(super) fn of(claims: &Value, settings: &Settings) -> Result<Self, Refusal> {
        let login = &settings.login;
        let name = claims.pointer(&login.name_claim).and_then(Value::as_str);
        let name = name.filter(|name| is_name(name)).ok_or(Refusal::NoName)?;
        let is_email_verified = flag(claims.get("email_verified"));
        if is_email_verified == Some(false) {
            return Err(Refusal::Unverified(name.to_owned()));
        }
        // `email_verified` says nothing about another claim, whose value people may be able to choose.
        let is_email = claims.get("email").and_then(Value::as_str) == Some(name);
        let is_name_proven = login.trust_addresses || is_email && is_email_verified == Some(true);
        let claimed = texts(claims.pointer(&login.groups_claim));
        let lists_name = |members: &Members| members.people.iter().any(|it| matches(it, name));
        let is_member = |members: &Members| {
            let mut listed = members.claims.iter();
            listed.any(|it| claimed.contains(&it.as_str())) || is_name_proven && lists_name(members)
        };
        let groups = settings.groups.iter().filter(|(_, it)| is_member(it));
        let groups: Vec<_> = groups.map(|(group, _)| group.clone()).collect();
        let name = name.to_owned();
        if !groups.is_empty() {
            Ok(Self { name, groups })
        } else if settings.groups.values().any(lists_name) {
            Err(Refusal::Unproven(name))
        } else {
            Err(Refusal::NoGroup(name))
        }
    }

    /// Returns a text that differs for any two names or sets of groups.
    pub(super) fn key(&self) -> String {
        format!("{} {}", self.name, self.groups.join(" "))
    }
}

fn is_name(text: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic())
}

/// Reads a claim that is true or false. Some providers write it as a text. Any other value counts as false.
fn flag(claim: Option<&Value>) -> Option<bool> {
    let claim = claim.filter(|claim| !claim.is_null())?;
    Some(claim.as_bool() == Some(true) || claim.as_str() == Some("true"))
}

/// Reads a claim that is a list of texts, or a single text.
fn texts(claim: Option<&Value>) -> Vec<&str> {
    match claim.and_then(Value::as_array) {
        Some(list) => list.iter().filter_map(Value::as_str).collect(),
        None => claim.and_then(Value::as_str).into_iter().collect(),
    }
}

/// Returns whether an entry of `people` means this name. Case doesn't count.
fn matches(entry: &str, name: &str) -> bool {
    match entry.strip_prefix("*@") {
        Some(domain) => name
            .split_once('@')
            .is_some_and(|(local, own)| !local.is_empty() && own.eq_ignore_ascii_case(domain)),
        None => entry.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::hosted::settings::tests::VALID;

    /// Returns the person's groups, or the label of the refusal.
    fn judge(claims: Value, change: impl FnOnce(&mut Settings)) -> String {
        let mut settings = Settings::parse(VALID).unwrap();
        change(&mut settings);
        match Person::of(&claims, &settings) {
            Ok(person) => person.groups.join(" "),
            Err(refusal) => refusal.label().to_owned(),
        }
    }

    #[test]
    fn a_pattern_means_exactly_its_domain() {
        for (email, expected) in [
            ("sam@support.example.com", "support"),
            ("Sam@SUPPORT.example.com", "support"),
            ("ann@example.com", "support"),
            ("joann@example.com", "no_group"),
            ("sam@eu.support.example.com", "no_group"),
            ("sam@support.example.com.example.org", "no_group"),
            ("sam@example.org@support.example.com", "no_group"),
            ("@support.example.com", "no_group"),
        ] {
            let claims = json!({ "email": email, "email_verified": true });
            assert_eq!(judge(claims, |_| {}), expected, "{email}");
        }
    }

    #[test]
    fn people_needs_a_verified_address_or_a_trusted_issuer() {
        let ann =
            |verified: Value| json!({ "email": "ann@example.com", "email_verified": verified });
        let trust = |settings: &mut Settings| settings.login.trust_addresses = true;
        assert_eq!(judge(ann(json!("true")), |_| {}), "support");
        assert_eq!(judge(ann(Value::Null), |_| {}), "unproven_name");
        assert_eq!(judge(ann(Value::Null), trust), "support");
        assert_eq!(judge(ann(json!("false")), trust), "unverified_email");
    }

    #[test]
    fn a_verified_address_proves_no_other_claim() {
        let claims = json!({ "email": "eve@example.org", "email_verified": true, "nick": "ann@example.com" });
        let by_nick = |settings: &mut Settings| settings.login.name_claim = "/nick".to_owned();
        assert_eq!(judge(claims, by_nick), "unproven_name");
    }

    #[test]
    fn only_listed_claims_give_groups() {
        for (groups, expected) in [
            (json!(["sales", "sre"]), "oncall"),
            (json!("sre"), "oncall"),
            (json!(["oncall", "SRE", "system:masters"]), "no_group"),
            (json!([["sre"]]), "no_group"),
        ] {
            let claims = json!({ "email": "bob@example.com", "groups": groups });
            assert_eq!(judge(claims, |_| {}), expected, "{groups}");
        }
    }
}
