//! On generated pairs of policies, each answer agrees with trying all requests of a small alphabet.
//!
//! `ANALYSIS_CASES` sets the number of pairs for each theme, and `ANALYSIS_SEED` the first seed.

use fastrand::Rng;
use policy::{
    CallerSession, Context, ContextValue, DocumentKind, Layers, Request, ResourceLayer, Source,
    analysis::{
        Analyzer, Answer, Assumption, Example, Naming, Policies, Requests, ResourcePolicy, Texts,
    },
};
use serde_json::{Map, Value, json};

use super::{
    support::{Caller, allows, bindings, document, principal, source},
    themes::{self, CALLERS, Key, PRINCIPALS, Resources, Shape, Theme},
};

macro_rules! themes {
    ($($test:ident: $theme:ident, $cases:literal;)*) => {$(
        #[test]
        fn $test() {
            agree(&themes::$theme, $cases);
        }
    )*};
}

themes! {
    answers_agree_on_patterns: PATTERNS, 100;
    answers_agree_on_string_conditions: TEXTS, 500;
    answers_agree_on_arn_conditions: ARNS, 300;
    answers_agree_on_numbers_and_addresses: TYPES, 300;
    answers_agree_on_operators_of_several_types: MIXED_TYPES, 200;
    answers_agree_on_variables_in_resources: VARIABLES, 60;
    answers_agree_on_variables_in_conditions: VARIABLES_IN_CONDITIONS, 150;
    answers_agree_on_layers_and_privileged_actions: PRIVILEGES, 60;
    answers_agree_on_kubernetes_objects: KUBERNETES, 150;
    answers_agree_on_lists_and_scopes: LISTS, 300;
    answers_agree_on_one_variable: ONE_VARIABLE, 1500;
    answers_agree_on_a_variable_in_a_field_of_an_arn: VARIABLE_IN_A_FIELD, 600;
    answers_agree_on_the_actions_that_a_deny_withholds: WITHHOLDING, 600;
    answers_agree_on_collections: COLLECTIONS, 3000;
    answers_agree_on_trust_policies: TRUST, 150;
    answers_agree_on_resource_policies: RESOURCE, 100;
    answers_agree_on_layers_with_a_resource_policy: WITH_RESOURCE, 150;
    answers_agree_on_assuming_a_role: ASSUMPTION, 150;
}

fn agree(theme: &Theme, usual_cases: u64) {
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = setting("ANALYSIS_SEED").unwrap_or(0);
    let cases = setting("ANALYSIS_CASES").unwrap_or(usual_cases);
    let (resources, situations) = (resources(theme), situations(theme));
    let (mut no, mut yes, mut undecided) = (0, 0, 0);
    for seed in first..first + cases {
        // The two sides take the same random choices, except for one.
        let side = |changed| Writer::new(theme, seed, changed).policies();
        let changed = Rng::with_seed(!seed).usize(..Writer::new(theme, seed, None).choices());
        let (mut new, mut old) = (side(Some(changed)), side(None));
        if seed % 2 == 0 {
            std::mem::swap(&mut new, &mut old);
        }
        let scope = scope(theme, seed, &resources, &situations);
        let differs = |caller: &Caller, request: &Request<'_>| {
            allows(&new, caller, request) && !allows(&old, caller, request)
        };
        let case = || format!("seed {seed}\nnew {new:#?}\nold {old:#?}\n{scope:?}");
        match Analyzer::new().allows_more(&new, &old, &scope) {
            Answer::Yes(found) => {
                yes += 1;
                let (example, context) = (&found.example, &found.example.context);
                let request =
                    Request { action: &example.action, resource: &example.resource, context };
                // No public evaluator decides a resource policy for a service or a provider.
                let caller = caller_of(example);
                let is_known =
                    theme.shape != Shape::Resource || matches!(caller, Caller::Principal { .. });
                assert!(!is_known || differs(&caller, &request), "{example} {}", case());
            }
            Answer::Undecided(cause) => {
                assert!(theme.undecided_percent_max > 0, "{cause}: {}", case());
                undecided += 1;
            }
            Answer::No => {
                no += 1;
                let in_scope = |(_, context): &&(Caller, Context)| is_in(&scope, context);
                for (caller, context) in situations.iter().filter(in_scope) {
                    for action in within(&scope.actions, theme.actions) {
                        for resource in within(&scope.resources, &resources) {
                            let request = Request { action, resource, context };
                            assert!(
                                !differs(caller, &request),
                                "{caller:?} {request:?} {}",
                                case()
                            );
                        }
                    }
                }
            }
        }
    }
    println!("{cases} pairs: {no} proved, {yes} with an example, {undecided} undecided");
    if cases >= usual_cases {
        assert!(no > cases / 10 && yes > cases / 50, "{no} proved, {yes} with an example");
        assert!(undecided * 100 <= cases * theme.undecided_percent_max, "{undecided} undecided");
    }
}

/// A quarter of the questions fix the action, the resource or a key.
fn scope(theme: &Theme, seed: u64, resources: &[String], all: &[(Caller, Context)]) -> Requests {
    let (mut rng, mut scope) = (Rng::with_seed(seed ^ 0x5c09e), Requests::default());
    if rng.u8(..4) != 0 {
        return scope;
    }
    if rng.bool() {
        scope.actions = Texts::only(*rng.choice(theme.actions).unwrap());
    }
    if rng.bool() {
        scope.resources = Texts::only(rng.choice(resources).unwrap());
    }
    let (_, context) = rng.choice(all).unwrap();
    if let Some(key) = rng.choice(theme.keys).filter(|key| !key.values.is_empty()) {
        match context.get(key.name) {
            Some(value) => scope.fixed.insert_value(key.name, value.clone()),
            None => scope.closed_prefixes.push(key.name.to_lowercase()),
        }
    }
    scope
}

fn is_in(scope: &Requests, context: &Context) -> bool {
    scope.fixed.iter().all(|(key, value)| context.get(key) == Some(value))
        && scope.closed_prefixes.iter().all(|key| context.get(key).is_none())
}

fn within<'a>(texts: &'a Texts, all: &'a [impl AsRef<str>]) -> Vec<&'a str> {
    match texts {
        Texts::Exactly(own) => own.iter().map(String::as_str).collect(),
        Texts::All | Texts::Matching(_) => all.iter().map(AsRef::as_ref).collect(),
    }
}

fn resources(theme: &Theme) -> Vec<String> {
    let ends: Vec<String> = match theme.resources {
        Resources::Listed(ends) => ends.iter().map(|end| (*end).to_owned()).collect(),
        Resources::Words(letters, length) => {
            let longer = |words: &Vec<String>| {
                Some(
                    words
                        .iter()
                        .flat_map(|w| letters.chars().map(move |c| format!("{w}{c}")))
                        .collect(),
                )
            };
            std::iter::successors(Some(vec![String::new()]), longer)
                .take(length + 1)
                .flatten()
                .collect()
        }
    };
    let other = (theme.length > 0).then(|| "*".to_owned());
    ends.iter().map(|end| format!("{}{end}", theme.prefix)).chain(other).collect()
}

/// Returns every caller with every combination of the keys' values.
fn situations(theme: &Theme) -> Vec<(Caller, Context)> {
    let mut all = vec![(Caller::Nobody, Context::new())];
    if matches!(theme.shape, Shape::Trust | Shape::Resource) {
        let is_trust = theme.shape == Shape::Trust;
        let parties = [Caller::Service("ec2.amazonaws.com"), Caller::Federated("idp.example.com")];
        all = parties.into_iter().filter(|_| is_trust).map(|one| (one, Context::new())).collect();
        for ((arns, id), has_boundary) in
            CALLERS.into_iter().flat_map(|one| [(one, false), (one, true)])
        {
            let (caller, mut context) = (principal(arns, id), Context::new());
            context.insert("aws:PrincipalArn", arns[0]);
            context.insert("aws:PrincipalAccount", caller.account.to_string());
            if !has_boundary || !(is_trust || id.is_empty()) {
                all.push((Caller::Principal { caller, has_boundary }, context));
            }
        }
    }
    for key in theme.keys.iter().filter(|key| !key.values.is_empty()) {
        let with = |(caller, context): &(Caller, Context), value: &str| {
            let mut context = context.clone();
            match value {
                "-" => {}
                "?" => context.insert_unknown(key.name),
                values => context.insert_many(key.name, values.split('|')),
            }
            (caller.clone(), context)
        };
        all = all.iter().flat_map(|one| key.values.iter().map(|value| with(one, value))).collect();
    }
    all
}

/// Reads the caller of an example back from its text.
fn caller_of(example: &Example) -> Caller {
    let Some(text) = &example.caller else { return Caller::Nobody };
    if !text.starts_with("arn:") {
        let name: &'static str = text.rsplit(' ').next().unwrap().to_owned().leak();
        return if text.starts_with("the service") {
            Caller::Service(name)
        } else {
            Caller::Federated(name)
        };
    }
    let arn = text.split(' ').next().unwrap();
    let id = text.split_once("unique id ").map(|(_, rest)| rest.split(' ').next().unwrap());
    let usual =
        if arn.contains("role/") { "AROAQ3EGRIM6LD2W5YX7Z" } else { "AIDAQ3EGRIM6LD2W5YX7Z" };
    let Some(ContextValue::Known(own)) = example.context.get("aws:PrincipalArn") else { panic!() };
    let caller =
        principal(&[&own[0], arn], if arn.ends_with(":root") { "" } else { id.unwrap_or(usual) });
    Caller::Principal { caller, has_boundary: text.ends_with("boundary") }
}

/// Writes policies. Each choice depends only on the seed and its path, so that one changed choice
/// leaves the rest of the policies as they were.
struct Writer<'a> {
    theme: &'a Theme,
    seed: u64,
    changed: Option<usize>,
    count: usize,
    rng: Rng,
}

impl<'a> Writer<'a> {
    fn new(theme: &'a Theme, seed: u64, changed: Option<usize>) -> Self {
        Self { theme, seed, changed, count: 0, rng: Rng::with_seed(seed) }
    }

    fn choices(mut self) -> usize {
        self.policies();
        self.count
    }

    /// Makes one choice, with random numbers of its own.
    fn part<T>(&mut self, write: impl FnOnce(&mut Self) -> T) -> T {
        let is_changed = self.changed == Some(self.count);
        self.count += 1;
        let own = Rng::with_seed(self.rng.u64(..) ^ if is_changed { self.seed + 1 } else { 0 });
        let outer = std::mem::replace(&mut self.rng, own);
        let written = write(self);
        self.rng = outer;
        written
    }

    fn some<T>(&mut self, max: usize, write: impl Fn(&mut Self) -> T) -> Vec<T> {
        (0..self.rng.usize(1..=max)).map(|_| self.part(&write)).collect()
    }

    fn pick(&mut self, texts: &[&'static str]) -> &'static str {
        self.rng.choice(texts).unwrap()
    }

    fn policies(&mut self) -> Policies {
        let shape = self.theme.shape;
        let kind = if matches!(shape, Shape::Trust | Shape::Assumption) {
            DocumentKind::Trust
        } else {
            DocumentKind::Resource
        };
        if matches!(shape, Shape::Trust | Shape::Resource) {
            let mut policy = ResourcePolicy::new(self.source(kind));
            if self.part(|own| own.rng.u8(..8) == 0) {
                policy.stale_arns.push(PRINCIPALS[4].1.to_owned());
            }
            if shape == Shape::Trust && self.rng.u8(..6) == 0 {
                policy.naming = Naming::Direct;
            }
            return Policies::Resource(policy);
        }
        let sources = |own: &mut Self| own.some(2, |own| own.source(DocumentKind::Identity));
        let mut layers =
            Layers { identity: vec![self.source(DocumentKind::Identity)], ..Layers::default() };
        if shape == Shape::Identity {
            return Policies::Principal(layers);
        }
        layers.boundary = self.part(|own| (own.rng.u8(..4) == 0).then(|| sources(own)));
        layers.session = self.part(|own| (own.rng.u8(..6) == 0).then(|| sources(own)));
        layers.guard_rails = self.part(|own| (own.rng.u8(..6) == 0).then(|| own.some(2, sources)));
        let (arns, id) = CALLERS[self.rng.usize(..2)];
        let caller = principal(arns, id);
        let owner = self.pick(&["111111111111", "111111111111", "222222222222"]).parse().unwrap();
        let bindings = bindings(&caller);
        if shape == Shape::Assumption {
            let trust = self.source(kind);
            return Policies::Assumption(Assumption { layers, caller, owner, trust, bindings });
        }
        if shape == Shape::WithResource {
            let sessions = [CallerSession::None, CallerSession::Temporary, CallerSession::Scoped];
            let (session, has_boundary) =
                (self.rng.choice(sessions).unwrap(), layers.boundary.is_some());
            let sources = vec![self.source(kind)];
            layers.resource =
                Some(ResourceLayer { sources, bindings, caller, session, owner, has_boundary });
        }
        Policies::Principal(layers)
    }

    fn source(&mut self, kind: DocumentKind) -> Source {
        let write =
            |own: &mut Self| document(&Value::from(own.some(3, |own| own.statement(kind))), kind);
        let sides = if self.rng.u8(..8) == 0 { 2 } else { 1 };
        let mut source = source(self.some(sides, write));
        source.certain = kind == DocumentKind::Trust || self.rng.u8(..16) != 0;
        source
    }

    fn statement(&mut self, kind: DocumentKind) -> Value {
        let theme = self.theme;
        let effect = self.pick(&["Allow", "Allow", "Allow", "Deny"]);
        let mut statement = json!({"Effect": effect});
        let is_trust = kind == DocumentKind::Trust;
        let can_negate = !is_trust && theme.action_patterns.len() > 1;
        let name = if can_negate && self.rng.u8(..6) == 0 { "NotAction" } else { "Action" };
        statement[name] = self.some(2, |own| own.pick(theme.action_patterns)).into();
        if !is_trust {
            let name =
                if theme.length > 0 && self.rng.u8(..6) == 0 { "NotResource" } else { "Resource" };
            statement[name] = self.some(2, Self::resource).into();
        }
        if kind != DocumentKind::Identity {
            let is_negated = !is_trust && effect == "Deny" && self.rng.bool();
            let mut principals = json!({});
            for (kind, value) in self.some(3, |own| own.rng.choice(PRINCIPALS).unwrap()) {
                let mut values = principals[kind].as_array().cloned().unwrap_or_default();
                values.push(value.into());
                principals[kind] = values.into();
            }
            statement[if is_negated { "NotPrincipal" } else { "Principal" }] = principals;
        }
        let is_about_keys = theme.length == 0 && theme.shape == Shape::Identity;
        let conditions = self.some(2, |own| {
            let key = own.rng.choice(theme.keys).filter(|key| !key.operators.is_empty())?;
            (own.rng.u8(..8) < if is_about_keys { 7 } else { 2 }).then(|| own.condition(key))
        });
        statement["Condition"] = Map::from_iter(conditions.into_iter().flatten()).into();
        statement
    }

    fn resource(&mut self) -> String {
        let Theme { prefix, pieces, length, .. } = *self.theme;
        if length == 0 || self.rng.u8(..if length == 1 { 3 } else { 8 }) == 0 {
            return "*".to_owned();
        }
        format!("{prefix}{}", self.some(length, |own| own.pick(pieces)).concat())
    }

    fn condition(&mut self, key: &Key) -> (String, Value) {
        let operator = self.part(|own| own.pick(key.operators));
        let is_boolean = matches!(operator, "Null" | "Bool");
        let operands = if is_boolean { &["true", "false"] } else { key.operands };
        let operands = self.some(2, |own| own.pick(operands));
        let [before, after] =
            [&["", "", "", "ForAllValues:", "ForAnyValue:"][..], &["", "", "", "IfExists"]].map(
                |texts| if operator == "Null" { "" } else { self.part(|own| own.pick(texts)) },
            );
        (format!("{before}{operator}{after}"), json!({key.name: operands}))
    }
}
