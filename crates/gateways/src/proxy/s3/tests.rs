//! Tests of the rules for a store's key. Each line of a table is `REQUEST => OUTCOME`.

use std::collections::BTreeMap;

use super::{
    headers::{BUCKET_ACTIONS, CONDITIONS, OBJECT_ACTIONS},
    *,
};
use crate::proxy::tests::request;

const OURS: &str = "111111111111";
const THEIRS: &str = "222222222222";

#[test]
fn the_store_gets_one_spelling_and_no_credential() {
    check(
        Some(StoreKind::Exact),
        "
        GET /b/a=1;%61%2Fb+c => GetObject b/a=1;a/b c > /b/a%3D1%3Ba/b%20c
        GET /k host=b.s3.test => GetObject b/k > /b/k
        GET /b/?prefix=a+b&X-Amz-Signature=0&X-Amz-Security-Token=t => ListBucket b > /b?prefix=a%20b
        GET /b/k?v=2&ACL&%61cl => GetObject b/k > /b/k
        GET /b/k?v=2&torrent => NotImplemented
        PUT /b/k?v=2 => NotImplemented
        GET /b/k?AWSAccessKeyId=a&Signature=s => InvalidRequest
        PUT /b/k x-amz-copy-source=b%2Fa+b?versionId=1 => PutObject b/k, GetObjectVersion b/a b > /b/k from /b/a%20b?versionId=1
        OPTIONS /b/k?X-Amz-Signature=0 origin=a access-control-request-method=PUT =>  > /b/k",
    );
}

#[test]
fn each_store_has_its_own_second_readings() {
    let kinds = [StoreKind::Garage, StoreKind::Minio, StoreKind::Seaweedfs, StoreKind::Other];
    for (line, counts) in [
        ("PUT /b/k/", [1, 1, 1, 2]),
        ("PUT /b/k/ content-length=1025", [1, 1, 0, 0]),
        ("GET /b?prefix=a/&marker=b/c", [1, 1, 0, 0]),
        ("GET /b?prefix=a/&continuation-token=b/c", [1, 1, 0, 1]),
        ("GET /b?prefix=a/k.v", [1, 1, 2, 2]),
        ("GET /b?prefix=a/.", [1; 4]),
        ("DELETE /b/k/", [1, 1, 2, 2]),
        ("PUT /b/a//b", [1, 0, 0, 0]),
        ("PUT /b/a%5Cb", [1, 1, 0, 0]),
        ("PUT /b/a%252Fb", [1, 1, 1, 2]),
        ("GET /b/k?versionId=1", [2, 1, 2, 2]),
        ("GET /b/k__XLDIR__", [1, 0, 1, 0]),
        ("GET /b/k.versions/v", [1, 1, 0, 0]),
        ("GET /b/.uploads/u/1.part", [1, 1, 0, 0]),
        ("GET /b//k", [0; 4]),
        ("GET /b/a%5C..%5Ck", [0; 4]),
        ("GET /b/k?versionId=x%2F..%2F..%2Fs.versions%2Fv", [0; 4]),
    ] {
        let count = |kind| rules(Some(kind)).resolve(&request(line));
        let count = |kind| count(kind).map_or(0, |call| call.routed.permissions.len());
        assert_eq!(kinds.map(count), counts, "{line}");
    }
}

#[test]
fn without_a_key_a_rare_call_needs_the_action_of_its_fallback() {
    check(
        None,
        "
        DELETE /b?lifecycle => PutLifecycleConfiguration b, DeleteBucket b
        GET /b?cors => GetBucketCORS b, ListBucket b
        PUT /b/k?retention => UnsupportedOperation
        GET /b/k?v=2 => UnsupportedOperation
        GET /b/k.versions/v => GetObject b/k.versions/v, GetObject b/k
        GET /b?prefix=a/&marker=a/c => ListBucket b
        GET /b?prefix=a/&continuation-token=b/c => ListBucket b, ListBucket b
        GET /b?prefix=a/&marker=a/../b/c => ListBucket b, ListBucket b
        GET /b?policy => GetBucketPolicy b > NoSuchBucketPolicy
        GET /unmapped/k => AccessDenied
        GET / => UnsupportedOperation",
    );
}

#[test]
fn the_longest_pattern_owns_a_bucket_and_none_covers_a_stores_api() {
    let all = owners(&[("*", OURS), ("a*", THEIRS), ("ab*", OURS), ("ab", THEIRS), ("tag", OURS)]);
    let all = all.unwrap();
    let owner = |bucket| all.of(bucket).map(|it| it.to_string()).ok();
    let expected = [OURS, THEIRS, OURS, THEIRS, OURS].map(|it| Some(it.to_owned()));
    assert_eq!(["x", "ax", "abx", "ab", "tag"].map(owner), expected);
    assert_eq!(["minio", "admin", "buckets"].map(owner), [None, None, None]);
    for (pattern, account) in [("minio", OURS), ("a*b", OURS), ("A", OURS), ("", OURS), ("a", "1")]
    {
        assert!(owners(&[(pattern, account)]).is_err(), "{pattern}");
    }
    check(
        Some(StoreKind::Exact),
        &format!(
            "
            PUT /b/k x-amz-copy-source=unmapped/k => AccessDenied
            GET /b/k x-amz-expected-bucket-owner={THEIRS} => AccessDenied
            PUT /b/k x-amz-copy-source=b/s x-amz-source-expected-bucket-owner={THEIRS} => AccessDenied"
        ),
    );
}

#[test]
fn the_store_checks_the_hash_that_the_client_signed() {
    let (hash, header) = ("a".repeat(64), "x-amz-content-sha256");
    let signed = |line: &str| match rules(Some(StoreKind::Exact)).resolve(&request(line)) {
        Ok(S3Call { next: Next::Sign(request), .. }) => request.payload_hash,
        Ok(_) => panic!("{line} is not signed"),
        Err(refusal) => refusal.code().1.to_owned(),
    };
    for (line, expected) in [
        (format!("PUT /b/k {header}={hash}"), &*hash),
        (format!("PUT /b/k?X-Amz-Signature=0&X-Amz-Content-Sha256={hash}"), &hash),
        ("PUT /b/k?X-Amz-Signature=0".to_owned(), "UNSIGNED-PAYLOAD"),
        ("PUT /b/k authorization=AWS4-HMAC-SHA256".to_owned(), "e3b0c44298fc"),
        (format!("PUT /b/k {header}=STREAMING-AWS4-HMAC-SHA256-PAYLOAD"), "NotImplemented"),
        (format!("PUT /b/k {header}=other"), "InvalidRequest"),
    ] {
        assert!(signed(&line).starts_with(expected), "{line}");
    }
}

#[test]
fn tags_with_two_readings_are_unknown() {
    let count = |context: Option<Context>| context.map(|it| it.len());
    let headers = ["", "a=1&b", "a=1&A=2", "a=1;b=2", "a=%zz", "=1", "a=1=2"];
    let expected = [Some(0), Some(3), None, None, None, None, None];
    assert_eq!(headers.map(|text| count(tags::of_header(text))), expected);
    let body = |tags: &str| format!("<Tagging><TagSet>{tags}</TagSet></Tagging>");
    let one = "<Tag><Key>a</Key><Value/></Tag>";
    let twice = [one.repeat(2), one.replace("<Value/>", "<Value/><Value>b</Value>")];
    let bodies = [body(""), body(one), body(&twice[0]), body(&twice[1]), body("</TagSet><TagSet>")];
    let expected = [Some(0), Some(2), None, None, None];
    assert_eq!(bodies.map(|text| count(tags::of_body(text.as_bytes()))), expected);
    let copy = "PUT /b/k x-amz-copy-source=b/s x-amz-tagging=a";
    for (line, unknown) in [(copy, true), ("PUT /b/k?tagging", true), ("PUT /b/k", false)] {
        let call = rules(None).resolve(&request(line)).unwrap();
        assert_eq!(call.unknown_keys.contains(&"s3:RequestObjectTag"), unknown, "{line}");
    }
}

#[test]
fn a_list_of_buckets_follows_the_stores_pages_and_refuses_other_xml() {
    let rules = rules(Some(StoreKind::Exact));
    let Next::List(mut list) = rules.resolve(&request("GET /")).unwrap().next else { panic!() };
    let page = |name: &str, rest: &str| {
        let bucket = format!("<Bucket><Name>{name}</Name><CreationDate>d</CreationDate></Bucket>");
        format!(
            "<ListAllMyBucketsResult><Buckets>{bucket}</Buckets>{rest}</ListAllMyBucketsResult>"
        )
    };
    let first = page("theirs", "<ContinuationToken>a b</ContinuationToken>");
    assert_eq!(
        list.add_page(first.as_bytes()).unwrap().unwrap().uri(),
        "/?continuation-token=a%20b"
    );
    assert!(list.add_page(page("b", "").as_bytes()).unwrap().is_none());
    for other in ["", "<html/>", &first[..60]] {
        assert!(list.add_page(other.as_bytes()).is_err(), "{other}");
    }
    let answer = list.answer(rules.owners(), OURS.parse().unwrap());
    assert!(answer.body.contains("<Name>b</Name>") && !answer.body.contains("theirs"));
    assert!(!answer.passes() && answer.for_subrequest().status == 403);
}

#[test]
fn the_built_in_catalog_has_every_action_and_header_key() {
    let catalog = policy::catalog::Catalog::built_in();
    let further = BUCKET_ACTIONS.iter().chain(OBJECT_ACTIONS).map(|(_, action)| *action);
    let further = further.chain(["GetObjectAttributes", "GetObjectVersionAttributes"]);
    for action in actions().chain(further.map(|action| format!("s3:{action}"))) {
        assert!(catalog.action(&action).is_some(), "{action}");
    }
    let keys: Vec<_> = catalog.service("s3").unwrap().condition_keys().collect();
    for header in CONDITIONS {
        assert!(keys.iter().any(|key| key.name == format!("s3:{header}")), "{header}");
    }
}

fn owners(entries: &[(&str, &str)]) -> Result<BucketOwners, String> {
    let entries = entries.iter().map(|(name, owner)| ((*name).to_owned(), (*owner).to_owned()));
    entries.collect::<BTreeMap<_, _>>().try_into()
}

fn rules(store: Option<StoreKind>) -> S3Rules {
    let hosts = ["s3.test", "*.s3.test"].map(|host| host.parse().unwrap()).into();
    S3Rules::new(hosts, owners(&[("b", OURS), ("theirs", THEIRS)]).unwrap(), store)
}

fn check(store: Option<StoreKind>, table: &str) {
    let rules = rules(store);
    let show = |it: &Permission| format!("{} {}", &it.action[3..], &it.resource[13..]);
    for line in table.trim().lines() {
        let (input, expected) = line.split_once(" => ").unwrap();
        let outcome = rules.resolve(&request(input)).map(|S3Call { routed, next, .. }| {
            let next = match next {
                Next::Sign(request) | Next::Send(request) => {
                    let source = request.headers.iter().find(|(name, _)| name == COPY_SOURCE);
                    let source = source.map(|(_, it)| format!(" from {it}")).unwrap_or_default();
                    format!(" > {}{source}", request.uri())
                }
                Next::Answer(reply) => format!(" > {}", reply.headers[1].1),
                Next::Pass | Next::SignUnless(..) | Next::Probe(_) | Next::List(_) => String::new(),
            };
            routed.permissions.iter().map(show).collect::<Vec<_>>().join(", ") + &next
        });
        let outcome = outcome.unwrap_or_else(|refusal| rules.refuse(&refusal).headers[1].1.clone());
        assert_eq!(outcome, expected, "{input}");
    }
}
