//! Requests from whoever can reach a node: what holds of them all, tried on the calls that the
//! nouns' tests read, on what `cargo fuzz` keeps, and on what a seed puts together.

mod properties;

use std::{fs, path::Path};

use serde_json::Value;

/// Requests that are put together.
const CASES: u64 = 3_000;

/// What means something in a query or a form, and what nearly does.
const PARTS: &str = "& & && = = % %3d %26 + %20 %2B / ? ; ~ %C3%BC %ff %41ction Action action GetUser \
    ListUsers UserName bob b%6fb Version 2010-05-08 Tags.member.1.Key Tags.member.2.Key \
    X-Amz-Date x-amz-date X%2DAmz-Signature X-Amz-Signature X-Amz-Expires X-Amz-Other";
const HEADERS: &str = "host: h|host:  a  b |date: x|x-amz-target: t|x-other: 1\nx-other: 2|X-Other:|\
    user-agent: u|x-amz-content-sha256: UNSIGNED-PAYLOAD|x-amz-security-token: t|authorization: x";

#[test]
fn forms_of_all_actions_are_read_alike_however_they_are_written() {
    let mut count = 0;
    for file in fs::read_dir(root().join("testdata")).unwrap() {
        let path = file.unwrap().path();
        if path.to_string_lossy().ends_with("-calls.txt") {
            let text = fs::read_to_string(path).unwrap();
            let bodies = text.lines().filter(|line| line.starts_with("Action="));
            count += bodies.inspect(|body| properties::form(body.as_bytes())).count();
        }
    }
    assert!(count > 200, "{count}");
}

#[test]
fn what_was_found_holds() {
    for (target, check) in
        [("form", properties::form as fn(&[u8])), ("signature", properties::signature)]
    {
        let kept = fs::read_dir(root().join("fuzz/corpus").join(target)).unwrap();
        let count = kept.inspect(|file| check(&fs::read(file.as_ref().unwrap().path()).unwrap()));
        assert!(count.count() > 3, "{target}");
    }
    for golden in ["sigv4.json", "presigned.json"] {
        let text = fs::read_to_string(root().join("testdata").join(golden)).unwrap();
        let cases: Value = serde_json::from_str(&text).unwrap();
        cases.as_array().unwrap().iter().for_each(|case| properties::signature(&wire(case)));
    }
}

#[test]
fn whatever_is_put_together_holds() {
    for seed in 0..CASES {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut below = |end: usize| random.usize(..end);
        let mut some = |parts: &'static str, between: char, most: usize| {
            let parts: Vec<&str> = parts.split(between).collect();
            let count = below(most);
            (0..count).map(|_| parts[below(parts.len())]).collect::<Vec<_>>()
        };
        let (query, body) = (some(PARTS, ' ', 16).concat(), some(PARTS, ' ', 16).concat());
        properties::form(body.as_bytes());
        properties::form(format!("Action=GetUser&UserName={body}").as_bytes());
        let headers = some(HEADERS, '|', 5).join("\n");
        let path = ["/", "/~all/", "//a/./b/../", "*"][below(4)];
        let wire = format!("POST {path}?{query}\nhost: h\n{headers}\n\n{body}");
        properties::signature(wire.replace("\n\n\n", "\n\n").as_bytes());
    }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A golden request as it is on the wire.
fn wire(case: &Value) -> Vec<u8> {
    let text = |value: &Value| value.as_str().expect("requests consist of texts").to_owned();
    let headers = case["headers"].as_array().into_iter().flatten();
    let headers = headers.map(|pair| format!("\n{}: {}", text(&pair[0]), text(&pair[1])));
    let (method, path, query) = (text(&case["method"]), text(&case["path"]), text(&case["query"]));
    let (headers, body) = (headers.collect::<String>(), text(&case["body"]));
    format!("{method} {path}?{query}{headers}\n\n{body}").into_bytes()
}
