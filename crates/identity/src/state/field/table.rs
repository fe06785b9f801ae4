//! The table of fields, in four parts by subject. A row answers every question in [`Rules`].
//!
//! **Invariants.** A tag never changes, and its message only grows. A repeated tag or a missing
//! answer does not compile.

use model::UniqueIdKind::{Group, Policy, Role, User};
use policy::DocumentKind::{Identity, Session, Trust};
use wire::{Message as _, v1};

pub(crate) use self::{
    accounts::fields::*, credentials::fields::*, entities::fields::*, records::fields::*,
};
use super::{
    Access::*, Addressed::*, Authority::*, Conflict::*, Content::*, Counts::*, Creation::*,
    Deletion::*, Implies::*, Kind::*, Limited::*, MarkerRule::*, Missed::*, Names::*, Narrowed,
    Preview::*, Purpose::*, Restates::*, Rules, Safe::*, Serves::*, Undelete::*, Whole::*,
    readings, secrets,
};
use crate::{ConflictKind as K, Quota};

/// `reads` names a function in [`readings`], and says in words how a conflict then acts. A `view`
/// reads some or all of a field's slots as a second message.
macro_rules! fields {
    ($(
        #[doc = $doc:literal]
        $name:ident: $message:ty = $tag:literal
        $(, view $view:ident: $viewed:ty as $view_reading:ident)? {
            reads: $reading:ident($reads:literal),
            $($column:ident: $answer:expr,)*
        }
    )*) => {
        pub(super) const ROWS: &[Rules] = &[$(
            Rules {
                name: stringify!($name), tag: $tag, about: $doc,
                reads: (stringify!($reading), $reads), $($column: $answer),*
            }
        ),*];

        pub(super) mod fields {
            use super::{Narrowed, readings, v1};
            $(
                #[doc = $doc]
                pub(crate) const $name: Narrowed<$message, readings::$reading> =
                    Narrowed::new($tag);
                $(pub(crate) const $view: Narrowed<$viewed, readings::$view_reading> =
                    Narrowed::new($tag);)?
            )*
        }
    };
}

mod accounts;
mod credentials;
mod entities;
mod records;

pub(super) const PARTS: [&[Rules]; 4] =
    [entities::ROWS, credentials::ROWS, accounts::ROWS, records::ROWS];

pub(crate) const UNNAMED: &str = "a field that this version does not know";

/// A node keeps and forwards a later version's field. No node writes one before all know it.
pub(super) const UNKNOWN: Rules = Rules {
    name: "UNKNOWN",
    tag: 0,
    about: UNNAMED,
    reads: ("", "Not read."),
    since: 1,
    kind: Value,
    content: Plain,
    purpose: Setting,
    conflict: Inbox(K::Unknown),
    authority: MarkersOnly,
    markers: &[],
    missed: Unmarked,
    restates: Neither,
    imported: false,
    creation: Separate,
    deletion: Removed,
    undelete: Lost,
    preview: Copied,
    shown: None,
    creator: None,
    limits: NoQuota,
    access: Either,
    names: NoName,
    implies: NoFact,
    serves: IfEqual,
};

/// The rows by tag. A tag above 255 needs a longer array.
#[expect(clippy::indexing_slicing, reason = "the compiler evaluates it")]
pub(super) static BY_TAG: [&Rules; 256] = {
    let (mut all, mut part) = ([&UNKNOWN; 256], 0);
    while part < PARTS.len() {
        let mut rows = PARTS[part];
        while let [row, rest @ ..] = rows {
            assert!(row.tag != 0 && all[row.tag as usize].tag == 0, "a field's tag is taken");
            (all[row.tag as usize], rows) = (row, rest);
        }
        part += 1;
    }
    all
};

fn text(value: &[u8]) -> Option<String> {
    Some(v1::Text::decode(value).ok()?.text)
}

fn document_name(value: &[u8]) -> Option<String> {
    Some(v1::Document::decode(value).ok()?.name)
}

fn key_owner(value: &[u8]) -> Option<String> {
    Some(v1::AccessKey::decode(value).ok()?.owner)
}

fn approver(value: &[u8]) -> Option<String> {
    Some(v1::DelegationDecision::decode(value).ok()?.approval?.principal)
}
