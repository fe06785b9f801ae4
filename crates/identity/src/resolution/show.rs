//! Conflicts in words.
//!
//! **Invariants.** Of sealed secrets only their time is shown. What a peer wrote is cut to
//! [`VALUE_CHARS_MAX`].
//!
//! **Must not know:** how a conflict is settled.

use model::{Key, Timestamp, UniqueId, UniqueIdKind, instance::fingerprint};
use wire::{
    Call, Message,
    transaction::{Meta, Transaction},
    v1,
};

use super::{
    Choice, Conflict, ConflictEntity, ResolutionOption, Review, ReviewedWrite, Side, cause,
    side::{credential, side},
    ways::{self, Slot},
    withheld::{of_slot, withheld},
};
use crate::{
    Merged, NameKey,
    authz::effective::PolicyRef,
    directory::profile,
    iam::{context_provider::ContextProvider, timed::may_be_lost, user_status::BY_DIRECTORY},
    import::LOAD_POLICIES,
    merge::{inbox::Subject, over_limit},
    organizations::scp,
    reader::names::Contenders,
    state::{
        conflict::{ConflictId, ConflictKind},
        entity::Entity,
        field::{self, ACCESS_KEY, NAME},
        index::counted::Counted,
    },
};

/// The longest value in words.
const VALUE_CHARS_MAX: usize = 256;

/// A conflict as it is shown.
pub(super) fn conflict(identity: &dyn Merged, id: ConflictId, subject: &Subject) -> Conflict {
    let (ways_out, cause) = (ways_out(identity, subject), cause::of(identity, id, subject));
    match subject {
        Subject::Slot(key) => {
            let slot = Slot::of(key);
            let siblings = identity.slot(&key.to_bytes());
            let show = |sibling| side(identity, key, sibling);
            Conflict {
                id,
                cause,
                kind: slot.kind,
                entity: entity(identity, slot.entity),
                field: field(identity, &slot),
                sides: siblings.iter().map(show).collect(),
                withheld: match profile::withholds_nothing(identity, key) {
                    true => "nothing",
                    false
                        if slot.kind == ConflictKind::Name
                            && identity.doubts().has_missed_removal(&slot.key()) =>
                    {
                        "all its access, because a removal under this name did not find it"
                    }
                    false if may_be_lost(identity, &slot.key()) => withheld(slot.kind, None),
                    false => of_slot(slot.kind, slot.entity.id.kind(), siblings),
                },
                ways_out,
            }
        }
        Subject::Rivals(name) => {
            let (word, of, sides) = contenders(identity, name);
            let nobody = Entity { account: name.account, id: UniqueId::root(name.account) };
            Conflict {
                id,
                cause,
                kind: word,
                entity: entity(identity, of.unwrap_or(nobody)),
                field: format!("the name `{}`", cut(&name.fold)),
                sides,
                withheld: withheld(word, Some(name.kind)),
                ways_out,
            }
        }
        Subject::Limit(counted) => {
            let owner = Entity { account: counted.account, id: counted.owner };
            Conflict {
                id,
                cause,
                kind: ConflictKind::OverLimit,
                entity: entity(identity, owner),
                field: counted.words(),
                sides: all_over(identity, counted),
                withheld: withheld(ConflictKind::OverLimit, owner.id.kind()),
                ways_out,
            }
        }
    }
}

/// Who gave an owner what it has more of than it may.
fn all_over(identity: &dyn Merged, counted: &Counted) -> Vec<Side> {
    let keys = over_limit::over(identity, counted);
    let sides = keys.iter().flat_map(|key| {
        let slot = Slot::of(key);
        let value = match key.id == counted.owner {
            true => field(identity, &slot),
            false => entity(identity, slot.entity).name,
        };
        let given = identity.slot(&key.to_bytes()).iter().filter(|side| side.value.is_some());
        given.map(move |sibling| Side {
            value: value.clone(),
            document: None,
            doubt: None,
            ..side(identity, key, sibling)
        })
    });
    sides.collect()
}

/// How a conflict can be settled.
pub(super) fn ways_out(identity: &dyn Merged, subject: &Subject) -> Vec<ResolutionOption> {
    let own = |actions: &[&str]| {
        let actions = actions.iter().map(|action| format!("iam:{action}")).collect();
        vec![ResolutionOption { choice: None, actions }]
    };
    match subject {
        Subject::Slot(key) if ConflictKind::of(key.field.tag) == ConflictKind::AwsPolicy => {
            vec![ResolutionOption { choice: None, actions: vec![LOAD_POLICIES.to_owned()] }]
        }
        Subject::Slot(key) if ConflictKind::of(key.field.tag) == ConflictKind::DelegationOwner => {
            own(&["AssociateDelegationRequest"])
        }
        Subject::Slot(key)
            if ConflictKind::of(key.field.tag) == ConflictKind::DelegationDecision =>
        {
            own(&["AcceptDelegationRequest", "RejectDelegationRequest"])
        }
        Subject::Slot(key) => {
            let slot = Slot::of(key);
            let siblings = identity.slot(&key.to_bytes()).iter().zip(1..);
            let kept = siblings.filter_map(|(sibling, number)| {
                let way = ways::way(identity, &slot, Some(sibling.value.as_deref()?))?;
                Some(ResolutionOption {
                    choice: Some(Choice::Side(number)),
                    actions: way.actions(),
                })
            });
            let removed = ways::way(identity, &slot, None).map(|way| ResolutionOption {
                choice: Some(Choice::Remove),
                actions: way.actions(),
            });
            kept.chain(removed).collect()
        }
        Subject::Rivals(name) => match name.kind {
            UniqueIdKind::User => own(&["UpdateUser", "DeleteUser"]),
            UniqueIdKind::Group => own(&["UpdateGroup", "DeleteGroup"]),
            UniqueIdKind::Role => own(&["DeleteRole"]),
            UniqueIdKind::Policy => own(&["DeletePolicy"]),
            UniqueIdKind::Instance => own(&["RevokeInstance"]),
            UniqueIdKind::InstanceProfile => own(&["DeleteInstanceProfile"]),
            UniqueIdKind::ServerCertificate => {
                own(&["UpdateServerCertificate", "DeleteServerCertificate"])
            }
            UniqueIdKind::OidcProvider => own(&["DeleteOpenIDConnectProvider"]),
            UniqueIdKind::SamlProvider => own(&["DeleteSAMLProvider"]),
            UniqueIdKind::MfaDevice => own(&["DeleteVirtualMFADevice"]),
            UniqueIdKind::Root
            | UniqueIdKind::DelegationRequest
            | UniqueIdKind::AccessKey
            | UniqueIdKind::SessionKey => Vec::new(),
        },
        Subject::Limit(counted) => {
            // Any of them can go, each by the same call.
            let keys = over_limit::over(identity, counted);
            let way = keys.iter().find_map(|key| ways::way(identity, &Slot::of(key), None));
            way.map(|way| ResolutionOption { choice: None, actions: way.actions() })
                .into_iter()
                .collect()
        }
    }
}

pub(super) fn entity(identity: &dyn Merged, entity: Entity) -> ConflictEntity {
    let noun = match entity.id.kind() {
        Some(UniqueIdKind::User) => "user",
        Some(UniqueIdKind::Group) => "group",
        Some(UniqueIdKind::Role) => "role",
        Some(UniqueIdKind::Instance) => "instance",
        Some(UniqueIdKind::Policy) => {
            let policy = PolicyRef::of(entity);
            let (name, arn) = (policy.name(identity), policy.arn(identity));
            return ConflictEntity { noun: "policy", name, arn, id: entity.id };
        }
        Some(UniqueIdKind::InstanceProfile) => "instance profile",
        Some(UniqueIdKind::ServerCertificate) => "server certificate",
        Some(UniqueIdKind::OidcProvider) => "OpenID Connect provider",
        Some(UniqueIdKind::SamlProvider) => "SAML provider",
        Some(UniqueIdKind::MfaDevice) => "MFA device",
        Some(UniqueIdKind::DelegationRequest) => "delegation request",
        Some(UniqueIdKind::Root) => {
            let name = entity.account.to_string();
            let arn = format!("arn:aws:iam::{name}:root");
            return ConflictEntity { noun: "account", name, arn, id: entity.id };
        }
        Some(UniqueIdKind::AccessKey | UniqueIdKind::SessionKey) => {
            let owner = identity.read(&ACCESS_KEY, entity);
            let owner = owner.may().find_map(|key| key.owner.parse::<UniqueId>().ok());
            let arn = owner.and_then(|owner| {
                known_arn(identity, Entity { account: entity.account, id: owner })
            });
            return ConflictEntity {
                noun: "access key",
                name: entity.id.to_string(),
                arn: arn.unwrap_or_default(),
                id: entity.id,
            };
        }
        None => "entity",
    };
    let face = identity.face(entity);
    ConflictEntity { noun, name: face.name, arn: face.arn.to_string(), id: entity.id }
}

/// The ARN of a principal that may exist.
pub(super) fn known_arn(identity: &dyn Merged, principal: Entity) -> Option<String> {
    if principal.id.kind() == Some(UniqueIdKind::Root) {
        return Some(format!("arn:aws:iam::{}:root", principal.account));
    }
    let exists = identity.may_exist(principal);
    exists.then(|| identity.face(principal).arn.to_string())
}

/// Which field it is, in words.
#[expect(clippy::too_many_lines, reason = "a table: one arm for each kind")]
pub(super) fn field(identity: &dyn Merged, slot: &Slot<'_>) -> String {
    let target = || match slot.target() {
        Some(target) => PolicyRef::of(target).arn(identity),
        None => cut(slot.qualifier()),
    };
    let place = || scp::target_at(identity, slot.entity).unwrap_or_default();
    match slot.kind {
        ConflictKind::Existence => "whether it exists".to_owned(),
        ConflictKind::Name => "name".to_owned(),
        ConflictKind::Path => "path".to_owned(),
        ConflictKind::Description if slot.qualifier().is_empty() => "description".to_owned(),
        ConflictKind::Description => format!("description of SCP {}", cut(slot.qualifier())),
        ConflictKind::MaxSessionDuration => "maximum session duration".to_owned(),
        ConflictKind::TrustPolicy => "trust policy".to_owned(),
        ConflictKind::Tag => format!("tag `{}`", cut(slot.qualifier())),
        ConflictKind::InlinePolicy => format!("inline policy `{}`", cut(slot.qualifier())),
        ConflictKind::Membership => format!("membership in {}", target()),
        ConflictKind::Attachment => format!("attachment of {}", target()),
        ConflictKind::PolicyVersion => format!("version `{}`", cut(slot.qualifier())),
        ConflictKind::DefaultVersion => "default version".to_owned(),
        ConflictKind::AwsPolicy => "loaded document".to_owned(),
        ConflictKind::AccessKey => "whether it exists".to_owned(),
        ConflictKind::AccessKeyStatus => "status".to_owned(),
        ConflictKind::Boundary => "permissions boundary".to_owned(),
        ConflictKind::LoginProfile => "login profile".to_owned(),
        ConflictKind::UserDisabled if slot.qualifier() == BY_DIRECTORY => {
            "whether its directory has deactivated it".to_owned()
        }
        ConflictKind::UserDisabled => "whether it is disabled".to_owned(),
        ConflictKind::DirectoryProfile => "directory attributes".to_owned(),
        ConflictKind::ExternalId => "external id".to_owned(),
        ConflictKind::DirectoryName => "name in the directory".to_owned(),
        ConflictKind::DirectoryAttribute => format!("attribute `{}`", cut(slot.qualifier())),
        ConflictKind::PasswordPolicy => "password policy".to_owned(),
        ConflictKind::InstanceRegistration => "registration".to_owned(),
        ConflictKind::InstanceKey => "enrolled key".to_owned(),
        ConflictKind::InstanceProfileRole => format!("role {}", target()),
        ConflictKind::SshPublicKey => format!("SSH public key {}", cut(slot.qualifier())),
        ConflictKind::SigningCertificate => {
            format!("signing certificate {}", cut(slot.qualifier()))
        }
        ConflictKind::ServiceCredential => {
            format!("service-specific credential {}", cut(slot.qualifier()))
        }
        ConflictKind::ServerCertificate => "certificate".to_owned(),
        ConflictKind::OidcClientId => format!("client id `{}`", cut(slot.qualifier())),
        ConflictKind::OidcThumbprints => "thumbprints".to_owned(),
        ConflictKind::ContextProvider => "context provider".to_owned(),
        ConflictKind::SamlMetadata => "metadata".to_owned(),
        ConflictKind::SamlEncryption => "mode of encryption".to_owned(),
        ConflictKind::SamlPrivateKey => format!("private key {}", cut(slot.qualifier())),
        ConflictKind::MfaSeed => "seed".to_owned(),
        ConflictKind::MfaOwner => "for whom it is enabled".to_owned(),
        ConflictKind::CredentialStatus => format!("status of {}", cut(slot.qualifier())),
        ConflictKind::DelegationRequest => "what is asked for".to_owned(),
        ConflictKind::DelegatedPolicy => "policy".to_owned(),
        ConflictKind::DelegationOwner => "owner".to_owned(),
        ConflictKind::DelegationNotes => "notes".to_owned(),
        ConflictKind::DelegationDecision => "decision".to_owned(),
        ConflictKind::OutboundFederation => "outbound federation".to_owned(),
        ConflictKind::TokenKey => format!("token key {}", cut(slot.qualifier())),
        ConflictKind::RootFeature => format!("feature {}", cut(slot.qualifier())),
        ConflictKind::TokenVersion => "version of STS tokens".to_owned(),
        ConflictKind::GuardRail => format!("SCP {}", cut(slot.qualifier())),
        ConflictKind::GuardRailEdge => {
            format!("SCP {} at {}", cut(slot.qualifier()), place())
        }
        ConflictKind::FullAccess => format!("full access at {}", place()),
        ConflictKind::GuardRailTag => format!("tag of SCP {}", cut(slot.qualifier())),
        ConflictKind::AccountProperty => format!("property {}", cut(slot.qualifier())),
        ConflictKind::Rivals
        | ConflictKind::Quarantined
        | ConflictKind::OverLimit
        | ConflictKind::Unknown => field::UNNAMED.to_owned(),
    }
}

/// A transaction in words.
pub(super) fn review(identity: &dyn Merged, transaction: &Transaction) -> Review {
    let Transaction { dot: _, deps: _, meta, writes } = transaction;
    let Meta { hlc, call } = &**meta;
    let Call { author, action } = &**call;
    let keys = || writes.iter().filter_map(|write| Key::from_bytes(&write.key).ok());
    let account = identity.index().account_of(author.principal);
    // A root user is its account.
    let account = account.or_else(|| keys().next().map(|key| key.account));
    let changes = writes.iter().filter(|write| field::of(&write.key).is_reviewed());
    let shown = changes.filter_map(|write| {
        let key = Key::from_bytes(&write.key).ok()?;
        let mut slot = Slot::of(&key);
        let (mut value, document) = value(identity, &slot, write.value.as_deref());
        if let Some(ended) = crate::authority::revocation::describe(&key, write.value.as_deref()) {
            (slot.entity, value) = ended;
        }
        let name = field::of(&write.key).record_name();
        let field = name.map_or_else(|| field(identity, &slot), str::to_owned);
        Some(ReviewedWrite { entity: entity(identity, slot.entity), field, value, document })
    });
    Review {
        author: author.principal,
        author_arn: account
            .and_then(|account| known_arn(identity, Entity { account, id: author.principal })),
        credential: credential(&author.credential),
        at: Timestamp::from_ms(hlc.ms()),
        action: cut(action),
        writes: shown.collect(),
    }
}

/// Who has a name that others have too: what kind of conflict that is, whose it is, its sides.
fn contenders(identity: &dyn Merged, name: &NameKey) -> (ConflictKind, Option<Entity>, Vec<Side>) {
    let sides = |of: &[Entity], role: &'static str| -> Vec<Side> {
        of.iter().flat_map(|entity| named(identity, *entity, role)).collect()
    };
    match identity.contenders(name) {
        Contenders::None => (ConflictKind::Rivals, None, Vec::new()),
        Contenders::Rivals(rivals) => {
            (ConflictKind::Rivals, rivals.first().copied(), sides(&rivals, ""))
        }
        Contenders::Quarantined { holder, lost } => {
            let holder = holder.map(|id| Entity { account: name.account, id });
            let mut shown = sides(holder.as_slice(), ", has the name");
            shown.extend(sides(&lost, ", has lost the name"));
            (ConflictKind::Quarantined, lost.first().copied(), shown)
        }
    }
}

/// The sides of who has a name: who gave it.
fn named(identity: &dyn Merged, entity: Entity, role: &str) -> Vec<Side> {
    let key = Key::new(entity.account, entity.id, NAME.tag(), "");
    let siblings = identity.slot(&key.to_bytes());
    let arn = identity.face(entity).arn;
    let value = format!("{arn} ({}{role})", entity.id);
    let show =
        |sibling| Side { value: value.clone(), doubt: None, ..side(identity, &key, sibling) };
    siblings.iter().map(show).collect()
}

/// What a side says, and the text of a document.
pub(super) fn value(
    identity: &dyn Merged,
    slot: &Slot<'_>,
    bytes: Option<&[u8]>,
) -> (String, Option<String>) {
    let Some(bytes) = bytes else { return (absence(slot.kind).to_owned(), None) };
    if field::of(&slot.key()).document().is_some() {
        let text = v1::Document::decode(bytes).ok().map(|document| document.text);
        let chars = text.as_ref().map(|text| text.chars().count());
        let words = chars.map(|chars| format!("a document of {chars} characters"));
        return (words.unwrap_or_else(unreadable), text);
    }
    (words(identity, slot, bytes).map_or_else(unreadable, |words| cut(&words)), None)
}

/// Two fields store a restriction, so their removal gives access.
fn absence(kind: ConflictKind) -> &'static str {
    let own = [(ConflictKind::UserDisabled, "enabled"), (ConflictKind::FullAccess, "attached")];
    own.into_iter().find(|(of, _)| *of == kind).map_or("removed", |(_, word)| word)
}

fn unreadable() -> String {
    "unreadable by this version".to_owned()
}

#[expect(clippy::too_many_lines, reason = "a table: one arm for each kind")]
fn words(identity: &dyn Merged, slot: &Slot<'_>, bytes: &[u8]) -> Option<String> {
    let text = || v1::Text::decode(bytes).ok().map(|text| text.text);
    let made = |ms| format!("made at {}", Timestamp::from_ms(ms));
    let valid_until = |ms| format!("valid until {}", Timestamp::from_ms(ms));
    let tenure = |verb: &str| match v1::Tenure::decode(bytes).ok()?.ends_ms {
        0 => Some(verb.to_owned()),
        ms => Some(format!("{verb} until {}", Timestamp::from_ms(ms))),
    };
    Some(match slot.kind {
        ConflictKind::Existence => made(v1::Head::decode(bytes).ok()?.created_ms),
        ConflictKind::Name
        | ConflictKind::Path
        | ConflictKind::Description
        | ConflictKind::DefaultVersion
        | ConflictKind::AccessKeyStatus
        | ConflictKind::DelegationNotes
        | ConflictKind::TokenVersion
        | ConflictKind::AccountProperty
        | ConflictKind::SamlEncryption
        | ConflictKind::CredentialStatus => text()?,
        ConflictKind::DelegationRequest
        | ConflictKind::DelegationOwner
        | ConflictKind::DelegationDecision => delegation(slot.kind, bytes)?,
        ConflictKind::MaxSessionDuration => {
            format!("{} seconds", v1::Number::decode(bytes).ok()?.number)
        }
        ConflictKind::Tag | ConflictKind::GuardRailTag => {
            let v1::Tag { key, value } = v1::Tag::decode(bytes).ok()?;
            format!("{key}={value}")
        }
        ConflictKind::Membership => tenure("added")?,
        ConflictKind::Attachment => tenure("attached")?,
        ConflictKind::InstanceProfileRole | ConflictKind::OidcClientId => "added".to_owned(),
        ConflictKind::ContextProvider => {
            ContextProvider::from(v1::ContextProvider::decode(bytes).ok()?).to_string()
        }
        ConflictKind::OidcThumbprints => match v1::Thumbprints::decode(bytes).ok()?.sha1 {
            none if none.is_empty() => "none".to_owned(),
            some => some.join(", "),
        },
        ConflictKind::GuardRailEdge => "attached".to_owned(),
        ConflictKind::FullAccess => "detached".to_owned(),
        ConflictKind::UserDisabled => "disabled".to_owned(),
        ConflictKind::DirectoryProfile => profile::side_in_words(identity, slot.entity, bytes)?,
        // Each of these messages starts with its text.
        ConflictKind::ExternalId
        | ConflictKind::DirectoryName
        | ConflictKind::DirectoryAttribute => {
            Some(text()?).filter(|it| !it.is_empty()).unwrap_or_else(|| "none".to_owned())
        }
        ConflictKind::RootFeature => "on".to_owned(),
        ConflictKind::AccessKey => made(v1::AccessKey::decode(bytes).ok()?.created_ms),
        ConflictKind::SshPublicKey
        | ConflictKind::SigningCertificate
        | ConflictKind::ServiceCredential => credential_of_user(slot.kind, bytes)?,
        ConflictKind::InstanceRegistration => "registered".to_owned(),
        ConflictKind::InstanceKey => {
            format!("key {}", fingerprint(&v1::InstanceKey::decode(bytes).ok()?.ed25519))
        }
        ConflictKind::MfaSeed => "as it was made".to_owned(),
        ConflictKind::MfaOwner => {
            let id: UniqueId = text()?.parse().ok()?;
            known_arn(identity, Entity { id, ..slot.entity }).unwrap_or_else(|| id.to_string())
        }
        ConflictKind::ServerCertificate => {
            valid_until(v1::ServerCertificate::decode(bytes).ok()?.expires_ms)
        }
        ConflictKind::OutboundFederation => {
            let v1::OutboundFederation { issuer, enabled } =
                v1::OutboundFederation::decode(bytes).ok()?;
            format!("{} as {issuer}", if enabled { "enabled" } else { "disabled" })
        }
        ConflictKind::TokenKey => made(v1::TokenKey::decode(bytes).ok()?.created_ms),
        ConflictKind::SamlMetadata => valid_until(v1::SamlMetadata::decode(bytes).ok()?.expires_ms),
        ConflictKind::SamlPrivateKey => made(v1::SamlPrivateKey::decode(bytes).ok()?.created_ms),
        ConflictKind::Boundary => {
            let id: UniqueId = text()?.parse().ok()?;
            PolicyRef::of(Entity { account: slot.entity.account, id }).arn(identity)
        }
        ConflictKind::LoginProfile => {
            let v1::LoginProfile { changed_ms, link, .. } = v1::LoginProfile::decode(bytes).ok()?;
            let change = link.map_or("a password set", |_| "a sign-in link created");
            format!("{change} at {}", Timestamp::from_ms(changed_ms))
        }
        ConflictKind::PasswordPolicy => {
            let policy = v1::PasswordPolicy::decode(bytes).ok()?;
            format!("at least {} characters", policy.minimum_length)
        }
        ConflictKind::TrustPolicy
        | ConflictKind::InlinePolicy
        | ConflictKind::PolicyVersion
        | ConflictKind::AwsPolicy
        | ConflictKind::DelegatedPolicy
        | ConflictKind::GuardRail
        | ConflictKind::Rivals
        | ConflictKind::Quarantined
        | ConflictKind::OverLimit
        | ConflictKind::Unknown => format!("{} bytes", bytes.len()),
    })
}

/// What a side of a user's credential says.
fn credential_of_user(kind: ConflictKind, bytes: &[u8]) -> Option<String> {
    if kind == ConflictKind::SshPublicKey {
        let v1::SshPublicKey { uploaded_ms, fingerprint, .. } =
            v1::SshPublicKey::decode(bytes).ok()?;
        return Some(format!("{fingerprint}, uploaded at {}", Timestamp::from_ms(uploaded_ms)));
    }
    if kind == ConflictKind::SigningCertificate {
        let uploaded = v1::SigningCertificate::decode(bytes).ok()?.uploaded_ms;
        return Some(format!("uploaded at {}", Timestamp::from_ms(uploaded)));
    }
    let v1::ServiceCredential { service, name, .. } = v1::ServiceCredential::decode(bytes).ok()?;
    Some(format!("{name} for {service}"))
}

/// What a side of a delegation request says.
fn delegation(kind: ConflictKind, bytes: &[u8]) -> Option<String> {
    if kind == ConflictKind::DelegationRequest {
        return Some(v1::DelegationRequest::decode(bytes).ok()?.description);
    }
    if kind == ConflictKind::DelegationOwner {
        return Some(v1::DelegationOwner::decode(bytes).ok()?.arn);
    }
    let approval = v1::DelegationDecision::decode(bytes).ok()?.approval;
    Some(approval.map_or("rejected".to_owned(), |by| format!("accepted by {}", by.arn)))
}

pub(super) fn cut(text: &str) -> String {
    let end = text.char_indices().nth(VALUE_CHARS_MAX).map(|(end, _)| end);
    match end.and_then(|end| text.get(..end)) {
        Some(start) => format!("{start}…"),
        None => text.to_owned(),
    }
}
