//! The rules that follow from the shape of Kubernetes' resources,
//! `arn:aws:kubernetes:::CLUSTER/NAMESPACE/GROUP/RESOURCE[:SUBRESOURCE]/NAME`.
//!
//! A list or a watch returns each object in full, and `deletecollection` deletes each. So a `Deny`
//! that protects one object also refuses a request for a collection that may hold the object.
//!
//! **Invariants.** Only a `Deny` is compared with a collection's members. An `Allow` must match the
//! request's own resource.

use crate::{
    Context, Effect, Request, Statement,
    budget::{Budget, Scope},
    exception::equals,
    pattern::Slot,
    statement::{Actions, Resources},
    truth::Truth,
};

pub(crate) const SERVICE: &str = "kubernetes";
const PREFIX: &str = "arn:aws:kubernetes:::";
const RBAC: &str = "rbac.authorization.k8s.io";

/// Each action on a collection, with the action that it performs on every member.
const ON_COLLECTIONS: [(&str, &str); 3] = [
    ("kubernetes:list", "kubernetes:get"),
    ("kubernetes:watch", "kubernetes:get"),
    ("kubernetes:deletecollection", "kubernetes:delete"),
];

/// Two names that no policy mentions. A pattern that matches both matches every name.
const STRANGERS: [&str; 2] = ["\u{1}", "\u{2}\u{3}\u{4}"];

/// The parts of an object's ARN. The namespace and the name may be empty.
struct Object<'a> {
    cluster: &'a str,
    namespace: &'a str,
    group: &'a str,
    resource: &'a str,
    name: &'a str,
}

impl<'a> Object<'a> {
    fn parse(arn: &'a str) -> Option<Self> {
        let mut parts = arn.strip_prefix(PREFIX)?.splitn(5, '/');
        let cluster = parts.next().filter(|cluster| !cluster.contains(':'))?;
        let (namespace, group) = (parts.next()?, parts.next()?);
        Some(Self { cluster, namespace, group, resource: parts.next()?, name: parts.next()? })
    }
}

/// Returns true if reading the resource gives credentials, a shell or the cluster's role bindings.
/// So does a resource that Writ cannot read, or that stands for several kinds.
pub(crate) fn is_sensitive(arn: &str) -> bool {
    let Some(Object { group, resource, .. }) = Object::parse(arn) else {
        // A URL that is no object, such as `demo:/metrics`.
        let path = arn.strip_prefix(PREFIX).and_then(|rest| rest.split_once(':'));
        return path.is_none_or(|(cluster, _)| cluster.contains('/'));
    };
    let (kind, subresource) = resource.split_once(':').unwrap_or((resource, ""));
    matches!(group, RBAC | "*")
        || matches!(kind, "secrets" | "*")
        || matches!(subresource, "attach" | "exec" | "portforward" | "proxy" | "*")
}

/// Returns true if the statement could refuse a collection because of one member.
pub(crate) fn may_protect_members(statement: &Statement) -> bool {
    statement.effect == Effect::Deny && statement.may_be_of_service(&["kubernetes:"])
}

pub(crate) fn is_on_collection(action: &str) -> bool {
    ON_COLLECTIONS.iter().any(|(listed, _)| equals(action, listed))
}

/// The objects that a request for a collection reaches.
pub(crate) struct Members<'a> {
    action: &'a str,
    member_action: &'static str,
    /// The members' ARNs.
    shape: Vec<Slot>,
    /// The request's keys, in which the parts that differ between members are unknown.
    context: Context,
}

impl<'a> Members<'a> {
    /// Returns `None` unless the request is for a collection.
    pub(crate) fn of(request: &Request<'a>) -> Option<Self> {
        let (_, member_action) =
            ON_COLLECTIONS.into_iter().find(|(action, _)| equals(request.action, action))?;
        let Object { cluster, namespace, group, resource, name } = Object::parse(request.resource)?;
        let (mut shape, mut context) = (Vec::new(), request.context.clone());
        let text = |text: String| text.chars().map(Slot::Char).collect::<Vec<_>>();
        shape.extend(text(format!("{PREFIX}{cluster}/{namespace}")));
        // An empty namespace means all namespaces, or a kind that has none. A review does not say
        // which, so the rule covers only the kind whose contents are secret.
        if (namespace, group, resource) == ("", "core", "secrets") {
            shape.push(Slot::Run { without: &['/', ':'] });
            context.insert_unknown("kubernetes:namespace");
        }
        shape.extend(text(format!("/{group}/{resource}/{name}")));
        if name.is_empty() {
            shape.push(Slot::Run { without: &['/'] });
            context.insert_unknown("kubernetes:name");
        }
        Some(Self { action: request.action, member_action, shape, context })
    }

    /// Returns true if the statement may deny the request for at least one member.
    pub(crate) fn are_protected_by(&self, statement: &Statement, budget: &Budget) -> bool {
        let scope = Scope { context: &self.context, budget };
        let covers = |action: &str| statement.names_action(action, scope) != Truth::False;
        // A `NotAction` that lists the collection's verb exempts it on purpose.
        let is_implied = matches!(statement.actions, Actions::Any(_));
        let fits = || match &statement.resources {
            Resources::All => true,
            Resources::Any(patterns) => {
                patterns.iter().any(|pattern| pattern.may_match_shape(&self.shape, scope))
            }
            Resources::AllBut(_) => STRANGERS
                .iter()
                .any(|name| statement.names_resource(&self.example(name), scope) != Truth::False),
        };
        statement.effect == Effect::Deny
            && (covers(self.action) || (is_implied && covers(self.member_action)))
            && fits()
            && statement.conditions_hold(scope) != Truth::False
    }

    /// Returns the ARN of the member that has `name` in each open part.
    fn example(&self, name: &str) -> String {
        let mut arn = String::new();
        for slot in &self.shape {
            match slot {
                Slot::Char(c) => arn.push(*c),
                Slot::Run { without: _ } => arn.push_str(name),
            }
        }
        arn
    }
}
