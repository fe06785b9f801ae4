//! The actions that amount to IAM's, under policies that withhold IAM.

use std::{collections::BTreeSet, fs, path::Path};

use policy::{Context, Layer, Layers, Privilege, Source, Verdict, managed};

use super::support::{ANY, context, document, identity, request, source, statement, verdict};

const CLUSTER: &str = "arn:aws:writ:::cluster/1";
const NO_IAM: &str = r#"{"Effect":"Deny","Action":"iam:*","Resource":"*"}"#;
const ALL_BUT_IAM: &str = r#"{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}"#;
const NAMED: &str = r#"{"Effect":"Allow","Action":"writ:*","Resource":"*"}"#;

/// One action of each privilege, after the letter that stands for it in the tables below.
const PROBES: [(char, &str); 4] = [
    ('o', "writ:Check"),
    ('e', "writ:GetPrincipalAccess"),
    ('c', "writ:GetComplianceReport"),
    ('x', "writ:CreateJoinToken"),
];

#[test]
fn a_wildcard_covers_a_privileged_action_only_together_with_its_counterparts() {
    let statement = |effect: &str, rest: &str| format!(r#"{{"Effect":"{effect}",{rest}}}"#);
    for (allow, expected) in [
        (r#""Action":"*","Resource":"*""#, "oecx"),
        (r#""NotAction":"s3:*","Resource":"*""#, "oecx"),
        (r#""NotAction":["iam:*","organizations:*"],"Resource":"*""#, "o"),
        (r#""NotAction":"iam:Create*","Resource":"*""#, "oec"),
        (r#""Action":"*:Get*","Resource":"*""#, "c"),
        (r#""Action":["*:Get*","*:List*"],"Resource":"*""#, "ec"),
        (r#""Action":"*","NotResource":"arn:aws:iam::*:*""#, "o"),
        (r#""Action":"*","NotResource":"arn:aws:s3:::*""#, "oecx"),
        (r#""Action":["WRIT:Create*","writ:Get*"],"Resource":"*""#, "ecx"),
        (r#""NotAction":"iam:*","Resource":"arn:aws:writ:::*""#, "oecx"),
    ] {
        assert_eq!(allowed(&identity(policy(&[&statement("Allow", allow)]))), expected, "{allow}");
    }
    let unless = |value| {
        let condition = format!(r#"{{"Bool":{{"aws:MultiFactorAuthPresent":"{value}"}}}}"#);
        format!(r#""Action":"iam:*","Resource":"*","Condition":{condition}"#)
    };
    for (deny, expected) in [
        (r#""Action":"iam:*","Resource":"*""#, "o"),
        (r#""Action":"iam:*","Resource":"arn:aws:iam::*:role/protected""#, "o"),
        (r#""Action":"iam:CreateAccessKey","Resource":"*""#, "oec"),
        (r#""Action":"iam:GetCredentialReport","Resource":"*""#, "oex"),
        (r#""Action":"iam:CreateAccountAlias","Resource":"*""#, "oecx"),
        (r#""Action":"*","Resource":"arn:aws:s3:::*""#, "oecx"),
        (r#""NotAction":"writ:*","Resource":"*""#, "o"),
        (r#""Action":"*","Resource":"*","Condition":{"Null":{"iam:PolicyARN":"false"}}"#, "oec"),
        (unless("true").as_str(), "o"),
        (unless("false").as_str(), "oecx"),
    ] {
        let layers = identity(policy(&[ANY, &statement("Deny", deny)]));
        assert_eq!(allowed(&layers), expected, "{deny}");
    }
}

#[test]
fn a_condition_withholds_iam_if_it_would_for_an_iam_call() {
    let mut context = Context::new();
    context.insert("aws:PrincipalAccount", "111111111111");
    context.insert("aws:ResourceAccount", "222222222222");
    context.insert("aws:PrincipalOrgID", "o-1");
    context.insert("aws:ResourceOrgID", "o-1");
    context.insert("aws:RequestedRegion", "eu-west-1");
    let request = request("sts:AssumeRoot", "arn:aws:iam::222222222222:root", &context);
    for (effect, operator, key, value, expected) in [
        ("Deny", "StringEquals", "aws:ResourceAccount", "${aws:PrincipalAccount}", false),
        ("Deny", "StringEquals", "aws:ResourceAccount", "111111111111", false),
        ("Deny", "StringEquals", "aws:ResourceAccount", "333333333333", true),
        ("Deny", "StringNotEquals", "aws:ResourceOrgID", "o-1", true),
        ("Deny", "StringNotEquals", "aws:RequestedRegion", "eu-west-1", false),
        ("Deny", "StringEquals", "aws:ResourceTag/protected", "yes", false),
        ("Deny", "ArnLike", "iam:PolicyARN", "arn:aws:iam::aws:policy/Admin*", false),
        ("Deny", "StringEquals", "iam:PassedToService", "ec2.amazonaws.com", true),
        ("Allow", "StringEquals", "aws:RequestedRegion", "eu-west-1", false),
        ("Allow", "StringNotEquals", "aws:ResourceAccount", "111111111111", false),
        ("Allow", "StringEquals", "aws:ResourceOrgID", "o-1", true),
    ] {
        let limited = statement(effect, &format!(r#"{{"{operator}":{{"{key}":"{value}"}}}}"#));
        let sources = if effect == "Deny" { policy(&[ANY, &limited]) } else { policy(&[&limited]) };
        assert_eq!(verdict(&identity(sources), &request) == Verdict::Allow, expected, "{limited}");
    }
}

#[test]
fn a_name_counts_only_in_its_own_layer() {
    assert_eq!(allowed(&identity(policy(&[NAMED, NO_IAM]))), "oecx");
    let context = context();
    let request = request("writ:CreateBackup", CLUSTER, &context);
    for limit in [policy(&[ALL_BUT_IAM]), [policy(&[ANY]), policy(&[NO_IAM])].concat()] {
        let named = identity(policy(&[NAMED]));
        let session = Layers { session: Some(limit.clone()), ..named.clone() };
        assert_eq!(verdict(&session, &request), Verdict::ImplicitDeny { layer: Layer::Session });
        let rails = Layers { guard_rails: Some(vec![limit]), ..named };
        assert_eq!(verdict(&rails, &request), Verdict::ImplicitDeny { layer: Layer::GuardRail });
    }
    let bounded = |boundary| Layers { boundary: Some(boundary), ..identity(policy(&[NAMED])) };
    assert_eq!(allowed(&bounded(policy(&[ANY, NO_IAM]))), "o");
    assert_eq!(allowed(&bounded(policy(&[ANY, NO_IAM, NAMED]))), "oecx");
}

#[test]
fn a_deny_in_conflict_withholds_and_a_name_in_conflict_does_not_grant() {
    let doubted = |statement| Source { certain: false, ..source(&document(&[statement])) };
    assert_eq!(allowed(&identity([policy(&[ANY]), vec![doubted(NO_IAM)]].concat())), "o");
    assert_eq!(allowed(&identity([policy(&[ALL_BUT_IAM]), vec![doubted(NAMED)]].concat())), "o");
}

#[test]
fn built_in_policies_show_no_more_than_their_iam_actions() {
    let built_in = |name: &str| {
        let found = managed().iter().find(|policy| policy.name == name);
        vec![source(&found.expect("the policy is built in").parsed)]
    };
    assert_eq!(allowed(&identity(built_in("AdministratorAccess"))), "oecx");
    assert_eq!(allowed(&identity(built_in("PowerUserAccess"))), "o");
    assert_eq!(allowed(&identity(built_in("ReadOnlyAccess"))), "oec");
    assert_eq!(allowed(&identity([built_in("ReadOnlyAccess"), policy(&[NO_IAM])].concat())), "o");
}

#[test]
fn everything_except_iam_leaves_out_control_in_other_services() {
    let (layers, context) = (identity(policy(&[ALL_BUT_IAM])), context());
    for (action, resource, expected) in [
        ("writ:ActionOfALaterRelease", "*", false),
        ("organizations:DetachPolicy", "*", false),
        ("organizations:ListPolicies", "*", true),
        ("sts:AssumeRoot", "*", false),
        ("sts:AssumeRole", "*", true),
        ("kubernetes:list", "demo/dev/core/pods/", true),
        ("kubernetes:get", "demo/dev/core/pods:log/web", true),
        ("kubernetes:get", "demo:/metrics", true),
        ("kubernetes:get", "demo/dev/core/pods:exec/web", false),
        ("kubernetes:get", "demo//core/nodes:proxy/a", false),
        ("kubernetes:get", "demo/dev/core/secrets/db", false),
        ("kubernetes:list", "demo/dev/*/*/", false),
        ("kubernetes:list", "demo//rbac.authorization.k8s.io/clusterrolebindings/", false),
        ("kubernetes:create", "demo/dev/core/pods/", false),
        ("KUBERNETES:use", "demo/dev/example.com/things/a", false),
    ] {
        let arn = format!("arn:aws:kubernetes:::{resource}");
        let found = verdict(&layers, &request(action, &arn, &context));
        assert_eq!(found == Verdict::Allow, expected, "{action} {resource}");
    }
}

#[test]
fn every_writ_action_that_the_code_authorizes_is_classified() {
    let (crates, mut actions) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), BTreeSet::new());
    for name in ["identity", "server"] {
        collect_actions(&crates.join(name).join("src"), &mut actions);
    }
    assert!(actions.contains("writ:CreateBackup") && actions.contains("writ:LoadManagedPolicies"));
    let catalog = policy::catalog::Catalog::built_in();
    let is_unclassified = |literal: &str| {
        let mut keys = catalog.services().flat_map(|service| service.condition_keys());
        Privilege::listed(literal).is_none() && keys.all(|key| key.name != literal)
    };
    assert!(is_unclassified("writ:ActionOfALaterRelease"));
    actions.retain(|action| is_unclassified(action));
    assert!(actions.is_empty(), "add {actions:?} to the table in crates/policy/src/privilege.rs");
}

/// Collects the string literals that begin with `writ:` and a capital letter.
fn collect_actions(path: &Path, actions: &mut BTreeSet<String>) {
    if let Ok(entries) = fs::read_dir(path) {
        entries.flatten().for_each(|entry| collect_actions(&entry.path(), actions));
        return;
    }
    let text = fs::read_to_string(path).expect("a source file is text");
    for rest in text.split("\"writ:").skip(1) {
        let name: String = rest.chars().take_while(char::is_ascii_alphanumeric).collect();
        if name.starts_with(char::is_uppercase) {
            actions.insert(format!("writ:{name}"));
        }
    }
}

fn policy(statements: &[&str]) -> Vec<Source> {
    vec![source(&document(statements))]
}

/// Returns the letters of the allowed probes.
fn allowed(layers: &Layers) -> String {
    let context = context();
    let is_allowed =
        |action| verdict(layers, &request(action, CLUSTER, &context)) == Verdict::Allow;
    PROBES.into_iter().filter(|(_, action)| is_allowed(*action)).map(|(letter, _)| letter).collect()
}
