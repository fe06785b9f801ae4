//! Crosses every operation with the parameters and headers of all others, and with awkward values.
//!
//! The stores' routers select an operation by the method, the path and the inputs in [`SELECTORS`].
//! So an accepted request must reach the store with the selectors of the operation that Writ
//! checked, in the spelling that each router matches, and with no others.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Next, S3Call, S3Rules, StoreKind,
    inputs::{COMMON, COPY_SOURCE, Input, NEUTRAL},
    operations::{Row, all_rows, rows},
    refused::REFUSED,
    target::Level,
    tests::{OURS, rules},
    values::Type,
};
use crate::proxy::{ProxiedRequest, tests::request, uri};

/// From MinIO's `cmd/api-router.go`, SeaweedFS's `weed/s3api/s3api_server.go` and Garage's
/// `src/api/s3/router.rs`. These subresources match only without a line feed in their value.
const FLAGS: &str = "accelerate acl analytics attributes cors delete encryption intelligent-tiering
    inventory legal-hold lifecycle location logging metrics notification object-lock
    ownershipControls policy policyStatus publicAccessBlock replication replication-check
    replication-metrics replication-reset replication-reset-status requestPayment restore retention
    select tagging torrent uploads versioning versions website";
/// The other parameters and headers by which those routers select.
const SELECTORS: &str = "Action events lambdaArn list-type metadata partNumber select-type uploadId
    x-amz-copy-source x-amz-meta-snowball-auto-extract x-amz-target x-minio-extract
    x-minio-force-delete";
const FORM: &str = "multipart/form-data; boundary=b";
const AWKWARD: [&str; 18] = [
    "", "\n", "1\n", " ", " 1", "1 ", "x", "0", "01", "+1", "-1", "65536", "true", "*", "a/../b",
    "%0A", "\0é", FORM,
];
const STORES: [Option<StoreKind>; 6] = [
    Some(StoreKind::Minio),
    Some(StoreKind::Seaweedfs),
    Some(StoreKind::Garage),
    Some(StoreKind::Exact),
    Some(StoreKind::Other),
    None,
];

type Pairs = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum At {
    Query,
    Header,
    /// A header in the query of a presigned URL.
    Presigned,
}

/// The decoded parts of a request.
#[derive(Clone, Debug, Default)]
struct Parts {
    method: &'static str,
    path: &'static str,
    query: Pairs,
    headers: Pairs,
}

#[test]
fn the_store_runs_the_operation_that_writ_checked() {
    let (mut accepted, mut refused, inputs) = (0, 0, crossed_inputs());
    let stores = STORES.map(|store| (store, rules(store)));
    for (level, row) in operations() {
        let least = Parts::least(level, row);
        for ((at, name), valid) in &inputs {
            let is_declared = row.parameter(name).or(row.header(name)).is_some();
            // An input that the operation lacks is refused by its name.
            let awkward = if is_declared { &AWKWARD[..] } else { &AWKWARD[..2] };
            for value in valid.iter().map(String::as_str).chain(awkward.iter().copied()) {
                let parts = least.with(*at, name, value);
                let request = parts.request();
                for (store, rules) in &stores {
                    match rules.resolve(&request) {
                        Ok(call) => accepted += u32::from(verify(&parts, level, *store, &call)),
                        Err(_) => refused += 1,
                    }
                }
            }
        }
    }
    assert!(accepted > 100_000 && refused > 200_000, "{accepted} accepted, {refused} refused");
}

#[test]
fn each_operation_takes_each_of_its_own_inputs() {
    let rules = rules(Some(StoreKind::Exact));
    for (level, row) in operations() {
        let parameters = row.parameters().map(|input| (At::Query, input));
        let headers = row.own_headers().chain(COMMON).map(|input| (At::Header, input));
        for (at, input) in parameters.chain(headers) {
            let mut parts = Parts::least(level, row).with(at, &name_of(input), &valid(input));
            if input.name.ends_with("kms-key-id") {
                parts = parts.with(at, "x-amz-server-side-encryption", "aws:kms");
            }
            assert_eq!(
                refusal(&rules, &parts).is_some(),
                input.name.contains("grant"),
                "{parts:?}"
            );
        }
    }
}

/// Returns true if the request goes on to the store.
fn verify(sent: &Parts, level: Level, store: Option<StoreKind>, call: &S3Call) -> bool {
    let got = match &call.next {
        Next::Pass => sent.clone(),
        Next::Sign(request) | Next::SignUnless(request, _) => {
            assert_eq!((&*request.method, &*request.path), (sent.method, sent.path));
            let query = uri::Query::parse(&request.query).unwrap();
            let pair = |name: &str| (name.to_owned(), query.get(name).unwrap().to_owned());
            // The proxy passes on the client's other headers.
            let headers = sent.headers.clone().into_iter().chain(request.headers.clone()).collect();
            Parts { query: query.names().map(pair).collect(), headers, ..*sent }
        }
        Next::Send(_) | Next::Answer(_) | Next::Probe(_) | Next::List(_) => return false,
    };
    let row = got.operation(level).unwrap_or_else(|| panic!("{store:?} misroutes {got:?}"));
    let needs = |action: &str| {
        Vec::from_iter(call.routed.permissions.iter().filter(|it| it.action[3..] == *action))
    };
    let versioned = row.version_action.filter(|_| got.query.contains_key("versionId"));
    let checked = needs(versioned.unwrap_or(row.action));
    assert!(!checked.is_empty(), "{store:?} runs {} for {got:?}", row.names);
    assert!(!row.copies || !needs("GetObject").is_empty(), "{store:?} reads for {got:?}");
    for (name, value) in got.query.iter().chain(&got.headers) {
        let Some(input) = row.parameter(name).or(row.header(name)) else {
            assert!(!name.starts_with("x-") || store.is_none(), "{store:?} gets {got:?}");
            assert!(row.header(&name.to_lowercase()).is_some(), "{store:?} gets {got:?}");
            continue;
        };
        if input.is_key && !value.is_empty() {
            let value = if row.copies && name == COPY_SOURCE { &source(value) } else { value };
            let key = (format!("s3:{name}"), vec![value.clone()]);
            assert!(checked.iter().any(|it| it.context.contains(&key)), "{key:?} of {got:?}");
        }
        let is_free = ["false", "private"].contains(&value.as_str());
        assert!(is_free || input.actions.iter().all(|it| !needs(it).is_empty()), "{got:?}");
    }
    true
}

impl Parts {
    fn least(level: Level, row: &Row) -> Self {
        let path = match level {
            Level::Service => "/",
            Level::Bucket => "/b",
            Level::Object => "/b/k",
        };
        let query = row.required.iter().map(|it| (it.name.to_owned(), valid(it))).collect();
        let mut headers = Pairs::new();
        headers.extend(row.copies.then(|| (COPY_SOURCE.to_owned(), "b/s".to_owned())));
        if (row.method, row.subresource()) == ("PUT", "acl") {
            headers.insert("x-amz-acl".to_owned(), "private".to_owned());
        }
        Self { method: row.method, path, query, headers }
    }

    fn with(&self, at: At, name: &str, value: &str) -> Self {
        let mut parts = self.clone();
        let place = if at == At::Header { &mut parts.headers } else { &mut parts.query };
        place.insert(name.to_owned(), value.to_owned());
        parts.query.extend((at == At::Presigned).then(|| ("X-Amz-Signature".into(), "0".into())));
        parts
    }

    fn request(&self) -> ProxiedRequest {
        let pairs = self.query.iter().map(|(name, value)| format!("{name}={}", uri::encode(value)));
        let query = Vec::from_iter(pairs).join("&");
        let mut request = request(&format!("{} {}?{query}", self.method, self.path));
        request.headers.extend(self.headers.clone());
        if self.query.contains_key("delete") {
            request.body = Some(b"<Delete><Object><Key>k</Key></Object></Delete>".into());
        }
        request
    }

    /// Returns the one operation that every router selects, in whichever order it tries them.
    fn operation(&self, level: Level) -> Option<&'static Row> {
        let mut selectors = BTreeSet::new();
        for (name, value) in self.query.iter().chain(&self.headers) {
            let is_flag = FLAGS.split_whitespace().any(|it| it == name);
            let matches = match name.as_str() {
                _ if is_flag => value.is_empty(),
                "list-type" | "select-type" => value == "2",
                "partNumber" => !value.is_empty() && value.bytes().all(|it| it.is_ascii_digit()),
                "uploadId" => !value.is_empty() && !value.contains(['\n', ' ']),
                COPY_SOURCE => value.contains('/') && self.headers.contains_key(name),
                "content-type" if self.method == "POST" && value == FORM => {
                    ["uploads", "uploadId"].iter().any(|it| self.query.contains_key(*it))
                }
                _ => true,
            };
            matches.then_some(())?;
            if is_flag || SELECTORS.split_whitespace().any(|it| it == name) {
                selectors.insert(name.as_str());
            }
        }
        // A download of one part is still a download.
        if matches!(self.method, "GET" | "HEAD") && selectors == ["partNumber"].into() {
            selectors.clear();
        }
        rows(level).iter().find(|row| {
            let own =
                row.required.iter().map(|it| it.name).chain(row.copies.then_some(COPY_SOURCE));
            row.method == self.method && selectors == own.collect()
        })
    }
}

fn operations() -> impl Iterator<Item = (Level, &'static Row)> {
    let levels = [Level::Service, Level::Bucket, Level::Object].into_iter();
    levels.flat_map(|level| rows(level).iter().map(move |row| (level, row)))
}

/// Returns the inputs of the table, the refused operations and the routers, with valid values.
fn crossed_inputs() -> BTreeMap<(At, String), BTreeSet<String>> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    let mut add = |at, name: String, value| {
        if at == At::Header && name.starts_with("x-amz-") {
            all.entry((At::Presigned, name.clone())).or_default().insert(String::clone(&value));
        }
        all.entry((at, name)).or_default().insert(value);
    };
    for input in all_rows().flat_map(Row::parameters).chain(NEUTRAL) {
        add(At::Query, name_of(input), valid(input));
    }
    for input in all_rows().flat_map(Row::own_headers).chain(COMMON) {
        add(At::Header, name_of(input), valid(input));
    }
    let refused = REFUSED.iter().flat_map(|(_, calls)| calls.iter().map(|(name, _)| *name));
    for name in FLAGS.split_whitespace().chain(SELECTORS.split_whitespace()).chain(refused) {
        let at = if name.starts_with("x-") { At::Header } else { At::Query };
        add(at, name.to_owned(), "true".to_owned());
    }
    all
}

fn name_of(input: &Input) -> String {
    if input.name.ends_with('-') { format!("{}a", input.name) } else { input.name.to_owned() }
}

fn valid(input: &Input) -> String {
    let text = match input.kind {
        _ if input.name == COPY_SOURCE => "/b/%73",
        _ if input.name.ends_with("expected-bucket-owner") => OURS,
        Type::Flag => "",
        Type::OneOf(words) => words[0],
        Type::Bool => "true",
        Type::Number(..) => "7",
        Type::Capitals => "STANDARD",
        Type::VersionId => "0b5e3c1a-7d2f-4e6b-8a9c-1f2e3d4c5b6a",
        Type::PayloadHash => "UNSIGNED-PAYLOAD",
        Type::EntityTag | Type::EntityTagOrAny => "\"e\"",
        Type::Text | Type::Line | Type::Trimmed | Type::UploadId | Type::Marker | Type::NoForm => {
            "a"
        }
    };
    text.to_owned()
}

fn source(header: &str) -> String {
    uri::decode(header.trim_start_matches('/')).unwrap()
}

fn refusal(rules: &S3Rules, parts: &Parts) -> Option<String> {
    rules.resolve(&parts.request()).err().map(|it| it.to_string())
}
