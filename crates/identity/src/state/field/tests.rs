use std::fmt::Debug;

use expect_test::expect_file;
use policy::DocumentKind;

use super::*;
use crate::ConflictKind;

type Question = (&'static str, fn(&Rules) -> Option<String>);

const QUESTIONS: &[Question] = &[
    ("tag", |it| value(Some(it.tag).filter(|tag| *tag > 0))),
    ("since", |it| value(Some(it.since).filter(|level| *level > 1))),
    ("conflict kind", |it| {
        value(Some(ConflictKind::of(it.tag)).filter(|kind| *kind != ConflictKind::Unknown))
    }),
    ("never in the inbox", |it| yes(!it.enters_inbox())),
    ("hidden in reviews", |it| yes(!it.is_reviewed())),
    ("name in reviews", |it| value(it.record_name().filter(|name| *name != UNNAMED))),
    ("has rivals", |it| yes(it.has_rivals())),
    ("changes its entity", |it| value(it.safe_writes())),
    ("permission", |it| yes(it.is_permission())),
    ("read by a recheck", |it| yes(it.is_rechecked())),
    ("standing", |it| yes(it.is_standing())),
    ("gains", |it| yes(it.markers.contains(&MarkerRule::Gains))),
    ("describes", |it| yes(it.markers.contains(&MarkerRule::Describes))),
    ("makes", |it| yes(it.markers.contains(&MarkerRule::Makes))),
    ("sets versions", |it| yes(it.markers.contains(&MarkerRule::SetsVersions))),
    ("clears", |it| yes(it.clears())),
    ("imported", |it| yes(it.imported)),
    ("cannot refuse a session", |it| yes(!it.may_refuse_session())),
    ("no event for a value", |it| yes(!it.has_event(Some(b"")))),
    ("no event for a removal", |it| yes(!it.has_event(None))),
    ("in no cached decision", |it| yes(!it.is_cached())),
    ("written by nodes", |it| yes(it.is_written_by_nodes())),
    ("blocks a deletion", |it| yes(it.blocks_deletion())),
    ("kept at a deletion", |it| yes(it.deletion == Deletion::Kept)),
    ("link", |it| yes(it.is_link())),
    ("can end", |it| yes(it.can_end())),
    ("part in the bin", |it| yes(it.is_bin_part())),
    ("verbatim in the bin", |it| yes(it.is_verbatim())),
    ("definition in the bin", |it| yes(matches!(it.undelete, Undelete::Definition(_)))),
    ("noun in the bin", |it| value(it.bin_noun())),
    ("restated removal", |it| yes(it.can_restate(None))),
    ("restated value", |it| yes(it.can_restate(Some(b"")))),
    ("follows missed removals", |it| yes(it.missed != Missed::Unmarked)),
    ("missed apart", |it| yes(matches!(it.missed, Missed::DoubtsSlot(_)))),
    ("user credential", |it| yes(it.is_user_credential())),
    ("decides in a preview", |it| yes(it.preview == Preview::Decides)),
    ("bounds in a preview", |it| yes(it.preview == Preview::Bounds)),
    ("omitted from a preview", |it| yes(it.preview == Preview::Omitted)),
    ("shown", |it| value(it.shown)),
    ("creator", |it| value(it.creator)),
    ("creation", |it| value(Some(it.creation).filter(|it| *it != Creation::Separate))),
    ("identity policy", |it| yes(it.document() == Some(DocumentKind::Identity))),
    ("secret", |it| yes(it.secret().is_some())),
    ("limits", |it| value(Some(it.quotas()).filter(|all| !all.is_empty()))),
    ("identifies", |it| yes(it.identifies())),
    ("claims a name", |it| yes(it.claims_name())),
    ("releases a name", |it| yes(it.releases_name())),
    ("holds a name", |it| yes(it.holds_name())),
    ("in the ARN", |it| yes(it.is_in_arn())),
    ("owner", |it| yes(it.names_owner())),
    ("creates an id", |it| yes(it.creates_id())),
    ("API key", |it| yes(it.may_hold_api_key())),
    ("ends sessions", |it| yes(it.ends_sessions())),
    ("mark", |it| yes(it.is_mark())),
    ("ends role sessions", |it| yes(it.ends_role_sessions())),
    ("names an SCP", |it| yes(it.names_scp())),
    ("places an SCP", |it| yes(it.places_scp())),
    ("leaves a service-linked role", |it| yes(it.leaves_linked_role())),
];

/// `UPDATE_EXPECT` does not rewrite the file, because released nodes act on these answers.
#[test]
fn released_fields_keep_their_answers() {
    let mut released = Vec::from_iter(rows().filter(|it| it.since <= 4).chain([rules(u16::MAX)]));
    released.sort_by_key(|it| it.name);
    let mut frozen = include_str!("../../../testdata/field_answers.txt").lines();
    for (question, ask) in QUESTIONS {
        let answers = released.iter().filter_map(|it| Some(format!(" {}{}", it.name, ask(it)?)));
        assert_eq!(Some(&*format!("{question}:{}", String::from_iter(answers))), frozen.next());
    }
    assert_eq!(frozen.next(), None);
}

#[test]
fn the_answers_of_each_row_fit_together() {
    for row @ Rules { name, .. } in rows() {
        assert!(row.since <= FEATURE_LEVEL, "no cluster can write {name}");
        let is_credential = row.secret().is_some() || row.creator.is_some();
        assert!(!is_credential || row.undelete == Undelete::Lost, "{name} would come back");
        assert!(!row.has_rivals() || row.purpose == Purpose::Setting, "{name} bears on access");
        let is_previewed = matches!(row.preview, Preview::Decides | Preview::Bounds);
        assert!(!row.is_permission() || is_previewed, "a preview would miss {name}");
    }
}

#[test]
fn the_page_of_fields_is_current() {
    let mut page = String::from(
        "# Fields\n\n\
         A test generates this page from `identity/src/state/field/table`. The last two \
         columns are the\n[narrow reading](merging.md) of conflicting values: its function in \
         `state/field/readings.rs`, and its effect.\n\
         \"As a document\" means that every \
         sibling must allow, and that any may deny. If one sibling is a removal,\nonly the denials \
         count. An entity that has lost its name, or shares it undecided, reads as if its `HEAD` \
         were in conflict.\n\n\
         | Tag | Field | Content | Reading | In conflict |\n|---|---|---|---|---|\n",
    );
    for Rules { tag, name, about, reads, .. } in table::BY_TAG.iter().filter(|it| it.tag > 0) {
        let (function, effect) = reads;
        page += &format!("| {tag} | `{name}` |{about} | `{function}` | {effect} |\n");
    }
    expect_file!["../../../../../docs/design/fields.md"].assert_eq(&page);
}

#[test]
fn a_key_needs_the_level_of_its_row() {
    let account = "123456789012".parse().unwrap();
    for row in rows() {
        let key = Key::new(account, UniqueId::root(account), row.tag, "shop").to_bytes();
        let level = row.since.max(Features::FLOOR);
        assert_eq!(Features::default().level_of(&key), level, "{}", row.name);
    }
}

fn yes(holds: bool) -> Option<String> {
    holds.then(String::new)
}

fn value(answer: Option<impl Debug>) -> Option<String> {
    answer.map(|it| format!("={it:?}"))
}
