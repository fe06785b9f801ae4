//! The shapes that an index depends on, the refusals and the limits.

use expect_test::{Expect, expect};
use policy::{
    Context, Layers,
    plan::{Dialect, Filter, PLAN_BYTES_MAX, PLAN_TERMS_MAX, PlanError, Rows, Test, plan},
};
use serde_json::{Value, json};

use super::support::{document, owned, rows, source};

const ORDER: &str = "arn:aws:shop:::order/";

#[test]
fn resource_patterns_become_equalities_and_prefixes() {
    let on = |resources: &[&str]| {
        [allow(&Vec::from_iter(resources.iter().map(|one| format!("{ORDER}{one}"))), json!({}))]
    };
    check("{a}", &on(&["*"]), expect!["All"]);
    check("{a}/{b}", &on(&["*/*"]), expect!["All"]);
    check("{a}", &on(&["1", "2"]), expect!["a In({1, 2})"]);
    check("{a}", &on(&["eu-*"]), expect!["a StartsWith(eu-)"]);
    check("{a}.pdf", &on(&["x.pdf", "y.txt"]), expect!["a In({x})"]);
    check("{a}/{b}", &on(&["red/*"]), expect!["(a In({red}) or a StartsWith(red/))"]);
    check("{size}/{b}", &on(&["7/*", "07/*", "x*"]), expect!["size In({7})"]);
    check("{a}", &[allow(&["arn:aws:shop:*:*:order/*"], json!({}))], expect!["All"]);
    check("{a}", &[allow(&["arn:aws:shop:::user/*"], json!({}))], expect!["None"]);
}

#[test]
fn conditions_become_tests_of_one_column() {
    let when = |condition| [allow(&["*"], condition)];
    let own = json!({"StringEquals": {"aws:username": "${shop:Owner}"}});
    check("{a}", &when(own), expect!["owner In({ada})"]);
    let other = json!({"StringNotEquals": {"shop:Owner": "${aws:username}"}});
    check("{a}", &when(other), expect!["not owner In({ada})"]);
    check(
        "{a}",
        &when(json!({"NumericLessThan": {"shop:Size": 2.5}})),
        expect!["size in -999999999999999999..=2"],
    );
    check(
        "{a}",
        &when(json!({"BoolIfExists": {"shop:Public": true}})),
        expect!["(public is null or public In({true}))"],
    );
}

#[test]
fn an_inexact_test_is_refused_only_if_the_result_depends_on_it() {
    let unmapped = || json!({"StringEquals": {"aws:ResourceTag/secret": "yes"}});
    let all = || allow(&["*"], json!({}));
    check(
        "{a}",
        &[all(), deny(&["*"], unmapped())],
        expect![
            "a policy uses the key `aws:resourcetag/secret`, which is not in `columns`, `context` or `absent`"
        ],
    );
    check("{a}", &[all(), deny(&["arn:aws:shop:::user/*"], unmapped())], expect!["All"]);
    check("{a}", &[all(), allow(&["*"], unmapped())], expect!["All"]);
    check(
        "{a}",
        &[all(), deny(&[format!("{ORDER}${{app:Key}}")], json!({}))],
        expect![
            "a policy uses the key `app:key`, which is not in `columns`, `context` or `absent`"
        ],
    );
    let from = |range| json!({"IpAddress": {"shop:Source": range}});
    let both = [allow(&["*"], from("10.0.0.0/8")), deny(&["*"], from("10.1.0.0/16"))];
    check(
        "{a}",
        &both,
        expect![
            "a policy applies an IP address operator to the column `source`, which SQL cannot do exactly"
        ],
    );
    let folded = json!({"StringEqualsIgnoreCase": {"shop:Source": "${shop:Owner}"}});
    check(
        "{a}",
        &[allow(&["*"], folded)],
        expect!["a policy has the column `owner` as a variable in a value that ignores case"],
    );
}

#[test]
fn a_prefix_stands_for_every_resource_under_it() {
    let secret = json!({"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}});
    let statements = [
        allow(&["arn:aws:s3:::b/{x}/*"], json!({})),
        deny(&["arn:aws:s3:::b/{x}/keep/*"], json!({})),
        deny(&["*"], secret),
    ];
    let under = |prefix| filter(&Rows::under(prefix), &statements).map(|filter| show(&filter));
    expect![[r#"
        [
            "All",
            "not rest StartsWith(keep/)",
            "None",
        ]
    "#]]
    .assert_debug_eq(
        &["arn:aws:s3:::b/{x}/tmp/", "arn:aws:s3:::b/{x}/", "arn:aws:s3:::c/"]
            .map(under)
            .map(Result::unwrap),
    );
}

#[test]
fn a_filter_is_refused_one_past_its_limits() {
    let ids = |count: usize, bytes: usize| {
        let id = |n| format!("{ORDER}{n:0bytes$}");
        let ids: Vec<_> = (0..count).map(id).collect();
        let statements: Vec<_> = ids.chunks(16).map(|ids| allow(ids, json!({}))).collect();
        filter(&rows(&format!("{ORDER}{{a}}")).unwrap(), &statements).err()
    };
    assert_eq!(ids(PLAN_TERMS_MAX, 4), None);
    assert_eq!(ids(PLAN_TERMS_MAX + 1, 4), Some(PlanError::TooManyTerms));
    assert_eq!(ids(PLAN_BYTES_MAX / 1024, 1024), None);
    assert_eq!(ids((PLAN_BYTES_MAX + 1) / 109, 109), Some(PlanError::TooManyBytes));
}

#[test]
fn hostile_patterns_exhaust_the_budget_and_are_refused() {
    let pattern = format!("{ORDER}*{}b*", "a".repeat(1_500));
    let rows = rows(&format!("{ORDER}{}{{a}}", "a".repeat(2_000))).unwrap();
    let statements = vec![allow(&[pattern], json!({})); 10];
    assert_eq!(filter(&rows, &statements), Err(PlanError::TooManySteps));
}

#[test]
fn sql_refuses_the_nul_character() {
    let statement = allow(&["*"], json!({"StringEquals": {"shop:Owner": "a\0b"}}));
    let filter = filter(&rows(ORDER).unwrap(), &[statement]).unwrap();
    assert_eq!(filter.to_sql(Dialect::Sqlite), Err(PlanError::NulCharacter));
}

#[test]
fn bad_descriptions_of_rows_name_their_field() {
    let describe =
        |template: &str, columns: &[(&str, &str)], types: &[(&str, &str)], absent: &[&str]| {
            let absent = Vec::from_iter(absent.iter().map(|key| (*key).to_owned()));
            let rows =
                Rows::new(template, &owned(columns.to_vec()), &owned(types.to_vec()), &absent);
            rows.map_or_else(|bad| bad.to_string(), |rows| format!("ok: {}", rows.prefix()))
        };
    let id = [("id", "t.id")];
    let keys: Vec<_> = (0..=100).map(|n| format!("k:{n}")).collect();
    let many: Vec<_> = keys.iter().map(|key| (key.as_str(), "c")).collect();
    let lines = [
        describe("a{{b}}/{id}", &id, &[], &[]),
        describe("a/{id", &id, &[], &[]),
        describe("a/id}", &id, &[], &[]),
        describe("a/{name}", &id, &[], &[]),
        describe("a", &id, &[], &[]),
        describe(&"{id}".repeat(8), &id, &[], &[]),
        describe(&"{id}".repeat(9), &id, &[], &[]),
        describe("{id}", &[("id", "t.\"id")], &[], &[]),
        describe("{id}", &[("id", "a.b.c.d")], &[], &[]),
        describe("{id}", &id, &[("t.id", "float")], &[]),
        describe("{id}", &id, &[("id", "integer")], &[]),
        describe("a", &[("k:A", "x"), ("k:a", "y")], &[], &[]),
        describe("a", &[("k:a", "x")], &[], &["K:A"]),
        describe("a", &many[1..], &[], &["k:"; 200]),
        describe("a", &many, &[], &[]),
        describe("a", &[], &[], &["k:"; 201]),
    ];
    expect![[r#"
        ok: a{b}/
        `resource` has an unmatched brace: write a literal one twice
        `resource` has an unmatched brace: write a literal one twice
        `columns` has no column for the variable `name`
        `columns` has `id`, which is not a variable of `resource` or a condition key
        ok: 
        `resource` is over its limit of 8 variables
        `columns` has the column name `t."id`, which must be up to 3 identifiers joined by dots, each of 1 to 63 letters, digits or `_`
        `columns` has the column name `a.b.c.d`, which must be up to 3 identifiers joined by dots, each of 1 to 63 letters, digits or `_`
        `types` has `t.id`, whose type must be text, integer, boolean, number, uuid, time, enum, json, json_scalars or an array such as text[]
        `types` has `id`, which is not a column name in `columns`
        `columns` has `k:a` twice
        `absent` has `K:A`, which is in `columns`
        ok: a
        `columns` is over its limit of 100 entries
        `absent` is over its limit of 200 keys"#]].assert_eq(&lines.join("\n"));
}

fn check(template: &str, statements: &[Value], expected: Expect) {
    let rows = rows(&format!("{ORDER}{template}")).expect("the template is valid");
    expected.assert_eq(&filter(&rows, statements).map_or_else(|e| e.to_string(), |one| show(&one)));
}

fn filter(rows: &Rows, statements: &[Value]) -> Result<Filter, PlanError> {
    let identity = statements.chunks(1).map(|one| source(vec![document(one)])).collect();
    let mut context = Context::new();
    context.insert("aws:username", "ada");
    plan(&Layers { identity, ..Layers::default() }, "shop:Get", rows, &context)
}

fn allow(resources: &[impl AsRef<str>], condition: Value) -> Value {
    let resources = Vec::from_iter(resources.iter().map(AsRef::as_ref));
    json!({"Effect": "Allow", "Action": "shop:*", "Resource": resources, "Condition": condition})
}

fn deny(resources: &[impl AsRef<str>], condition: Value) -> Value {
    let mut statement = allow(resources, condition);
    statement["Effect"] = "Deny".into();
    statement
}

fn show(filter: &Filter) -> String {
    let join = |operands: &[Filter], word| Vec::from_iter(operands.iter().map(show)).join(word);
    match filter {
        Filter::Null(column) => format!("{} is null", column.name()),
        Filter::Test(column, Test::Between(min, max)) => {
            format!("{} in {min}..={max}", column.name())
        }
        Filter::Test(column, test) => format!("{} {test:?}", column.name()).replace('"', ""),
        Filter::Any(..) | Filter::Malformed(_) | Filter::Several(_) => {
            panic!("these rows have no list")
        }
        Filter::Not(operand) => format!("not {}", show(operand)),
        Filter::And(operands) => format!("({})", join(operands, " and ")),
        Filter::Or(operands) => format!("({})", join(operands, " or ")),
        Filter::All | Filter::None | Filter::Like { .. } | Filter::Inexact(_) => {
            format!("{filter:?}")
        }
    }
}
