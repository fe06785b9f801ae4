//! The enrolment of an instance's key, and the role sessions that the key gets.
//!
//! The shell verifies the signature and age of a [`SessionRequest`] before it calls this module.
//!
//! **Invariants.** A session lists the instance and its key among its assumers, which chained
//! sessions inherit. It is valid only while the instance certainly exists and has exactly that key.

use model::{
    Arn, Credential, Secret, Timestamp, UniqueId, UniqueIdKind,
    instance::{SessionRequest, fingerprint},
};
use policy::{ContextValue, Request, evaluate_service};
use wire::v1::{
    self,
    authorization_record::{Answer, Trust},
};

use super::{AssumedRole, RoleSession, federation::Unsigned, session_tags::SessionTags};
use crate::{
    Authority, Caller, Ctx, Error, Outcome, Reader, Reply, Session,
    authz::{
        authorize::resource_tags, node_keys::NodeKeys, principal::request_context,
        profile::KeyGroups,
    },
    call::{decisions::note_trust, writes::Writes},
    credentials::instance::{self, Instance, InstanceRefusal, Status},
    iam::{
        instance_profile::{SERVICE, usable_role},
        role::max_session_duration,
    },
    state::{
        entity::Entity,
        field::{INSTANCE_KEY, TRUST_POLICY, readings::InConflict},
    },
};

/// A role session, with the facts that the agent serves as metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceSession {
    /// The session. It has the instance's name.
    pub role: AssumedRole,
    /// The instance.
    pub instance: Instance,
    /// The unique id of its profile.
    pub profile_id: UniqueId,
    /// The ARN of its profile.
    pub profile_arn: Arn,
}

/// Returns the instance, if the request has its key or may enrol one.
///
/// # Errors
/// When the instance, the key or the enrolment token is not valid.
pub fn authenticate(
    identity: &dyn Reader,
    request: &SessionRequest,
    now: Timestamp,
) -> Result<Instance, InstanceRefusal> {
    let entity = Entity { account: request.account, id: request.instance };
    if !instance::may_exist(identity, entity) {
        return Err(InstanceRefusal::Unknown);
    }
    let registration = instance::registration(identity, entity).ok_or(InstanceRefusal::Conflict)?;
    if let Some(secret) = &request.enrolment_secret
        && Secret::new(instance::hash(secret)) != Secret::new(registration.secret_sha256)
    {
        return Err(InstanceRefusal::WrongToken);
    }
    match (identity.narrow(&INSTANCE_KEY, entity), &request.enrolment_secret) {
        // This includes an enrolment that is repeated after a lost reply.
        (Ok(Some(key)), _) if key.ed25519 == request.public_key => {}
        (Ok(None), Some(_)) if now.ms() >= registration.token_expires_ms => {
            return Err(InstanceRefusal::ExpiredToken);
        }
        (Ok(None), Some(_)) if Authority::admits_at(identity, &registration.authority, now) => {}
        (Ok(None), Some(_)) => return Err(InstanceRefusal::RevokedToken),
        (Ok(None), None) => return Err(InstanceRefusal::NotEnrolled),
        (Ok(Some(_)), Some(_)) => return Err(InstanceRefusal::UsedToken),
        (Ok(Some(_)), None) => return Err(InstanceRefusal::OtherKey),
        (Err(InConflict), _) => return Err(InstanceRefusal::Conflict),
    }
    let fingerprint = Some(fingerprint(&request.public_key));
    Ok(Instance { status: Status::Enrolled, fingerprint, ..instance::show(identity, entity, now) })
}

/// Returns a session of the profile's role. The role's maximum shortens a longer request.
///
/// # Errors
/// As [`authenticate`], or when the profile has no role that trusts the instance.
pub fn assume(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    request: &SessionRequest,
) -> Result<InstanceSession, Error> {
    let instance = authenticate(identity, request, unsigned.now)?;
    let entity = Entity { account: request.account, id: request.instance };
    let profile = instance::profile(identity, entity).ok_or(InstanceRefusal::NoRole)?;
    let role = usable_role(identity, profile).ok_or(InstanceRefusal::NoRole)?;
    if !trusts(identity, unsigned, role, &instance) {
        return Err(InstanceRefusal::NotTrusted.into());
    }
    let session = RoleSession {
        role,
        name: &identity.face(entity).typed_name(),
        secs: request.duration_secs.min(max_session_duration(identity, role).secs()),
        policy: None,
        policy_arns: &[],
        tags: SessionTags::default(),
        source_identity: None,
        given_to: instance.arn.to_string(),
        token_bytes_min: 0,
    };
    let assumer = |id| v1::Assumer { account: entity.account.number(), id };
    let assumers = [entity.id.to_string(), key_marker(&request.public_key)].map(assumer).into();
    let grant = v1::grant::Kind::Instance(v1::grant::Instance {});
    let authority = Authority::unsigned(identity, unsigned, role, grant).encode();
    let claims = v1::SessionClaims { assumers, authority, ..Default::default() };
    Ok(InstanceSession {
        role: session.give(identity, (unsigned.now, unsigned.entropy, unsigned.keys), claims)?,
        instance,
        profile_id: profile.id,
        profile_arn: identity.face(profile).arn,
    })
}

/// Decides again the request that gave the session `issued`. `None` means no.
pub(crate) fn assumes_again(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    issued: &Caller,
) -> Option<bool> {
    let (role, session) = (issued.entity()?, issued.session.as_ref()?);
    let entity = session.instance()?;
    Some(
        usable_role(identity, instance::profile(identity, entity)?)? == role
            && trusts(identity, unsigned, role, &instance::show(identity, entity, unsigned.now))
            && session.fits(identity, role),
    )
}

/// Stores the key. A refused session leaves the token unused.
///
/// The reply's session has no record, so a node discards it and issues another. With the record in
/// this transaction, any concurrent edit of the role would suspend the instance.
pub(crate) fn enrol(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    enrolment: &SessionRequest,
) -> Result<Outcome, Error> {
    let Ctx { now, entropy, caller, request, keys, accounts } = *ctx;
    // Only a node can vouch for the signature.
    if !matches!(caller.credential, Credential::Node(_)) {
        return Err(Error::InvalidClientTokenId);
    }
    let session = assume(identity, &Unsigned { now, entropy, request, keys, accounts }, enrolment)?;
    // The head is not re-asserted, so a concurrent revocation wins without a conflict.
    let mut writes = Writes::new(enrolment.account);
    let key = v1::InstanceKey { ed25519: enrolment.public_key.to_vec() };
    writes.put(&INSTANCE_KEY, enrolment.instance, &key);
    let entity = Entity { account: enrolment.account, id: enrolment.instance };
    let registration = instance::registration(identity, entity);
    let authority = registration.and_then(|own| Authority::decode(&own.authority));
    // A repeated enrolment does not use the token's authority.
    if let Some(authority) =
        authority.filter(|_| !identity.read(&INSTANCE_KEY, entity).is_possible())
    {
        authority.rely_on_origin(&mut writes);
    }
    Ok(Outcome::written(writes, Reply::InstanceSession(Box::new(session))))
}

impl Session {
    /// Returns the instance that began this chain of sessions.
    pub(crate) fn instance(&self) -> Option<Entity> {
        let mut assumers = self.assumers.iter().map(|&(account, id)| Entity { account, id });
        assumers.find(|assumer| assumer.id.kind() == Some(UniqueIdKind::Instance))
    }
}

impl Caller {
    /// Returns false if the caller's session came from an instance or a key that is not valid.
    pub(crate) fn has_valid_instance(&self, identity: &dyn Reader) -> bool {
        let Some(session) = &self.session else { return true };
        let Some(instance) = session.instance() else { return true };
        let key = identity.narrow(&INSTANCE_KEY, instance).ok().flatten();
        let Some(marker) = key.map(|key| key_marker(&key.ed25519)) else { return false };
        identity.can_act(instance) && session.assumers.iter().any(|(_, id)| id.as_str() == marker)
    }
}

/// Returns a key's hash in the form of a unique id. No entity's id begins with `K`.
fn key_marker(public_key: &[u8]) -> String {
    format!("K{:.20}", fingerprint(public_key).to_ascii_uppercase())
}

fn trusts(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    role: Entity,
    instance: &Instance,
) -> bool {
    let sides = identity.document(&TRUST_POLICY, role, "").iter();
    let versions: Option<Vec<_>> =
        sides.map(|side| Some(side.as_ref()?.document.clone())).collect();
    let Some(versions) = versions else { return false };
    let arn = identity.face(role).arn;
    let mut context = request_context(unsigned.request, "sts:*");
    for (key, value) in resource_tags(identity, role) {
        match value {
            ContextValue::Known(values) => context.insert_many(&key, values),
            ContextValue::Unknown => context.insert_unknown(&key),
        }
    }
    let node = NodeKeys { now: unsigned.now, resource: arn.as_str(), owner: role.account };
    node.insert(&mut context, identity, KeyGroups::ALL);
    context.insert("aws:PrincipalIsAWSService", "true");
    context.insert("aws:PrincipalServiceName", SERVICE);
    context.insert("aws:SourceAccount", role.account.to_string());
    context.insert("aws:SourceArn", instance.arn.as_str());
    context.insert("sts:RoleSessionName", instance.name.as_str());
    let request = Request { action: "sts:AssumeRole", resource: arn.as_str(), context: &context };
    let decision = evaluate_service(&versions, SERVICE, &request);
    note_trust(identity, (role, None), (&request, &decision), || Trust {
        service: SERVICE.to_owned(),
        needs: Answer::Allows.into(),
        ..Trust::default()
    });
    decision.is_allowed()
}
