//! Answers of the analysis about tokens, derived keys, grants and the parameters of calls.

use std::fmt::Write as _;

use expect_test::expect_file;
use identity::{
    Organization, Page,
    analysis::{Edit, FindingKind, Preview, Step},
};
use policy::analysis::Analyzer;

use super::{doors, lists::paths, store::Store};
use crate::{history::ACCOUNT, parse::name};

/// A line of the file is a call by the root user, or a question after `?`. The test rewrites the
/// indented answers. Each paragraph has an account of its own.
#[test]
fn each_question_has_its_recorded_answer() {
    let (mut store, mut text) = (account(), String::new());
    let cases = include_str!("../../../testdata/analysis.txt");
    for line in cases.lines().filter(|it| !it.starts_with(' ')) {
        writeln!(text, "{line}").unwrap();
        match line.split_once(' ') {
            None => store = account(),
            Some(("#", _)) => {}
            Some(("?", question)) => {
                for answer in answers(&store, question) {
                    let short = answer.replace(&format!("arn:aws:iam::{ACCOUNT}:"), "%");
                    writeln!(text, "    {short}").unwrap();
                }
            }
            Some(_) => {
                let call = line.replace("PADDING", &"x".repeat(1_850));
                store.run(&call).unwrap_or_else(|error| panic!("{line}: {error:?}"));
            }
        }
    }
    expect_file!["../../../testdata/analysis.txt"].assert_eq(&text);
}

/// Returns the first account of a cluster.
fn account() -> Store {
    let (mut store, own) = (Store::new(), name(ACCOUNT));
    store.identity.set_organization(Some(Organization::new("one", own, [own].into())));
    store.run(doors::PROVIDER).unwrap();
    store
}

fn answers(store: &Store, question: &str) -> Vec<String> {
    let steps = |all: &[Step]| {
        let show = |it: &Step| {
            let head = format!("  {} {} {}", it.principal, it.action, it.resource);
            [head].into_iter().chain(it.conditions.clone()).collect::<Vec<_>>().join(", ")
        };
        Vec::from_iter(all.iter().map(show))
    };
    let mut lines = Vec::new();
    match question.split_once(' ').unwrap_or((question, "")) {
        ("gains", call) => {
            let (edit, page) = (Edit::Commands(vec![store.command(call)]), Page::default());
            let (at, openings) = ((name(ACCOUNT), store.now), doors::openings());
            let preview = Preview::read_with(&store.identity, at, (&edit, &[], &page), &openings);
            for own in preview.unwrap().answer(&Analyzer::new(), 100).principals {
                for it in own.effect.gained.found.clone() {
                    let caller =
                        it.example.caller.map(|it| format!(", by {it}")).unwrap_or_default();
                    lines
                        .push(format!("{} {} {}{caller}", own.principal, it.actions, it.resources));
                }
            }
        }
        ("who-can", request) => {
            let request = request.replace('%', &format!("arn:aws:iam::{ACCOUNT}:"));
            let (action, resource) = request.split_once(' ').unwrap();
            for (principal, all) in paths(store, action, resource) {
                lines.extend([principal].into_iter().chain(steps(&all)));
            }
        }
        ("findings", _) => {
            let all = store.findings(&[FindingKind::Escalation, FindingKind::PublicRole]);
            for it in all.found {
                lines.push(format!("{}: {}", it.principal, it.summary));
                lines.extend(steps(&it.steps));
            }
            lines.extend(all.administrators.iter().map(|it| {
                format!("administrator {} {}", it.principal, it.conditions.join(", ")).trim().into()
            }));
            assert_eq!(all.gaps, Default::default());
        }
        other => panic!("{other:?}"),
    }
    lines
}
