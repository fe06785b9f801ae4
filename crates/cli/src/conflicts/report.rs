//! The text of causes, of a decision's preview and of its outcome.

use std::collections::BTreeMap;

use model::Timestamp;
use wire::v1::{self, CauseCall, ConflictCause, PlannedResolution};

use crate::{
    access::compare,
    table::{line, plain},
};

pub(super) fn causes(all: &[ConflictCause]) -> String {
    match all {
        [] => "no conflicts\n".to_owned(),
        all => all.iter().map(|it| describe(it) + &next_step(it)).collect(),
    }
}

/// A node of an earlier release sends only the stored form.
pub(super) fn or_stored<'a>(words: &'a str, stored: &'a str) -> &'a str {
    if words.is_empty() { stored } else { words }
}

fn describe(cause: &ConflictCause) -> String {
    let ConflictCause { id, account_id, kind, conflict_count, withholding_count, .. } = cause;
    let (mut text, name) = (String::new(), or_stored(id, "several causes"));
    line(
        &mut text,
        format_args!(
            "{name}  {kind}  account {account_id}  conflicts: {conflict_count}, \
             withholding access: {withholding_count}"
        ),
    );
    for (number, call) in (1..).zip(&cause.changes) {
        let label = match kind.as_str() {
            "doubt" => "change:".to_owned(),
            "race" if !id.is_empty() => format!("side {number}:"),
            _ => format!("calls: {}", call.count),
        };
        add_call(&mut text, &label, call);
    }
    for call in &cause.doubted_calls {
        add_call(&mut text, &format!("doubted: {}", call.count), call);
    }
    let listed: u32 = cause.doubted_calls.iter().map(|call| call.count).sum();
    if let more @ 1.. = cause.doubted_call_count.saturating_sub(listed) {
        line(&mut text, format_args!("  doubted: {more} more"));
    }
    text
}

fn add_call(text: &mut String, label: &str, call: &CauseCall) {
    let (name, person) =
        (or_stored(&call.call, &call.action), or_stored(&call.person, &call.author));
    let (node, at) = (call.node, Timestamp::from_ms(call.at_ms));
    line(text, format_args!("  {label} {name} by {person}, at node {node}, {at}"));
    add_list(text, "    on ", &call.targets, call.target_count);
}

/// Adds the first entries of a list that has `count` of them.
fn add_list(text: &mut String, lead: &str, first: &[String], count: u32) {
    first.iter().for_each(|entry| line(text, format_args!("{lead}{entry}")));
    if let more @ 1.. = (count as usize).saturating_sub(first.len()) {
        line(text, format_args!("{lead}{more} more"));
    }
}

fn next_step(ConflictCause { id, kind, .. }: &ConflictCause) -> String {
    plain(&match kind.as_str() {
        "doubt" => format!("  preview: writ conflicts keep {id}, or writ conflicts reject {id}\n"),
        "race" => format!("  preview: writ conflicts keep {id} --side SIDE\n"),
        _ => "  a name or a limit is in conflict: see writ conflicts list\n".to_owned(),
    })
}

pub(super) fn preview(preview: &v1::PreviewConflictCauseReply) -> String {
    let mut text = warnings(preview);
    text.extend(preview.cause.iter().map(describe));
    text += "result:\n";
    preview.items.iter().for_each(|item| add_item(&mut text, item));
    let returns = preview.warnings.as_ref().is_some_and(|it| it.returning_count > 0);
    for (title, gains) in [("access gained", true), ("access that stays withheld", false)] {
        let own = preview.access.iter().filter(|it| (it.after() == v1::Verdict::Allow) == gains);
        let entries = own.map(|one| match gains {
            true => compare::describe(one),
            false => compare::describe_as(one, "only another decision allows it"),
        });
        let entries = plain(&entries.collect::<String>().replace("; see --max", ""));
        let none = match entries.is_empty() && preview.access_gap.is_empty() {
            true if gains && returns => " that of the users, roles and credentials that return",
            true => " none by policies",
            false => "",
        };
        text += &format!("{title}:{none}\n");
        text.extend(entries.lines().map(|entry| format!("  {entry}\n")));
    }
    if !preview.access_gap.is_empty() {
        line(&mut text, format_args!("the access is incomplete: {}", preview.access_gap));
    }
    text
}

/// Returns the lines that an administrator must not miss.
fn warnings(preview: &v1::PreviewConflictCauseReply) -> String {
    let mut text = String::new();
    if let Some(v1::PreviewWarnings { returning_count, returning, undone_count, undone }) =
        &preview.warnings
    {
        match returning_count {
            0 => text += "no user, role or credential returns\n",
            _ => text += "warning: these users, roles or credentials return:\n",
        }
        add_list(&mut text, "  ", returning, *returning_count);
        if *undone_count > 0 {
            text += "warning: the decision undoes these calls, which may have revoked access:\n";
        }
        add_list(&mut text, "  ", undone, *undone_count);
    }
    let mut known: BTreeMap<&str, usize> = BTreeMap::new();
    for item in preview.items.iter().filter(|item| !item.secret_known_to.is_empty()) {
        *known.entry(&item.secret_known_to).or_default() += 1;
    }
    for (author, count) in known {
        line(
            &mut text,
            format_args!(
                "warning: {author} may know the secret of {count} of the kept credentials; if you \
                 revoked its access, replace them"
            ),
        );
    }
    text
}

fn add_item(text: &mut String, item: &PlannedResolution) {
    let PlannedResolution { id, noun, name, arn, field, result, actions, obstacle, .. } = item;
    let owner = if noun == "access key" { format!(" of {arn}") } else { String::new() };
    let subject = format!("{noun} {name}{owner}, {field}");
    if !obstacle.is_empty() {
        return line(text, format_args!("  {subject}: conflict {id} stays open: {obstacle}"));
    }
    let needs =
        if actions.is_empty() { String::new() } else { format!("  ({})", actions.join(", ")) };
    let secret = if item.secret_known_to.is_empty() { "" } else { "  [known secret]" };
    line(text, format_args!("  {subject}: {result}{needs}{secret}"));
    for part in &item.also_removes {
        line(text, format_args!("    with {part}"));
    }
    for row in item.document.iter().flat_map(|document| document.lines()) {
        line(text, format_args!("    | {row}"));
    }
}

pub(super) fn outcome(outcome: &v1::ResolveConflictCauseReply) -> String {
    let v1::ResolveConflictCauseReply { resolved_count, open_count, open, consistency_token } =
        outcome;
    let mut text = format!("resolved: {resolved_count}, still open: {open_count}\n");
    match (resolved_count, open_count) {
        (0, 0) => {
            text += "nothing has changed: since the preview, another decision or call has resolved \
                     or changed these conflicts\n";
        }
        (0, _) => text += "nothing has changed:\n",
        _ => {}
    }
    for PlannedResolution { id, noun, name, field, obstacle, .. } in open {
        let reason = if obstacle.is_empty() { "it depends on another conflict" } else { obstacle };
        line(&mut text, format_args!("  {id}  {noun} {name}, {field}: {reason}"));
    }
    line(&mut text, format_args!("consistency token: {consistency_token}"));
    text
}
