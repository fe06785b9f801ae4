//! Decides a recorded request for a session again, for another value of the role's trust policy or
//! of its longest session.
//!
//! **Invariants.** A value that cannot be read admits no caller. A change of [`admits`] is a new
//! merge rule.

use std::sync::Arc;

use crdt::Value;
use model::{AccountId, KeyRef, UniqueIdKind};
use policy::{
    Context, Document, DocumentKind, Request, TrustCaller, evaluate_federated, evaluate_service,
    evaluate_trust, keys_read,
};
use wire::v1::authorization_record::{Answer, Trust};

use super::pinned::seconds;
use crate::{
    call::decisions::{answer, unbound},
    state::{
        field::{self, Serves},
        index::{StoredDocument, parse_document},
    },
};

/// Returns true if a value of a role's slot certainly admits all recorded requests for that role.
pub fn admits(trusts: &[Trust], key: &[u8], value: Option<&Value>) -> bool {
    decide(trusts, key, value) == Some(true)
}

/// Returns `None` if the record cannot tell whether the value admits its requests.
pub(super) fn decide(trusts: &[Trust], key: &[u8], value: Option<&Value>) -> Option<bool> {
    let KeyRef { id, tag, .. } = KeyRef::from_bytes(key).ok()?;
    let own = trusts.iter().filter(|it| it.role == id.as_str());
    let results: Vec<_> = match field::rules(tag).serves {
        Serves::IfLonger => {
            let fits = |it: &Trust| Some(u64::from(it.seconds) <= seconds(value)?);
            own.map(|it| fits(it).filter(|_| it.seconds > 0)).collect()
        }
        Serves::IfTrustsMore => {
            let stored = value.map(|it| parse_document(DocumentKind::Trust, tag, it));
            own.map(|it| stored.as_ref().map_or(Some(false), |new| passes(it, new))).collect()
        }
        Serves::IfEqual | Serves::IfExtended => Vec::new(),
    };
    if results.contains(&Some(false)) {
        return Some(false);
    }
    (!results.is_empty() && !results.contains(&None)).then_some(true)
}

fn passes(trust: &Trust, stored: &StoredDocument) -> Option<bool> {
    let (mut context, mut is_exact) = (Context::new(), true);
    for name in keys_read(&stored.document, &trust.action) {
        match trust.keys.iter().find(|key| key.name == name) {
            Some(key) => context.insert_many(name, key.values.clone()),
            None => {
                context.insert_unknown(name);
                is_exact = false;
            }
        }
    }
    let found = evaluate(trust, stored, &context)?;
    if found < trust.needs() {
        // The caller's own policies may take the place of a direct trust.
        is_exact &= found < Answer::Allows;
        is_exact &= unbound(&stored.document, &stored.message).next().is_none();
        return is_exact.then_some(false);
    }
    let admits_stranger = |set: fn(&mut Context, &str)| {
        let mut context = context.clone();
        trust.tenant_keys.iter().for_each(|key| set(&mut context, key));
        evaluate(trust, stored, &context) >= Some(Answer::Allows)
    };
    let is_open = !trust.tenant_keys.is_empty()
        && (admits_stranger(|it, key| it.insert(key, "no tenant"))
            || admits_stranger(Context::insert_unknown));
    Some(!is_open)
}

fn evaluate(trust: &Trust, stored: &StoredDocument, context: &Context) -> Option<Answer> {
    let versions: &[Arc<Document>] = std::slice::from_ref(&stored.document);
    let request = &Request { action: &trust.action, resource: &trust.resource, context };
    if !trust.provider.is_empty() {
        return Some(answer(&evaluate_federated(versions, &trust.provider, request)));
    } else if !trust.service.is_empty() {
        return Some(answer(&evaluate_service(versions, &trust.service, request)));
    }
    let (account, arns) = (AccountId::from_number(trust.account)?, trust.arns.clone());
    let mut caller = TrustCaller { account, arns, unique_id: trust.principal.parse().ok()? };
    if caller.unique_id.kind() == Some(UniqueIdKind::User) {
        // A concurrent rename can give the user any ARN.
        caller.arns.extend(unbound(&stored.document, &stored.message).map(str::to_owned));
    }
    let bindings = stored.message.bindings.iter();
    let bindings = bindings.filter_map(|it| Some((it.arn.clone(), it.unique_id.parse().ok()?)));
    Some(answer(&evaluate_trust(versions, &Vec::from_iter(bindings), &caller, request)))
}
