//! Reads a principal's policies: the calls that they may allow, and whether they make an
//! administrator.
//!
//! An *administrator* can call a service that no policy names, and can give a policy to a user or
//! role that no policy names. It is *unlimited* if it can do so in all four ways, from any network
//! and without MFA.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::{Arc, LazyLock},
};

use model::fold;
use policy::{
    Context, Document, DocumentKind, Effect, Layers, Principal, Privilege, Source, SourceLabel,
    Statement,
    analysis::{Difference, Policies, Requests, Texts},
    facts,
};

use super::call::{ADDRESS, ADMINISTRATOR, Call, Order, POLICY_KEY};
use crate::{
    ACTIONS, COMMANDS,
    analysis::{
        Step,
        probe::{Probe, limit_to},
        subject::{Subject, TAGS, Trust, USER_ID, documents},
    },
    authz::{authorize::Extra, ways_in::WayIn},
    call::rules::Demands,
    import::LOAD_POLICIES,
};

const ANY_ACTION: &str = "unnamed-service:AnyAction";
pub(super) const IMPORT: &str = "writ:ImportAccount";
pub(super) const GRANT: &str = "CreateGrant";
/// The prefixes of the keys that a caller can arrange for.
pub(super) const CHOSEN_KEYS: [&str; 8] = [
    "aws:sourceip",
    "aws:multifactorauth",
    "aws:securetransport",
    "aws:useragent",
    "aws:requestedregion",
    "aws:currenttime",
    "aws:epochtime",
    "sts:",
];
/// The most documents in the cache, which keeps those of undone commands alive.
const CACHED_MAX: usize = 50_000;

/// A set of the search's actions.
pub(super) type Actions = u128;

/// The bit of each action, and its name in lower case.
static BITS: LazyLock<BTreeMap<String, (Actions, String)>> = LazyLock::new(|| {
    let moves = COMMANDS.iter().filter(|row| row.is_move && row.demands != Demands::Others);
    let lists = [
        ANY_ACTION,
        IMPORT,
        LOAD_POLICIES,
        &ACTIONS.powers.taking,
        &ACTIONS.powers.preparing,
        &ACTIONS.powers.editing,
    ];
    let others = lists.into_iter().flat_map(str::split_whitespace).map(str::to_owned);
    let all = BTreeSet::from_iter(moves.map(|row| row.policy_action()).chain(others));
    all.into_iter().zip(0..).map(|(it, index)| (it.clone(), (1 << index, fold(&it)))).collect()
});

/// Returns the actions that the holder of a credential can use.
pub(super) fn actions_by(way: WayIn) -> Actions {
    let rows = COMMANDS
        .iter()
        .filter(|it| way.runs(if it.has_link && way.runs(GRANT) { GRANT } else { it.name }));
    if way.runs("") {
        Actions::MAX
    } else {
        rows.fold(0, |all, it| all | actions(&it.policy_action()))
    }
}

/// Returns the set of some actions, which spaces separate.
pub(super) fn actions(names: &str) -> Actions {
    names.split(' ').filter_map(|name| BITS.get(name)).fold(0, |all, (bit, _)| all | bit)
}

/// The part that some policies can play in an escalation.
#[derive(Clone, Copy, Default)]
pub(super) struct Worth {
    pub(super) allows: Actions,
    pub(super) denies: bool,
    /// One of them allows everything, and denies nothing.
    pub(super) is_total: bool,
}

type Cached = (Arc<Document>, Rc<[Actions]>);

pub(in crate::analysis) struct Judge<'a> {
    pub(in crate::analysis) probe: &'a Probe<'a>,
    /// The actions of each statement of a document.
    cache: RefCell<BTreeMap<*const Document, Cached>>,
}

impl<'a> Judge<'a> {
    pub(in crate::analysis) fn new(probe: &'a Probe<'a>) -> Self {
        Self { probe, cache: RefCell::default() }
    }

    /// Returns the search's actions in each statement of a document.
    pub(super) fn actions_in(&self, document: &Arc<Document>) -> Rc<[Actions]> {
        let mut cache = self.cache.borrow_mut();
        if cache.len() > CACHED_MAX {
            cache.clear();
        }
        let of = |it: &Statement| {
            BITS.values().filter(|(_, name)| it.is_about(name)).map(|it| it.0).sum()
        };
        let read = || (Arc::clone(document), document.statements().iter().map(of).collect());
        Rc::clone(&cache.entry(Arc::as_ptr(document)).or_insert_with(read).1)
    }

    /// Returns the statements that are about the search's actions.
    pub(super) fn statements<'s>(
        &self,
        sources: impl IntoIterator<Item = &'s Source>,
    ) -> Vec<(&'s Statement, Actions)> {
        let mut all = Vec::new();
        for document in sources.into_iter().flat_map(|source| &source.alternatives) {
            let actions = self.actions_in(document);
            all.extend(
                document.statements().iter().zip(actions.iter().copied()).filter(|it| it.1 != 0),
            );
        }
        all
    }

    pub(super) fn worth<'s>(&self, sources: impl IntoIterator<Item = &'s Source>) -> Worth {
        let mut worth = Worth::default();
        for source in sources {
            let all = self.statements([source]);
            let denies = all.iter().any(|(statement, _)| statement.effect() == Effect::Deny);
            worth.denies |= denies;
            for (statement, actions) in all.iter().filter(|it| it.0.effect() == Effect::Allow) {
                worth.allows |= actions;
                worth.is_total |= actions.count_ones() as usize == BITS.len()
                    && (source.certain && source.alternatives.len() == 1 && !denies)
                    && statement.read_keys().next().is_none()
                    && !statement.excepts_resources()
                    && statement.resource_patterns(&Context::new()) == ["*"];
            }
        }
        worth
    }

    /// Returns the number of `Deny` statements about the search's actions.
    pub(in crate::analysis) fn denies(&self, layers: &Layers) -> usize {
        self.statements(&layers.identity).iter().filter(|it| it.0.effect() == Effect::Deny).count()
    }

    /// Returns the actions and resource patterns that a principal's policies may allow.
    pub(super) fn powers(&self, subject: &Subject) -> Vec<(Actions, String)> {
        let limit =
            subject.layers.boundary.as_ref().map_or(Actions::MAX, |it| self.worth(it).allows);
        let (mut powers, no_keys) = (Vec::new(), Context::new());
        for (statement, actions) in self.statements(&subject.layers.identity) {
            let is_free = statement.variable_keys().next().is_some()
                && subject.has_free_tags(self.probe.analyzer);
            let patterns = match (statement.effect(), statement.excepts_resources()) {
                (Effect::Deny, _) => continue,
                (Effect::Allow, true) => vec!["*".to_owned()],
                (Effect::Allow, false) => {
                    statement.resource_patterns(if is_free { &no_keys } else { &subject.keys })
                }
            };
            powers.extend(patterns.into_iter().map(|pattern| (actions & limit, pattern)));
        }
        powers
    }

    /// Returns a call that shows the principal to be an administrator.
    pub(in crate::analysis) fn administers(&self, subject: &Subject) -> Option<Step> {
        (self.worth(&subject.layers.identity).allows & actions(ANY_ACTION) != 0).then_some(())?;
        let found = self.granting(subject, false).flatten().next()?;
        let mut requests = subject.requests_with(
            self.probe.calls,
            &|key| !is_chosen(key),
            subject.has_free_tags(self.probe.analyzer),
        );
        (requests.actions, requests.resources) = (Texts::only(ANY_ACTION), Texts::only("*"));
        // A service control policy limits every administrator alike.
        let layers = Layers { guard_rails: None, ..subject.layers.clone() };
        self.probe.example(subject, &Policies::Principal(layers), &requests)?;
        Some(Step::of(&subject.arn, found))
    }

    /// Returns true if an administrator is unlimited.
    pub(super) fn is_unlimited(&self, administrator: &Subject) -> bool {
        let mut subject = administrator.clone();
        subject.layers.guard_rails = None;
        self.granting(&subject, true).all(|found| found.is_some())
    }

    fn granting(
        &self,
        subject: &Subject,
        is_plain: bool,
    ) -> impl Iterator<Item = Option<Difference>> {
        let ways = [("Attach", "User"), ("Put", "User"), ("Attach", "Role"), ("Put", "Role")];
        ways.into_iter().map(move |(verb, word)| {
            let arn = format!("arn:aws:iam::{}:{}/unnamed", subject.entity.account, fold(word));
            let call = Call::new(Order::Ask, &format!("iam:{verb}{word}Policy"), arn);
            let call = if verb == "Attach" { call.with(POLICY_KEY, ADMINISTRATOR) } else { call };
            self.example(subject, &call, (&Extra::new(), None), is_plain)
        })
    }

    /// Searches for the circumstances in which a real call is allowed. `target` has the keys of its
    /// resource, and the trust policy of a role to assume. A plain call has no MFA and comes from
    /// [`ADDRESS`].
    pub(super) fn example(
        &self,
        subject: &Subject,
        call: &Call,
        (keys, trust): (&Extra, Option<&Trust>),
        is_plain: bool,
    ) -> Option<Difference> {
        let Probe { analyzer, calls, .. } = self.probe;
        let mut requests =
            subject.requests_with(calls, &|key| !is_chosen(key), subject.has_free_tags(analyzer));
        requests.actions = Texts::only(&call.action);
        limit_to(&mut requests, &call.resource, keys);
        call.keys.iter().for_each(|(key, value)| requests.fixed.insert(key, value));
        let tags = call.keys.iter().filter_map(|(key, _)| key.strip_prefix("aws:RequestTag/"));
        if tags.clone().next().is_some() && call.open.is_none() {
            requests.fixed.insert_many("aws:TagKeys", tags);
        }
        requests.fixed.insert("aws:ViaAWSService", "false");
        if trust.is_none() {
            requests.fixed.insert("aws:RequestedRegion", Privilege::IAM_REGION);
        }
        let trusted = trust.iter().flat_map(|it| &it.policy.source.alternatives).map(|it| &**it);
        let statements = documents(&subject.layers).chain(trusted).flat_map(Document::statements);
        let read = BTreeSet::from_iter(statements.flat_map(Statement::read_keys));
        let is_open = |key| is_chosen(key) || call.open.is_some_and(|it| it.has(key));
        let closed = read.iter().filter(|key| !is_open(key) && !is_of_session(subject, key));
        requests.closed_prefixes.extend(closed.map(ToString::to_string));
        // A session can replace a tag of its role, but cannot remove it.
        let kept =
            read.iter().filter(|key| key.starts_with(TAGS) && requests.usual.get(key).is_some());
        requests.matching.extend(kept.map(|key| (key.to_string(), "*".to_owned())));
        if !subject.is_role() {
            [facts::GROUPS, facts::GROUP_IDS]
                .iter()
                .for_each(|key| requests.fixed.insert_unknown(key));
        }
        if is_plain {
            requests.fixed.insert("aws:SourceIp", ADDRESS.to_string());
            requests
                .fixed
                .insert_many("aws:MultiFactorAuthPresent", subject.is_role().then_some("false"));
            requests.closed_prefixes.push("aws:multifactorauth".to_owned());
        }
        let session = read.contains("aws:sourceip").then(|| vec![WITH_ADDRESS.clone()]);
        let mut layers = Layers { session, ..subject.layers.clone() };
        if let Some(parameters) = call.open {
            layers.boundary.get_or_insert_default().push(only_if(parameters.bounds));
        }
        let policies = match trust.map(|trust| subject.assumption(trust)) {
            Some(own) => Policies::Assumption(policy::analysis::Assumption { layers, ..own }),
            None => Policies::Principal(layers),
        };
        let ask = |requests: &Requests| self.probe.example(subject, &policies, requests);
        let with_key =
            (!subject.is_role() && read.contains("aws:tokenissuetime")).then(|| ask(&requests));
        requests.fixed.insert("aws:TokenIssueTime", calls.not_before?.to_string());
        with_key.flatten().or_else(|| ask(&requests))
    }
}

/// Allows the requests that have a source address, as each real one does.
static WITH_ADDRESS: LazyLock<Source> =
    LazyLock::new(|| only_if(r#"{"Null": {"aws:SourceIp": "false"}}"#));

/// Returns a policy that allows the calls which meet a condition.
fn only_if(condition: &str) -> Source {
    let head = r#""Effect": "Allow", "Action": ["iam:*", "sts:*", "writ:*"], "Resource": "*""#;
    let text = format!(r#"{{"Statement": {{{head}, "Condition": {condition}}}}}"#);
    let document = Document::parse(&text, DocumentKind::Session).expect("the text is valid");
    Source { label: SourceLabel::Session, certain: true, alternatives: vec![Arc::new(document)] }
}

pub(super) fn is_chosen(key: &str) -> bool {
    CHOSEN_KEYS.iter().any(|prefix| key.starts_with(prefix))
}

/// Returns true if the subject stands for all sessions of a role, and those can differ in a key.
pub(super) fn is_of_session(subject: &Subject, key: &str) -> bool {
    let mut trusted = subject.trust.iter().flat_map(Trust::principals);
    let is_claim =
        facts::is_claim(key) || key.starts_with("saml:") || key == "aws:federatedprovider";
    let is_own = key.starts_with(TAGS) || [USER_ID, "aws:sourceidentity"].contains(&key);
    subject.is_role()
        && !subject.is_session
        && (is_own || is_claim && trusted.any(|it| matches!(it, Principal::Federated(_))))
}
