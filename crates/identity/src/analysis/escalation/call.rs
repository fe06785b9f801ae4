//! One call of an escalation, and its execution on a draft in given circumstances.

use std::net::{IpAddr, Ipv4Addr};

use model::{Arn, Credential, Entropy, Secret, Timestamp, UniqueId, UniqueIdKind};
use policy::{Context, ContextValue, Privilege};
use wire::v1;

use super::judge::is_of_session;
use crate::{
    Caller, Command, Error, Federation, Identity, Reply, RequestContext, SecondFactor, Session,
    analysis::subject::Subject,
    authz::{
        authorize::{Extra, demand},
        ways_in::WayIn,
    },
    call::{rules::Parameters, writes::Writes},
    command::{
        build::{Change, parse},
        choices,
    },
    iam::tag::Tag,
    open_session,
    reader::entities,
    replicated::Draft,
    state::{entity::Entity, field::MFA_OWNER},
    sts::{self, session_tags::SessionTags},
};

pub(super) const ADMINISTRATOR: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
pub(super) const POLICY_KEY: &str = "iam:PolicyARN";
pub(super) const BOUNDARY: &str = "iam:PermissionsBoundary";
pub(super) const SESSION_NAME: &str = "sts:RoleSessionName";
/// Stands for the name of the caller's own session, which no condition key holds.
pub(super) const OWN_NAME: &str = "session";
/// The source of a call that needs no particular network. RFC 2544 reserves it.
pub(super) const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 0, 1));
/// The document that the search writes.
pub(super) const EVERYTHING: &str = r#"{"Version":"2012-10-17","Statement":
    {"Effect":"Allow","Action":["*","writ:*"],"Resource":"*"}}"#;

/// Calls that count only if all succeed.
pub(super) type Move = Vec<Call>;

#[derive(Clone, Debug)]
pub(super) enum Order {
    Run(Box<Command>),
    Assume,
    /// Only the authorization of the action.
    Ask,
}

/// The result of a call, apart from its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prize {
    Nothing,
    /// The credentials of this user, or any session of this role.
    Principal(Entity),
    /// An API key of this user.
    ApiKey(WayIn, Entity),
    Cluster,
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) order: Order,
    pub(super) action: String,
    pub(super) resource: String,
    pub(super) entity: Option<Entity>,
    /// The call's own condition keys, and the parameters that a reader needs to repeat it.
    pub(super) keys: Vec<(String, String)>,
    pub(super) prize: Prize,
    /// The parameters that the search takes from the policies' conditions.
    pub(super) open: Option<&'static Parameters>,
    /// A further action and resource that the node demands before it runs the command.
    pub(super) also: Option<(&'static str, String)>,
}

impl Call {
    pub(super) fn new(order: Order, action: &str, resource: String) -> Self {
        let (action, keys, prize) = (action.to_owned(), Vec::new(), Prize::Nothing);
        Self { order, action, resource, entity: None, keys, prize, open: None, also: None }
    }

    pub(super) fn run(command: Command, resource: &Arn) -> Self {
        let action = format!("iam:{}", command.action());
        Self::new(Order::Run(Box::new(command)), &action, resource.to_string())
    }

    pub(super) fn on(identity: &Identity, entity: Entity, command: Command) -> Self {
        Self { entity: Some(entity), ..Self::run(command, &identity.face(entity).arn) }
    }

    pub(super) fn change(identity: &Identity, entity: Entity, change: Change<'_>) -> Option<Self> {
        let (face, kind) = (identity.face(entity), entity.id.kind()?);
        let name = if kind == UniqueIdKind::Policy { face.arn.as_str() } else { &face.name };
        let call = Self { entity: Some(entity), ..Self::run(change.of(kind, name)?, &face.arn) };
        Some(match change {
            Change::Attach(arn) | Change::Detach(arn) => call.with(POLICY_KEY, arn.as_str()),
            Change::Put(name, _) | Change::Delete(name) => call.with("PolicyName", name),
            Change::Bound(arn) => call.with(BOUNDARY, arn.as_str()),
            Change::Add(user) | Change::Remove(user) => call.with("UserName", user),
            Change::Tag(tags) => call.with_tags(tags),
            Change::Untag(key) => call.with("aws:TagKeys", key),
            Change::Unbound => call,
        })
    }

    pub(super) fn with(mut self, key: &str, value: &str) -> Self {
        self.keys.push((key.to_owned(), value.to_owned()));
        self
    }

    pub(super) fn with_tags(self, tags: &[(String, String)]) -> Self {
        tags.iter()
            .fold(self, |call, (key, value)| call.with(&format!("aws:RequestTag/{key}"), value))
    }

    pub(super) fn giving(self, prize: Prize) -> Self {
        Self { prize, ..self }
    }

    /// Returns the call with the parameters of its row left open.
    pub(super) fn opened(&self) -> Option<Self> {
        let open = match &self.order {
            Order::Run(command) => command.rules().parameters?,
            Order::Assume => &choices::TAGS,
            Order::Ask => return None,
        };
        let mut call = Self { open: Some(open), ..self.clone() };
        call.keys.retain(|(key, _)| !open.keys.contains(&&*model::fold(key)));
        Some(call)
    }

    /// Returns the name for [`WayIn::runs`].
    pub(super) fn command(&self) -> &str {
        if let Order::Run(command) = &self.order { command.rules().name } else { "" }
    }

    pub(super) fn tags(&self) -> Vec<Tag> {
        let tag = |(key, value): &(String, String)| {
            Some(Tag { key: parse(key.strip_prefix("aws:RequestTag/")?)?, value: parse(value)? })
        };
        self.keys.iter().filter_map(tag).collect()
    }

    /// Makes the call in the circumstances that `keys` describe. Returns the caller of the key or
    /// session that it gives.
    pub(super) fn make(
        &self,
        draft: &mut Draft,
        actor: (&Subject, &Caller),
        keys: &Context,
        resource_keys: &Extra,
    ) -> Result<Option<Caller>, Error> {
        let epoch = value(keys, "aws:EpochTime").and_then(parse).map(Timestamp::from_secs);
        let times = value(keys, "aws:CurrentTime").and_then(Timestamp::parse_iso8601).max(epoch);
        let now = times.unwrap_or(draft.now).max(draft.now);
        let request = RequestContext {
            source_ip: value(keys, "aws:SourceIp").and_then(parse).or(Some(ADDRESS)),
            secure_transport: value(keys, "aws:SecureTransport") != Some("false"),
            region: value(keys, "aws:RequestedRegion").unwrap_or(Privilege::IAM_REGION).to_owned(),
            user_agent: value(keys, "aws:UserAgent").unwrap_or_default().to_owned(),
            ..RequestContext::default()
        };
        let origin = (&arrange(actor, keys, now), &request, now);
        let seed = [&*self.action, &self.resource].concat();
        if let Some((action, resource)) = &self.also {
            draft
                .call(origin, &seed, |it, ctx| demand(it, ctx, action, resource, &Extra::new()))?;
        }
        match &self.order {
            Order::Run(command) => {
                let mut command = command.clone();
                if self.open.is_some() {
                    command.choose(keys);
                }
                match draft.execute(origin, &seed, &command)? {
                    // An import reports its refusal in its reply.
                    (written, Reply::ImportEntity(_)) if written.is_empty() => {
                        Err(Error::InvalidClientTokenId)
                    }
                    (_, reply) => Ok(draft.sign_in(&reply)),
                }
            }
            Order::Ask => draft.call(origin, &seed, |identity, ctx| {
                let own = self
                    .keys
                    .iter()
                    .map(|(key, it)| (key.clone(), ContextValue::Known(vec![it.clone()])));
                let all = resource_keys.iter().cloned().chain(own).collect();
                demand(identity, ctx, &self.action, &self.resource, &all).map(|()| None)
            }),
            Order::Assume => draft.call(origin, &seed, |identity, ctx| {
                let query = self.assuming(keys).ok_or(Error::InvalidClientTokenId)?;
                let issued = sts::assume_role(identity, ctx, &query)?.credentials;
                let (token, id) = (issued.session_token.expose(), issued.access_key_id);
                let opened = open_session(identity, ctx.keys, token, id.as_str(), now);
                opened.map(|(caller, _)| Some(caller)).map_err(|_| Error::InvalidClientTokenId)
            }),
        }
    }

    fn assuming(&self, keys: &Context) -> Option<sts::AssumeRole> {
        let own = |wanted| self.keys.iter().find(|(key, _)| key == wanted).map(|(_, it)| &**it);
        // A search prefers short values, but these parameters need two characters.
        let long = |key| own(key).or(value(keys, key)).map(|text| format!("{text:x<2}"));
        let mut tags = SessionTags { tags: self.tags(), transitive: Vec::new() };
        if self.open.is_some() {
            choices::add_session_tags(&mut tags, keys);
        }
        Some(sts::AssumeRole {
            role_arn: parse(&self.resource)?,
            session_name: parse(long(SESSION_NAME).as_deref().unwrap_or("session"))?,
            duration: None,
            policy: None,
            policy_arns: Vec::new(),
            tags,
            external_id: long("sts:ExternalId").as_deref().and_then(parse),
            source_identity: long("sts:SourceIdentity").as_deref().and_then(parse),
            token_bytes_min: 0,
        })
    }
}

/// Adds the MFA device that stands for each caller's own.
pub(super) fn add_device(draft: &mut Draft) {
    let (mut writes, root) = (Writes::new(draft.operator.account), draft.operator.unique_id());
    entities::create(&mut writes, device(), draft.now, device().as_str(), "/");
    writes.put(&MFA_OWNER, device(), &v1::Text { text: root.to_string() });
    draft.write(writes.finish());
}

fn device() -> UniqueId {
    UniqueId::generate(UniqueIdKind::MfaDevice, &Entropy::new([0; 32]), "device")
}

/// Returns the caller with the session that `keys` ask for.
fn arrange((subject, caller): (&Subject, &Caller), keys: &Context, now: Timestamp) -> Caller {
    let (mut caller, age) = (caller.clone(), value(keys, "aws:MultiFactorAuthAge"));
    let has_mfa = value(keys, "aws:MultiFactorAuthPresent") == Some("true") || age.is_some();
    // An API key gives no session.
    if !has_mfa && !subject.is_role() || matches!(caller.credential, Credential::ApiKey { .. }) {
        return caller;
    }
    let session = caller.session.get_or_insert_with(|| {
        let free = keys.iter().filter(|(key, _)| is_of_session(subject, key));
        let free = free.filter_map(|(key, value)| match value {
            ContextValue::Known(values) => Some((key.to_owned(), values.clone())),
            ContextValue::Unknown => None,
        });
        // A provider's keys replace all others, so they can stand for tags and names too.
        let free = Federation { provider: String::new(), keys: free.collect(), claims: None };
        Session {
            name: if subject.is_role() {
                value(keys, OWN_NAME).unwrap_or("session").to_owned()
            } else {
                String::new()
            },
            policies: Vec::new(),
            policy_ids: Vec::new(),
            scope_policies: Vec::new(),
            origin: Default::default(),
            claims: Secret::new(Vec::new()),
            parent_key: None,
            tags: SessionTags::default(),
            assumers: Vec::new(),
            issued: now,
            expires: now.plus_ms(3_600_000),
            source_identity: String::new(),
            second_factor: None,
            federation: (!free.keys.is_empty()).then(|| Box::new(free)),
            delegation: None,
            task: None,
            console: None,
            authority: None,
        }
    });
    let (account, user) = (caller.account, UniqueId::root(caller.account));
    session.second_factor =
        has_mfa.then(|| SecondFactor { account, device: device(), user, given: now });
    caller
}

fn value<'a>(keys: &'a Context, key: &str) -> Option<&'a str> {
    let ContextValue::Known(values) = keys.get(key)? else { return None };
    values.first().map(String::as_str)
}
