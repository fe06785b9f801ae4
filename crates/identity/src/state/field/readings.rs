//! The narrow readings: the functions that turn a slot's siblings into the value for a decision.
//!
//! Each row of the table names one, and `Reader::narrow` calls it. A document goes through its
//! reading's `of_parsed`, because the index holds it parsed. Listings and edits see all siblings
//! instead, as a [`Read`], so that an administrator can remove any of them.
//!
//! **Invariants.** A reading never allows more than one of the siblings would allow alone.

use crdt::{Dot, Sibling};
use wire::{Message, transaction::Meta, v1};

use crate::state::read::{Read, read};

/// The narrow reading of a field whose values are the message `M`.
pub(crate) trait Reading<M> {
    type Value;

    fn narrow(siblings: &[Sibling<Meta>]) -> Self::Value;
}

/// Declares each reading as a type with its function.
macro_rules! readings {
    ($(
        $(#[$doc:meta])*
        $name:ident<$($generic:ident: $bound:path)?>($read:ident: $message:ty) -> $value:ty
        $body:block
    )*) => {$(
        $(#[$doc])*
        pub(crate) struct $name;

        impl<$($generic: $bound + Default)?> Reading<$message> for $name {
            type Value = $value;

            fn narrow(siblings: &[Sibling<Meta>]) -> $value {
                let $read: Read<$message> = read(siblings);
                $body
            }
        }
    )*};
}

readings! {
    /// For a value that allows. It counts only if all siblings agree.
    Certain<M: Message>(all: M) -> Option<M> {
        if let Read::Known(value) = all { Some(value) } else { None }
    }

    /// For a setting whose absence allows too, so that a conflict is neither it nor its absence.
    Decided<M: Message>(all: M) -> Result<Option<M>, InConflict> {
        match all {
            Read::Absent => Ok(None),
            Read::Known(value) => Ok(Some(value)),
            Read::Contested(_) => Err(InConflict),
        }
    }

    /// For the status of a credential. It is active only if all siblings say so.
    Active<>(all: v1::Text) -> bool {
        all.must().is_some_and(|status| status.text == ACTIVE)
    }

    /// For a mark that forbids. It counts if any sibling has it.
    Present<M: Message>(all: M) -> bool {
        all.is_possible()
    }

    /// For a policy or a setting of which each version must allow, and any may deny.
    Unanimous<M: Message>(all: M) -> Versions<M> {
        Versions { is_certain: !all.may_be_absent(), values: all.into_values().collect() }
    }

    /// For a membership or an attachment. The first end applies.
    FirstEnd<>(all: v1::Tenure) -> Term {
        Term::of(&all)
    }

    /// For records that add up.
    Union<M: Message>(all: M) -> Vec<M> {
        all.into_values().collect()
    }

    /// For a time or a counter that only grows.
    Greatest<>(all: v1::Number) -> Option<u64> {
        all.may().map(|it| it.number).max()
    }

    /// For the record of a last use.
    Latest<M: Dated>(all: M) -> Option<M> {
        all.into_values().max_by_key(Dated::time)
    }

    /// For a value that no decision reads. The sibling with the least dot is shown.
    First<M: Message>(all: M) -> Option<M> {
        all.into_values().next()
    }
}

/// For a value that only restricts. Each sibling applies, and a concurrent removal lifts none.
/// `None` is a value that cannot be decoded.
pub(crate) struct Restrictions;

impl<M: Message + Default> Reading<M> for Restrictions {
    type Value = Vec<Option<M>>;

    fn narrow(siblings: &[Sibling<Meta>]) -> Self::Value {
        let values = siblings.iter().filter_map(|sibling| sibling.value.as_deref());
        values.map(|bytes| M::decode(bytes).ok()).collect()
    }
}

/// For the end of sessions. Each sibling ends those whose issuer had not seen its dot.
pub(crate) struct Marks;

impl Reading<v1::Number> for Marks {
    /// Each dot with its time, if that can be decoded.
    type Value = Vec<(Dot, Option<u64>)>;

    fn narrow(siblings: &[Sibling<Meta>]) -> Self::Value {
        let time = |bytes| v1::Number::decode(bytes).ok().map(|at| at.number);
        siblings.iter().filter_map(|it| Some((it.dot, time(it.value.as_deref()?)))).collect()
    }
}

/// For a directory's values, whose removal uncovers an older field. Each sibling is possible, and
/// `None` is a removal or an empty slot. A value that cannot be decoded reads as an empty message,
/// which identifies no user.
pub(crate) struct Possible;

impl<M: Message + Default> Reading<M> for Possible {
    type Value = Vec<Option<M>>;

    fn narrow(siblings: &[Sibling<Meta>]) -> Self::Value {
        let decode = |it: &Sibling<Meta>| Some(M::decode(it.value.as_deref()?).unwrap_or_default());
        if siblings.is_empty() { vec![None] } else { siblings.iter().map(decode).collect() }
    }
}

/// The status of a credential that authenticates.
pub(crate) const ACTIVE: &str = "Active";

/// Concurrent calls wrote different values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InConflict;

/// The values that a slot may have, by ascending dot.
pub(crate) struct Versions<T> {
    pub(crate) values: Vec<T>,
    /// False if the slot may be empty. Then only the denials of the values count.
    pub(crate) is_certain: bool,
}

impl<T> Versions<T> {
    /// Returns the value if all siblings agree.
    pub(crate) fn only(&self) -> Option<&T> {
        if let ([only], true) = (&*self.values, self.is_certain) { Some(only) } else { None }
    }
}

impl Certain {
    /// Reads siblings that the index has parsed.
    pub(crate) fn of_parsed<T>(sides: &[Option<T>]) -> Option<&T> {
        if let [only] = sides { only.as_ref() } else { None }
    }
}

impl Unanimous {
    /// Reads siblings that the index has parsed. Returns the values, and whether they are certain.
    pub(crate) fn of_parsed<T>(sides: &[Option<T>]) -> (impl Iterator<Item = &T>, bool) {
        (sides.iter().flatten(), !sides.is_empty() && sides.iter().all(Option::is_some))
    }
}

/// The time for which a membership or an attachment allows.
#[derive(Clone, Debug)]
pub(crate) enum Term {
    Permanent,
    Until(v1::Tenure),
    /// It is absent, or it may have been removed.
    Never,
}

impl Term {
    pub(crate) fn of(link: &Read<v1::Tenure>) -> Self {
        if link.may_be_absent() {
            return Self::Never;
        }
        match first_to_end(link) {
            Some(tenure) => Self::Until(tenure.clone()),
            None if link.must().is_some() => Self::Permanent,
            None => Self::Never,
        }
    }
}

pub(crate) fn first_to_end(link: &Read<v1::Tenure>) -> Option<&v1::Tenure> {
    link.may().filter(|side| side.ends_ms > 0).min_by_key(|side| side.ends_ms)
}

/// A record that a later one replaces.
pub(crate) trait Dated: Message {
    fn time(&self) -> u64;
}

impl Dated for v1::KeyUse {
    fn time(&self) -> u64 {
        self.used_ms
    }
}

impl Dated for v1::ActionUse {
    fn time(&self) -> u64 {
        self.used_ms
    }
}

impl Dated for v1::MfaCounter {
    fn time(&self) -> u64 {
        self.last_step
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crdt::{Hlc, NodeId};
    use model::{Author, Credential, UniqueId};

    use super::*;

    /// Returns concurrent writes of these values. `None` is a removal.
    fn siblings<M: Message>(values: &[Option<M>]) -> Vec<Sibling<Meta>> {
        let principal = UniqueId::root("123456789012".parse().unwrap());
        let author = Author { principal, credential: Credential::Node(1) };
        let meta = Arc::new(Meta::new(Hlc::default(), author, ""));
        let sibling = |(node, value): (u32, &Option<M>)| Sibling {
            dot: Dot::new(NodeId(node), 1),
            meta: Arc::clone(&meta),
            value: value.as_ref().map(|it| it.encode_to_vec().into()),
        };
        (1..).zip(values).map(sibling).collect()
    }

    #[test]
    fn a_link_lasts_until_its_first_end_and_not_at_all_beside_a_removal() {
        let until = |ends_ms| Some(v1::Tenure { ends_ms, ..Default::default() });
        let term = FirstEnd::narrow(&siblings(&[until(9), until(0), until(5), until(7)]));
        assert!(matches!(term, Term::Until(v1::Tenure { ends_ms: 5, .. })), "{term:?}");
        assert!(matches!(FirstEnd::narrow(&siblings(&[until(0), until(0)])), Term::Permanent));
        assert!(matches!(FirstEnd::narrow(&siblings(&[until(0), None])), Term::Never));
    }

    #[test]
    fn a_concurrent_removal_ends_a_permission_but_no_restriction() {
        let value = v1::Text { text: ACTIVE.to_owned() };
        let raced = &siblings(&[Some(value.clone()), None]);
        assert_eq!(<Certain as Reading<v1::Text>>::narrow(raced), None);
        assert_eq!(<Decided as Reading<v1::Text>>::narrow(raced), Err(InConflict));
        assert!(!Active::narrow(raced));
        assert!(<Present as Reading<v1::Text>>::narrow(raced));
        assert_eq!(<Restrictions as Reading<v1::Text>>::narrow(raced), [Some(value.clone())]);
        let Versions { values, is_certain } = <Unanimous as Reading<v1::Text>>::narrow(raced);
        assert_eq!((values, is_certain), (vec![value], false));
    }
}
