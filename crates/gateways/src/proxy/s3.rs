//! The built-in rules for S3: the permissions of a request, and its way to the store.
//!
//! **Invariants.** Every bucket that a request names has an owner, if any bucket has one. The node
//! signs only a request that it has rebuilt from the checked values. Without a signature by the
//! node, the store gets the client's own spelling, so the rules refuse more.

mod answers;
mod delete;
mod guard;
mod habits;
mod headers;
#[cfg(test)]
mod manual;
mod operations;
mod owners;
mod refusal;
mod store;
mod tags;
mod target;
#[cfg(test)]
mod tests;
mod xml;

use model::AccountId;

pub(super) use self::headers::REMOVED;
pub use self::{
    answers::{BucketList, IfPresent, NoBucketList},
    guard::{Guard, Guarded},
    habits::StoreKind,
    owners::BucketOwners,
    refusal::S3Refusal,
    store::StoreRequest,
    target::{InvalidHost, S3Host},
};
use self::{
    headers::{COPY_SOURCE, Headers, OWNER, SOURCE_OWNER},
    operations::Row,
    target::{FinalSlash, Level, Target, hosted_bucket},
};
use super::{
    ProxiedRequest, Refusal, Reply, Routed, S3,
    uri::{self, Query},
};
use crate::{Context, Permission, entry};

/// The prefixes of S3's condition keys that the rules may be unable to determine. A `Deny` on one
/// applies.
pub const UNKNOWN_KEYS: &[&str] = &[
    "s3:RequestObjectTag",
    "s3:BucketTag/",
    "s3:ExistingObjectTag/",
    "s3:LocationConstraint",
    "s3:object-lock-",
    "s3:ObjectCreationOperation",
    "s3:TlsVersion",
];
/// The same for a request whose tags the rules have read.
const UNKNOWN_WITH_TAGS: &[&str] = UNKNOWN_KEYS.split_at(1).1;
/// The prefixes of the condition keys that only the first call of a multipart upload carries, in
/// lower case.
pub const UPLOAD_KEYS: &[&str] = &[
    "s3:requestobjecttag",
    "s3:x-amz-acl",
    "s3:x-amz-grant-",
    "s3:x-amz-server-side-encryption",
    "s3:x-amz-storage-class",
];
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

/// A request, taken apart.
struct Call<'a> {
    request: &'a ProxiedRequest,
    headers: Headers<'a>,
    target: Target,
    query: Query,
    row: &'static Row,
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
            None => operations::check_path(path).map(|()| path)?,
        };
        let target = Target::of_path(path, self.store)?;
        self.check_owner(&target, headers.get(OWNER)?)?;
        if request.preflight_method()?.is_some() && target.level() != Level::Service {
            let bare = || Next::Send(StoreRequest::own("OPTIONS", target.path(), String::new()));
            let next = self.store.map_or(Next::Pass, |_| bare());
            return Ok(S3Call {
                routed: Routed::default(),
                unknown_keys: &[],
                emptied: None,
                next,
            });
        }
        if query.get("AWSAccessKeyId").is_some() {
            return Err(S3Refusal::SignatureVersion2);
        }
        let is_read = matches!(request.method.as_str(), "GET" | "HEAD");
        if self.store.is_some() && is_read && target.level() == Level::Object {
            // A web page adds parameters such as `?v=2` to pass a cache.
            query.extract(|name| !operations::is_known(name));
        }
        let row = operations::find(target.level(), &request.method, &query)?;
        let mut call = Call { request, headers, target, query, row };
        self.store.map_or(Ok(()), |kind| habits::confine(kind, &mut call))?;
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
        let Call { request, headers, query, row, .. } = call;
        let mut permissions = match row.required {
            ["delete"] => self.deletions(call)?,
            _ => {
                let (actions, keys) = (self.actions(call)?, self.query_keys(query)?);
                let slash = habits::final_slash(self.kind(), call);
                let with = |keys: &Context| permissions(&actions, &call.target, slash, keys);
                let mut all = with(&keys);
                for prefix in habits::other_prefixes(self.store, query) {
                    let others = keys.iter().filter(|(key, _)| key != "s3:prefix").cloned();
                    all.extend(with(&others.chain([entry("s3:prefix", prefix)]).collect()));
                }
                all
            }
        };
        let tags = request_tags(call)?;
        let unknown_keys = if tags.is_some() { UNKNOWN_WITH_TAGS } else { UNKNOWN_KEYS };
        let keys = [headers.condition_keys()?, tags.unwrap_or_default()].concat();
        permissions.iter_mut().for_each(|one| one.context.extend(keys.clone()));
        let source = headers.get(COPY_SOURCE)?.map(|it| self.copy_source(it, headers));
        let (reads, source) = source.transpose()?.unzip();
        permissions.extend(reads.into_iter().flatten());
        let kind = query.get("X-Amz-Signature").map_or("REST-HEADER", |_| "REST-QUERY-STRING");
        let keys = [entry("s3:authType", kind), entry("s3:signatureversion", "AWS4-HMAC-SHA256")];
        permissions.iter_mut().for_each(|one| one.context.extend(keys.clone()));
        let continues_upload =
            query.get("uploadId").is_some() && matches!(row.method, "PUT" | "POST");
        let emptied = habits::emptied(self.store, &permissions);
        let routed = Routed { permissions, continues_upload, ..Routed::default() };
        let routed = routed.with_connection(request)?;
        Ok(S3Call { routed, unknown_keys, emptied, next: self.next(call, source)? })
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

    /// Returns the call's own action, and the further actions that it needs.
    fn actions(&self, call: &Call<'_>) -> Result<Vec<&'static str>, S3Refusal> {
        let Call { headers, target, query, row, .. } = call;
        let version_action = query.get("versionId").and(row.version_action);
        let mut actions = vec![version_action.unwrap_or(row.action)];
        // Without a store's key, the proxy must block the version ids that the store ignores.
        if self.store.is_some_and(StoreKind::may_ignore_versions) {
            actions.push(row.action);
        }
        match (row.required, version_action) {
            (["attributes"], Some(_)) => actions.push("GetObjectVersionAttributes"),
            (["attributes"], None) => actions.push("GetObjectAttributes"),
            _ => {}
        }
        match row.fallback(target.level()).filter(|_| self.store.is_none()) {
            // The store could replace the object with the body of this call.
            Some(bare) if bare.action == "PutObject" => return Err(needs_store(row)),
            bare => actions.extend(bare.map(|bare| bare.action)),
        }
        // A new bucket is private anyway.
        let is_private = row.action == "CreateBucket"
            && headers.get("x-amz-acl")? == Some("private")
            && !headers.has("x-amz-grant-");
        let is_needed = |action: &&str| !(is_private && *action == "PutBucketAcl");
        actions.extend(headers.actions(target.level()).filter(is_needed));
        actions.dedup();
        Ok(actions)
    }

    /// Without a store's key, the store is unknown.
    fn kind(&self) -> StoreKind {
        self.store.unwrap_or_default()
    }

    /// Returns the permissions of `DeleteObjects`: those of one `DeleteObject` for each key.
    fn deletions(&self, call: &Call<'_>) -> Result<Vec<Permission>, Refusal> {
        let body = call.request.body.as_deref().filter(|body| !body.is_empty());
        let objects = delete::parse(body.ok_or(Refusal::MultiObjectDelete)?)?;
        let (more, mut all) = (Vec::from_iter(call.headers.actions(Level::Object)), Vec::new());
        for delete::Object { key, version } in objects {
            version.as_deref().map(operations::check_id).transpose()?;
            let mut actions = self.version_actions("DeleteObject", "DeleteObjectVersion", &version);
            actions.extend(&more);
            let context = Vec::from_iter(version.map(|id| entry("s3:versionId", id)));
            let target = Target::of_decoded(&format!("{}/{key}", call.target.bucket), self.store)?;
            all.extend(permissions(&actions, &target, self.kind().final_slash(), &context));
        }
        Ok(all)
    }

    /// Returns the permissions to read the source of a copy, and the source in its exact spelling.
    fn copy_source(
        &self,
        header: &str,
        headers: &Headers<'_>,
    ) -> Result<(Vec<Permission>, String), S3Refusal> {
        let source = format!("/{}", header.strip_prefix('/').unwrap_or(header));
        let (path, query) = uri::split(&source)?;
        let (query, target) = (Query::parse(query)?, Target::of_header(path, self.store)?);
        if target.level() != Level::Object || query.names().any(|name| name != "versionId") {
            let problem = "must be an escaped `BUCKET/KEY`, with an optional `versionId`";
            return Err(Refusal::Header(COPY_SOURCE.to_owned(), problem).into());
        }
        self.check_owner(&target, headers.get(SOURCE_OWNER)?)?;
        let version = query.get("versionId");
        version.map(operations::check_id).transpose()?;
        let actions = self.version_actions("GetObject", "GetObjectVersion", &version);
        let reads =
            permissions(&actions, &target, self.kind().final_slash(), &self.query_keys(&query)?);
        Ok((reads, StoreRequest::own("GET", target.path(), store::escaped(&query)).uri()))
    }

    /// Returns the actions for a key whose version id, if any, is in a header or in the body.
    fn version_actions(
        &self,
        current: &'static str,
        version: &'static str,
        id: &Option<impl Sized>,
    ) -> Vec<&'static str> {
        match id {
            None => vec![current],
            Some(_) if self.kind().may_ignore_versions() => {
                vec![current, version]
            }
            Some(_) => vec![version],
        }
    }

    fn query_keys(&self, query: &Query) -> Result<Context, Refusal> {
        // The last segment of a prefix is only the start of a name, such as that of a dot file.
        let prefix = query.get("prefix").unwrap_or_default();
        let folder = prefix.strip_suffix('.').filter(|rest| rest.is_empty() || rest.ends_with('/'));
        target::check_key(folder.unwrap_or(prefix), self.kind())?;
        let key = |name| Some(entry(format!("s3:{name}"), query.get(name)?));
        Ok(["prefix", "delimiter", "max-keys", "versionId"].into_iter().filter_map(key).collect())
    }

    fn next(&self, call: &Call<'_>, source: Option<String>) -> Result<Next, S3Refusal> {
        let Call { request, headers, target, query, row } = call;
        if self.store.is_none() {
            return match (target.level(), row.required) {
                (Level::Service, _) if !self.owners.is_empty() => Err(needs_store(row)),
                (_, ["policy"]) => Ok(Next::Answer(answers::no_policy())),
                _ => Ok(Next::Pass),
            };
        }
        if target.level() == Level::Service {
            return Ok(Next::List(BucketList::new(query)?));
        }
        let owner = self.owners.of(&target.bucket)?;
        let is_private = || match &request.body {
            Some(body) if !body.is_empty() => answers::is_private_acl(body, owner),
            Some(_) | None => headers.has("x-amz-acl"),
        };
        let has_tags =
            || request.body.iter().any(|body| String::from_utf8_lossy(body).contains("<Tag>"));
        let present = match (row.method, row.required) {
            _ if headers.grant_access()? => return Err(S3Refusal::Acl(owner)),
            _ if row.action == "CreateBucket" && has_tags() => return Err(S3Refusal::BucketTags),
            (_, ["policy"]) => answers::no_policy(),
            ("GET", ["acl"]) => answers::private_acl(owner),
            (_, ["acl"]) if is_private() => answers::done(),
            (_, ["acl"]) => return Err(S3Refusal::Acl(owner)),
            _ => {
                headers.check_signable()?;
                let rebuilt = StoreRequest::of_client(request, headers, (target, query), source)?;
                let rebuilt = habits::verify_body(self.kind(), call, rebuilt)?;
                return Ok(match guard::guard(self.kind(), call) {
                    Some(guard) => Next::SignUnless(rebuilt, Box::new(guard)),
                    None => Next::Sign(rebuilt),
                });
            }
        };
        let version = query.get("versionId").map(|id| format!("versionId={}", uri::encode(id)));
        let probe = StoreRequest::own("HEAD", target.path(), version.unwrap_or_default());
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

/// Returns the condition keys of the tags that a call gives an object; `None` if they are unknown.
fn request_tags(call: &Call<'_>) -> Result<Option<Context>, Refusal> {
    let Call { request, headers, target, row, .. } = call;
    let keeps_tags =
        headers.has(COPY_SOURCE) && headers.get("x-amz-tagging-directive")? != Some("REPLACE");
    Ok(match (target.level(), row.method, row.required, headers.get("x-amz-tagging")?) {
        (Level::Object, "PUT", ["tagging"], _) => request.body.as_deref().and_then(tags::of_body),
        // AWS ignores these tags, and another store may not.
        (.., Some(_)) if keeps_tags => None,
        (.., Some(header)) => tags::of_header(header),
        (.., None) => Some(Context::new()),
    })
}

fn needs_store(row: &Row) -> S3Refusal {
    let query = row.required.first().map_or("/".to_owned(), |name| format!("?{name}"));
    S3Refusal::Operation { call: format!("{} {query}", row.method), reason: NEEDS_STORE }
}

fn permissions(
    actions: &[&str],
    target: &Target,
    slash: FinalSlash,
    context: &Context,
) -> Vec<Permission> {
    let on_each = |action: &&str| {
        let action = format!("s3:{action}");
        let on = move |resource| Permission {
            action: action.clone(),
            resource,
            context: context.clone(),
        };
        target.arns(slash).into_iter().map(on)
    };
    actions.iter().flat_map(on_each).collect()
}
