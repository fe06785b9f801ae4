//! What is known about a request: condition keys and their values.
//!
//! **Invariants.** Keys compare without case, by [`model::fold`], as the tags do whose keys are in
//! them. A key without a value is absent, unless a rule makes it unknown. In a
//! [strict](Context::strict) context, that is the default.
//!
//! **Must not know:** which keys exist, or what they mean.

use std::ptr;

use model::fold;

use crate::{facts, name::hash};

/// Keys of more entries are searched by halves.
const SCANNED_MAX: usize = 48;

/// What a context holds for a key that is present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContextValue {
    /// At least one value.
    Known(Vec<String>),
    /// There may be values, but which ones is contested (DESIGN §4): a condition on it never
    /// satisfies an `Allow` and always satisfies a `Deny`.
    Unknown,
}

/// The condition keys of one request. AWS: "Global condition context keys".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// In order of the keys, which are folded.
    values: Vec<(String, ContextValue)>,
    /// The number of each key, beside each other.
    hashes: Vec<u32>,
    /// The rules for keys without an entry. The last one that covers a key applies.
    defaults: Vec<Omitted>,
    /// In a strict context: the keys that are absent, and not unknown, if no rule covers them.
    shown: Option<[Shown; 2]>,
    /// The unknown keys of which some values are certain.
    partial: Vec<Partial>,
}

/// The meaning of some keys' omission. The texts are folded.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Omitted {
    UnknownUnder(String),
    /// A key, or a prefix with a final `*`.
    Absent(String),
    GroupsUnknown,
}

/// Selects the keys, in lower case, that a request would show if it had them. Their omission
/// therefore proves their absence.
#[derive(Clone, Copy, Debug)]
pub struct Shown(pub fn(&str) -> bool);

impl Shown {
    /// The node has read the whole request.
    pub const ALL: Self = Self(|_| true);
    /// The node knows only the keys that a caller has passed on.
    pub const NOTHING: Self = Self(|_| false);
}

impl PartialEq for Shown {
    fn eq(&self, other: &Self) -> bool {
        ptr::fn_addr_eq(self.0, other.0)
    }
}

impl Eq for Shown {}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Partial {
    key: String,
    certain: Vec<String>,
    possible: Vec<String>,
}

/// Returns true if `pattern` is the key, or a prefix of it with a final `*`.
pub(crate) fn covers(pattern: &str, key: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == key, |prefix| key.starts_with(prefix))
}

impl Context {
    /// A context without keys.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a context in which a key without a value is unknown, unless it is `shown` by the
    /// principal or by the request, or is in `absent`. There, a final `*` covers a prefix.
    pub fn strict<'a>(shown: [Shown; 2], absent: impl Iterator<Item = &'a str>) -> Self {
        let defaults = absent.map(|pattern| Omitted::Absent(fold(pattern))).collect();
        Self { defaults, shown: Some(shown), ..Self::new() }
    }

    /// Returns an empty context with room for so many keys.
    pub fn with_capacity(keys: usize) -> Self {
        Self { values: Vec::with_capacity(keys), hashes: Vec::with_capacity(keys), ..Self::new() }
    }

    /// Sets a key to one value, in place of what it was.
    pub fn insert(&mut self, key: &str, value: impl Into<String>) {
        self.set(fold(key), Some(ContextValue::Known(vec![value.into()])));
    }

    /// Sets a key to several values, in place of what it was. No values make the key absent.
    pub fn insert_many<V: Into<String>>(&mut self, key: &str, values: impl IntoIterator<Item = V>) {
        let values: Vec<String> = values.into_iter().map(Into::into).collect();
        if values.is_empty() {
            self.set(fold(key), None);
        } else {
            self.set(fold(key), Some(ContextValue::Known(values)));
        }
    }

    /// Sets a key to a value taken from another context.
    pub fn insert_value(&mut self, key: &str, value: ContextValue) {
        self.set(fold(key), Some(value));
    }

    fn set(&mut self, key: String, value: Option<ContextValue>) {
        self.partial.retain(|partial| partial.key != key);
        match (self.place(&key), value) {
            (Ok(at), Some(value)) => {
                if let Some((_, old)) = self.values.get_mut(at) {
                    *old = value;
                }
            }
            (Ok(at), None) => {
                self.values.remove(at);
                self.hashes.remove(at);
            }
            (Err(at), Some(value)) => {
                self.hashes.insert(at, hash(key.as_bytes()));
                self.values.insert(at, (key, value));
            }
            (Err(_), None) => {}
        }
    }

    /// Where a folded key is, or belongs.
    fn place(&self, key: &str) -> Result<usize, usize> {
        self.values.binary_search_by(|(other, _)| other.as_str().cmp(key))
    }

    fn find(&self, key: &str, number: u32) -> Option<&ContextValue> {
        if self.hashes.len() > SCANNED_MAX {
            let at = self.place(key).ok()?;
            return self.values.get(at).map(|(_, value)| value);
        }
        let alike = self.hashes.iter().zip(&self.values).filter(|(other, _)| **other == number);
        alike.map(|(_, entry)| entry).find(|(other, _)| other == key).map(|(_, value)| value)
    }

    /// Says that a key's values are contested.
    pub fn insert_unknown(&mut self, key: &str) {
        self.set(fold(key), Some(ContextValue::Unknown));
    }

    /// Says that any key which begins with `prefix` may have values that nobody knows, in place of
    /// those that it has.
    pub fn insert_unknown_under(&mut self, prefix: &str) {
        let prefix = fold(prefix);
        self.remove(|key, _| key.starts_with(&prefix));
        self.defaults.push(Omitted::UnknownUnder(prefix));
    }

    /// Sets a key that has the `certain` values, and may have the `possible` ones. With any of the
    /// latter it is unknown, but a policy variable still stands for each certain value.
    pub fn insert_partial(&mut self, key: &str, certain: Vec<String>, possible: Vec<String>) {
        self.assume_absent(key);
        if possible.is_empty() {
            return self.insert_many(key, certain);
        }
        self.insert_unknown(key);
        if !certain.is_empty() {
            self.partial.push(Partial { key: fold(key), certain, possible });
        }
    }

    /// Makes the keys with this prefix unknown, unless they have a value.
    pub fn assume_unknown_under(&mut self, prefix: &str) {
        self.defaults.push(Omitted::UnknownUnder(fold(prefix)));
    }

    /// Makes the keys of the principal's groups unknown, unless they have a value.
    pub fn assume_groups_unknown(&mut self) {
        self.defaults.push(Omitted::GroupsUnknown);
    }

    /// Makes a key absent unless it has a value. A final `*` covers all keys with that prefix.
    pub fn assume_absent(&mut self, pattern: &str) {
        self.defaults.push(Omitted::Absent(fold(pattern)));
    }

    /// As [`Self::assume_absent`], but also for the keys that were set to be unknown.
    pub fn declare_absent(&mut self, pattern: &str) {
        let folded = fold(pattern);
        self.remove(|key, value| *value == ContextValue::Unknown && covers(&folded, key));
        self.defaults.push(Omitted::Absent(folded));
    }

    fn remove(&mut self, is_removed: impl Fn(&str, &ContextValue) -> bool) {
        self.values.retain(|(key, value)| !is_removed(key, value));
        self.hashes = self.values.iter().map(|(key, _)| hash(key.as_bytes())).collect();
        self.partial.retain(|partial| !is_removed(&partial.key, &ContextValue::Unknown));
    }

    /// Returns the certain and the possible values of a folded key that is a list of several.
    pub(crate) fn list(&self, key: &str) -> Option<(&[String], &[String])> {
        match facts::is_list(key).then(|| self.get_folded(key))?? {
            ContextValue::Known(values) => (values.len() > 1).then_some((values, &[])),
            ContextValue::Unknown => {
                let partial = self.partial.iter().find(|partial| partial.key == key)?;
                Some((&partial.certain, &partial.possible))
            }
        }
    }

    /// Returns true if a folded key is unknown.
    pub fn is_unknown(&self, key: &str) -> bool {
        self.get_folded(key) == Some(&ContextValue::Unknown)
    }

    fn omitted(&self, key: &str) -> Option<&ContextValue> {
        let rule = self.defaults.iter().rev().find(|rule| match rule {
            Omitted::UnknownUnder(prefix) => key.starts_with(prefix),
            Omitted::Absent(pattern) => covers(pattern, key),
            Omitted::GroupsUnknown => facts::is_of_groups(key),
        });
        let is_absent = match rule {
            Some(rule) => matches!(rule, Omitted::Absent(_)),
            None => self.shown?.iter().any(|Shown(shows)| shows(key)),
        };
        (!is_absent).then_some(&ContextValue::Unknown)
    }

    /// What a key holds, `None` if it is absent.
    pub fn get(&self, key: &str) -> Option<&ContextValue> {
        self.find(key, hash(key.as_bytes())).or_else(|| self.get_folded(&fold(key)))
    }

    /// [`Self::get`] for a key that is already folded. It allocates nothing.
    pub fn get_folded(&self, key: &str) -> Option<&ContextValue> {
        self.get_numbered(key, hash(key.as_bytes()))
    }

    /// [`Self::get_folded`] of a key whose number is known.
    pub(crate) fn get_numbered(&self, key: &str, number: u32) -> Option<&ContextValue> {
        self.find(key, number).or_else(|| self.omitted(key))
    }

    /// All keys that were set, folded, with what they hold, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ContextValue)> {
        self.values.iter().map(|(key, value)| (key.as_str(), value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_keys_are_found_as_few_are() {
        let mut context = Context::new();
        let keys: Vec<String> =
            (0..3 * SCANNED_MAX).map(|n| format!("k:{}", n * 7 % 150)).collect();
        for (count, key) in keys.iter().enumerate() {
            assert_eq!(context.get(key), None, "{key} of {count}");
            context.insert(key, key.clone());
            for known in keys.iter().take(count + 1) {
                assert_eq!(context.get(known), Some(&ContextValue::Known(vec![known.clone()])));
            }
        }
        let found: Vec<&str> = context.iter().map(|(key, _)| key).collect();
        assert!(found.len() == keys.len() && found.is_sorted());
        for key in &keys {
            context.insert_many(key, Vec::<String>::new());
            assert_eq!(context.get(key), None);
        }
        assert_eq!(context, Context::new());
    }

    #[test]
    fn keys_ignore_case_and_empty_lists_are_absence() {
        let mut context = Context::new();
        context.insert("aws:UserName", "Bob");
        let bob = ContextValue::Known(vec!["Bob".to_owned()]);
        assert_eq!(context.get("AWS:username"), Some(&bob));
        context.insert_unknown("aws:username");
        assert_eq!(context.get("aws:UserName"), Some(&ContextValue::Unknown));
        context.insert_many("AWS:USERNAME", Vec::<String>::new());
        assert_eq!(context.get("aws:UserName"), None);
    }

    #[test]
    fn a_strict_context_takes_a_key_as_absent_only_if_it_is_shown_or_declared() {
        let shown = [Shown(|key| key == "a:shown"), Shown::NOTHING];
        let mut context = Context::strict(shown, ["A:Tag/*", "a:exact"].into_iter());
        context.insert_unknown("a:tag/contested");
        context.insert_unknown("b:declared");
        context.insert("b:given", "1");
        context.declare_absent("B:*");
        for key in ["a:shown", "a:tag/x", "a:exact", "b:declared"] {
            assert_eq!(context.get(key), None, "{key}");
        }
        for key in ["aws:sourceip", "a:exactly", "a:tag/contested"] {
            assert!(context.is_unknown(key), "{key}");
        }
        assert_eq!(context.get("b:given"), Some(&ContextValue::Known(vec!["1".to_owned()])));
    }

    #[test]
    fn a_key_under_an_unknown_prefix_is_unknown_whatever_it_was_until_it_is_set() {
        let mut context = Context::new();
        context.insert("a:tag/x", "1");
        context.insert("a:tags", "1");
        context.insert_unknown_under("A:Tag/");
        for (key, unknown) in [("a:tag/x", true), ("a:TAG/y", true), ("a:tags", false)] {
            assert_eq!(context.get(key) == Some(&ContextValue::Unknown), unknown, "{key}");
        }
        assert_eq!(context.get("a:tag"), None);
        context.insert("a:tag/y", "2");
        assert_eq!(context.get("a:tag/y"), Some(&ContextValue::Known(vec!["2".to_owned()])));
    }

    #[test]
    fn a_tag_is_found_by_every_key_that_the_tags_owner_holds_for_the_same() {
        let keys = ["Team", "tEAM", "GRÖSSE", "größe", "gröSSe", "ΟΔΟΣ", "οδος", "οδοσ", "İ", "i"];
        for set in keys {
            let mut context = Context::new();
            context.insert(&format!("aws:ResourceTag/{set}"), "x");
            for asked in keys {
                let tag = |key: &str| key.parse::<model::TagKey>().unwrap().fold();
                let found = context.get(&format!("AWS:resourcetag/{asked}")).is_some();
                assert_eq!(found, tag(set) == tag(asked), "{set} {asked}");
            }
        }
    }
}
