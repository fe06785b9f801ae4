//! The markers that a transaction needs and changes. Both follow from the transaction and its past.

use std::collections::{BTreeMap, BTreeSet};

use identity::observe;
use model::{AccountId, Credential, Key, UniqueId, UniqueIdKind as Kind, fold};
use policy::{Document, DocumentKind, Effect};
use wire::v1;

use super::{
    Model, Tx,
    compare::{decode, field, is, organization, slot, text},
    fact::Fact,
    marker::{
        self,
        Marker::{self, *},
    },
};

/// The fields that hold a principal's policies, or lead to them.
pub(super) const PERMISSIONS: &str = "INLINE_POLICY MEMBERSHIP ATTACHMENT BOUNDARY POLICY_VERSION
    DEFAULT_VERSION AWS_POLICY GUARD_RAIL GUARD_RAIL_EDGE FULL_ACCESS_DETACHED";
/// The other fields that a recheck reads.
const INPUTS: &str = "HEAD NAME PATH TAG TRUST_POLICY MAX_SESSION_DURATION";
/// The fields that decide on a call whatever the policies say.
const STANDING: &str = "USER_DISABLED ACCESS_KEY ACCESS_KEY_STATUS MFA_OWNER INSTANCE_KEY
    DELEGATION_OWNER DELEGATION_DECISION DELEGATION_TOKEN OIDC_CLIENT_ID OIDC_THUMBPRINTS
    CONTEXT_PROVIDER SAML_METADATA SAML_ENCRYPTION SAML_PRIVATE_KEY";
/// The fields whose removal a deletion needs.
const OBSTACLES: &str = "ATTACHMENT MEMBERSHIP INLINE_POLICY LOGIN_PROFILE SSH_PUBLIC_KEY
    SIGNING_CERTIFICATE SERVICE_CREDENTIAL MFA_OWNER";
const GAINS: &str = "ATTACHMENT MEMBERSHIP INLINE_POLICY POLICY_VERSION DEFAULT_VERSION AWS_POLICY";
/// The fields that refuse no request for a session.
const RECORDS: &str =
    "BIN_ENTRY ISSUED KEY_USE SERVICE_ACCESS ACCOUNT_ACCESS LAST_SIGN_IN SIGN_IN_FAILURES";

#[derive(Default)]
pub(super) struct Markers {
    pub(super) needs: BTreeSet<UniqueId>,
    pub(super) changes: BTreeMap<UniqueId, bool>,
}

pub(super) fn of(model: &Model, tx: &Tx) -> Markers {
    let mut all = Markers::default();
    for key in tx.writes.keys().filter(|_| !tx.is_reencryption) {
        all.add_write(model, tx, key);
        all.add_names(model, tx, key);
    }
    for key in tx.writes.keys().filter(|key| is(key, STANDING) && has_standing(key.id)) {
        let takes = all.changes.get(&key.id).copied();
        all.change(takes.is_some(), Standing(key.id), takes == Some(true));
    }
    tx.facts().for_each(|(key, fact)| all.add_fact(model, tx, key, fact));
    if all.changes.keys().any(|it| !marker::is_issue(*it))
        || !tx.writes.keys().all(|key| is(key, RECORDS))
    {
        all.changes.insert(marker::anything(), true);
    }
    all.add_author(model, tx);
    all
}

/// Returns true if two transactions give one slot different values, or one name to two entities.
pub(super) fn collide(one: &Tx, other: &Tx) -> bool {
    let counts = |key| {
        bears_on_access(key) || is(key, "PASSWORD_POLICY GUARD_RAIL_TAG") || api_key(key).is_some()
    };
    let differs = |(key, value)| other.writes.get(key).is_some_and(|it| it != value) && counts(key);
    let is_taken = |it: &UniqueId| {
        marker::is_name(*it) && one.changes[it] && other.changes.get(it) == Some(&true)
    };
    let [ours, theirs] =
        [one, other].map(|tx| tx.writes.keys().filter(|it| is(it, "NAME GUARD_RAIL")));
    // A deactivation makes no call possible.
    let deactivates = |tx: &Tx| {
        tx.record.is_some()
            && tx.writes.keys().map(field).eq(["ACCESS_KEY_STATUS"])
            && tx.writes.keys().all(|key| tx.changes.get(&key.id) == Some(&true))
    };
    (one.writes.iter().any(differs) || one.changes.keys().any(is_taken) && ours.ne(theirs))
        && [one, other]
            .iter()
            .all(|tx| !tx.is_reencryption && !deactivates(tx) && !super::is_hold(tx))
}

/// Returns true if the caller sent this value itself, so that it is no copy of an equal one.
pub(super) fn restates(tx: &Tx, key: &Key) -> bool {
    tx.declares(Fact::Sends(key.field.tag))
        || tx.declares(Fact::Restates)
            && match &tx.writes[key] {
                Some(value) if is(key, "MEMBERSHIP ATTACHMENT") => value.is_empty(),
                Some(_) => {
                    is(key, "USER_DISABLED ACCESS_KEY_STATUS CREDENTIAL_STATUS BOUNDARY TAG")
                }
                None => {
                    is(key, OBSTACLES) && !is(key, "MFA_OWNER")
                        || is(key, "TAG INSTANCE_PROFILE_ROLE OIDC_CLIENT_ID CREDENTIAL_STATUS")
                        || key.id.kind() == Some(Kind::AccessKey)
                }
            }
}

impl Markers {
    #[expect(clippy::too_many_lines, reason = "a table: one arm for each field")]
    fn add_write(&mut self, model: &Model, tx: &Tx, key: &Key) {
        let (&Key { account, id, .. }, qualifier) = (key, &*key.field.qualifier);
        let (value, seen) = (&tx.writes[key], model.seen(tx.past, key));
        let (is_set, was_empty) = (value.is_some(), was_empty(model, tx, key));
        let is_equal = is_set && !seen.is_empty() && seen.iter().all(|it| it.writes[key] == *value);
        let (differs, is_first) = (differs(model, tx, key), is_set && was_empty);
        let has_effect = differs && (is_set || !was_empty);
        let only_gives = match field(key) {
            "HEAD" | "ACCESS_KEY" | "MFA_OWNER" | "TRUST_POLICY" => is_first || is_equal,
            "INSTANCE_KEY" | "POLICY_VERSION" | "SERVICE_CREDENTIAL" => is_first,
            "DELEGATION_TOKEN" | "OIDC_CLIENT_ID" | "SAML_PRIVATE_KEY" => is_set,
            "ACCESS_KEY_STATUS" | "CREDENTIAL_STATUS" => text(value).as_deref() == Some("Active"),
            "SAML_METADATA" => decode(value).is_some_and(|it: v1::SamlMetadata| it.only_adds),
            "USER_DISABLED" | "FULL_ACCESS_DETACHED" => !is_set,
            "GUARD_RAIL" => is_first || !is_set,
            "INLINE_POLICY" if is_first => {
                let document = observe::document(key.field.tag, value.as_ref().unwrap());
                document.statements().iter().all(|it| it.effect() == Effect::Allow)
            }
            _ => false,
        };
        let is_unread = match id.kind() {
            Some(Kind::Root) => id == UniqueId::root(account),
            Some(Kind::MfaDevice) => is(key, "NAME PATH TAG"),
            Some(Kind::Group) => is(key, "NAME PATH"),
            kind => kind == Some(Kind::Policy) && is(key, "TAG"),
        };
        let whole = api_key(key).or((bears_on_access(key) && !is_unread).then_some(id));
        self.change_id(whole.filter(|_| differs), !only_gives);

        let head = slot(account, id, "HEAD", "");
        let is_made = tx.writes.contains_key(&head) && self::was_empty(model, tx, &head);
        self.change(differs && is(key, "NAME PATH TAG BOUNDARY"), Description(id), !is_made);
        let renames_user = is(key, "NAME") && !was_empty && id.kind() == Some(Kind::User);
        let gains = is_set && !(is_first && is(key, "POLICY_VERSION"));
        self.change(differs && (is(key, GAINS) || renames_user), Gains(id), gains);
        let makes = is_first && is(key, "GUARD_RAIL SERVICE_CREDENTIAL");
        self.change(makes, Made(account, id, qualifier), false);
        for end in [id].into_iter().chain(qualifier.parse().ok()) {
            let is_deletable = end.kind().is_some_and(|kind| kind != Kind::Root);
            self.change(!is_set && is(key, OBSTACLES) && is_deletable, Cleared(end), false);
        }
        for owner in seen.iter().filter_map(|it| owner(key, it)) {
            self.change(!is_set && is(key, "ACCESS_KEY MFA_OWNER"), Cleared(owner), false);
        }

        let first_word = qualifier.split(' ').next().unwrap();
        let attachment = ScpAttachment(account, id, qualifier);
        match field(key) {
            "HEAD" => self.change(differs, Existence(id), !is_set),
            "POLICY_VERSION" | "DEFAULT_VERSION" => self.change(differs, Cleared(id), false),
            "MFA_OWNER" if is_set => self.need(Cleared(id)),
            "PASSWORD_POLICY" => self.change(differs, PasswordPolicy(id), true),
            "ROOT_FEATURE" => self.change(differs, RootAccess(account), !is_set),
            "INSTANCE_PROFILE_ROLE" => self.change(differs, ProfileRole(id), true),
            "MEMBERS_REPLACED" => self.change(true, Members(id), true),
            "ISSUED" => self.change(true, Issue(qualifier), false),
            "SIGN_OUT" => self.change(is_set, SignOut(id, qualifier), true),
            "GUARD_RAIL_TAG" => self.change(differs, ScpTags(first_word), true),
            "FULL_ACCESS_DETACHED" => self.change(has_effect, attachment, is_set),
            "ACCOUNT_PROPERTY" => {
                self.change(qualifier == "SignIn/RequireMfa", OptionalMfa(account), is_set)
            }
            "LOGIN_PROFILE" => {
                self.change(differs, Password(id), false);
                self.change(differs, PasswordSessions(id), true);
            }
            "GUARD_RAIL" => {
                self.change(has_effect, ScpExistence(qualifier), !is_set);
                self.change(is_set && differs, ScpText(qualifier), false);
                self.change(is_set && !was_empty, ScpUses(qualifier), true);
            }
            "GUARD_RAIL_EDGE" => {
                self.change(has_effect, attachment, !is_set);
                self.change(true, ScpUses(qualifier), is_set);
            }
            "SESSIONS_REVOKED" if is_set => {
                self.change_id(first_word.parse().ok(), true);
                self.change(true, Revocation(qualifier), true);
            }
            "TRUST_POLICY" if differs => {
                let stored: v1::Document = decode(value).unwrap_or_default();
                let document = Document::parse(&stored.text, DocumentKind::Trust);
                let trusted = document.iter().flat_map(|it| observe::trusted(account, it, &stored));
                trusted.for_each(|id| self.change(true, Gains(id), true));
                self.change(is_first, NewRoles(account), true);
                self.change(!was_empty, Gains(UniqueId::root(account)), false);
            }
            "BIN_ENTRY" => {
                let entry: v1::BinEntry = decode(value).unwrap_or_default();
                for part in entry.parts.iter().filter(|_| entry.cause() != v1::BinCause::Undelete) {
                    self.change(true, Bin(account, "holder", &part.holder), true);
                }
            }
            _ => {}
        }
    }

    fn add_names(&mut self, model: &Model, tx: &Tx, key: &Key) {
        let Key { account, id, .. } = *key;
        let name = |value: &_| match field(key) {
            "GUARD_RAIL" => decode(value).map(|it: v1::Document| fold(&it.name)),
            _ => text(value).map(|it| fold(&it)),
        };
        let names = match field(key) {
            "HEAD" if tx.writes[key].is_none() => slot(account, id, "NAME", ""),
            "NAME" | "GUARD_RAIL" if differs(model, tx, key) => key.clone(),
            _ => return,
        };
        let (new, seen) = (name(&tx.writes[key]), model.seen(tx.past, &names));
        let old = Vec::from_iter(seen.iter().filter_map(|it| name(&it.writes[&names])));
        for lost in old.iter().filter(|it| Some(*it) != new.as_ref()) {
            self.change(true, FreedName(account, id, lost), false);
            self.need(FreedName(account, id, lost));
        }
        let Some(new) = new else { return };
        self.change(true, Name(account, id, &new), !old.contains(&new));
        // Roles trust a provider by its name.
        if matches!(id.kind(), Some(Kind::OidcProvider | Kind::SamlProvider)) {
            self.need(FreedName(account, id, &new));
        }
    }

    fn add_fact(&mut self, model: &Model, tx: &Tx, &Key { account, id, .. }: &Key, fact: Fact) {
        match fact {
            Fact::Whole | Fact::Succeeds | Fact::Untrusted | Fact::Restricted(_) => {
                self.needs.extend([id])
            }
            Fact::NoChange | Fact::BriefIssue => self.needs.extend([marker::anything()]),
            Fact::Description => self.need(Description(id)),
            Fact::Exists => self.need(Existence(id)),
            Fact::Password => self.need(Password(id)),
            Fact::PasswordPolicy => self.need(PasswordPolicy(id)),
            Fact::Cleared => self.need(Cleared(id)),
            Fact::MembersKept => self.need(Members(id)),
            Fact::Made(it) => self.need(Made(account, id, it)),
            Fact::NameVacated(name) => self.need(FreedName(account, id, name)),
            Fact::ScpText(scp) => self.need(ScpText(scp)),
            Fact::ScpExists(scp) => self.need(ScpExistence(scp)),
            Fact::ScpAttached(scp) => self.need(ScpAttachment(account, id, scp)),
            Fact::ScpTags(scp) => self.need(ScpTags(scp)),
            Fact::ScpUnused(scp) => self.need(ScpUses(scp)),
            Fact::RoleIn(profile) => self.need(ProfileRole(profile)),
            Fact::PasswordOf(owner) => self.need(PasswordSessions(owner)),
            Fact::NoMfaOf(owner) => self.need(Cleared(owner)),
            Fact::NoNewMfaOf(owner) => self.need(NewMfa(owner)),
            Fact::SignedIn(owner, it) => self.need(SignOut(owner, it)),
            Fact::IssuedAs(record) => self.need(Issue(record)),
            Fact::Follows(value) => self.need(Exclusive(id, value)),
            Fact::Releases(value) => self.change(true, Exclusive(id, value), false),
            Fact::Overrules(value) => self.change(true, Exclusive(id, value), true),
            Fact::Misses(item) => self.change(true, Missed(item.split(' ').next().unwrap()), false),
            Fact::Clears => self.change(true, Cleared(id), false),
            Fact::Replaces => self.change(true, Import(id), false),
            Fact::AddsMfa => self.change(true, NewMfa(id), true),
            Fact::Claims(value) => {
                self.need(Exclusive(id, value));
                self.change(true, Exclusive(id, value), true);
            }
            Fact::NameFree(name) => {
                self.need(Name(account, id, name));
                self.need(FreedName(account, id, name));
            }
            Fact::RightsOf(account, id) => {
                self.need(RootAccess(account));
                self.add_credentials(model, tx, id);
                self.add_policies(model, tx, account, id);
            }
            Fact::Authorized(_) | Fact::Copies(..) | Fact::UnlessMissed(_) => {}
            Fact::Spares(_) | Fact::Lists(_) | Fact::Restates | Fact::Sends(_) => {}
            Fact::Keeps(..) | Fact::Forgives(_) | Fact::WhileValid | Fact::Timed => {}
        }
    }

    /// With a record, the recheck covers the policies. Otherwise the coarse rule needs them all.
    fn add_author(&mut self, model: &Model, tx: &Tx) {
        let Some(author) = tx.author.as_ref().filter(|_| !tx.declares(Fact::BriefIssue)) else {
            return;
        };
        let id = author.principal;
        if let Credential::AccessKey(key) | Credential::ApiKey { key, .. } = author.credential {
            self.needs.insert(key);
        }
        if let Some(record) = &tx.record {
            self.need(Existence(id));
            self.need(Standing(id));
            return self.needs.extend(record.markers.iter().flat_map(|it| it.parse::<UniqueId>()));
        }
        self.needs.insert(organization());
        if matches!(author.credential, Credential::Session { .. }) {
            self.add_credentials(model, tx, id);
        }
        if !matches!(author.credential, Credential::Node(_)) {
            self.add_policies(model, tx, tx.account(), id);
        }
    }

    fn add_policies(&mut self, model: &Model, tx: &Tx, account: AccountId, id: UniqueId) {
        self.needs.extend([id, UniqueId::root(account)]);
        for key in model.slots(account, id, "MEMBERSHIP ATTACHMENT BOUNDARY") {
            for value in
                model.seen(tx.past, key).iter().map(|it| &it.writes[key]).filter(|it| it.is_some())
            {
                let target = key.field.qualifier.parse().or_else(|_| text(value).unwrap().parse());
                self.add_policies(model, tx, account, target.unwrap());
            }
        }
    }

    fn add_credentials(&mut self, model: &Model, tx: &Tx, id: UniqueId) {
        for writer in model.each(tx.past) {
            let own = writer.writes.keys().filter(|key| owner(key, writer) == Some(id));
            self.needs.extend(own.filter(|key| model.stands(tx.past, writer, key)).map(|it| it.id));
        }
    }

    fn need(&mut self, marker: Marker) {
        self.needs.extend(marker.id());
    }

    fn change(&mut self, counts: bool, marker: Marker, may_take: bool) {
        self.change_id(counts.then(|| marker.id()).flatten(), may_take);
    }

    fn change_id(&mut self, marker: Option<UniqueId>, may_take: bool) {
        marker.into_iter().for_each(|it| *self.changes.entry(it).or_default() |= may_take);
    }
}

fn was_empty(model: &Model, tx: &Tx, key: &Key) -> bool {
    let is_removal = |it: &&Tx| it.writes[key].is_none() && !model.doubts_write(tx.past, it, key);
    model.seen(tx.past, key).iter().all(is_removal)
}

/// Returns false for a write that only repeats an undoubted value.
fn differs(model: &Model, tx: &Tx, key: &Key) -> bool {
    let (value, seen) = (&tx.writes[key], model.seen(tx.past, key));
    let is_other = |it: &&Tx| it.writes[key] != *value || model.doubts_write(tx.past, it, key);
    value.is_none() || seen.is_empty() || seen.iter().any(is_other) || restates(tx, key)
}

fn bears_on_access(key: &Key) -> bool {
    [PERMISSIONS, INPUTS, STANDING].iter().any(|fields| is(key, fields))
}

fn has_standing(id: UniqueId) -> bool {
    !matches!(id.kind(), Some(Kind::AccessKey | Kind::MfaDevice | Kind::DelegationRequest))
}

fn api_key(key: &Key) -> Option<UniqueId> {
    let id = Some(&key.field.qualifier).filter(|it| it.starts_with("APIK"))?;
    id.parse().ok().filter(|_| is(key, "SERVICE_CREDENTIAL CREDENTIAL_STATUS"))
}

/// Returns the principal to which a write gives an access key, a device or a delegation.
fn owner(key: &Key, writer: &Tx) -> Option<UniqueId> {
    let value = || &writer.writes[key];
    let id = match field(key) {
        "ACCESS_KEY" => decode::<v1::AccessKey>(value())?.owner,
        "MFA_OWNER" => text(value())?,
        "DELEGATION_DECISION" => decode::<v1::DelegationDecision>(value())?.approval?.principal,
        _ => return None,
    };
    id.parse().ok()
}
