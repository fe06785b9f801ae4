//! A `Deny` on one Kubernetes object, and the requests for collections that hold it.

use policy::{Layer, Verdict};

use super::support::{ANY, context, document, identity, request, source, verdict};

const DEMO: &str = "arn:aws:kubernetes:::demo";

#[test]
fn a_deny_on_an_object_refuses_the_collections_that_may_hold_it() {
    // The denied verb and resource, the requested verb and resource, and whether that is denied.
    let table = "
        * dev/core/secrets/db list dev/core/secrets/ yes
        get dev/core/secrets/db list dev/core/secrets/ yes
        get dev/core/secrets/db watch dev/core/secrets/db yes
        get dev/core/secrets/db list dev/core/secrets/other no
        get dev/core/secrets/db get dev/core/secrets/other no
        get dev/core/secrets/db list prod/core/secrets/ no
        get dev/core/secrets/db list dev/core/pods/ no
        get dev/core/secrets/db list /core/secrets/ yes
        get dev/core/secrets/db list /core/secrets/db yes
        get dev/core/secrets/db deletecollection dev/core/secrets/ no
        delete dev/core/pods/web deletecollection dev/core/pods/ yes
        delete dev/core/pods/web list dev/core/pods/ no
        get */db-?? list dev/core/configmaps/ yes
        get dev/core/secrets/${aws:username} list dev/core/secrets/ yes
        get dev/core/secrets/${aws:PrincipalTag/team} list dev/core/secrets/ yes
        get dev/core/secrets/${aws:PrincipalTag/team} list dev/core/pods/ no
        * */core/secrets/* list dev/core/pods/ no
        * *:exec/* list /core/secrets/ no
        * kube-system/* list /core/secrets/ yes
        * kube-system/* list /core/configmaps/ yes
        * kube-system/* watch /example.com/widgets/ yes
        * kube-system/* create /example.com/widgets/ no
        create dev/core/pods/web create dev/core/pods/ yes
        create dev/core/pods/web create dev/core/pods:exec/web no
        get dev/core/pods/web create dev/core/pods/ no
        * kube-system/* list /core/nodes/ no";
    for line in table.lines().skip(1) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [verb, protected, asked, collection, expected] = words[..] else { panic!("{line}") };
        let deny = format!(r#""Action":"kubernetes:{verb}","Resource":"{DEMO}/{protected}""#);
        assert_eq!(is_denied(&deny, asked, collection), expected == "yes", "{line}");
    }
}

#[test]
fn negations_and_conditions_protect_members_too() {
    let secrets = format!("{DEMO}/dev/core/secrets");
    let by = |key| format!(r#""Condition":{{"StringEquals":{{"kubernetes:{key}":"db"}}}}"#);
    for (deny, expected) in [
        (format!(r#""Action":"*:get","NotResource":["{secrets}/","{secrets}/open"]"#), true),
        (format!(r#""Action":"*:get","NotResource":"{secrets}/*""#), false),
        (r#""NotAction":"kubernetes:list","Resource":"*""#.to_owned(), false),
        (format!(r#""NotAction":"kubernetes:create","Resource":"{secrets}/db""#), true),
        (format!(r#""Action":"*","Resource":"*",{}"#, by("name")), true),
        (format!(r#""Action":"*","Resource":"*",{}"#, by("subresource")), false),
    ] {
        assert_eq!(is_denied(&deny, "list", "dev/core/secrets/"), expected, "{deny}");
    }
}

fn is_denied(deny: &str, verb: &str, resource: &str) -> bool {
    let deny = format!(r#"{{"Effect":"Deny",{deny}}}"#);
    let (layers, context) = (identity(vec![source(&document(&[ANY, &deny]))]), context());
    let (action, resource) = (format!("kubernetes:{verb}"), format!("{DEMO}/{resource}"));
    let found = verdict(&layers, &request(&action, &resource, &context));
    found == Verdict::ExplicitDeny { layer: Layer::Identity }
}
