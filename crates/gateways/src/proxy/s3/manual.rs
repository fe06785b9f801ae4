//! Generates the manual's table of S3's operations. An end-to-end test compares it with botocore.

use std::{collections::BTreeMap, fmt::Write as _};

use expect_test::expect_file;

use super::{
    headers::{BUCKET_ACTIONS, OBJECT_ACTIONS},
    operations::{REFUSED, Row, all_rows},
};

const START: &str = "\
# S3 operations

<!-- Generated from crates/gateways/src/proxy/s3/operations.rs. -->

The [S3 gateway](../integrate/s3.md) has a rule or a refusal for every operation of S3. \
Every action is in the service `s3`.

## Rules

| Operation | Action | With a version id | Note |
|---|---|---|---|
";

#[test]
fn the_manual_lists_every_operation() {
    let mut rows = BTreeMap::new();
    for row in all_rows() {
        let version = row.version_action.map(|it| format!("`{it}`")).unwrap_or_default();
        for name in row.names.split(' ') {
            rows.insert(name, format!("`{}` | {version} | {}", row.action, note(name, row)));
        }
    }
    let mut page = START.to_owned();
    rows.iter().for_each(|(name, cells)| writeln!(page, "| {name} | {cells} |").unwrap());
    page += "\nThese headers need a further action:\n\n";
    page += "| Header | Target | Action |\n|---|---|---|\n";
    for (target, table) in [("Bucket", BUCKET_ACTIONS), ("Object", OBJECT_ACTIONS)] {
        for (start, action) in table {
            let star = if start.ends_with('-') { "*" } else { "" };
            writeln!(page, "| `{start}{star}` | {target} | `{action}` |").unwrap();
        }
    }
    page += "\n## Refusals\n\nThe client gets `NotImplemented` with the reason. Without \
        `gateways.s3_store`, the code is `UnsupportedOperation`.\n\n";
    page += "| Operations | Reason |\n|---|---|\n";
    for (reason, calls) in REFUSED {
        let mut names = Vec::from_iter(calls.iter().flat_map(|(_, names)| names.split(' ')));
        names.sort_unstable();
        writeln!(page, "| {} | {reason} |", names.join(", ")).unwrap();
    }
    expect_file!["../../../../../docs/reference/s3-operations.md"].assert_eq(&page);
}

fn note(name: &str, row: &Row) -> &'static str {
    match (name, row.required) {
        ("ListBuckets", _) => "The node answers, with the buckets of the caller's account.",
        ("CreateBucket", _) => "The ACL `private` needs no further action.",
        ("CopyObject" | "UploadPartCopy", _) => "Also the action of GetObject on the source",
        (_, ["delete"]) => "The action of DeleteObject on each key",
        (_, ["attributes"]) => "Also `GetObjectAttributes` or `GetObjectVersionAttributes`",
        (_, ["policy"]) => "The node answers that the bucket has none.",
        (_, ["acl"]) => "The node answers. The only ACL is `private`.",
        _ => "",
    }
}
