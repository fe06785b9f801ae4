//! Texts that were kept: what fuzzing began with and found, and real policies.

use std::{
    collections::BTreeSet,
    env, fs,
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use policy::{
    Compiled, Context, Document, DocumentKind, Layers, Request, Source, SourceLabel, Verdict,
    evaluate, examples, lint,
};

#[path = "../../fuzz/checks/matcher.rs"]
mod matcher;
#[path = "../../fuzz/checks/parser.rs"]
mod parser;

/// AWS: a user or role has at most so many managed policies.
const ATTACHED_MAX: usize = 20;

#[test]
fn what_fuzzing_checks_holds_for_all_that_was_kept_of_it() {
    for (name, check) in [("matcher", matcher::check as fn(&str)), ("parser", parser::check)] {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus").join(name);
        let inputs = fs::read_dir(directory).expect("the corpus is beside the sources");
        let mut count = 0;
        for input in inputs {
            let bytes = fs::read(input.expect("an entry of it").path()).expect("an input");
            // The fuzzer passes over what is no text.
            let Ok(text) = std::str::from_utf8(&bytes) else { continue };
            check(text);
            count += 1;
        }
        assert!(count > 9, "{name}: {count}");
    }
}

#[test]
fn real_policies_are_read_and_decided_by_both_engines_alike() {
    let Some(corpus) = managed_policies() else { return };
    let (mut documents, mut refused) = (Vec::new(), Vec::new());
    for line in corpus.lines() {
        let entry: serde_json::Value = serde_json::from_str(line).expect("each line is JSON");
        let document = &entry["document"];
        let text = document.as_str().map_or_else(|| document.to_string(), str::to_owned);
        // A few of AWS's own are longer than AWS lets a customer send.
        if text.chars().count() > model::limits::POLICY_DOCUMENT_CHARS_MAX {
            continue;
        }
        match Document::parse(&text, DocumentKind::Identity) {
            Ok(document) => documents.push(Arc::new(document)),
            Err(error) => refused.push(format!("{}: {error}", entry["name"])),
        }
    }
    assert_eq!(refused, Vec::<String>::new());
    assert!(documents.len() > 1_000, "{}", documents.len());
    let context = Context::new();
    let (mut asked, mut allowed) = (0, 0);
    for attached in documents.chunks(ATTACHED_MAX) {
        let source = |document: &Arc<Document>| Source {
            label: SourceLabel::Session,
            certain: true,
            alternatives: vec![Arc::clone(document)],
        };
        let identity = attached.iter().map(source).collect();
        let layers = Layers { identity, ..Layers::default() };
        let compiled = Compiled::new(&layers);
        for (action, resource) in examples(attached.iter().map(|one| &**one), &context, 60) {
            let request = Request { action: &action, resource: &resource, context: &context };
            let verdict = evaluate(&layers, &request).verdict;
            assert_eq!(compiled.decide(&request), verdict, "{action} {resource}");
            asked += 1;
            allowed += usize::from(verdict == Verdict::Allow);
        }
    }
    assert!(allowed * 2 > asked && allowed < asked, "{allowed} of {asked}");
}

#[test]
fn the_catalog_accepts_the_real_names_in_real_policies() {
    let Some(corpus) = managed_policies() else { return };
    let mut errors = BTreeSet::new();
    for line in corpus.lines() {
        let entry: serde_json::Value = serde_json::from_str(line).expect("each line is JSON");
        let document = &entry["document"];
        let text = document.as_str().map_or_else(|| document.to_string(), str::to_owned);
        for finding in lint(&text, DocumentKind::Identity) {
            if finding.severity == policy::Severity::Error && finding.message.contains("catalog") {
                errors.extend(finding.message.split('`').nth(1).map(str::to_owned));
            }
        }
    }
    // S3 has a call with this name, but no such action.
    errors.remove("s3:ListBuckets");
    assert_eq!(errors, BTreeSet::new());
}

/// Reads AWS's managed policies, which the repository does not contain. A file that `WRIT_POLICIES`
/// names must exist, as in `tests/soak policies`. Without the default file, the test says so.
fn managed_policies() -> Option<String> {
    let default =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../../shared/corpus/managed-policies.jsonl");
    let named = env::var("WRIT_POLICIES").ok();
    let path = named.as_deref().unwrap_or(default);
    let error = match fs::read_to_string(path) {
        Ok(corpus) => return Some(corpus),
        Err(error) => error,
    };
    let reason =
        format!("{path}: {error}; set WRIT_POLICIES to the absolute path of a policy list");
    assert!(named.is_none() && error.kind() == io::ErrorKind::NotFound, "{reason}");
    // The test harness would hide the output of `eprintln!`.
    let line = format!("\nNO DATA for the tests of AWS's managed policies: {reason}\n");
    io::stderr().write_all(line.as_bytes()).expect("standard error is open");
    None
}
