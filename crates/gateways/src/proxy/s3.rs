//! The built-in rules for S3: the permissions of a request, and its way to the store.
//!
//! **Invariants.** Every bucket that a request names has an owner, if any bucket has one. The node
//! signs only a request that it has rebuilt from typed values. Without a signature by the
//! node, the store gets the client's own spelling, so the rules refuse more.

mod answers;
mod call;
mod conditions;
#[cfg(test)]
mod cross;
mod delete;
mod enforcement;
mod guard;
mod habits;
mod headers;
mod inputs;
#[cfg(test)]
mod manual;
mod needs;
mod operations;
mod owners;
mod refusal;
mod refused;
mod store;
mod tags;
mod target;
#[cfg(test)]
mod tests;
mod values;
mod xml;

use model::AccountId;

pub(super) use self::conditions::shows_absence;
pub(super) use self::headers::REMOVED;
pub use self::{
    answers::{BucketList, IfPresent, NoBucketList},
    conditions::{UNKNOWN_KEYS, UPLOAD_KEYS},
    guard::{Guard, Guarded},
    habits::StoreKind,
    owners::BucketOwners,
    refusal::S3Refusal,
    store::StoreRequest,
    target::{InvalidHost, S3Host},
};
use self::{
    call::Call,
    conditions::Conditions,
    headers::Headers,
    inputs::{ACL, OWNER, SOURCE_OWNER},
    needs::Needs,
    operations::Row,
    target::{Level, Target, hosted_bucket},
};
use super::{
    ProxiedRequest, Refusal, Reply, Routed, S3,
    uri::{self, Query},
};

const NEEDS_STORE: &str = "it needs the setting `gateways.s3_store`";

/// The settings of the built-in rules.
#[derive(Clone, Debug, Default)]
pub struct S3Rules {
    hosts: Vec<S3Host>,
    owners: BucketOwners,
    /// The store for which the node signs.
    store: Option<StoreKind>,
}

/// The needs of one S3 request, and its way once the client has them.
#[derive(Clone)]
#[non_exhaustive]
pub struct S3Call {
    /// The permissions.
    pub routed: Routed,
    /// The prefixes of the condition keys that are unknown for this request.
    pub unknown_keys: &'static [&'static str],
    /// The parameters and headers that the store may ignore. The permissions cover the call both
    /// with and without each.
    pub unenforced: Vec<&'static str>,
    /// The start of the ARNs of the objects that the store may delete in this call. The client
    /// needs `s3:DeleteObject` and `s3:DeleteObjectVersion` on all of them.
    pub emptied: Option<String>,
    /// The next step.
    pub next: Next,
}

/// The next step of an allowed request.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Next {
    /// The proxy passes it on unchanged.
    Pass,
    /// The proxy sends this request, without a signature. It is a CORS preflight.
    Send(StoreRequest),
    /// The proxy sends this request, with a signature by the store's key.
    Sign(StoreRequest),
    /// As `Sign`, unless the node's own request to the store shows that it must answer instead.
    SignUnless(StoreRequest, Box<Guard>),
    /// The node answers.
    Answer(Reply),
    /// The node asks the store for the bucket or the object, and answers.
    Probe(Box<IfPresent>),
    /// The node lists the store's buckets, and answers with those of the caller's account.
    List(BucketList),
}

impl S3Rules {
    /// Returns the rules for a store under these host names.
    pub fn new(hosts: Vec<S3Host>, owners: BucketOwners, store: Option<StoreKind>) -> Self {
        Self { hosts, owners, store }
    }

    /// Returns the owners of the buckets.
    pub fn owners(&self) -> &BucketOwners {
        &self.owners
    }

    /// Returns the account that the settings give the resource of a permission.
    pub fn owner(&self, resource: &str) -> Option<AccountId> {
        self.owners.of(target::bucket_in(resource)?).ok()
    }

    /// Applies the rules to a request.
    pub fn resolve(&self, request: &ProxiedRequest) -> Result<S3Call, S3Refusal> {
        request.check_headers()?;
        let (path, query) = uri::split(&request.uri)?;
        let mut query = Query::parse(query)?;
        let headers = Headers::read(request, &mut query)?;
        let host = request.header("host")?.unwrap_or_default();
        let path = match hosted_bucket(&self.hosts, host)? {
            Some(bucket) => &format!("{bucket}/{path}"),
            None => refused::check_path(path).map(|()| path)?,
        };
        let target = Target::of_path(path, self.store)?;
        self.check_owner(&target, headers.get(OWNER)?)?;
        if request.preflight_method()?.is_some() && target.level() != Level::Service {
            let bare = || Next::Send(StoreRequest::own("OPTIONS", target.path(), String::new()));
            let next = self.store.map_or(Next::Pass, |_| bare());
            return Ok(S3Call {
                routed: Routed::default(),
                unknown_keys: &[],
                unenforced: Vec::new(),
                emptied: None,
                next,
            });
        }
        let mut call = Call::parse(request, (target, query, headers), self.store)?;
        if let Some(source) = &call.source {
            self.check_owner(&source.target, call.headers.get(SOURCE_OWNER))?;
        }
        let kind = self.store.unwrap_or_default();
        if self.store.is_some() {
            habits::confine(kind, &mut call)?;
        }
        habits::check_prefix(kind, &call)?;
        enforcement::check(kind, &call)?;
        self.route(&call)
    }

    /// Returns the reply for a refused request.
    pub fn refuse(&self, refusal: &S3Refusal) -> Reply {
        match (refusal, self.store) {
            // Clients of a gateway that does not sign know this code.
            (S3Refusal::Operation { .. } | S3Refusal::SignatureVersion2, None) => {
                let (status, code) = Refusal::NoRoute.code(S3);
                Reply::error(S3, status, code, &refusal.to_string())
            }
            _ => refusal.reply(),
        }
    }

    fn route(&self, call: &Call<'_>) -> Result<S3Call, S3Refusal> {
        let Needs { permissions, conditions, .. } = Needs::of(call, self.store)?;
        let Conditions { unenforced, unknown_keys, unknown_prefixes, readings: _ } = conditions;
        let emptied = habits::emptied(self.store, call.row, &permissions);
        let continues_upload = call.row.continues_upload();
        let routed = Routed { permissions, unknown_keys, continues_upload, ..Routed::default() };
        let routed = routed.with_connection(call.request)?;
        let next = match self.store {
            Some(kind) => self.next_with_key(call, kind)?,
            None => self.next_without_key(call)?,
        };
        Ok(S3Call { routed, unknown_keys: unknown_prefixes, unenforced, emptied, next })
    }

    /// Refuses a bucket without an owner, or with another one than the client expects.
    fn check_owner(&self, target: &Target, expected: Option<&str>) -> Result<(), S3Refusal> {
        if target.level() == Level::Service || (self.owners.is_empty() && self.store.is_none()) {
            return Ok(());
        }
        let owner = self.owners.of(&target.bucket)?;
        if expected.is_some_and(|expected| expected.parse() != Ok(owner)) {
            return Err(S3Refusal::OtherOwner(target.bucket.clone()));
        }
        Ok(())
    }

    fn next_without_key(&self, Call { row, target, .. }: &Call<'_>) -> Result<Next, S3Refusal> {
        match (row.method, row.subresource()) {
            _ if target.level() == Level::Service && !self.owners.is_empty() => {
                Err(needs_store(row))
            }
            // Few stores have these calls. The others would replace the object with the body.
            ("PUT", "retention" | "legal-hold") => Err(needs_store(row)),
            (_, "policy") => Ok(Next::Answer(answers::no_policy())),
            _ => Ok(Next::Pass),
        }
    }

    fn next_with_key(&self, call: &Call<'_>, kind: StoreKind) -> Result<Next, S3Refusal> {
        let Call { headers, target, parameters, row, .. } = call;
        if target.level() == Level::Service {
            return Ok(Next::List(BucketList::new(parameters)));
        }
        let owner = self.owners.of(&target.bucket)?;
        let is_owners = |acl| ["private", "bucket-owner-full-control"].contains(&acl);
        let grants_access = !headers.get(ACL).is_none_or(is_owners)
            || headers.0.iter().any(|header| header.name.starts_with("x-amz-grant-"));
        let is_private =
            || call.body().map_or(headers.has(ACL), |body| answers::is_private_acl(body, owner));
        let has_tags =
            || call.body().is_some_and(|it| String::from_utf8_lossy(it).contains("<Tag>"));
        let present = match (row.method, row.subresource()) {
            _ if grants_access => return Err(S3Refusal::Acl(owner)),
            _ if row.action == "CreateBucket" && has_tags() => return Err(S3Refusal::BucketTags),
            (_, "policy") => answers::no_policy(),
            ("GET", "acl") => answers::private_acl(owner),
            (_, "acl") if is_private() => answers::done(),
            (_, "acl") => return Err(S3Refusal::Acl(owner)),
            _ => {
                let rebuilt = StoreRequest::of_call(call, kind)?;
                return Ok(match guard::guard(kind, call) {
                    Some(guard) => Next::SignUnless(rebuilt, Box::new(guard)),
                    None => Next::Sign(rebuilt),
                });
            }
        };
        let probe = StoreRequest::about("HEAD", target, parameters.get("versionId"));
        let missing = if target.key.is_empty() { answers::no_bucket() } else { answers::no_key() };
        Ok(Next::Probe(Box::new(IfPresent { probe, present, missing })))
    }
}

pub(super) fn actions() -> impl Iterator<Item = String> {
    let actions = operations::all_rows().flat_map(|row| [Some(row.action), row.version_action]);
    actions.flatten().map(|action| format!("s3:{action}"))
}

/// Returns true if the body has keys, tags or grants.
pub(super) fn needs_body(request: &ProxiedRequest) -> bool {
    let path = request.uri.split('?').next().unwrap_or_default();
    let is_short = |length: &str| length.len() < "10000".len();
    let may_create_bucket = !path.trim_matches('/').contains('/')
        && request.header("content-length").is_ok_and(|length| length.is_some_and(is_short));
    let names: &[&str] = match request.method.as_str() {
        "POST" => &["delete"],
        "PUT" if may_create_bucket => return true,
        "PUT" => &["acl", "tagging"],
        _ => return false,
    };
    let query = uri::split(&request.uri).and_then(|(_, query)| Query::parse(query));
    query.is_ok_and(|query| names.iter().any(|name| query.get(name).is_some()))
}

fn needs_store(row: &Row) -> S3Refusal {
    let query = row.required.first().map_or("/".to_owned(), |input| format!("?{}", input.name));
    S3Refusal::Operation { call: format!("{} {query}", row.method), reason: NEEDS_STORE }
}
