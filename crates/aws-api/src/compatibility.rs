//! Generates the tables of `docs/reference/aws-actions.md`.
//!
//! **Invariants.** What an action asks its caller for is what enforcement told the tests of
//! `identity`; how it differs from AWS stands where it is declared. Nobody writes either by hand.
//!
//! **Must not know:** the rest of the page.

use expect_test::expect_file;

use crate::{
    Service,
    call::actions,
    unsupported::{GAPS, Gap},
};

const ASKED: &str = include_str!("../../identity/testdata/authorization.out");
const PAGE: &str = include_str!("../../../docs/reference/aws-actions.md");
const BEGIN: &str = "<!-- `UPDATE_EXPECT=1 cargo test -p aws-api compatibility` writes this. -->\n";
const END: &str = "<!-- It ends here. -->\n";

fn table(service: Service) -> String {
    let asked = |name: &str| {
        let mut lines = ASKED.lines().filter_map(|line| line.split_once(" | "));
        let found = lines.find(|(action, _)| *action == name).map(|(_, asked)| asked);
        // Whoever an identity provider vouches for has no policies of its own.
        found.unwrap_or("the role's trust policy | role | ")
    };
    let row = |name: &str, note: &str| format!("| {name} | {} | {note} |\n", asked(name));
    let mut rows: Vec<String> = actions(service).map(|one| row(one.name, one.note)).collect();
    rows.sort();
    let head = "| Action | Permissions | Resources | Condition keys | Differences from AWS |\n";
    format!("{head}|---|---|---|---|---|\n{}", rows.concat())
}

fn unsupported() -> String {
    let row = |Gap { reason, iam_actions, sts_actions, parameter }: Gap| {
        format!(
            "| {} | `{parameter}` | {reason} |\n",
            [iam_actions, sts_actions].concat().join(", ")
        )
    };
    format!("| Actions | Parameter | Reason |\n|---|---|---|\n{}", GAPS.map(row).concat())
}

#[test]
fn the_documentation_has_each_action_as_it_is() {
    let (before, rest) = PAGE.split_once(BEGIN).expect("the page has the beginning");
    let (_, after) = rest.split_once(END).expect("the page has the end");
    let (iam, sts) = (table(Service::Iam), table(Service::Sts));
    let tables = format!("## Not supported\n\n{}\n## IAM\n\n{iam}\n## STS\n\n{sts}", unsupported());
    let page = format!("{before}{BEGIN}\n{tables}\n{END}{after}");
    expect_file!["../../../docs/reference/aws-actions.md"].assert_eq(&page);
}

#[test]
fn only_who_signs_nothing_is_not_asked_for_anything_known() {
    let known = |name: &str| ASKED.lines().any(|line| line.starts_with(&format!("{name} | ")));
    let all = [Service::Iam, Service::Sts].into_iter().flat_map(actions);
    let unknown: Vec<&str> = all.map(|one| one.name).filter(|name| !known(name)).collect();
    assert_eq!(unknown, ["AssumeRoleWithWebIdentity", "AssumeRoleWithSAML"]);
}
