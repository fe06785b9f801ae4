//! The rules that follow from the shape of Kubernetes' resources,
//! `arn:aws:kubernetes:::CLUSTER/NAMESPACE/GROUP/RESOURCE[:SUBRESOURCE]/NAME`.
//!
//! A list or a watch returns each object in full, `deletecollection` deletes each, and a `create`
//! does not name its object. So a `Deny` that protects one object also refuses a request for a
//! collection that may hold the object.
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
pub(crate) const PREFIX: &str = "arn:aws:kubernetes:::";
pub(crate) const RBAC: &str = "rbac.authorization.k8s.io";
pub(crate) const SENSITIVE_KINDS: [&str; 2] = ["secrets", "*"];
pub(crate) const SENSITIVE_SUBRESOURCES: [&str; 5] =
    ["attach", "exec", "portforward", "proxy", "*"];

/// Each action on a collection, with the action that it performs on every member.
pub(crate) const ON_COLLECTIONS: [(&str, &str); 4] = [
    ("kubernetes:list", "kubernetes:get"),
    ("kubernetes:watch", "kubernetes:get"),
    ("kubernetes:deletecollection", "kubernetes:delete"),
    (CREATE, CREATE),
];
/// It never spans namespaces.
pub(crate) const CREATE: &str = "kubernetes:create";

/// The built-in kinds that have no namespace, by group. A review does not distinguish their
/// requests from a request for all namespaces, so every other kind counts as having one. A
/// review puts a namespace's own object into that namespace.
const WITHOUT_NAMESPACE: [(&str, &[&str]); 13] = [
    (
        "admissionregistration.k8s.io",
        &[
            "mutatingadmissionpolicies",
            "mutatingadmissionpolicybindings",
            "mutatingwebhookconfigurations",
            "validatingadmissionpolicies",
            "validatingadmissionpolicybindings",
            "validatingwebhookconfigurations",
        ],
    ),
    ("apiextensions.k8s.io", &["customresourcedefinitions"]),
    ("apiregistration.k8s.io", &["apiservices"]),
    ("certificates.k8s.io", &["certificatesigningrequests", "clustertrustbundles"]),
    ("core", &["componentstatuses", "nodes", "persistentvolumes"]),
    ("flowcontrol.apiserver.k8s.io", &["flowschemas", "prioritylevelconfigurations"]),
    ("metrics.k8s.io", &["nodes"]),
    ("networking.k8s.io", &["ingressclasses", "ipaddresses", "servicecidrs"]),
    ("node.k8s.io", &["runtimeclasses"]),
    (RBAC, &["clusterrolebindings", "clusterroles"]),
    ("resource.k8s.io", &["deviceclasses", "resourceslices"]),
    ("scheduling.k8s.io", &["priorityclasses"]),
    (
        "storage.k8s.io",
        &[
            "csidrivers",
            "csinodes",
            "storageclasses",
            "volumeattachments",
            "volumeattributesclasses",
        ],
    ),
];

/// Returns the group and the resource of each kind that certainly has no namespace.
pub(crate) fn kinds_without_namespace() -> impl Iterator<Item = (&'static str, &'static str)> {
    WITHOUT_NAMESPACE
        .into_iter()
        .flat_map(|(group, kinds)| kinds.iter().map(move |it| (group, *it)))
}

/// Two names that no policy mentions. A pattern that matches both matches every name.
const STRANGERS: [&str; 2] = ["\u{1}", "\u{2}\u{3}\u{4}"];

/// An object that is not sensitive, and one that is.
pub(crate) const EXAMPLES: [&str; 2] =
    ["arn:aws:kubernetes:::c/n/core/pods/p", "arn:aws:kubernetes:::c/n/core/secrets/s"];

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
        || SENSITIVE_KINDS.contains(&kind)
        || SENSITIVE_SUBRESOURCES.contains(&subresource)
}

/// Returns true if an ARN that begins with `prefix` could be that of a Kubernetes resource.
pub(crate) fn may_begin_with(prefix: &str) -> bool {
    prefix.starts_with(PREFIX) || PREFIX.starts_with(prefix)
}

/// Returns true if [`is_sensitive`] is equal for all ARNs that begin with `prefix`.
pub(crate) fn fixes_sensitivity(prefix: &str) -> bool {
    !may_begin_with(prefix) || Object::parse(prefix).is_some()
}

/// Returns true if the statement denies `action` on a collection, or its action on the members.
pub(crate) fn denies_members(statement: &Statement, action: &str, scope: Scope<'_>) -> bool {
    let covers = |action: &str| statement.names_action(action, scope) != Truth::False;
    // A `NotAction` that lists the collection's verb exempts it on purpose.
    let is_implied = matches!(statement.actions, Actions::Any(_));
    let mut listed = ON_COLLECTIONS.iter().filter(|(listed, _)| equals(action, listed));
    statement.effect == Effect::Deny
        && listed.any(|(_, on_member)| covers(action) || (is_implied && covers(on_member)))
}

/// Returns true if the statement could refuse a collection because of one member.
pub(crate) fn may_protect_members(statement: &Statement) -> bool {
    statement.effect == Effect::Deny && statement.may_be_of_service(&["kubernetes:"])
}

pub(crate) fn is_on_collection(action: &str) -> bool {
    ON_COLLECTIONS.iter().any(|(listed, _)| equals(action, listed))
}

/// Returns a context in which a condition may hold if it may hold for a member of any collection.
pub(crate) fn any_member_context(request: &Context) -> Context {
    let mut context = request.clone();
    context.insert_unknown("kubernetes:namespace");
    context.insert_unknown("kubernetes:name");
    context
}

/// The objects that a request for a collection reaches.
pub(crate) struct Members<'a> {
    action: &'a str,
    /// The members' ARNs.
    shape: Vec<Slot>,
    /// The request's keys, in which the parts that differ between members are unknown.
    pub(crate) context: Context,
}

impl<'a> Members<'a> {
    /// Returns `None` unless the request is for a collection.
    pub(crate) fn of(request: &Request<'a>) -> Option<Self> {
        if !is_on_collection(request.action) {
            return None;
        }
        let Object { cluster, namespace, group, resource, name } = Object::parse(request.resource)?;
        let (mut shape, mut context) = (Vec::new(), request.context.clone());
        let text = |text: String| text.chars().map(Slot::Char).collect::<Vec<_>>();
        shape.extend(text(format!("{PREFIX}{cluster}/{namespace}")));
        if namespace.is_empty()
            && !equals(request.action, CREATE)
            && !kinds_without_namespace().any(|kind| kind == (group, resource))
        {
            shape.push(Slot::Run { without: &['/', ':'] });
            context.insert_unknown("kubernetes:namespace");
        }
        shape.extend(text(format!("/{group}/{resource}/{name}")));
        if name.is_empty() {
            shape.push(Slot::Run { without: &['/'] });
            context.insert_unknown("kubernetes:name");
        }
        Some(Self { action: request.action, shape, context })
    }

    /// Returns true if the statement may deny the request for at least one member.
    pub(crate) fn are_protected_by(&self, statement: &Statement, budget: &Budget) -> bool {
        let scope = Scope { context: &self.context, budget };
        denies_members(statement, self.action, scope)
            && self.may_be_named_by(statement, scope)
            && statement.conditions_hold(scope) != Truth::False
    }

    /// Returns true if the statement's resources may include a member.
    pub(crate) fn may_be_named_by(&self, statement: &Statement, scope: Scope<'_>) -> bool {
        match &statement.resources {
            Resources::All => true,
            Resources::Any(patterns) => {
                patterns.iter().any(|pattern| pattern.may_match_shape(&self.shape, scope))
            }
            Resources::AllBut(_) => STRANGERS
                .iter()
                .any(|name| statement.names_resource(&self.example(name), scope) != Truth::False),
        }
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
