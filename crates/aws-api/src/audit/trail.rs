//! The reads of CloudTrail and S3 that `aws cloudtrail` and `aws s3 sync` need: requests in, JSON
//! and XML out. AWS: `LookupEvents`, `DescribeTrails`, `ListPublicKeys`; `GetBucketLocation`,
//! `ListObjects`, `ListObjectsV2`, `HeadObject`, `GetObject`.
//!
//! **Invariants.** A name of an object is read only if it can be one of the trail: no part of it
//! leads anywhere else.
//!
//! **Must not know:** where records are, who may read them.

mod resources;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use model::Timestamp;
use serde_json::{Value, json};

use super::filter;
use crate::{
    ApiError,
    protocol::{json::parse_body, percent, xml::Xml},
};

/// The prefix of the operation in `X-Amz-Target`. Some SDKs put the namespace before it.
const TARGET: &str = "CloudTrail_20131101.";
const NAMESPACE: &str = "com.amazonaws.cloudtrail.v20131101.";
/// Events of one page, and objects of one. AWS's as well.
const EVENTS_MAX: usize = 50;
const OBJECTS_MAX: usize = 1000;

/// What is asked of the trail.
#[derive(Clone, Debug, PartialEq)]
pub enum Call {
    /// `LookupEvents`.
    LookupEvents(Lookup),
    /// `DescribeTrails`.
    DescribeTrails,
    /// `ListPublicKeys`.
    ListPublicKeys,
    /// `GetBucketLocation`.
    GetBucketLocation {
        /// Of which.
        bucket: String,
    },
    /// `ListObjects`, in both its versions.
    ListObjects {
        /// In which.
        bucket: String,
        /// How their names begin.
        prefix: String,
        /// The name that they come after.
        marker: String,
        /// Groups the keys that contain it after the prefix, like folders; may be empty.
        delimiter: String,
        /// How many, at most.
        max: usize,
    },
    /// `HeadObject`.
    HeadObject {
        /// In which.
        bucket: String,
        /// Its name.
        key: String,
    },
    /// `GetObject`.
    GetObject {
        /// In which.
        bucket: String,
        /// Its name.
        key: String,
    },
}

/// Which events are looked for.
#[derive(Clone, Debug, PartialEq)]
pub struct Lookup {
    /// What they have.
    pub attribute: Option<(String, String)>,
    /// The earliest, in seconds since 1970.
    pub start: Option<f64>,
    /// The latest.
    pub end: Option<f64>,
    /// How many, at most.
    pub max: usize,
    /// Where an earlier answer ended.
    pub next: Option<String>,
}

impl Call {
    /// The service and the operation, as policies name them.
    pub fn action(&self) -> (&'static str, &'static str) {
        match self {
            Self::LookupEvents(_) => ("cloudtrail", "LookupEvents"),
            Self::DescribeTrails => ("cloudtrail", "DescribeTrails"),
            Self::ListPublicKeys => ("cloudtrail", "ListPublicKeys"),
            Self::GetBucketLocation { .. } => ("s3", "GetBucketLocation"),
            Self::ListObjects { .. } => ("s3", "ListObjects"),
            Self::HeadObject { .. } => ("s3", "HeadObject"),
            Self::GetObject { .. } => ("s3", "GetObject"),
        }
    }

    /// What it is authorized as, and for which resource. AWS: `ListObjects` needs `s3:ListBucket`,
    /// `HeadObject` needs `s3:GetObject`.
    pub fn permission(&self) -> (String, String) {
        let (service, name) = self.action();
        let name = match name {
            "ListObjects" => "ListBucket",
            "HeadObject" => "GetObject",
            name => name,
        };
        let resource = match self {
            Self::LookupEvents(_) | Self::DescribeTrails | Self::ListPublicKeys => "*".to_owned(),
            Self::GetBucketLocation { bucket } | Self::ListObjects { bucket, .. } => {
                format!("arn:aws:s3:::{bucket}")
            }
            Self::HeadObject { bucket, key } | Self::GetObject { bucket, key } => {
                format!("arn:aws:s3:::{bucket}/{key}")
            }
        };
        (format!("{service}:{name}"), resource)
    }

    /// What a record of the call tells of its parameters.
    pub fn parameters(&self) -> Value {
        match self {
            Self::LookupEvents(Lookup { attribute, start, end, max, next: _ }) => {
                let attribute = attribute
                    .as_ref()
                    .map(|(key, value)| json!([{ "attributeKey": key, "attributeValue": value }]));
                json!({
                    "lookupAttributes": attribute,
                    "startTime": start,
                    "endTime": end,
                    "maxResults": max,
                })
            }
            Self::DescribeTrails | Self::ListPublicKeys => Value::Null,
            Self::GetBucketLocation { bucket } => json!({ "bucketName": bucket }),
            Self::ListObjects { bucket, prefix, .. } => {
                json!({ "bucketName": bucket, "prefix": prefix })
            }
            Self::HeadObject { bucket, key } | Self::GetObject { bucket, key } => {
                json!({ "bucketName": bucket, "key": key })
            }
        }
    }

    /// Reads a request to CloudTrail.
    ///
    /// # Errors
    /// When there is no such operation here, or its parameters are wrong.
    pub fn of_cloudtrail(target: &str, body: &[u8]) -> Result<Self, ApiError> {
        match target.strip_prefix(NAMESPACE).unwrap_or(target).strip_prefix(TARGET) {
            Some("LookupEvents") => Lookup::parse(body).map(Self::LookupEvents),
            Some("DescribeTrails") => Ok(Self::DescribeTrails),
            Some("ListPublicKeys") => Ok(Self::ListPublicKeys),
            _ => Err(ApiError::unknown_operation("This trail does not have the operation")),
        }
    }

    /// Reads a `GET` or `HEAD` to S3, whose bucket the path names, or the host before its first
    /// dot.
    ///
    /// # Errors
    /// When it asks for anything that a trail does not have.
    pub fn of_s3(method: &str, host: &str, path: &str, query: &str) -> Result<Self, ApiError> {
        let decode = |text: &str| {
            let decoded = percent::decode(text.as_bytes()).ok();
            let text = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
            text.ok_or_else(|| ApiError::invalid_input("An escape is broken"))
        };
        let path = decode(path.trim_start_matches('/'))?;
        let hosted = host.split_once('.').filter(|(bucket, _)| bucket.starts_with("writ-audit-"));
        let (bucket, key) = match hosted {
            Some((bucket, _)) => (bucket, path.as_str()),
            None => path.split_once('/').unwrap_or((&path, "")),
        };
        let bucket = bucket.to_owned();
        let key = key.to_owned();
        match method {
            "HEAD" if !key.is_empty() => return Ok(Self::HeadObject { bucket, key }),
            "GET" if !key.is_empty() => return Ok(Self::GetObject { bucket, key }),
            "GET" => {}
            _ => return Err(ApiError::unknown_operation("This bucket is only read")),
        }
        let (mut prefix, mut marker, mut max) = (String::new(), String::new(), OBJECTS_MAX);
        let mut delimiter = String::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match name {
                "location" => return Ok(Self::GetBucketLocation { bucket }),
                "prefix" => prefix = decode(value)?,
                "delimiter" => delimiter = decode(value)?,
                // The second version has two: a page's end comes after where the first began.
                "marker" | "start-after" | "continuation-token" => {
                    marker = marker.max(decode(value)?);
                }
                "max-keys" => {
                    let keys: Result<usize, _> = value.parse();
                    let wrong = |_| ApiError::invalid_input("max-keys is a number");
                    max = keys.map_err(wrong)?.min(OBJECTS_MAX);
                }
                // What a trail's names consist of is never escaped; the answer serves both
                // versions.
                "encoding-type" | "fetch-owner" | "list-type" | "x-id" => {}
                _ => return Err(ApiError::unknown_operation("This bucket is only read")),
            }
        }
        Ok(Self::ListObjects { bucket, prefix, marker, delimiter, max })
    }
}

/// Whether a name can be that of an object in an account's trail. A file system has many names for
/// one file (`a//b`, `a/./b`); policies know the one that is listed, and so no other is read.
pub fn is_object(account: &str, key: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let is_name = |part: &str| part.chars().all(plain) && part.chars().any(|c| c != '.');
    let mut parts = key.split('/');
    parts.next() == Some("AWSLogs")
        && parts.next() == Some(account)
        && parts.all(is_name)
        && key.ends_with(".json.gz")
}

impl Lookup {
    /// Reads the JSON request of `LookupEvents`.
    ///
    /// # Errors
    /// When a parameter is invalid.
    pub fn parse(body: &[u8]) -> Result<Self, ApiError> {
        Self::read(&parse_body(body).map_err(ApiError::invalid_input)?)
    }

    /// Returns the JSON request, without `NextToken`.
    pub fn to_json(&self) -> String {
        let attributes = self
            .attribute
            .iter()
            .map(|(key, value)| json!({ "AttributeKey": key, "AttributeValue": value }));
        let request = json!({
            "LookupAttributes": attributes.collect::<Value>(),
            "StartTime": self.start,
            "EndTime": self.end,
            "MaxResults": self.max,
        });
        request.to_string()
    }

    /// Whether the requested period includes any of these seconds.
    pub fn overlaps(&self, secs: std::ops::RangeInclusive<u64>) -> bool {
        self.start.is_none_or(|start| start <= *secs.end() as f64)
            && self.end.is_none_or(|end| *secs.start() as f64 <= end)
    }

    fn read(body: &Value) -> Result<Self, ApiError> {
        let attributes = body.get("LookupAttributes").and_then(Value::as_array);
        let attribute = match attributes.map(Vec::as_slice) {
            None | Some([]) => None,
            Some([one]) => {
                let text = |name| one.get(name).and_then(Value::as_str).map(str::to_owned);
                let pair = text("AttributeKey").zip(text("AttributeValue"));
                if let Some((_, value)) = pair.as_ref().filter(|(key, _)| key == filter::KEY) {
                    filter::check(value).map_err(ApiError::invalid_lookup_attributes)?;
                }
                let known = pair
                    .filter(|(key, _)| ATTRIBUTES.contains(&key.as_str()) || key == filter::KEY);
                let wrong = || ApiError::invalid_lookup_attributes("There is no such attribute");
                Some(known.ok_or_else(wrong)?)
            }
            Some(_) => {
                return Err(ApiError::invalid_lookup_attributes("Only one attribute is taken"));
            }
        };
        let time = |name| body.get(name).and_then(Value::as_f64);
        let (start, end) = (time("StartTime"), time("EndTime"));
        if start.zip(end).is_some_and(|(start, end)| start > end) {
            return Err(ApiError::invalid_time_range("The start is after the end"));
        }
        let max = body.get("MaxResults").and_then(Value::as_u64).unwrap_or(EVENTS_MAX as u64);
        let max = usize::try_from(max).ok().filter(|max| (1..=EVENTS_MAX).contains(max));
        let wrong = || ApiError::invalid_max_results("MaxResults is from 1 to 50");
        let next = body.get("NextToken").and_then(Value::as_str).map(str::to_owned);
        Ok(Self { attribute, start, end, max: max.ok_or_else(wrong)?, next })
    }

    /// The event of a record, if it is one that is looked for.
    pub fn find(&self, record: &str) -> Option<Value> {
        let parsed: Value = serde_json::from_str(record).ok()?;
        let event = event(&parsed, record)?;
        let at = event.get("EventTime")?.as_f64()?;
        let in_time =
            self.start.is_none_or(|start| start <= at) && self.end.is_none_or(|e| at <= e);
        let fits = self.attribute.as_ref().is_none_or(|(key, value)| match key.as_str() {
            filter::KEY => filter::matches(value, &event, &parsed),
            _ => has(&event, key, value),
        });
        (in_time && fits).then_some(event)
    }
}

const ATTRIBUTES: &[&str] = &[
    "EventId",
    "EventName",
    "ReadOnly",
    "Username",
    "ResourceType",
    "ResourceName",
    "EventSource",
    "AccessKeyId",
];

fn has(event: &Value, key: &str, value: &str) -> bool {
    let is = |text: Option<&Value>| text.and_then(Value::as_str) == Some(value);
    let resources = event.get("Resources").and_then(Value::as_array);
    match key {
        "ResourceType" | "ResourceName" => {
            resources.is_some_and(|all| all.iter().any(|resource| is(resource.get(key))))
        }
        _ => is(event.get(key)),
    }
}

fn event(record: &Value, text: &str) -> Option<Value> {
    let field = |name| record.get(name).and_then(Value::as_str);
    let identity = record.get("userIdentity")?;
    let who = |name| identity.get(name).and_then(Value::as_str);
    // AWS: of a session the name that it was given.
    let session = who("principalId").and_then(|id| id.split_once(':')).map(|(_, name)| name);
    let root = (who("type") == Some("Root")).then_some("root");
    let at = Timestamp::parse_iso8601(field("eventTime")?)?;
    Some(json!({
        "EventId": field("eventID")?,
        "EventName": field("eventName")?,
        "ReadOnly": record.get("readOnly").and_then(Value::as_bool)?.to_string(),
        "AccessKeyId": who("accessKeyId"),
        "EventTime": at.secs(),
        "EventSource": field("eventSource")?,
        "Username": who("userName").or(session).or(root),
        "Resources": resources::named_in(record),
        "CloudTrailEvent": text,
    }))
}

/// What a trail is called, and where it is.
#[derive(Clone, Copy, Debug)]
pub struct Trail<'a> {
    /// Its name.
    pub name: &'a str,
    /// Whose it is.
    pub account: &'a str,
    /// Where the node stands.
    pub region: &'a str,
    /// Where the account sees its files.
    pub bucket: &'a str,
}

/// The answer to `DescribeTrails`.
pub fn describe(Trail { name, account, region, bucket }: Trail<'_>) -> Value {
    json!({ "trailList": [{
        "Name": name,
        "S3BucketName": bucket,
        "IncludeGlobalServiceEvents": true,
        "IsMultiRegionTrail": false,
        "HomeRegion": region,
        "TrailARN": format!("arn:aws:cloudtrail:{region}:{account}:trail/{name}"),
        "LogFileValidationEnabled": true,
        "HasCustomEventSelectors": false,
        "HasInsightSelectors": false,
        "IsOrganizationTrail": false,
    }] })
}

/// The answer to `ListPublicKeys`: the key's PKCS #1 (DER), good from 1970 to 2100.
pub fn public_keys(key: &[u8], fingerprint: &str) -> Value {
    json!({ "PublicKeyList": [{
        "Value": BASE64.encode(key),
        "ValidityStartTime": 0,
        "ValidityEndTime": 4_102_444_800_u64,
        "Fingerprint": fingerprint,
    }] })
}

/// The answer to `GetBucketLocation`: the region that clients take if none is named.
pub const LOCATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\
    <LocationConstraint xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"/>";

/// A signing region for which replicas get no keys. While they hold other keys for `s3`,
/// reads of audit files must be signed for this region.
pub const RESERVED_REGION: &str = "writ-audit";

/// The answer to `GetBucketLocation` that makes clients use [`RESERVED_REGION`].
pub fn reserved_location() -> String {
    LOCATION.replace("/>", &format!(">{RESERVED_REGION}</LocationConstraint>"))
}

/// A file of the trail as S3 tells it.
#[derive(Clone, Debug)]
pub struct Object {
    /// Its name.
    pub key: String,
    /// Its length.
    pub bytes: u64,
    /// When it was written.
    pub written: Timestamp,
}

impl Object {
    /// What is other once the file is: files of a trail never change.
    pub fn etag(&self) -> String {
        format!("\"{:x}-{:x}\"", self.written.secs(), self.bytes)
    }
}

/// The answer to `ListObjects`. Names of a trail need no escapes.
pub fn objects(bucket: &str, found: &[Object], is_truncated: bool) -> String {
    listing(bucket, found, &[], is_truncated)
}

/// Returns the start of `key` up to the first `delimiter` after `prefix`. AWS: `CommonPrefixes`.
pub fn common_prefix<'a>(key: &'a str, prefix: &str, delimiter: &str) -> Option<&'a str> {
    let at = key.strip_prefix(prefix)?.find(delimiter).filter(|_| !delimiter.is_empty())?;
    key.get(..prefix.len() + at + delimiter.len())
}

/// The answer to `ListObjects`, with the common prefixes that a delimiter gave.
pub fn listing(bucket: &str, found: &[Object], prefixes: &[String], is_truncated: bool) -> String {
    let mut xml = Xml::default();
    xml.text("Name", bucket);
    xml.text("KeyCount", found.len() + prefixes.len());
    xml.text("IsTruncated", is_truncated);
    let next = found.last().map(|last| &last.key).max(prefixes.last()).filter(|_| is_truncated);
    xml.optional("NextContinuationToken", next);
    xml.optional("NextMarker", next);
    for prefix in prefixes {
        xml.element("CommonPrefixes", |xml| xml.text("Prefix", prefix));
    }
    for object in found {
        xml.element("Contents", |xml| {
            xml.text("Key", &object.key);
            xml.text("LastModified", object.written);
            xml.text("ETag", object.etag());
            xml.text("Size", object.bytes);
            xml.text("StorageClass", "STANDARD");
        });
    }
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\
         <ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{}</ListBucketResult>",
        xml.into_text()
    )
}

/// The part of a file that `Range` asks for, from where to before where; `None` if all of it is
/// answered. AWS: clients fetch long files in parts.
pub fn part(range: &str, length: usize) -> Option<(usize, usize)> {
    let (from, to) = range.strip_prefix("bytes=")?.split_once('-')?;
    let from: usize = from.parse().ok()?;
    let end = if to.is_empty() { length } else { to.parse::<usize>().ok()?.checked_add(1)? };
    (from < end.min(length)).then(|| (from, end.min(length)))
}

/// A refusal as S3 tells it.
pub fn s3_error(code: &str, message: &str, request_id: &str) -> String {
    let mut xml = Xml::default();
    xml.element("Error", |xml| {
        xml.text("Code", code);
        xml.text("Message", message);
        xml.text("RequestId", request_id);
    });
    xml.into_text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_the_accounts_own_trail_are_read() {
        let check = |key: &str, is| assert_eq!(is_object("123456789012", key), is, "{key}");
        check("AWSLogs/123456789012/CloudTrail/eu/2026/03/01/a_b-c.json.gz", true);
        check("AWSLogs/123456789013/CloudTrail/a.json.gz", false);
        check("AWSLogs/1234567890123/a.json.gz", false);
        check("AWSLogs/123456789012/../../signing.key", false);
        check("AWSLogs/123456789012/./a.json.gz", false);
        check("AWSLogs/123456789012//a.json.gz", false);
        check("AWSLogs//123456789012/a.json.gz", false);
        check("AWSLogs/123456789012.json.gz", false);
        check("AWSLogs/123456789012/../123456789013/a.json.gz", false);
        check("AWSLogs/123456789012/a b.json.gz", false);
        check("signing.key", false);
        check("", false);
    }

    #[test]
    fn requests_to_s3_name_the_bucket_in_the_path_or_in_the_host() {
        let bucket = || "writ-audit-1-2".to_owned();
        let ask = |method, host, path, query| {
            Call::of_s3(method, host, path, query).map_err(|error| error.code)
        };
        let check = |host, path, query, call| assert_eq!(ask("GET", host, path, query), call);
        let location = || Ok(Call::GetBucketLocation { bucket: bucket() });
        check("127.0.0.1:80", "/writ-audit-1-2", "location", location());
        check("writ-audit-1-2.h", "/", "location=", location());
        let get = || Ok(Call::GetObject { bucket: bucket(), key: "a/b".to_owned() });
        check("127.0.0.1:80", "/writ-audit-1-2/a/b", "", get());
        check("writ-audit-1-2.h", "/a/b", "", get());
        let list = Call::ListObjects {
            bucket: bucket(),
            prefix: "a/b".to_owned(),
            marker: "c".to_owned(),
            delimiter: String::new(),
            max: 7,
        };
        let query = "prefix=a%2Fb&marker=c&max-keys=7&encoding-type=url";
        check("h", "/writ-audit-1-2/", query, Ok(list.clone()));
        let query = "list-type=2&prefix=a%2Fb&continuation-token=c&max-keys=7&start-after=a";
        check("h", "/writ-audit-1-2/", query, Ok(list));
        let head = Ok(Call::HeadObject { bucket: bucket(), key: "a/b".to_owned() });
        assert_eq!(ask("HEAD", "h", "/writ-audit-1-2/a/b", ""), head);
        for (method, path) in [("HEAD", "/writ-audit-1-2"), ("PUT", "/writ-audit-1-2/a")] {
            assert_eq!(ask(method, "h", path, ""), Err("UnknownOperationException"));
        }
        check("h", "/writ-audit-1-2", "policy", Err("UnknownOperationException"));
        check("h", "/writ-audit-1-2", "max-keys=x", Err("InvalidInput"));
    }

    #[test]
    fn parts_of_files_are_read() {
        let check = |range, expected| assert_eq!(part(range, 10), expected, "{range}");
        check("bytes=0-3", Some((0, 4)));
        check("bytes=4-", Some((4, 10)));
        check("bytes=4-99", Some((4, 10)));
        for all in ["", "bytes=10-", "bytes=3-2", "bytes=-3", "bytes=0-1,3-4", "lines=0-1"] {
            check(all, None);
        }
    }

    #[test]
    fn events_are_found_by_what_they_have() {
        let record = json!({
            "eventID": "e", "eventName": "CreateUser", "eventSource": "iam.amazonaws.com",
            "eventTime": "2026-03-01T12:00:00Z", "readOnly": false,
            "userIdentity": { "type": "AssumedRole", "principalId": "AROA:bob" },
            "requestParameters": { "userName": "carol" },
        })
        .to_string();
        let find = |body: Value| {
            Lookup::read(&body).map(|l| l.find(&record).is_some()).map_err(|e| e.code)
        };
        let by = |key: &str, value: &str| {
            find(json!({ "LookupAttributes": [{ "AttributeKey": key, "AttributeValue": value }] }))
        };
        assert_eq!(find(json!({})), Ok(true));
        for (key, value) in [
            ("Username", "bob"),
            ("ResourceName", "carol"),
            ("ResourceType", "AWS::IAM::User"),
            ("ReadOnly", "false"),
            ("EventId", "e"),
        ] {
            assert_eq!((by(key, value), by(key, "x")), (Ok(true), Ok(false)), "{key}");
        }
        assert_eq!(by("Region", "eu"), Err("InvalidLookupAttributesException"));
        let at = Timestamp::parse_iso8601("2026-03-01T12:00:00Z").unwrap().secs();
        assert_eq!(find(json!({ "StartTime": at, "EndTime": at })), Ok(true));
        assert_eq!(find(json!({ "StartTime": at + 1 })), Ok(false));
        assert_eq!(find(json!({ "EndTime": at - 1 })), Ok(false));
        assert_eq!(find(json!({ "StartTime": 2, "EndTime": 1 })), Err("InvalidTimeRangeException"));
        for max in [0, 51] {
            let code = Err("InvalidMaxResultsException");
            assert_eq!(find(json!({ "MaxResults": max })), code);
        }
    }
}
