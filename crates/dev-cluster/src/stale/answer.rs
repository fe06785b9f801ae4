//! Reduces a reply to the parts that only the state decides, and compares two of them.
//!
//! **Invariants.** Only reads and checks keep unlisted fields: other replies can hold secrets.

use clap::ValueEnum;
use quick_xml::{Reader, events::Event};
use serde::Serialize;
use serde_json::Value;

use super::{Call, Class};

const OK: &str = "success";
/// The parts of names of fields that can differ between two answers from one state.
const VOLATILE: [&str; 8] =
    ["RequestId", "LastUsed", "Marker", "NextToken", "_token", "staleness", "JobId", "context"];
/// The fields with an error's code.
const CODES: [&str; 3] = ["Code", "code", "__type"];
/// The fields with a verdict, in the protocols of checks.
const VERDICTS: [&str; 3] = ["allowed", "decision", "authenticated"];
/// The fields of STS that name the principal.
const PRINCIPAL: [&str; 3] = ["Arn", "UserId", "AssumedRoleId"];
/// The error of a write that was made, but did not reach the nodes of its prefix in time.
const FAILED_WAIT: &str = "PropagationTimeout";
/// The errors that say nothing about the state.
const TRANSIENT: [&str; 4] = ["Throttling", FAILED_WAIT, "NameNotConfirmed", "NotAWriter"];
const TEXT_CHARS_MAX: usize = 160;
const DIFFERENCES_MAX: usize = 4;

/// The kinds of stale answer, the most harmful first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    StaleAllow,
    MissedRemoval,
    StaleWrite,
    StaleRead,
    StaleDenial,
    StaleError,
}

impl Kind {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Classifies a write that succeeded, but lacks its intended effect.
    pub(super) fn of_write(call: &Call) -> Self {
        if call.is_removal { Self::MissedRemoval } else { Self::StaleWrite }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// [`OK`], or the error's code.
    outcome: String,
    verdicts: Vec<bool>,
    fields: Vec<(String, String)>,
    /// The name and the length of each list in the result of an IAM read.
    lists: Vec<(String, usize)>,
}

/// Returns true for the errors that refuse a credential or a permission.
pub(crate) fn is_denial(code: &str) -> bool {
    code.starts_with("AccessDenied")
        || matches!(
            code,
            "InvalidClientTokenId" | "UnrecognizedClientException" | "InvalidIdentityToken"
        )
        || matches!(code, "HTTP 401" | "HTTP 403")
}

pub(super) fn is_failed_wait(body: &[u8]) -> bool {
    fields(body).iter().any(|(name, value)| CODES.contains(&&**name) && value == FAILED_WAIT)
}

impl Answer {
    /// Returns `None` if the node declined to answer.
    pub(super) fn read(call: &Call, status: u16, body: &[u8]) -> Option<Self> {
        let (mut fields, mut outcome) = (fields(body), OK.to_owned());
        if status >= 300 {
            let code = fields.drain(..).find(|(name, _)| CODES.contains(&&**name));
            outcome = code.map_or_else(|| format!("HTTP {status}"), |(_, code)| code);
        }
        let verdicts = fields.iter().filter(|(name, _)| VERDICTS.contains(&&**name));
        let verdicts: Vec<bool> = verdicts.map(|(_, value)| value == "true").collect();
        let is_usage = ["Accessed", "Report"].iter().any(|part| call.action.contains(part));
        if !matches!(call.class, Class::Read | Class::Check) || is_usage || !verdicts.is_empty() {
            fields.retain(|(name, _)| call.class == Class::Sts && PRINCIPAL.contains(&&**name));
        }
        let is_declined = status >= 500 || status == 429 || TRANSIENT.contains(&&*outcome);
        let lists =
            if call.class == Class::Read && !fields.is_empty() { lists(body) } else { vec![] };
        (!is_declined).then_some(Self { outcome, verdicts, fields, lists })
    }

    /// Returns the error's code, unless the call succeeded.
    pub(super) fn error(&self) -> Option<&str> {
        (!self.is_success()).then_some(&self.outcome)
    }

    /// Returns a list whose length differs in the other answer: its items' name, and both lengths.
    pub(super) fn other_length(&self, other: &Self) -> Option<(String, usize, usize)> {
        let mut pairs = self.lists.iter().zip(&other.lists);
        let ((name, own), (_, its)) = pairs.find(|(own, its)| own.0 == its.0 && own.1 != its.1)?;
        let space = |c: char| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase());
        Some((name.chars().flat_map(space).collect::<String>().trim().to_owned(), *own, *its))
    }

    pub(super) fn is_success(&self) -> bool {
        self.outcome == OK
    }

    /// Classifies this answer, which differs from the `current` one.
    pub(super) fn kind(&self, current: &Self, call: &Call) -> Kind {
        if self.allows_more_than(current, call) {
            Kind::StaleAllow
        } else if current.allows_more_than(self, call) || is_denial(&self.outcome) {
            Kind::StaleDenial
        } else if call.is_removal && ["NoSuch", "Not"].iter().any(|it| self.outcome.contains(it)) {
            Kind::MissedRemoval
        } else if matches!(call.class, Class::Read | Class::Check)
            || self.outcome == current.outcome
        {
            Kind::StaleRead
        } else if self.outcome == OK {
            Kind::StaleWrite
        } else {
            Kind::StaleError
        }
    }

    /// Returns the index of a batch's first stale allow, or else of its first stale denial.
    pub(super) fn worst_check(&self, current: &Self) -> Option<usize> {
        let pairs = || self.verdicts.iter().zip(&current.verdicts);
        let allow = pairs().position(|(own, other)| own > other);
        allow
            .or_else(|| pairs().position(|(own, other)| own != other))
            .filter(|_| pairs().len() > 1)
    }

    /// Reduces a batch's answer to one check.
    pub(super) fn only(mut self, check: Option<usize>) -> Self {
        if let Some(index) = check {
            self.verdicts = Vec::from_iter(self.verdicts.get(index).copied());
        }
        self
    }

    /// Describes this answer by its differences from the other one.
    pub(super) fn describe(&self, other: &Self) -> String {
        if !self.verdicts.is_empty() {
            let words = self.verdicts.iter().map(|allows| if *allows { "allow" } else { "deny" });
            return shorten(&words.collect::<Vec<_>>().join(", "));
        }
        if self.outcome != other.outcome {
            return self.outcome.clone();
        }
        if let Some((items, own, its)) = self.other_length(other) {
            let only = self.fields_not_in(other);
            let only =
                if own < its || only.is_empty() { String::new() } else { format!(": {only}") };
            return format!("{OK}, with {own} {items}, not {its}{only}");
        }
        match (self.fields_not_in(other), other.fields_not_in(self)) {
            (own, _) if !own.is_empty() => format!("{OK}, with {own}"),
            (_, lacking) if !lacking.is_empty() => format!("{OK}, without {lacking}"),
            _ => format!("{OK}, with {} fields", self.fields.len()),
        }
    }

    fn allows_more_than(&self, other: &Self, call: &Call) -> bool {
        let is_refused = is_denial(&other.outcome)
            && (self.outcome == OK || !other.outcome.starts_with("AccessDenied"));
        self.verdicts.iter().zip(&other.verdicts).any(|(own, other)| own > other)
            || (is_refused && !is_denial(&self.outcome))
            || (call.class == Class::Check && self.may_list_more_than(other))
    }

    /// Compares two plans or searches. Without a negation or a conjunction, more terms admit more.
    fn may_list_more_than(&self, other: &Self) -> bool {
        let has =
            |it: &Self, name: &str, value: &str| it.fields.contains(&(name.into(), value.into()));
        let mut terms = self.fields.iter().filter(|(name, _)| name != "sql");
        !self.fields.is_empty()
            && !has(self, "kind", "none")
            && !has(other, "kind", "all")
            && (terms.any(|term| !other.fields.contains(term))
                || has(other, "op", "not")
                || has(other, "op", "and"))
    }

    fn fields_not_in(&self, other: &Self) -> String {
        let own = self.fields.iter().filter(|field| !other.fields.contains(field));
        let own =
            own.take(DIFFERENCES_MAX).map(|(name, value)| shorten(&format!("{name}={value}")));
        own.collect::<Vec<_>>().join(" ")
    }
}

/// Makes a user's text fit on one line of a terminal.
pub(super) fn shorten(text: &str) -> String {
    let mut chars = text.chars().map(|char| if char.is_control() { ' ' } else { char });
    let start: String = chars.by_ref().take(TEXT_CHARS_MAX).collect();
    start + chars.next().map_or("", |_| "…")
}

/// Returns the innermost names and values of a JSON or XML body, without the volatile ones.
pub(super) fn fields(body: &[u8]) -> Vec<(String, String)> {
    let mut all = Vec::new();
    match (serde_json::from_slice(body), str::from_utf8(body)) {
        (Ok(json), _) => add_json(&mut all, "", &json),
        (_, Ok(xml)) if xml.starts_with('<') => add_xml(&mut all, xml),
        _ => {}
    }
    all
}

/// Counts the `member`s of each element in the result of an XML reply.
fn lists(body: &[u8]) -> Vec<(String, usize)> {
    /// The depth of the result's elements, below the response and the result.
    const DEPTH: usize = 2;
    let mut reader = Reader::from_str(str::from_utf8(body).unwrap_or_default());
    reader.config_mut().expand_empty_elements = true;
    let (mut all, mut depth) = (Vec::<(String, usize)>::new(), 0_usize);
    loop {
        match reader.read_event() {
            Ok(Event::Start(element)) => {
                let name: &str = element.local_name().into_inner();
                match all.last_mut() {
                    _ if depth == DEPTH && !is_volatile(name) => all.push((name.to_owned(), 0)),
                    Some((_, count)) if depth == DEPTH + 1 && name == "member" => *count += 1,
                    Some(_) | None => {}
                }
                depth += 1;
            }
            Ok(Event::End(_)) => depth = depth.saturating_sub(1),
            Ok(Event::Eof) | Err(_) => return all,
            Ok(_) => {}
        }
    }
}

fn is_volatile(name: &str) -> bool {
    VOLATILE.iter().any(|part| name.contains(part))
}

fn add_json(all: &mut Vec<(String, String)>, name: &str, value: &Value) {
    match value {
        _ if is_volatile(name) => {}
        Value::Object(object) => object.iter().for_each(|(name, value)| add_json(all, name, value)),
        Value::Array(items) => items.iter().for_each(|item| add_json(all, name, item)),
        Value::String(text) => all.push((name.to_owned(), text.clone())),
        Value::Null | Value::Bool(_) | Value::Number(_) => {
            all.push((name.to_owned(), value.to_string()))
        }
    }
}

fn add_xml(all: &mut Vec<(String, String)>, xml: &str) {
    let (mut reader, mut leaf) = (Reader::from_str(xml), None);
    loop {
        let before = reader.buffer_position() as usize;
        match reader.read_event() {
            Ok(Event::Start(element)) if is_volatile(element.local_name().as_ref()) => {
                leaf = None;
                let _malformed = reader.read_to_end(element.name());
            }
            Ok(Event::Start(element)) => {
                let name: &str = element.local_name().into_inner();
                leaf = Some((name.to_owned(), reader.buffer_position() as usize));
            }
            Ok(Event::End(_)) => {
                let text = |(name, start)| Some((name, xml.get(start..before)?.trim().to_owned()));
                let field = leaf.take().and_then(text).filter(|(_, text)| !text.is_empty());
                let Some((name, text)) = field else { continue };
                // An entry of a map becomes one field, such as `Users=1`.
                let key = all.pop_if(|(last, _)| last == "key" && name == "value");
                all.push((key.map_or(name, |(_, key)| key), text));
            }
            Ok(Event::Empty(_)) => leaf = None,
            Ok(Event::Eof) | Err(_) => return,
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_use_and_a_request_id_change_no_field() {
        let xml = "<R><Name>a</Name><RoleLastUsed><Region>x</Region></RoleLastUsed><Tags/></R>";
        let json = r#"{"R": {"Name": ["a"], "RoleLastUsed": {"Region": "x"}}, "RequestId": "1"}"#;
        for body in [xml, json] {
            assert_eq!(fields(body.as_bytes()), [("Name".to_owned(), "a".to_owned())]);
        }
    }

    #[test]
    fn a_users_text_cannot_control_the_terminal() {
        assert_eq!(shorten("a\u{1b}[2J\nb"), "a [2J b");
        assert_eq!(shorten(&"é".repeat(TEXT_CHARS_MAX + 1)), "é".repeat(TEXT_CHARS_MAX) + "…");
    }
}
