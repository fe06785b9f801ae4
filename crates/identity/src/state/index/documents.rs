//! Parses the policy documents that the index keeps.

use std::sync::{Arc, LazyLock};

use crdt::Sibling;
use model::KeyRef;
use policy::{Document, DocumentKind};
use wire::{Message, transaction::Meta, v1};

use super::{Sides, StoredDocument};
use crate::state::field::{self, AWS_POLICY};

pub(super) fn document_kind(key: &KeyRef<'_>) -> Option<DocumentKind> {
    field::rules(key.tag).document()
}

pub(super) fn documents(kind: DocumentKind, tag: u16, siblings: &[Sibling<Meta>]) -> Sides {
    let mut sides: Vec<Option<&[u8]>> = Vec::new();
    for sibling in siblings {
        let side = sibling.value.as_deref();
        if !sides.contains(&side) {
            sides.push(side);
        }
    }
    sides
        .into_iter()
        .map(|side| side.map(|bytes| Arc::new(parse_document(kind, tag, bytes))))
        .collect()
}

/// What cannot be read denies: a newer node may have written a restriction that this one cannot
/// see.
pub(crate) fn parse_document(kind: DocumentKind, tag: u16, bytes: &[u8]) -> StoredDocument {
    let message = v1::Document::decode(bytes).unwrap_or_default();
    let parsed = if tag == AWS_POLICY.tag() {
        Document::parse_aws_managed(&message.text)
    } else {
        Document::parse(&message.text, kind)
    };
    let document = parsed.map_or_else(|_| deny_all(kind), Arc::new);
    StoredDocument { document, message }
}

/// The document that denies everything.
pub(crate) fn deny_all(kind: DocumentKind) -> Arc<Document> {
    const IDENTITY: &str = r#"{"Version":"2012-10-17","Statement":
        {"Effect":"Deny","Action":"*","Resource":"*"}}"#;
    const TRUST: &str = r#"{"Version":"2012-10-17","Statement":
        {"Effect":"Deny","Principal":"*","Action":"sts:*"}}"#;
    const RESOURCE: &str = r#"{"Version":"2012-10-17","Statement":
        {"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}"#;
    static DENY_ALL: LazyLock<[Arc<Document>; 3]> = LazyLock::new(|| {
        [
            (IDENTITY, DocumentKind::Identity),
            (TRUST, DocumentKind::Trust),
            (RESOURCE, DocumentKind::Resource),
        ]
        .map(|(text, kind)| {
            Arc::new(Document::parse(text, kind).expect("a constant that a test parses"))
        })
    });
    let [identity, trust, resource] = &*DENY_ALL;
    match kind {
        DocumentKind::Identity | DocumentKind::Session => Arc::clone(identity),
        DocumentKind::Trust => Arc::clone(trust),
        DocumentKind::Resource => Arc::clone(resource),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::field::INLINE_POLICY;

    #[test]
    fn what_cannot_be_read_denies() {
        for kind in [
            DocumentKind::Identity,
            DocumentKind::Trust,
            DocumentKind::Session,
            DocumentKind::Resource,
        ] {
            let stored = parse_document(kind, INLINE_POLICY.tag(), b"\xff");
            let statements = stored.document.statements();
            assert!(statements.iter().all(|s| s.effect() == policy::Effect::Deny), "{kind:?}");
            assert_eq!(statements.len(), 1);
        }
    }
}
