//! Policies that a simulation of a principal leaves out. AWS: `PolicyIdentifier`.
//!
//! **Must not know:** what a policy says.

use policy::{Layers, SourceLabel};

/// Which policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Excluded {
    /// Every inline policy.
    Inline,
    /// Every managed policy of AWS.
    AwsManaged,
    /// Every other managed policy.
    UserManaged,
    /// The permissions boundary.
    Boundary,
    /// The organization's guard rails.
    GuardRails,
    /// AWS: `rcp`, of which there are none.
    ResourceControl,
    /// Managed policies by their ARN, in whose last part `?` stands for any character, and one `*`
    /// for any number of them.
    Arn(String),
    /// One inline policy.
    One {
        /// Its name.
        name: String,
        /// `user`, `group` or `role`.
        owner_kind: &'static str,
        /// The name of whom it is embedded in.
        owner: String,
    },
}

impl Excluded {
    /// Takes them out of what applies.
    pub(super) fn leave(&self, layers: &mut Layers) {
        match self {
            Self::Boundary => layers.boundary = None,
            Self::GuardRails => layers.guard_rails = None,
            Self::ResourceControl => {}
            Self::Inline
            | Self::AwsManaged
            | Self::UserManaged
            | Self::Arn(_)
            | Self::One { .. } => layers.identity.retain(|source| !self.is(&source.label)),
        }
    }

    fn is(&self, label: &SourceLabel) -> bool {
        match label {
            SourceLabel::Managed { arn } => {
                let of_aws = arn.starts_with("arn:aws:iam::aws:");
                match self {
                    Self::AwsManaged => of_aws,
                    Self::UserManaged => !of_aws,
                    Self::Arn(pattern) => matches(pattern, arn),
                    Self::Inline
                    | Self::Boundary
                    | Self::GuardRails
                    | Self::ResourceControl
                    | Self::One { .. } => false,
                }
            }
            SourceLabel::Inline { owner_arn, name: own_name } => {
                let Self::One { name, owner_kind, owner } = self else {
                    return *self == Self::Inline;
                };
                let resource = owner_arn.rsplit(':').next().unwrap_or_default();
                let (kind, path) = resource.split_once('/').unwrap_or_default();
                name == own_name && kind == *owner_kind && path.rsplit('/').next() == Some(owner)
            }
            SourceLabel::Session
            | SourceLabel::Trust
            | SourceLabel::Resource
            | SourceLabel::Input { .. } => false,
        }
    }
}

/// Whether a text is as a pattern with one `*` at most.
fn matches(pattern: &str, text: &str) -> bool {
    let same = |pattern: &str, text: &str| {
        let chars = pattern.chars().zip(text.chars());
        pattern.chars().count() == text.chars().count()
            && chars.into_iter().all(|(one, other)| one == '?' || one == other)
    };
    let Some((start, end)) = pattern.split_once('*') else { return same(pattern, text) };
    let (begins, ends) = (start.len(), text.len().checked_sub(end.len()));
    let Some(ends) = ends.filter(|ends| begins <= *ends) else { return false };
    let part = |range: std::ops::Range<usize>| text.get(range).unwrap_or_default();
    same(start, part(0..begins)) && same(end, part(ends..text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_number_of_characters() {
        for (pattern, text, expected) in [
            ("a/P", "a/P", true),
            ("a/P", "a/p", false),
            ("a/?", "a/P", true),
            ("a/?", "a/PP", false),
            ("a/*", "a/", true),
            ("a/P*d", "a/Pd", true),
            ("a/P*?d", "a/Pd", false),
            ("a/P*?d", "a/Pxd", true),
            ("a/PQ*QR", "a/PQR", false),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }
}
