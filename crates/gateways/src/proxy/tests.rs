//! Tests of routing. Each line of a table is `METHOD URI [HEADER=VALUE].. => OUTCOME`.

use super::*;

#[test]
fn the_first_matching_rule_of_the_service_applies() {
    check(
        "shop",
        "
        GET /admin => shop:Admin admin
        HEAD /admin?a=1&a=2 => shop:Admin admin
        GET /orders/a%20b => shop:Order order/a b
        GET /orders/%7Bid%7D => shop:Order order/{id}
        GET /orders/1/2 => shop:Page page/orders/1/2
        GET / => shop:Page page/
        PUT /admin => UnsupportedOperation
        get /admin => UnsupportedOperation",
    );
    check("other", "GET /admin => UnsupportedOperation");
}

#[test]
fn an_ambiguous_path_does_not_reach_the_wider_rule() {
    let uris = r"/x/../admin /./admin //admin /x//y /x/%2e%2e/admin /x%2Fy /x%2fy /x\y /x%5Cy
        /x/%252e%252e/admin /x/..;/admin /x/..%3B/admin /x/..%20/admin /admin;x /%61dmin /ADMIN
        /adm%C4%B1n /admin/ /orders/1/ /admin%00 /admin%0a /admin#x /%c0%af /% /%+1 /%zz /é admin
        http://host/admin * /x?_method=PUT /x?a=1;%5Fmethod=PUT";
    for uri in uris.split_whitespace() {
        check("shop", &format!("GET {uri} => InvalidURI"));
    }
}

#[test]
fn an_exact_rule_applies_after_one_that_differs_only_in_the_slash() {
    check(
        "shop",
        "
        GET /catalog => shop:Index index
        GET /cart => shop:Cart cart
        GET /cart/ => shop:Cart cart/
        GET /CART/ => InvalidURI
        GET /files/secret => InvalidURI
        GET /admin/ => InvalidURI",
    );
}

#[test]
fn public_rules_and_their_preflights_need_no_permission() {
    let preflight = "origin=a access-control-request-method";
    check(
        "shop",
        &format!(
            "
            GET /healthz => public
            GET /admin/logo.png => public
            POST /healthz => UnsupportedOperation
            GET /healthz x-writ-principal=root => InvalidRequest
            GET /admin/../orders/1 => InvalidURI
            OPTIONS /api/1 {preflight}=GET => public
            OPTIONS /healthz {preflight}=GET => public
            OPTIONS /api/1 {preflight}=PUT => UnsupportedOperation
            OPTIONS /api/1 => UnsupportedOperation
            OPTIONS /api/dav {preflight}=GET => shop:Dav dav
            OPTIONS /orders/1 {preflight}=GET => UnsupportedOperation
            GET /api/1 {preflight}=GET => shop:Api api/1"
        ),
    );
    assert!(Route::try_from(RouteRule { public: true, ..rule("/x", "A", "x") }).is_err());
    assert!(Route::try_from(RouteRule { public: false, ..public("/x") }).is_err());
}

#[test]
fn a_header_that_is_too_long_for_a_condition_is_unknown() {
    let referer = "r".repeat(2048);
    check("shop", &format!("GET /admin referer={referer} => shop:Admin admin"));
    check("shop", &format!("GET /admin referer={referer}r => shop:Admin admin, aws:Referer"));
}

#[test]
fn a_presigned_url_carries_headers_in_its_query() {
    check(
        "s3",
        "
        PUT /b/k?X-Amz-Signature=0&x-amz-meta-user_id=7 => s3:PutObject b/k
        PUT /b/k?X-Amz-Signature=0&X-Amz-Acl=public-read => s3:PutObject b/k, s3:PutObjectAcl b/k
        PUT /b/k?X-Amz-Signature=0&x-amz-copy-source=s%2Fk => UnsupportedOperation
        PUT /b/k?X-Amz-Signature=0&x-amz-%61cl=public-read => UnsupportedOperation
        PUT /b/k?X-Amz-Signature=0&x-amz-grant_read=all => InvalidRequest
        PUT /b/k?X-Amz-Signature=0&x-amz-acl=private&X-AMZ-ACL=public-read => InvalidRequest
        PUT /b/k?X-Amz-Signature=0&x-amz-acl=private x-amz-acl=public-read => InvalidRequest
        PUT /b/k?X-Amz-Signature=0&x-amz-meta-snowball-auto-extract=true => InvalidRequest",
    );
}

#[test]
fn a_key_with_an_escape_needs_the_permission_on_both_readings() {
    check(
        "s3",
        "
        PUT /b/tz%3DEurope%252FParis => s3:PutObject b/tz=Europe%2FParis, s3:PutObject b/tz=Europe/Paris
        PUT /b/%252e%252e/s/k => InvalidURI
        PUT /b/a%25252Fb => InvalidURI",
    );
}

#[test]
fn a_trailing_slash_needs_the_permission_on_both_names() {
    check("shop", "GET /x/ => shop:Page page/x/, shop:Page page/x");
    check("s3", "DELETE /b/k/ => s3:DeleteObject b/k/, s3:DeleteObject b/k");
}

#[test]
fn headers_that_mislead_the_backend_are_refused() {
    check(
        "shop",
        "
        GET /x x-writ-principal=root => InvalidRequest
        GET /x x_writ.principal=root => InvalidRequest
        GET /x x-http-method-override=PUT => InvalidRequest
        GET /x x-original-url=/admin => InvalidRequest
        GET /x connection=close,X-Writ-Principal => InvalidRequest",
    );
}

#[test]
fn s3_calls_map_to_their_actions() {
    check(
        "s3",
        "
        GET / => s3:ListAllMyBuckets *
        GET /b/?list-type=2&prefix=a%2F => s3:ListBucket b
        GET /b?versions => s3:ListBucketVersions b
        HEAD /b/a%2Bb/c%253A?x-id=A => s3:GetObject b/a+b/c%3A
        GET /b/k?versionId=1 => s3:GetObject b/k, s3:GetObjectVersion b/k
        PUT /b/k?partNumber=1&uploadId=u => s3:PutObject b/k
        DELETE /b/k?uploadId=u => s3:AbortMultipartUpload b/k
        PUT /b/k x-amz-grant-read=all => s3:PutObject b/k, s3:PutObjectAcl b/k
        PUT /b/k x-amz-meta-user_id=7 => s3:PutObject b/k
        GET /b/k?attributes => s3:GetObject b/k, s3:GetObjectAttributes b/k
        GET /b?prefix=t/. => s3:ListBucket b
        PUT /b x-amz-acl=private content-length=0 => s3:CreateBucket b
        PUT /b x-amz-acl=private x-amz-grant-read=all content-length=0 => s3:CreateBucket b, s3:PutBucketAcl b
        PUT /b x-amz-acl=public-read content-length=0 => s3:CreateBucket b, s3:PutBucketAcl b",
    );
}

#[test]
fn unknown_or_ambiguous_s3_calls_are_refused() {
    check(
        "s3",
        "
        GET /b?policy => UnsupportedOperation
        GET /b?%61cl => UnsupportedOperation
        GET /b?location&versions => UnsupportedOperation
        PUT /b/k?retention => UnsupportedOperation
        PUT /b/k?uploadId=u => UnsupportedOperation
        PUT /b/k?x-amz-copy-source=s/k => UnsupportedOperation
        POST /b?delete => UnsupportedOperation
        POST /b => UnsupportedOperation
        DELETE /b/k?uploadId= => InvalidURI
        GET /b?prefix=a&prefix=b => InvalidURI
        GET /b?prefix=a;acl => InvalidURI
        GET /b?prefix=a/../b => InvalidURI
        GET /b?prefix=a/.. => InvalidURI
        GET /b?prefix=a/./ => InvalidURI
        PUT /b/k x-amz-grant_read=all => InvalidRequest
        GET /b/../s/k => InvalidURI
        GET /B/k => InvalidURI
        GET /b/a+b => InvalidURI
        DELETE /b x-minio-force-delete=true => InvalidRequest",
    );
}

#[test]
fn a_copy_also_reads_its_source() {
    check(
        "s3",
        "
        PUT /b/k x-amz-copy-source=/s/a%20b => s3:PutObject b/k, s3:GetObject s/a b
        PUT /b/k x-amz-copy-source=s/k?versionId=1 => s3:PutObject b/k, s3:PutObject b/k, s3:GetObject s/k, s3:GetObjectVersion s/k
        PUT /b/k x-amz-copy-source=b/../s/k => InvalidURI
        PUT /b/k x-amz-copy-source=//b/s/k => InvalidURI
        PUT /b/k x-amz-copy-source=s/k?acl => InvalidRequest
        PUT /b/k x-amz-copy-source=s => InvalidRequest
        PUT /b/k x-amz-copy-source=s/a,b;c => s3:PutObject b/k, s3:GetObject s/a,b;c
        PUT /b/k x-amz-copy-source=s%2Fa%2Fb => s3:PutObject b/k, s3:GetObject s/a/b
        PUT /b/k x-amz-copy-source=b/..%2Fs/k => InvalidURI
        PUT /b/k x-amz-copy-source=b/k x-amz-copy-source=s/k => InvalidRequest",
    );
}

#[test]
fn the_host_selects_the_addressing_style() {
    check(
        "s3",
        "
        GET /b/k host=s.s3.test:80 => s3:GetObject s/b/k
        GET / host=s.s3.test => s3:ListBucket s
        GET /b/k host=s.other.test => InvalidRequest
        GET /k host=b/x.s3.test => InvalidRequest
        GET /b/k host=s3.test:1@s.s3.test => InvalidRequest
        GET /b/k host=both.s3.test => InvalidRequest",
    );
}

#[test]
fn sizes_are_limited() {
    let key = "k".repeat(1024);
    check("s3", &format!("GET /b/{key} => s3:GetObject b/{key}\nGET /b/{key}k => InvalidRequest"));
    let uri = format!("/?{}", "q".repeat((16 << 10) - 2));
    check("shop", &format!("GET {uri} => shop:Page page/\nGET {uri}q => InvalidRequest"));
    check("shop", &format!("GET /{key}{key} => InvalidRequest"));
}

#[test]
fn malformed_rules_are_rejected() {
    for (path, action, resource, problem) in [
        ("x", "A", "x", "start with a slash"),
        ("/x/*", "A", "x", "unescaped text"),
        ("/{*x}/y", "A", "x", "last segment"),
        ("/{x}/{x}", "A", "x", "repeats"),
        ("/{x}", "A", "{y}", "lacks"),
        ("/{x}", "A", "{x", "unclosed"),
        ("/x", "*", "x", "service:Action"),
    ] {
        let error = Route::try_from(rule(path, action, resource)).unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
    let resource = "arn:aws:shop::{x}:order".to_owned();
    assert!(Route::try_from(RouteRule { resource, ..rule("/{x}", "A", "x") }).is_err());
}

fn rule(path: &str, action: &str, resource: &str) -> RouteRule {
    RouteRule {
        service: "shop".to_owned(),
        methods: vec!["GET".to_owned()],
        path: path.to_owned(),
        action: format!("shop:{action}"),
        resource: format!("arn:aws:shop:::{resource}"),
        public: false,
        preflight: false,
        absent: Vec::new(),
    }
}

fn public(path: &str) -> RouteRule {
    RouteRule { public: true, action: String::new(), resource: String::new(), ..rule(path, "", "") }
}

fn check(service: &str, table: &str) {
    let rules = [
        rule("/admin", "Admin", "admin"),
        rule("/orders/{id}", "Order", "order/{id}"),
        rule("/catalog/{*page}", "Catalog", "catalog/{page}"),
        rule("/catalog", "Index", "index"),
        rule("/cart", "Cart", "cart"),
        rule("/cart/", "Cart", "cart/"),
        rule("/files/secret/", "Secret", "secret"),
        rule("/files/{name}", "File", "file/{name}"),
        RouteRule { preflight: true, ..rule("/api/{id}", "Api", "api/{id}") },
        RouteRule { methods: vec!["OPTIONS".to_owned()], ..rule("/api/dav", "Dav", "dav") },
        public("/healthz"),
        public("/admin/{*asset}"),
        rule("/{*rest}", "Page", "page/{rest}"),
    ];
    let router = Router {
        routes: rules.map(|rule| rule.try_into().unwrap()).into(),
        s3_hosts: ["s3.test", "*.s3.test", "both.s3.test"].map(|host| host.parse().unwrap()).into(),
    };
    let show = |Permission { action, resource, .. }: &Permission| {
        format!("{action} {}", resource.split_once(":::").unwrap().1)
    };
    for line in table.trim().lines() {
        let (input, expected) = line.split_once(" => ").unwrap();
        let outcome = match router.resolve(service, &request(input)) {
            Ok(routed) if routed.permissions.is_empty() => "public".to_owned(),
            Ok(Routed { permissions, unknown_keys, .. }) => {
                permissions.iter().map(show).chain(unknown_keys).collect::<Vec<_>>().join(", ")
            }
            Err(refusal) => Reply::refuse(service, &refusal).headers[1].1.clone(),
        };
        assert_eq!(outcome, expected, "{input}");
    }
}

pub(super) fn request(input: &str) -> ProxiedRequest {
    let mut words = input.split_whitespace();
    let (method, uri) = (words.next().unwrap().to_owned(), words.next().unwrap().to_owned());
    let host = (!input.contains(" host=")).then_some("host=s3.test");
    let pairs = words.chain(host).map(|word| word.split_once('=').unwrap());
    let headers = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let source = [127, 0, 0, 1].into();
    ProxiedRequest { method, uri, headers, body_sha256: None, body: None, source, secure: false }
}
