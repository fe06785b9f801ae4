//! The actions outside IAM that show or control as much as IAM's own.
//!
//! "Everything except IAM" is a common policy, and its author did not mean "and add a node that
//! holds every key". So each such action has *counterparts* in IAM, and a wildcard stops covering
//! the action where the policies withhold a counterpart.
//!
//! **Invariants.** The rule only takes an `Allow` away, so its refusals are implicit. It applies to
//! each layer separately: a name in an identity policy does not get past a permissions boundary. An
//! `Allow` that names the action's service is never affected.

mod control;

use std::cell::LazyCell;

use crate::{
    Context, Effect, Request, Source, Statement,
    budget::{Budget, DECISION_STEPS_MAX, Scope},
    evaluate::Found,
    exception::equals,
    kubernetes,
    pattern::Pattern,
    statement::{Actions, Resources},
    truth::Truth,
};

/// The part of IAM that an action of another service amounts to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privilege {
    /// None.
    Ordinary,
    /// The action shows an account's users, groups, roles or policies.
    ReadsEntities,
    /// The action shows the state of credentials.
    ReadsCredentials,
    /// The action lets its caller become an administrator, or lock the administrators out.
    Control,
}

/// Every `writ:` action and Kubernetes verb, and the privileged actions of AWS's services. Another
/// `writ:` or `kubernetes:` action counts as [`Privilege::Control`]. Merges read the table, so a
/// change of its Kubernetes verbs or of its actions of `Control` needs a feature level.
const ACTIONS: &[(&str, Privilege)] = {
    use Privilege::{Control, Ordinary, ReadsCredentials, ReadsEntities};
    &[
        // A check answers one question about a principal that the caller already knows.
        ("writ:check", Ordinary),
        ("writ:getclusterstatus", Ordinary),
        ("writ:getkeystatus", Ordinary),
        ("writ:waitforpropagation", Ordinary),
        // No decision reads the catalog of actions.
        ("writ:deleteservice", Ordinary),
        ("writ:getservice", Ordinary),
        ("writ:listservices", Ordinary),
        ("writ:putservice", Ordinary),
        ("writ:compareprincipalaccess", ReadsEntities),
        ("writ:getexplanation", ReadsEntities),
        ("writ:getownaccess", ReadsEntities),
        ("writ:getprincipalaccess", ReadsEntities),
        ("writ:listaccessfindings", ReadsEntities),
        ("writ:listconflicts", ReadsEntities),
        ("writ:listgrants", ReadsEntities),
        ("writ:listprincipalswithaccess", ReadsEntities),
        ("writ:watchchanges", ReadsEntities),
        // A request grants nothing, but shows that a group exists.
        ("writ:requestaccess", ReadsEntities),
        // A plan quotes the values in a principal's policies.
        ("writ:plan", ReadsEntities),
        ("writ:getcompliancereport", ReadsCredentials),
        ("writ:listjointokens", ReadsCredentials),
        // Each change of these three needs its own IAM action, so only their replies count.
        ("writ:applycompliancepreset", ReadsCredentials),
        ("writ:importaccount", ReadsEntities),
        ("writ:resolveconflict", ReadsEntities),
        ("writ:acceptaccessfinding", Control),
        ("writ:createaccount", Control),
        ("writ:createbackup", Control),
        ("writ:createjointoken", Control),
        ("writ:createrootlink", Control),
        ("writ:loadmanagedpolicies", Control),
        ("writ:removenode", Control),
        ("writ:revokejointoken", Control),
        ("writ:rotatekey", Control),
        ("writ:setclusterprofile", Control),
        // A read is `Control` for the objects that `kubernetes::is_sensitive` lists.
        ("kubernetes:get", Ordinary),
        ("kubernetes:list", Ordinary),
        ("kubernetes:watch", Ordinary),
        // A writer can bind a role, or run a pod as any service account.
        ("kubernetes:approve", Control),
        ("kubernetes:bind", Control),
        ("kubernetes:create", Control),
        ("kubernetes:delete", Control),
        ("kubernetes:deletecollection", Control),
        ("kubernetes:escalate", Control),
        ("kubernetes:impersonate", Control),
        ("kubernetes:patch", Control),
        ("kubernetes:sign", Control),
        ("kubernetes:update", Control),
        // Service control policies limit every principal of the member accounts.
        ("organizations:attachpolicy", Control),
        ("organizations:createpolicy", Control),
        ("organizations:deletepolicy", Control),
        ("organizations:detachpolicy", Control),
        ("organizations:updatepolicy", Control),
        ("sts:assumeroot", Control),
    ]
};

impl Privilege {
    /// The region of every IAM call.
    pub const IAM_REGION: &str = "us-east-1";

    /// Pairs each key of a resource's account with the principal's key that has the same value in
    /// an IAM call. A context with the first key needs the second one too.
    pub const ACCOUNT_KEYS: [(&str, &str); 3] = [
        ("aws:resourceaccount", "aws:principalaccount"),
        ("aws:resourceorgid", "aws:principalorgid"),
        ("aws:resourceorgpaths", "aws:principalorgpaths"),
    ];

    /// The services that have privileged actions.
    pub const SERVICES: [&str; 4] = [kubernetes::SERVICE, "organizations", "sts", "writ"];

    /// Returns the actions in the table, in lower case.
    pub(crate) fn actions() -> impl Iterator<Item = &'static str> {
        ACTIONS.iter().map(|(name, _)| *name)
    }

    /// Returns the privilege of an action on a resource.
    pub fn of(action: &str, resource: &str) -> Self {
        let service = service_of(action);
        if equals(service, kubernetes::SERVICE) {
            let listed = Self::listed(action).filter(|_| !kubernetes::is_sensitive(resource));
            listed.unwrap_or(Self::Control)
        } else if equals(service, "writ") {
            Self::listed(action).unwrap_or(Self::Control)
        } else if equals(service, "organizations") || equals(service, "sts") {
            Self::listed(action).unwrap_or(Self::Ordinary)
        } else {
            Self::Ordinary
        }
    }

    /// Returns the action's entry in the table, if it has one.
    pub fn listed(action: &str) -> Option<Self> {
        let folded = (!action.is_ascii()).then(|| model::fold(action));
        let action = folded.as_deref().unwrap_or(action);
        ACTIONS
            .iter()
            .find(|(name, _)| action.eq_ignore_ascii_case(name))
            .map(|(_, privilege)| *privilege)
    }

    /// The IAM actions, none of which the policies may withhold.
    fn counterparts(self) -> &'static [&'static str] {
        match self {
            Self::Ordinary => &[],
            Self::ReadsEntities => {
                &["iam:getaccountauthorizationdetails", "iam:getuserpolicy", "iam:listusers"]
            }
            Self::ReadsCredentials => &["iam:getcredentialreport"],
            Self::Control => &[
                "iam:attachrolepolicy",
                "iam:attachuserpolicy",
                "iam:createaccesskey",
                "iam:createpolicyversion",
                "iam:createrole",
                "iam:createuser",
                "iam:putrolepolicy",
                "iam:putuserpolicy",
                "iam:updateassumerolepolicy",
            ],
        }
    }

    /// The condition keys, or their prefixes, that differ between one caller's counterpart calls.
    pub(crate) fn varying_keys(self) -> &'static [&'static str] {
        match self {
            Self::Ordinary | Self::ReadsCredentials => &[],
            Self::ReadsEntities => &["aws:resourcetag/", "iam:resourcetag/"],
            Self::Control => &[
                "aws:requesttag/",
                "aws:resourcetag/",
                "aws:tagkeys",
                "iam:permissionsboundary",
                "iam:policyarn",
                "iam:resourcetag/",
            ],
        }
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The author of a policy. AWS counts as a customer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Author {
    #[default]
    Customer,
    /// Writ. A built-in policy adds `writ:` actions to IAM's, so it does not count as naming them.
    BuiltIn,
}

/// The privileges whose counterparts one statement withholds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Withheld {
    bits: u8,
    /// True for an `Allow` whose conditions may hold for a request, and for no IAM call.
    pub(crate) is_conditional: bool,
    author: Author,
}

impl Withheld {
    /// A `Deny` withholds a counterpart if it covers that on any IAM resource. An `Allow` does if
    /// it leaves that out, on any IAM resource.
    pub(crate) fn by(statement: &Statement, author: Author) -> Self {
        let is_relevant = statement.may_be_of_service(match (statement.effect, author) {
            (Effect::Deny, _) => &["iam:"],
            (Effect::Allow, Author::BuiltIn) => &["writ:"],
            // Any other `Allow` names each service that it covers.
            (Effect::Allow, Author::Customer) => &[],
        });
        if !is_relevant {
            return Self { author, ..Self::default() };
        }
        let (context, budget) = (Context::new(), Budget::new(DECISION_STEPS_MAX));
        let scope = Scope { context: &context, budget: &budget };
        let (on_iam, spares_iam) = match &statement.resources {
            Resources::All => (false, false),
            Resources::Any(patterns) => (patterns.iter().any(may_be_of_iam), false),
            Resources::AllBut(patterns) => (true, patterns.iter().any(may_be_of_iam)),
        };
        let (Actions::Any(patterns) | Actions::AllBut(patterns)) = &statement.actions;
        let covers = |action: &str| {
            let listed = Truth::any(patterns.iter().map(|one| one.matches_folded(action, scope)));
            if matches!(statement.actions, Actions::Any(_)) { listed } else { listed.not() }
        };
        let withholds = |action: &&str| match statement.effect {
            Effect::Deny => on_iam && covers(action) != Truth::False,
            Effect::Allow => spares_iam || covers(action) != Truth::True,
        };
        let all = [Privilege::ReadsEntities, Privilege::ReadsCredentials, Privilege::Control];
        let withheld = all.into_iter().filter(|one| one.counterparts().iter().any(withholds));
        let bits = withheld.fold(0, |bits, privilege| bits | privilege.bit());
        let is_conditional = statement.effect == Effect::Allow && !statement.conditions.is_empty();
        Self { bits, is_conditional, author }
    }

    pub(crate) fn is_empty(self) -> bool {
        self.bits == 0 && !self.is_conditional
    }

    pub(crate) fn is_customers(self) -> bool {
        self.author == Author::Customer
    }

    pub(crate) fn contains(self, privilege: Privilege) -> bool {
        self.bits & privilege.bit() != 0
    }
}

/// Returns the statements with which the policies of one layer allow a request.
pub(crate) fn allows<'a>(
    layer: &'a [Source],
    request: &Request<'_>,
    budget: &Budget,
) -> Vec<Found<'a>> {
    let privilege = Privilege::of(request.action, request.resource);
    let scope = Scope { context: request.context, budget };
    let iam_call = LazyCell::new(|| iam_context(request.context, privilege));
    let may_hold_for_iam = |statement: &Statement| {
        statement.conditions_hold(Scope { context: &iam_call, budget }) != Truth::False
    };
    let is_privileged = privilege != Privilege::Ordinary;
    let documents = layer.iter().flat_map(|source| &source.alternatives);
    let is_denied = is_privileged
        && documents.flat_map(|document| document.statements()).any(|statement| {
            statement.effect == Effect::Deny
                && statement.withheld.contains(privilege)
                && (statement.conditions_hold(scope) != Truth::False || may_hold_for_iam(statement))
        });
    let counts = |statement: &Statement| {
        let is_withheld = is_denied
            || statement.withheld.contains(privilege)
            || is_privileged && statement.withheld.is_conditional && !may_hold_for_iam(statement);
        !is_withheld || names(statement, request, scope)
    };
    layer.iter().flat_map(|source| source.allows_by(request, budget, counts)).collect()
}

/// Returns the context that an IAM call of the same caller would have, on any entity.
pub(crate) fn iam_context(request: &Context, privilege: Privilege) -> Context {
    let mut context = request.clone();
    context.insert("aws:RequestedRegion", Privilege::IAM_REGION);
    for (resource, principal) in Privilege::ACCOUNT_KEYS {
        if let Some(value) = request.get(principal) {
            context.insert_value(resource, value.clone());
        }
    }
    privilege.varying_keys().iter().for_each(|prefix| context.insert_unknown_under(prefix));
    context
}

/// Returns true if the statement spells out the action's service, in an action or in a resource.
fn names(statement: &Statement, request: &Request<'_>, scope: Scope<'_>) -> bool {
    names_in_action(statement, request.action, scope)
        || naming_resources(statement, request.action)
            .any(|pattern| pattern.matches(request.resource, scope) == Truth::True)
}

/// Returns true if a pattern that matches the action spells out its service.
pub(crate) fn names_in_action(statement: &Statement, action: &str, scope: Scope<'_>) -> bool {
    let Actions::Any(patterns) = &statement.actions else { return false };
    spelling(statement, patterns, 0, action).any(|one| one.matches(action, scope) == Truth::True)
}

/// Returns the statement's resource patterns that spell out the action's service.
pub(crate) fn naming_resources<'a>(
    statement: &'a Statement,
    action: &'a str,
) -> impl Iterator<Item = &'a Pattern> {
    let patterns = match &statement.resources {
        Resources::Any(patterns) => patterns.as_slice(),
        Resources::All | Resources::AllBut(_) => &[],
    };
    spelling(statement, patterns, 2, action)
}

/// Returns the patterns of a customer's statement that have the action's service as field `part`.
pub(crate) fn spelling<'a>(
    statement: &'a Statement,
    patterns: &'a [Pattern],
    part: usize,
    action: &'a str,
) -> impl Iterator<Item = &'a Pattern> {
    patterns.iter().filter(move |pattern| {
        let is_service = |own| equals(service_of(action), own);
        statement.withheld.author == Author::Customer
            && pattern.skeleton().split(':').nth(part).is_some_and(is_service)
    })
}

fn service_of(action: &str) -> &str {
    action.split_once(':').map_or("", |(service, _)| service)
}

fn may_be_of_iam(resource: &Pattern) -> bool {
    resource.skeleton().split(':').nth(2).is_none_or(|service| service == "iam")
}

#[cfg(test)]
mod tests {
    use super::ACTIONS;
    use crate::catalog::Catalog;

    #[test]
    fn every_classified_action_is_in_the_catalog() {
        let catalog = Catalog::built_in();
        let missing = ACTIONS.iter().filter(|(name, _)| catalog.action(name).is_none());
        assert_eq!(missing.collect::<Vec<_>>(), Vec::<&(_, _)>::new());
    }
}
