//! Cases as files, each with policies, questions and what comes of them. `UPDATE_EXPECT=1` writes
//! the answers anew; the difference is what changed for those who have such policies.
//!
//! A paragraph is a comment, a policy under the name of its layer, or questions: an action, a
//! resource and condition keys, whose several values are separated by `|`. bob of account
//! 111111111111 asks.

use std::{fs, path::Path, sync::Arc};

use expect_test::expect_file;
use policy::{
    Compiled, Context, Document, DocumentKind, Layers, Request, ResourceLayer, Source, SourceLabel,
    Verdict, evaluate,
};

use super::support::{bob, bucket};

#[test]
fn policies_decide_as_their_files_say() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/cases");
    let mut files: Vec<_> = fs::read_dir(directory)
        .expect("the directory of cases")
        .map(|entry| entry.expect("an entry of it").path())
        .collect();
    files.sort();
    assert!(files.len() > 9, "{files:?}");
    for file in files {
        let text = fs::read_to_string(&file).expect("a file of cases");
        expect_file![file].assert_eq(&answered(&text));
    }
}

/// The text with the answers that its questions have.
fn answered(text: &str) -> String {
    let mut layers = Layers::default();
    let mut answered = Vec::new();
    for paragraph in text.trim_end().split("\n\n") {
        let (head, rest) = paragraph.split_once('\n').unwrap_or((paragraph, ""));
        if rest.starts_with('{') {
            add(&mut layers, head, rest);
        }
        if rest.starts_with('{') || head.starts_with('#') {
            answered.push(paragraph.to_owned());
            continue;
        }
        let questions = paragraph.lines().filter(|line| !line.starts_with(' '));
        let answers =
            questions.map(|question| format!("{question}\n{}", answer(&layers, question)));
        answered.push(answers.collect::<Vec<_>>().join("\n"));
    }
    answered.join("\n\n") + "\n"
}

fn add(layers: &mut Layers, layer: &str, text: &str) {
    let source = |kind| {
        let document = Document::parse(text, kind).expect("a policy");
        let label = SourceLabel::Input { name: layer.to_owned() };
        Source { label, certain: true, alternatives: vec![Arc::new(document)] }
    };
    let of_resource = |layer| {
        let sources = vec![source(DocumentKind::Resource)];
        ResourceLayer { sources, ..layer }
    };
    let own = bucket(&[], &bob());
    match layer {
        "identity" => layers.identity.push(source(DocumentKind::Identity)),
        "boundary" => layers.boundary = Some(vec![source(DocumentKind::Identity)]),
        "session" => layers.session = Some(vec![source(DocumentKind::Session)]),
        "guard rail" => {
            let levels = layers.guard_rails.get_or_insert_default();
            levels.push(vec![source(DocumentKind::Identity)]);
        }
        "resource" => layers.resource = Some(of_resource(own)),
        "resource of another account" => {
            let owner = "222222222222".parse().expect("twelve digits");
            layers.resource = Some(of_resource(ResourceLayer { owner, ..own }));
        }
        other => panic!("{other} is no layer"),
    }
}

fn answer(layers: &Layers, question: &str) -> String {
    let mut words = question.split(' ');
    let (Some(action), Some(resource)) = (words.next(), words.next()) else {
        panic!("{question} has no resource");
    };
    let mut context = Context::new();
    context.insert("aws:username", "bob");
    context.insert("aws:PrincipalTag/team", "red");
    for word in words {
        let (key, values) = word.split_once('=').expect("a key and its values");
        context.insert_many(key, values.split('|'));
    }
    let request = Request { action, resource, context: &context };
    let decision = evaluate(layers, &request);
    assert_eq!(Compiled::new(layers).decide(&request), decision.verdict, "{question}");
    let statement = |found: &policy::MatchedStatement| {
        let SourceLabel::Input { name } = &found.label else { panic!("{found:?}") };
        let sid = found.sid.clone().unwrap_or_else(|| format!("statement {}", found.index));
        format!("{name}: {sid}")
    };
    let by: Vec<String> = decision.statements.iter().map(statement).collect();
    match decision.verdict {
        Verdict::Allow => format!("    allowed by {}", by.join(", ")),
        Verdict::ExplicitDeny { layer: _ } => format!("    denied by {}", by.join(", ")),
        Verdict::ImplicitDeny { layer } => format!("    not allowed by {layer:?}"),
    }
}
