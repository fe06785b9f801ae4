//! The limit of each list in a client's request, and a count of the items before they are decoded.
//! An empty item takes two bytes on the wire, and up to hundreds in memory.
//!
//! **Invariants.** Counting allocates nothing for an item. A test in `server` fails if an
//! operation's request has a list without a row here.

use std::{collections::BTreeMap, ops::Range, sync::LazyLock};

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use thiserror::Error;

use crate::{CHECKS_MAX, IMPORT_ENTITIES_MAX, json::descriptors};

/// The keys in each of a check's `context`, `absent` and `unknown`.
pub const KEYS_MAX: usize = 200;
/// The values of all condition keys of a check.
pub const CONTEXT_VALUES_MAX: usize = 5000;
/// The headers of a client's signed request.
pub const HEADERS_MAX: usize = 200;
/// The entries in each of a plan's `columns`, `types` and `relations`.
pub const COLUMNS_MAX: usize = 100;
/// The tests in a relation's `where`.
pub const RELATION_TESTS_MAX: usize = 8;
/// The steps of one undelete.
pub const UNDELETE_STEPS_MAX: usize = 100;
/// The entities in a filter of deletions.
pub const DELETED_ENTITIES_MAX: usize = 1000;
/// The calls of one preview.
pub const PLANNED_CALLS_MAX: usize = 1000;
/// The policies that one preview attaches and detaches.
pub const CHANGED_POLICIES_MAX: usize = 100;

/// Each row has a message, some of its fields, their limit and its unit.
const LISTS: &[(&str, &str, usize, &str)] = &[
    ("BatchCheckRequest", "checks", CHECKS_MAX, "checks"),
    ("CheckRequest", "context absent unknown", KEYS_MAX, "keys"),
    ("ContextEntry", "values", CONTEXT_VALUES_MAX, "values"),
    ("SignedHttpRequest", "headers", HEADERS_MAX, "headers"),
    ("PlanRequest", "columns types relations", COLUMNS_MAX, "entries"),
    ("PlanRequest", "absent", KEYS_MAX, "keys"),
    ("PlanRelation", "where", RELATION_TESTS_MAX, "tests"),
    ("AuthenticateRequest", "context", KEYS_MAX, "keys"),
    ("WhoCanRequest", "context", KEYS_MAX, "keys"),
    ("WhatCanRequest", "context", KEYS_MAX, "keys"),
    ("CompareAccessRequest", "context", KEYS_MAX, "keys"),
    ("GroupChange", "attach detach", CHANGED_POLICIES_MAX, "policies"),
    ("AttachmentChange", "attach detach", CHANGED_POLICIES_MAX, "policies"),
    ("CallsChange", "calls", PLANNED_CALLS_MAX, "calls"),
    ("PlannedCall", "parameters", 1000, "parameters"),
    ("ListFindingsRequest", "kinds", 100, "kinds"),
    ("DeletionFilter", "entities", DELETED_ENTITIES_MAX, "entities"),
    ("UndeleteRequest", "steps", UNDELETE_STEPS_MAX, "steps"),
    ("UndeleteStep", "restores notes linked_ids linked_arns", 50_000, "items"),
    ("ImportEntitiesRequest", "entities", IMPORT_ENTITIES_MAX, "entities"),
    ("ImportedEntity", "documents tags", 1000, "items"),
    ("ImportedEntity", "attached_policy_arns group_names planned withheld_arns", 5000, "items"),
    ("ImportedEntity", "granted_groups granted_policies", 5000, "grants"),
    ("Profile", "services regions accounts", 10_000, "items"),
];

/// The shape of each method's request, by its name in the package.
static SHAPES: LazyLock<BTreeMap<String, Shape>> = LazyLock::new(|| {
    let services = Vec::from_iter(descriptors().services());
    let requests = services.iter().flat_map(|it| it.methods()).map(|method| method.input());
    requests.map(|kind| (kind.name().to_owned(), Shape::of(&kind, 0))).collect()
});

/// The reason that a request is not decoded.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refused {
    /// A list has too many items.
    #[error("`{path}` is over its limit of {max} {unit}")]
    #[non_exhaustive]
    OverLimit {
        /// The fields that lead to the list, joined by dots.
        path: String,
        /// The limit.
        max: usize,
        /// The name of the items.
        unit: &'static str,
    },
    /// The bytes are no protobuf message.
    #[error("the request is not a valid protobuf message")]
    Malformed,
}

/// The fields of a message that are lists with a limit, or that lead to such lists.
#[derive(Default)]
pub(crate) struct Shape {
    fields: Vec<Field>,
    /// The counters of these fields, and of all below them.
    counters: Range<usize>,
}

pub(crate) struct Field {
    descriptor: FieldDescriptor,
    number: u32,
    limit: Option<(usize, &'static str)>,
    /// A list of numbers can have many items in one record.
    is_packable: bool,
    pub(crate) inner: Shape,
}

/// Returns the most items that a request may have in this field.
pub fn items_max(field: &FieldDescriptor) -> Option<usize> {
    limit(field).map(|(max, _)| max)
}

/// Counts the items in an encoded request. `message` is its type's name in `writ.v1`.
///
/// # Errors
/// When a list is over its limit, or the bytes are malformed.
pub fn check(message: &str, bytes: &[u8]) -> Result<(), Refused> {
    check_with_slack(message, bytes, 1)
}

/// As [`check`], but a list may have `slack` times its limit.
pub(crate) fn check_with_slack(message: &str, bytes: &[u8], slack: usize) -> Result<(), Refused> {
    let Some(shape) = Shape::of_request(message) else { return Ok(()) };
    shape.count(bytes, &mut vec![0; shape.counters.end], slack)
}

impl Shape {
    /// Returns `None` for a message without a limit.
    pub(crate) fn of_request(message: &str) -> Option<&'static Self> {
        SHAPES.get(message).filter(|shape| !shape.fields.is_empty())
    }

    /// Finds a field by either of its names in JSON.
    pub(crate) fn named(&self, name: &str) -> Option<&Field> {
        let has = |it: &FieldDescriptor| it.name() == name || it.json_name() == name;
        self.fields.iter().find(|field| has(&field.descriptor))
    }

    /// No request contains its own type, so the recursion ends.
    fn of(kind: &MessageDescriptor, first_counter: usize) -> Self {
        let (mut fields, mut next) = (Vec::new(), first_counter);
        for descriptor in kind.fields() {
            let kind = descriptor.kind();
            let inner = kind.as_message().map(|it| Self::of(it, next + 1)).unwrap_or_default();
            let (limit, number) = (limit(&descriptor), descriptor.number());
            if limit.is_some() || !inner.fields.is_empty() {
                let is_packable = !matches!(kind, Kind::Message(_) | Kind::String | Kind::Bytes);
                let counters = next + 1..inner.counters.end.max(next + 1);
                next = counters.end;
                let inner = Self { counters, ..inner };
                fields.push(Field { descriptor, number, limit, is_packable, inner });
            }
        }
        Self { fields, counters: first_counter..next }
    }

    fn count(&self, mut bytes: &[u8], counts: &mut [usize], slack: usize) -> Result<(), Refused> {
        while !bytes.is_empty() {
            let (number, wire_type) = decode_key(&mut bytes).map_err(|_| Refused::Malformed)?;
            let record = take_record(&mut bytes, number, wire_type).ok_or(Refused::Malformed)?;
            let Some(field) = self.fields.iter().find(|it| it.number == number) else { continue };
            let Range { start, end } = field.inner.counters;
            if field.limit.is_some() {
                // The last byte of a varint is below 128.
                let packed = record.iter().filter(|byte| field.is_packable && **byte < 0x80);
                counts[start - 1] += if field.is_packable { packed.count().max(1) } else { 1 };
                field.check(counts[start - 1].div_ceil(slack))?;
                // Only an item starts afresh: a decoder merges the records of any other field.
                counts[start..end].fill(0);
            }
            if start < end {
                field.inner.count(record, counts, slack).map_err(|it| it.under(field))?;
            }
        }
        Ok(())
    }
}

impl Field {
    pub(crate) fn check(&self, count: usize) -> Result<(), Refused> {
        match self.limit {
            Some((max, unit)) if count > max => {
                Err(Refused::OverLimit { path: self.descriptor.name().to_owned(), max, unit })
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl Refused {
    pub(crate) fn under(mut self, field: &Field) -> Self {
        if let Self::OverLimit { path, .. } = &mut self {
            *path = format!("{}.{path}", field.descriptor.name());
        }
        self
    }
}

fn limit(field: &FieldDescriptor) -> Option<(usize, &'static str)> {
    let has = |names: &str| names.split(' ').any(|name| name == field.name());
    let mut rows = LISTS.iter().filter(|row| row.0 == field.parent_message().name());
    rows.find(|row| has(row.1)).map(|&(.., max, unit)| (max, unit))
}

/// Passes a field's value. Returns its bytes if it has a length, and otherwise none.
fn take_record<'a>(bytes: &mut &'a [u8], number: u32, wire_type: WireType) -> Option<&'a [u8]> {
    if wire_type != WireType::LengthDelimited {
        return skip_field(wire_type, number, bytes, DecodeContext::default())
            .ok()
            .map(|()| &[][..]);
    }
    let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
    bytes.split_off(..length)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use wire::v1;

    use super::*;

    #[test]
    fn each_row_names_lists() {
        for (message, fields, ..) in LISTS {
            let kind = descriptors().get_message_by_name(&format!("writ.v1.{message}")).unwrap();
            for field in fields.split(' ').map(|name| kind.get_field_by_name(name).unwrap()) {
                assert!(field.is_list() || field.is_map(), "{}", field.full_name());
            }
        }
    }

    #[test]
    fn each_item_has_counts_of_its_own() {
        let batch = |values| {
            let entry =
                v1::ContextEntry { key: String::new(), values: vec![String::new(); values] };
            let one = v1::CheckRequest { context: vec![entry; 2], ..Default::default() };
            text(
                "BatchCheckRequest",
                &v1::BatchCheckRequest { checks: vec![one; 2] }.encode_to_vec(),
            )
        };
        assert_eq!(batch(5000), "ok");
        assert_eq!(batch(5001), "`checks.context.values` is over its limit of 5000 values");
    }

    #[test]
    fn the_records_of_one_field_count_together() {
        let profile = Some(v1::Profile { accounts: vec![300; 5000], ..Default::default() });
        let half = v1::SetProfile { profile }.encode_to_vec();
        assert_eq!(text("SetProfile", &half.repeat(2)), "ok");
        let refusal = "`profile.accounts` is over its limit of 10000 items";
        assert_eq!(text("SetProfile", &half.repeat(3)), refusal);
        assert_eq!(text("SetProfile", &half[..99]), "the request is not a valid protobuf message");
    }

    fn text(message: &str, bytes: &[u8]) -> String {
        check(message, bytes).map_or_else(|refused| refused.to_string(), |()| "ok".to_owned())
    }
}
