//! Finds the statements that may allow an action of [`Privilege::Control`].
//!
//! **Invariants.** The answers ignore conditions, and err towards "may". Nodes compute them when
//! they merge, so a change of the table or of Kubernetes' sensitive objects needs a feature level.

use super::{ACTIONS, Privilege, service_of};
use crate::{
    Context, Statement,
    analysis::matcher,
    budget::{Budget, DECISION_STEPS_MAX, Scope},
    kubernetes::{PREFIX, RBAC, SENSITIVE_KINDS, SENSITIVE_SUBRESOURCES, SERVICE},
    pattern::{Pattern, Reading, Slot},
    statement::Actions,
};

/// A verb that neither the table nor a policy lists.
const OTHER_VERB: &str = "kubernetes:\u{1}";
/// In the text of a shape, these stand for one part of an ARN, and for any text.
const PART: char = '\u{1}';
const REST: char = '\u{2}';

impl Privilege {
    /// Returns the table's actions of [`Self::Control`], in lower case. It omits Kubernetes' verbs,
    /// whose privilege depends on the resource.
    pub fn controlling_actions() -> impl Iterator<Item = &'static str> {
        let controlling = ACTIONS.iter().filter(|(_, privilege)| *privilege == Self::Control);
        controlling.map(|(name, _)| *name).filter(|name| service_of(name) != SERVICE)
    }
}

impl Statement {
    /// Returns true if it may cover a request to Kubernetes that has [`Privilege::Control`].
    pub fn may_control_kubernetes(&self) -> bool {
        let covers = |wanted: Privilege| {
            verbs().any(|(verb, privilege)| privilege == wanted && self.is_about(verb))
        };
        if covers(Privilege::Control) || self.covers_unlisted_verb() {
            return self.may_name(&[format!("{PREFIX}{REST}")]);
        }
        covers(Privilege::Ordinary) && self.may_name(&sensitive_shapes())
    }

    /// A pattern such as `kubernetes:get*` means the listed verbs that it matches.
    fn covers_unlisted_verb(&self) -> bool {
        let is_unlisted = |pattern: &Pattern| {
            let text = model::fold(&pattern.skeleton());
            service_of(&text) == SERVICE && !verbs().map(|(verb, _)| verb).any(matcher(&text))
        };
        self.is_about(OTHER_VERB)
            || matches!(&self.actions, Actions::Any(patterns) if patterns.iter().any(is_unlisted))
    }

    /// Returns true if its resources may include an ARN of these shapes.
    fn may_name(&self, shapes: &[String]) -> bool {
        let slot = |c| match c {
            PART => Slot::Run { without: &['/'] },
            REST => Slot::Run { without: &[] },
            c => Slot::Char(c),
        };
        let shapes = Vec::from_iter(shapes.iter().map(|it| Vec::from_iter(it.chars().map(slot))));
        let scope = Scope { context: &Context::new(), budget: &Budget::new(DECISION_STEPS_MAX) };
        let reading = Reading { wildcards: true, variables: false, fold: false };
        let may_match = |text: &String| {
            let pattern = Pattern::parse(text, reading).ok();
            pattern.is_none_or(|it| shapes.iter().any(|shape| it.may_match_shape(shape, scope)))
        };
        self.excepts_resources() || self.resource_patterns(scope.context).iter().any(may_match)
    }
}

fn verbs() -> impl Iterator<Item = (&'static str, Privilege)> {
    ACTIONS.iter().copied().filter(|(name, _)| service_of(name) == SERVICE)
}

/// Returns the shapes of the objects that [`crate::kubernetes::is_sensitive`] lists.
fn sensitive_shapes() -> Vec<String> {
    let groups = [RBAC, "*"].map(|group| format!("{group}/{PART}"));
    let kinds = SENSITIVE_KINDS.map(|kind| format!("{PART}/{kind}"));
    let within_kinds = SENSITIVE_KINDS.map(|kind| format!("{PART}/{kind}:{PART}"));
    let subresources = SENSITIVE_SUBRESOURCES.map(|name| format!("{PART}/{PART}:{name}"));
    let all = groups.into_iter().chain(kinds).chain(within_kinds).chain(subresources);
    all.map(|middle| format!("{PREFIX}{PART}/{PART}/{middle}/{PART}")).collect()
}
