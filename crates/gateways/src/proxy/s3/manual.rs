//! Generates the manual's table of S3's operations. An end-to-end test compares it with botocore.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

use expect_test::expect_file;

use super::{
    inputs::{COMMON, Input, NEUTRAL},
    operations::{Row, all_rows, rows},
    refused::REFUSED,
    target::Level,
};

const START: &str = "\
# S3 operations

<!-- Generated from crates/gateways/src/proxy/s3/operations.rs and inputs.rs. -->

The [S3 gateway](../integrate/s3.md) has a rule or a refusal for every operation of S3. \
Every action is in the service `s3`.

## Rules

| Operation | Action | With a version id | Note |
|---|---|---|---|
";

#[test]
fn the_manual_lists_every_operation() {
    let mut rules = BTreeMap::new();
    for row in all_rows() {
        let version = row.version_action.map(|it| format!("`{it}`")).unwrap_or_default();
        for name in row.names.split(' ') {
            rules.insert(name, format!("`{}` | {version} | {}", row.action, note(name, row)));
        }
    }
    let mut page = START.to_owned();
    rules.iter().for_each(|(name, cells)| writeln!(page, "| {name} | {cells} |").unwrap());
    page += "\n## Refusals\n\nThe client gets `NotImplemented` with the reason. Without \
        `gateways.s3_store`, the code is `UnsupportedOperation`.\n\n";
    page += "| Operations | Reason |\n|---|---|\n";
    for (reason, calls) in REFUSED {
        let mut names = Vec::from_iter(calls.iter().flat_map(|(_, names)| names.split(' ')));
        names.sort_unstable();
        writeln!(page, "| {} | {reason} |", names.join(", ")).unwrap();
    }
    page += &(inputs() + &types());
    expect_file!["../../../../../docs/reference/s3-operations.md"].assert_eq(&page);
}

fn inputs() -> String {
    let list =
        |inputs: &mut dyn Iterator<Item = &Input>| Vec::from_iter(inputs.map(show)).join(" ");
    let mut lines = BTreeSet::new();
    for (level, path) in
        [(Level::Service, "/"), (Level::Bucket, "/BUCKET"), (Level::Object, "/BUCKET/KEY")]
    {
        for row in rows(level) {
            let required = Vec::from_iter(row.required.iter().map(|it| it.name)).join("&");
            let mark = if required.is_empty() { "" } else { "?" };
            let request = format!("`{} {path}{mark}{required}`", row.method);
            let optional = list(&mut row.parameters().skip(row.required.len()));
            let (name, headers) = (row.name(), list(&mut row.own_headers()));
            lines.insert(format!("| {name} | {request} | {optional} | {headers} |\n"));
        }
    }
    format!(
        "\n## Inputs\n\nA request may have only the parameters and headers of its operation. \
        Writ does not read the other headers of HTTP, such as `Range`.\n\n\
        | Operation | Request | Optional parameters | Headers |\n|---|---|---|---|\n{}\
        | Any | | {} | {} |\n",
        String::from_iter(lines),
        list(&mut NEUTRAL.iter()),
        list(&mut COMMON.iter()),
    )
}

fn types() -> String {
    let parameters =
        all_rows().flat_map(Row::parameters).chain(NEUTRAL).map(|it| ("Parameter", it));
    let headers = all_rows().flat_map(Row::own_headers).chain(COMMON).map(|it| ("Header", it));
    let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
    for (place, input) in parameters.chain(headers) {
        let actions = Vec::from_iter(input.actions.iter().map(|it| format!("`{it}`"))).join(" ");
        let key = if input.is_key { "Yes" } else { "" };
        groups.entry((place, input.kind.describe(), key, actions)).or_default().insert(show(input));
    }
    let mut text = "\n## Types\n\nWrit refuses a value of another type. A name with several \
        rows has the type and the actions that fit its operation. The value `false` needs no \
        further action.\n\n\
        | Place | Names | The value is | Condition key `s3:NAME` | Further actions |\n\
        |---|---|---|---|---|\n"
        .to_owned();
    for ((place, kind, key, actions), names) in groups {
        let names = Vec::from_iter(names).join(" ");
        writeln!(text, "| {place} | {names} | {kind} | {key} | {actions} |").unwrap();
    }
    text
}

fn show(input: &Input) -> String {
    format!("`{}{}`", input.name, if input.name.ends_with('-') { "*" } else { "" })
}

fn note(name: &str, row: &Row) -> &'static str {
    match (name, row.subresource()) {
        ("ListBuckets", _) => "The node answers, with the buckets of the caller's account.",
        ("CreateBucket", _) => "The ACL `private` needs no further action.",
        ("CopyObject" | "UploadPartCopy", _) => "Also the action of GetObject on the source",
        (_, "delete") => "The action of DeleteObject on each key",
        (_, "attributes") => "Also `GetObjectAttributes` or `GetObjectVersionAttributes`",
        (_, "policy") => "The node answers that the bucket has none.",
        (_, "acl") => "The node answers. The only ACL is `private`.",
        _ => "",
    }
}
