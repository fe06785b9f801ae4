//! Tests of the rules for a store's key. Each line of a table is `REQUEST => OUTCOME`.

use std::collections::{BTreeMap, BTreeSet};

use super::{inputs::COPY_SOURCE, operations::all_inputs, *};
use crate::{Context, Permission, proxy::tests::request};

pub(super) const OURS: &str = "111111111111";
const UUID: &str = "0b5e3c1a-7d2f-4e6b-8a9c-1f2e3d4c5b6a";
const THEIRS: &str = "222222222222";

#[test]
fn the_store_gets_one_spelling_and_no_credential() {
    check(
        Some(StoreKind::Exact),
        "
        GET /b/a=1;%61%2Fb+c => GetObject b/a=1;a/b c > /b/a%3D1%3Ba/b%20c
        GET /k host=b.s3.test => GetObject b/k > /b/k
        GET /b/?prefix=a+b&X-Amz-Signature=0&X-Amz-Security-Token=t => ListBucket b > /b?prefix=a%20b
        GET /b/k?v=2&ACL&a%5B%5D => GetObject b/k > /b/k
        GET /b/k?%61cl => NotImplemented
        GET /b/k?%58-Amz-Signature=0 => NotImplemented
        GET /b/k?v=2&torrent => NotImplemented
        PUT /b/k?v=2 => NotImplemented
        GET /b/k?AWSAccessKeyId=a&Signature=s => InvalidRequest
        PUT /b/k x-amz-copy-source=b%2Fa+b?versionId=1 => PutObject b/k, PutObject b/k, GetObjectVersion b/a b > /b/k from /b/a%20b?versionId=1
        OPTIONS /b/k?X-Amz-Signature=0 origin=a access-control-request-method=PUT =>  > /b/k",
    );
}

#[test]
fn a_value_or_a_header_that_could_select_another_operation_is_refused() {
    let long = "a".repeat(63);
    for store in [None, Some(StoreKind::Minio), Some(StoreKind::Seaweedfs)] {
        check(
            store,
            &format!(
                "
                DELETE /b/k?tagging=%0A => InvalidURI
                GET /b?location=%0A => InvalidURI
                PUT /b/k?partNumber=x&uploadId=x => InvalidURI
                PUT /b/k?partNumber=10001&uploadId=x => InvalidURI
                GET /b/k?versionId=%20 => InvalidURI
                GET /b/k?versionId={UUID}%20 => InvalidURI
                PUT /b/k?legal-hold x-amz-copy-source=b/s => InvalidRequest
                PUT /b/k if-none-match=\"x\" => InvalidRequest
                PUT /b/k if-match=* => InvalidRequest
                PUT /b/k x-amz-server-side-encryption=aes256 => InvalidRequest
                PUT /b/k x-amz-server-side-encryption-aws-kms-key-id=k => InvalidRequest
                PUT /b/k x-amz-storage-class=A x-amz-storage-class=B => InvalidRequest
                POST /b?delete content-type=multipart/form-data => InvalidRequest
                GET /b/k seaweed-x-amz-owner=a => InvalidRequest
                GET /{long}/k => AccessDenied
                GET /{long}a/k => InvalidRequest"
            ),
        );
    }
}

#[test]
fn a_second_spelling_of_a_version_is_refused_or_unknown() {
    let zeros = UUID.replace(|c| c != '-', "0");
    let unknown = |store, id: &str| {
        let call = rules(store).resolve(&request(&format!("GET /b/k?versionId={id}")));
        call.ok().map(|call| call.routed.unknown_keys == ["s3:versionId"])
    };
    for id in [UUID.to_uppercase(), UUID.replace('-', ""), format!("urn:uuid:{UUID}"), zeros] {
        let outcomes = [Some(StoreKind::Minio), None].map(|store| unknown(store, &id));
        assert_eq!(outcomes, [None, Some(true)], "{id}");
    }
    assert_eq!([Some(StoreKind::Minio), None].map(|it| unknown(it, UUID)), [Some(false); 2]);
}

#[test]
fn an_input_that_the_store_may_ignore_has_a_reading_without_it() {
    let kinds = [StoreKind::Garage, StoreKind::Minio, StoreKind::Seaweedfs, StoreKind::Other];
    let hash = format!("PUT /b/k x-amz-content-sha256={}", "a".repeat(64));
    for (line, key, enforced) in [
        ("PUT /b/k if-none-match=*", "s3:if-none-match", [0, 1, 1, 0]),
        ("PUT /b/k/ if-none-match=*", "s3:if-none-match", [0, 1, 0, 0]),
        ("PUT /b/k if-none-match=* x-amz-copy-source=b/s", "s3:if-none-match", [0, 0, 1, 0]),
        ("PUT /b/k if-match=e", "s3:if-match", [0, 0, 1, 0]),
        ("GET /b/k if-match=e", "s3:if-match", [1; 4]),
        ("PUT /b/k x-amz-tagging=a", "s3:RequestObjectTag/a", [0, 1, 1, 0]),
        ("GET /b/k?versionId=null", "s3:versionId", [0, 1, 0, 0]),
        ("GET /b?max-keys=0", "s3:max-keys", [0, 1, 0, 0]),
        ("GET /b?max-keys=1", "s3:max-keys", [1; 4]),
        (&hash, "s3:x-amz-content-sha256", [1, 1, 1, 0]),
    ] {
        let count = |kind| u8::from(values(Some(kind), line, key).len() == 1);
        assert_eq!(kinds.map(count), enforced, "{line}");
        assert_eq!(values(Some(StoreKind::Exact), line, key).len(), 1, "{line}");
    }
    let many = format!("{hash} if-match=e if-none-match=* x-amz-storage-class=A");
    let unknown = |line: &str| rules(None).resolve(&request(line)).unwrap().routed.unknown_keys;
    assert!(unknown(&many).is_empty());
    assert_eq!(
        unknown(&(many + " x-amz-tagging=a")),
        ["s3:RequestObjectTag/a", "s3:RequestObjectTagKeys"]
    );
}

#[test]
fn conditions_read_decoded_values() {
    for (line, key, expected) in [
        ("PUT /b/k?X-Amz-Signature=0", "s3:x-amz-content-sha256", "UNSIGNED-PAYLOAD"),
        ("GET /b/k?X-Amz-Signature=0", "s3:authType", "REST-QUERY-STRING"),
        ("GET /b/k authorization=AWS4", "s3:authType", "REST-HEADER"),
        ("GET /b/k", "s3:authType", "absent"),
        ("PUT /b/k x-amz-copy-source=/b%2F%73", "s3:x-amz-copy-source", "b/s"),
        (
            "PUT /b/k x-amz-copy-source=b/s?versionId=1",
            "s3:x-amz-copy-source",
            "b/s b/s?versionId=1",
        ),
        ("PUT /b/k x-amz-storage-class=", "s3:x-amz-storage-class", "absent"),
        ("POST /b/k?uploads", "s3:ObjectCreationOperation", "false"),
        ("POST /b/k?uploadId=u", "s3:ObjectCreationOperation", "true"),
    ] {
        assert_eq!(values(Some(StoreKind::Exact), line, key).join(" "), expected, "{line}");
    }
}

#[test]
fn only_a_signed_md5_replaces_the_hash_of_a_long_body_at_seaweedfs() {
    let rules = rules(Some(StoreKind::Seaweedfs));
    let rest = format!("content-md5=m x-amz-content-sha256={}", "a".repeat(64));
    for (start, length, expected) in [
        ("PUT /b/k authorization=SignedHeaders=content-md5;host,", 10 << 20, "s3-outposts"),
        ("PUT /b/k authorization=SignedHeaders=content-md5;host,", (10 << 20) + 1, "s3"),
        ("PUT /b/k authorization=SignedHeaders=host,content-md5", (10 << 20) + 1, "refused"),
        ("PUT /b/k?X-Amz-Signature=0&X-Amz-SignedHeaders=content-md5%3Bhost", 11 << 20, "s3"),
        ("PUT /b/k?X-Amz-Signature=0&X-Amz-SignedHeaders=host", 11 << 20, "refused"),
    ] {
        let line = format!("{start} content-length={length} {rest}");
        let service = match rules.resolve(&request(&line)) {
            Ok(S3Call { next: Next::SignUnless(request, _), .. }) => request.service,
            Err(S3Refusal::UnverifiedBody) => "refused",
            Ok(_) | Err(_) => "",
        };
        assert_eq!(service, expected, "{line}");
    }
}

#[test]
fn the_tags_of_a_new_bucket_are_absent_only_if_its_body_shows_that() {
    for (length, body, is_unknown) in [
        ("0", "", false),
        ("4", "<A/>", false),
        ("13", "<s3:Tag></s3:Tag>", true),
        ("20000", "", true),
    ] {
        let mut request = request(&format!("PUT /b content-length={length}"));
        request.set_body(body.as_bytes());
        let unknown = rules(None).resolve(&request).unwrap().routed.unknown_keys;
        assert_eq!(unknown == ["aws:RequestTag", "aws:TagKeys"], is_unknown, "{body}");
    }
}

#[test]
fn a_request_shows_the_absence_of_the_keys_that_the_rules_read() {
    let catalog = policy::catalog::Catalog::built_in();
    let read = catalog.service("s3").unwrap().condition_keys().map(|key| key.name.to_lowercase());
    for key in read.chain(["s3:dataaccesspointarn".to_owned()]) {
        assert!(shows_absence(&key), "{key}");
    }
    let unknown = UNKNOWN_KEYS[1..].iter().map(|start| start.to_lowercase());
    for key in unknown.chain(["s3:new", "s3:uploadid", "aws:prefix", "prefix"].map(Into::into)) {
        assert!(!shows_absence(&key), "{key}");
    }
}

#[test]
fn each_store_has_its_own_second_readings() {
    let kinds = [StoreKind::Garage, StoreKind::Minio, StoreKind::Seaweedfs, StoreKind::Other];
    for (line, counts) in [
        ("PUT /b/k/", [1, 1, 1, 2]),
        ("PUT /b/k/ content-length=1025", [1, 1, 0, 0]),
        ("GET /b?prefix=a/&marker=b/c", [1, 1, 0, 0]),
        ("GET /b?list-type=2&prefix=a/&continuation-token=b/c", [1, 1, 0, 1]),
        ("GET /b?prefix=a/k.v", [1, 1, 2, 2]),
        ("GET /b?prefix=a/.", [1; 4]),
        ("DELETE /b/k/", [1, 1, 2, 2]),
        ("PUT /b/a//b", [1, 0, 0, 0]),
        ("PUT /b/a%5Cb", [1, 1, 0, 0]),
        ("PUT /b/a%252Fb", [1, 1, 1, 2]),
        ("GET /b/k?versionId=1", [2, 0, 2, 2]),
        ("GET /b/k?versionId=null", [2, 1, 2, 2]),
        ("DELETE /b/k?tagging", [1, 1, 1, 2]),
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
        DELETE /b/k?tagging => DeleteObjectTagging b/k, DeleteObject b/k
        PUT /b/k?acl => PutObjectAcl b/k, PutObject b/k
        PUT /b/k?retention => UnsupportedOperation
        GET /b/k?v=2 => UnsupportedOperation
        GET /b/k.versions/v => GetObject b/k.versions/v, GetObject b/k
        GET /b?prefix=a/&marker=a/c => ListBucket b
        GET /b?list-type=2&prefix=a/&continuation-token=b/c => ListBucket b, ListBucket b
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
    let further = all_inputs().flat_map(|input| input.actions).copied();
    let further = further.chain(["GetObjectAttributes", "GetObjectVersionAttributes"]);
    for action in actions().chain(further.map(|action| format!("s3:{action}"))) {
        assert!(catalog.action(&action).is_some(), "{action}");
    }
    let keys: Vec<_> = catalog.service("s3").unwrap().condition_keys().collect();
    for input in all_inputs().filter(|input| input.is_key) {
        let name = format!("s3:{}", input.name);
        assert!(keys.iter().any(|key| key.name.eq_ignore_ascii_case(&name)), "{name}");
    }
}

/// Returns the values that a key has in the permissions on the request's own target.
fn values(store: Option<StoreKind>, line: &str, key: &str) -> Vec<String> {
    let permissions = rules(store).resolve(&request(line)).unwrap().routed.permissions;
    let value = |it: &Permission| {
        let found = it.context.iter().find(|(own, _)| own == key);
        found.map_or("absent".to_owned(), |(_, values)| values.concat())
    };
    let own = permissions.iter().filter(|it| !it.resource.ends_with("/s")).map(value);
    Vec::from_iter(BTreeSet::from_iter(own))
}

fn owners(entries: &[(&str, &str)]) -> Result<BucketOwners, String> {
    let entries = entries.iter().map(|(name, owner)| ((*name).to_owned(), (*owner).to_owned()));
    entries.collect::<BTreeMap<_, _>>().try_into()
}

pub(super) fn rules(store: Option<StoreKind>) -> S3Rules {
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
