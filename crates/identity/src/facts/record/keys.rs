//! The condition keys of a recorded decision, in their stored form.

use std::sync::LazyLock;

use wire::v1::authorization_record::Key;

use super::{is_stored, resource_tag};

/// Room for the common keys of most calls.
const USUAL_BYTES: usize = 256;
/// The keys that every record has, because a new `Deny` often reads them. The order is stored.
const COMMON_KEYS: [&str; 16] = [
    "aws:sourceip",
    "aws:securetransport",
    "aws:multifactorauthpresent",
    "aws:requestedregion",
    "aws:principalarn",
    "aws:viaawsservice",
    "aws:tokenissuetime",
    "aws:multifactorauthage",
    "aws:currenttime",
    "aws:username",
    "aws:userid",
    "aws:sourceidentity",
    "aws:principalaccount",
    "aws:resourceaccount",
    "iam:policyarn",
    "iam:passedtoservice",
];

/// The folded keys to record besides the common ones, in order.
#[derive(Debug)]
pub(crate) struct KeyList(Vec<String>);

/// A key without values was absent. A key that is missing here is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedKeys {
    /// The lines of `Decision.common_keys`. Every node decodes them in one step.
    pub(super) common: String,
    pub(super) others: Vec<Key>,
}

impl KeyList {
    /// Returns the list for policies that read these keys.
    pub(crate) fn new<'a>(read: impl Iterator<Item = &'a str>) -> Self {
        let mut names: Vec<&str> = read.filter(|name| !COMMON_KEYS.contains(name)).collect();
        names.sort_unstable();
        names.dedup();
        Self(names.into_iter().map(str::to_owned).collect())
    }

    /// Returns all keys to record, the common ones first.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> + Clone {
        COMMON_KEYS.iter().copied().chain(self.0.iter().map(String::as_str))
    }

    /// Records the keys whose values are known.
    pub(crate) fn record<'a>(&self, known: impl Fn(&str) -> Option<&'a [String]>) -> RecordedKeys {
        let key = |name: &str, values: &[String]| Key {
            name: name.to_owned(),
            common: 0,
            values: values.to_vec(),
        };
        let (mut common, mut others) = (String::with_capacity(USUAL_BYTES), Vec::new());
        for name in COMMON_KEYS {
            match known(name) {
                None => {}
                Some([]) => common.push('-'),
                Some([only]) if !only.contains('\n') => common.extend(["=", only]),
                Some(values) => others.push(key(name, values)),
            }
            common.push('\n');
        }
        others.extend(self.0.iter().filter_map(|name| Some(key(name, known(name)?))));
        RecordedKeys { common, others }
    }
}

impl RecordedKeys {
    /// Returns `None` if a key has a number that this version does not know.
    pub(crate) fn read(common: String, others: Vec<Key>) -> Option<Self> {
        others.iter().all(|key| !name(key).is_empty()).then_some(Self { common, others })
    }

    /// Returns the recorded keys that a slot may stand behind. It can list an unknown one too.
    pub(super) fn stored_names(&self) -> impl Iterator<Item = &str> {
        static COMMON: LazyLock<Vec<&str>> =
            LazyLock::new(|| COMMON_KEYS.into_iter().filter(|key| is_stored(key)).collect());
        COMMON.iter().copied().chain(self.others.iter().map(name))
    }

    pub(crate) fn get(&self, wanted: &str) -> Option<Vec<&str>> {
        match self.others.iter().find(|key| name(key) == wanted) {
            Some(key) => Some(key.values.iter().map(String::as_str).collect()),
            None => Some(Vec::from_iter(self.lines().find(|(name, _)| *name == wanted)?.1)),
        }
    }

    /// Replaces the values of each tag of the resource. No common key is a tag.
    pub(crate) fn replace_resource_tags(&mut self, new: impl Fn(&str) -> Vec<String>) {
        for key in &mut self.others {
            if let Some(tag) = resource_tag(&key.name) {
                key.values = new(tag);
            }
        }
    }

    /// Makes the resource's tags unknown, and returns their keys.
    pub(crate) fn take_resource_tags(&mut self) -> Vec<String> {
        let tags = self.others.extract_if(.., |key| resource_tag(&key.name).is_some());
        tags.filter_map(|key| resource_tag(&key.name).map(str::to_owned)).collect()
    }

    /// Returns each common key that has a readable line, with its value.
    fn lines(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        COMMON_KEYS.iter().zip(self.common.split('\n')).filter_map(|(name, line)| match line {
            "-" => Some((*name, None)),
            _ => Some((*name, Some(line.strip_prefix('=')?))),
        })
    }
}

fn name(key: &Key) -> &str {
    match key.name.as_str() {
        "" => COMMON_KEYS.get(key.common as usize).copied().unwrap_or_default(),
        own => own,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_keeps_any_values_and_affects_no_other() {
        let list = KeyList::new(["aws:tagkeys", "aws:userid"].into_iter());
        let samples: [&[&str]; 7] = [&[], &[""], &["-"], &["=a"], &["a\n-"], &["a\r"], &["a", "b"]];
        for (wanted, values) in list.names().flat_map(|name| samples.map(|it| (name, it))) {
            let owned = Vec::from_iter(values.iter().map(|it| (*it).to_owned()));
            let keys = list.record(|name| (name == wanted).then_some(owned.as_slice()));
            assert_eq!(keys.get(wanted).as_deref(), Some(values));
            assert!(keys.lines().map(|it| it.0).chain(keys.others.iter().map(name)).eq([wanted]));
        }
    }

    #[test]
    fn a_numbered_key_is_read_and_an_unreadable_line_is_unknown() {
        let key = |common| vec![Key { common, values: vec!["true".into()], ..Key::default() }];
        let keys = RecordedKeys::read("?\n".to_owned(), key(1)).unwrap();
        assert_eq!(keys.get("aws:securetransport"), Some(vec!["true"]));
        assert_eq!(keys.get("aws:sourceip"), None);
        assert_eq!(RecordedKeys::read(String::new(), key(16)), None);
    }
}
