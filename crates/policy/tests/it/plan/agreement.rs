//! A row passes a plan's filter exactly when the interpreter allows it, on generated policies.
//!
//! `PLAN_CASES` sets the number of policy sets, and `PLAN_SEED` the first seed.

use model::{AccountId, UniqueId};
use policy::{
    CallerSession, Context, Layers, Request, ResourceLayer, Source, TrustCaller, evaluate,
    plan::{Filter, PlanError, plan},
};
use serde_json::{Map, Value, json};

use super::support::{KEYS, Row, document, passes, rows, source};

const CASES: u64 = 4_000;
const ROWS_EACH: usize = 25;

/// An action, the beginning of its resources, and the templates that can follow it.
const SITES: [(&str, &str, &[&str]); 9] = [
    ("shop:Get", "arn:aws:shop:::", &["{a}", "o/{a}", "{a}/{b}", "{a}{b}", "o/{size}", "o"]),
    ("shop:Get", "arn:aws:shop:::", &["{a}/x/{b}/y", "{a}/{b}/{a}", "{a}:{size}"]),
    ("shop:Get", "arn:aws:shop:::", &["o/{a}"]),
    ("shop:Get", "arn:aws:shop:", &["{a}::{b}"]),
    ("writ:CreateBackup", "arn:aws:writ:::", &["{a}", "o/{a}"]),
    ("kms:Decrypt", "arn:aws:kms:::", &["{a}", "key/{a}", "{a}/{b}"]),
    ("kubernetes:get", "arn:aws:kubernetes:::c/", &["x/core/pods/{a}", "x/core/{a}/{b}"]),
    ("kubernetes:get", "arn:aws:kubernetes:::c/", &["x/core/secrets/{a}"]),
    ("kubernetes:list", "arn:aws:kubernetes:::c/", &["x/core/pods/", "{a}/core/pods/"]),
];
const ACTIONS: [&str; 6] = ["*", "*", "*", "iam:*", "kubernetes:get", "other:Get"];
const TEXTS: [&str; 16] = [
    "", "x", "X", "y", "x/y", "x/x", "o/x", "key", "key/x", "secrets", "*", "x:y", "1", "\u{130}",
    "i\u{307}", "TRUE",
];
const PIECES: [&str; 22] = [
    "*",
    "*",
    "*",
    "?",
    "x",
    "x",
    "y",
    "/",
    "/",
    "o/",
    "1",
    ":",
    "i",
    "X",
    "${*}",
    "${aws:username}",
    "${shop:Owner}",
    "${aws:ResourceTag/team, 'x'}",
    "${aws:PrincipalTag/contested}",
    "${shop:Gone}",
    "${idp.test:groups}",
    "${writ:PrincipalGroups}",
];
const ARNS: [&str; 6] = [
    "arn:aws:s:r:1:x",
    "arn:aws:s:r:1:x:y",
    "arn:aws:s:r:2:1:x",
    "arn:aws:s:r:1",
    "arn:aws:s:::",
    "x",
];
const ARN_PATTERNS: [&str; 11] = [
    "arn:aws:s:r:1:${writ:PrincipalGroups}",
    "*",
    "arn:aws:s:r:1:x",
    "arn:aws:s:*:1:x",
    "arn:aws:s:r:?:*",
    "arn:*",
    "arn:aws:s:r:1:*y",
    "arn:aws:s:*:*:${shop:Owner}",
    "${shop:Source}",
    "arn:aws:s:r:1:${aws:PrincipalTag/contested}",
    "arn:aws:s:r:${shop:Size}:*",
];
const NUMBERS: [&str; 7] = ["0", "1", "2", "-1", "1.5", "-0.5", "999999999999999999.5"];
const AMOUNTS: [&str; 10] = [
    "1.00000000001",
    "-0.49999999999",
    "1",
    "+1.0",
    "1.5",
    "-0.5",
    "-0",
    "1.",
    "x",
    "1000000000000000000",
];
const SIZES: [&str; 6] = ["0", "1", "2", "-1", "11", "1000000000000000000"];

#[test]
fn a_row_passes_exactly_when_the_interpreter_allows_it() {
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (first, cases) =
        (setting("PLAN_SEED").unwrap_or(0), setting("PLAN_CASES").unwrap_or(CASES));
    let (mut refused, mut mixed) = (0, 0);
    for seed in first..first + cases {
        let mut random = Random(fastrand::Rng::with_seed(seed));
        let (action, prefix, templates) = random.pick(&SITES);
        let template = format!("{prefix}{}", random.pick(templates));
        let layers = random.layers(action, prefix);
        let filter = match plan(&layers, action, &rows(&template).unwrap(), &context()) {
            Ok(filter) => filter,
            Err(PlanError::Variable { .. } | PlanError::Kubernetes(_)) => {
                refused += 1;
                continue;
            }
            Err(error) => panic!("seed {seed}: {error}"),
        };
        let compare = |_: &usize| agree(seed, &layers, action, &template, &filter, &random.row());
        mixed += u64::from((1..ROWS_EACH).contains(&(0..ROWS_EACH).filter(compare).count()));
    }
    assert!(cases < CASES || (refused < cases / 10 && mixed > cases / 10), "{refused} {mixed}");
}

/// Returns the verdict that both sides give.
fn agree(
    seed: u64,
    layers: &Layers,
    action: &str,
    template: &str,
    filter: &Filter,
    row: &Row,
) -> bool {
    let mut context = context();
    for (key, column) in KEYS {
        context.insert_many(key, row.get(column).copied());
    }
    let fill =
        |text: String, name| text.replace(&format!("{{{name}}}"), row.get(name).unwrap_or(&""));
    let resource = &["a", "b", "size"].into_iter().fold(template.to_owned(), fill);
    let allowed = evaluate(layers, &Request { action, resource, context: &context }).is_allowed();
    let documents = || layers.sources().flat_map(|source| &source.alternatives);
    assert_eq!(
        passes(filter, row),
        allowed,
        "seed {seed}: {action} {template} {row:?}\n{filter:?}\n{:#?}",
        Vec::from_iter(documents().map(|document| document.text()))
    );
    allowed
}

fn context() -> Context {
    let mut context = Context::new();
    context.insert("aws:username", "x");
    context.insert("aws:PrincipalArn", "arn:aws:s:r:1:x");
    context.insert_many("aws:TagKeys", ["x", "y"]);
    context.insert_many("idp.test:groups", ["X", "y"]);
    context.insert("idp.test:scope", "x y");
    context.insert_partial("writ:PrincipalGroups", vec!["x".to_owned()], vec!["y".to_owned()]);
    context.insert_unknown("aws:PrincipalTag/contested");
    context
}

struct Random(fastrand::Rng);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0.usize(..bound)
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// Returns 1 to `max` items.
    fn some<T>(&mut self, max: usize, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..=self.below(max)).map(|_| make(self)).collect()
    }

    fn row(&mut self) -> Row {
        let texts = ["a", "b", "team", "owner"].map(|name| (name, &TEXTS[..]));
        let typed: [(_, &[_]); 4] = [
            ("source", &ARNS),
            ("amount", &AMOUNTS),
            ("size", &SIZES),
            ("public", &["true", "false"]),
        ];
        let value = |(name, values)| (!self.one_in(5)).then(|| (name, self.pick(values)));
        texts.into_iter().chain(typed).filter_map(value).collect()
    }

    fn layers(&mut self, action: &str, prefix: &str) -> Layers {
        let sources = |random: &mut Self| random.some(2, |random| random.source(action, prefix));
        let account: AccountId = "123456789012".parse().expect("12 digits");
        let resource = (action == "kms:Decrypt" && self.one_in(2)).then(|| ResourceLayer {
            sources: Vec::new(),
            bindings: Vec::new(),
            caller: TrustCaller { account, arns: Vec::new(), unique_id: UniqueId::root(account) },
            session: CallerSession::None,
            owner: self.pick(&[account, account, "210987654321".parse().expect("12 digits")]),
            has_boundary: false,
        });
        Layers {
            identity: sources(self),
            boundary: self.one_in(8).then(|| sources(self)),
            session: self.one_in(8).then(|| sources(self)),
            guard_rails: self.one_in(8).then(|| self.some(2, sources)),
            resource,
        }
    }

    fn source(&mut self, action: &str, prefix: &str) -> Source {
        let versions = if self.one_in(5) { 2 } else { 1 };
        let version = |_| {
            let mut statements = self.some(3, |random| random.statement(action, prefix));
            if self.one_in(3) {
                statements.push(json!({"Effect": "Allow", "Action": "*", "Resource": "*"}));
            }
            document(&statements)
        };
        let alternatives = (0..versions).map(version).collect();
        Source { certain: !self.one_in(10), ..source(alternatives) }
    }

    fn statement(&mut self, action: &str, prefix: &str) -> Value {
        let resources = self.some(2, |random| match random.below(6) {
            0 | 1 => "*".to_owned(),
            2 => format!(
                "{}*:*:{}",
                prefix.split_inclusive(':').take(3).collect::<String>(),
                random.text()
            ),
            _ if prefix.ends_with("shop:") => format!("{prefix}*::{}", random.text()),
            _ => format!("{prefix}{}", random.text()),
        });
        let mut conditions = Map::new();
        for _ in 0..self.pick(&[0, 1, 1, 2]) {
            let (operator, key, values) = self.condition();
            conditions.insert(operator, json!({key: values}));
        }
        json!({
            "Effect": self.pick(&["Allow", "Allow", "Deny"]),
            self.pick(&["Action", "Action", "Action", "Action", "NotAction"]):
                if self.one_in(2) { action } else { self.pick(&ACTIONS) },
            self.pick(&["Resource", "Resource", "Resource", "NotResource"]): resources,
            "Condition": conditions,
        })
    }

    fn text(&mut self) -> String {
        self.some(3, |random| random.pick(&PIECES)).concat()
    }

    fn condition(&mut self) -> (String, &'static str, Vec<String>) {
        let others = [
            "aws:username",
            "aws:TagKeys",
            "aws:PrincipalTag/contested",
            "shop:Gone",
            "idp.test:scope",
        ];
        let key = if self.one_in(4) { self.pick(&others) } else { self.pick(&KEYS).0 };
        let from =
            |random: &mut Self, values: &[&str]| random.some(2, |one| one.pick(values).to_owned());
        let (not, order) = (self.pick(&["", "Not"]), self.pick(&["Less", "Greater"]));
        let comparison = match self.below(3) {
            0 => format!("{not}Equals"),
            _ => format!("{order}Than{}", self.pick(&["", "Equals"])),
        };
        let (base, key, values) = match self.below(10) {
            0 => return ("Null".to_owned(), key, from(self, &["true", "false"])),
            1 => (
                "Bool".to_owned(),
                self.pick(&[key, "shop:Public"]),
                from(self, &["true", "false"]),
            ),
            2 | 3 => {
                let key = self.pick(&[key, "shop:Size", "shop:Amount"]);
                (format!("Numeric{comparison}"), key, from(self, &NUMBERS))
            }
            4 => {
                let dates = from(self, &["1", "2", "1970-01-01T00:00:01.5Z"]);
                (format!("Date{comparison}"), "shop:Size", dates)
            }
            5 => {
                let key = self.pick(&[key, "shop:Source", "shop:Source", "aws:PrincipalArn"]);
                (format!("Arn{not}Like"), key, from(self, &ARN_PATTERNS))
            }
            _ => {
                let kind = self.pick(&["Equals", "Like", "Like", "EqualsIgnoreCase"]);
                (format!("String{not}{kind}"), key, self.some(2, Self::text))
            }
        };
        let quantifier = self.pick(&["", "", "", "ForAllValues:", "ForAnyValue:"]);
        (format!("{quantifier}{base}{}", self.pick(&["", "", "IfExists"])), key, values)
    }
}
