//! Calls about the organization as words.

use identity::{
    Command, Query,
    iam::{account as c, tag as t},
    organizations::{organization as o, root_access::RootFeatures, scp as gr},
    sts::root_session::AssumeRoot,
};

use crate::parse::{document, made_id, name, page, tags};

/// A guard rail is `keyN` if it was the Nth that was made, of keys and all else.
pub(crate) fn command(action: &str, a: &[&str], made: &[String]) -> Option<Command> {
    use Command as C;
    let id = || made_id(a[0], made);
    let edge = || gr::ScpEdge { id: id(), target: a[1].to_owned() };
    Some(match action {
        "EnableOrganizationsRootCredentialsManagement" => {
            C::EnableOrganizationsRootCredentialsManagement(RootFeatures)
        }
        "DisableOrganizationsRootCredentialsManagement" => {
            C::DisableOrganizationsRootCredentialsManagement(RootFeatures)
        }
        "EnableOrganizationsRootSessions" => C::EnableOrganizationsRootSessions(RootFeatures),
        "DisableOrganizationsRootSessions" => C::DisableOrganizationsRootSessions(RootFeatures),
        "SetSecurityTokenServicePreferences" => {
            C::SetSecurityTokenServicePreferences(c::SetTokenVersion { version: name(a[0]) })
        }
        "CreateGuardRail" => C::CreateGuardRail(gr::CreateScp {
            name: a[0].to_owned(),
            description: String::new(),
            document: document(a[1]),
            tags: tags(&a[2..]),
        }),
        "TagGuardRail" => C::TagGuardRail(t::AddTags { owner: id(), tags: tags(&a[1..]) }),
        "UntagGuardRail" => {
            C::UntagGuardRail(t::RemoveTags { owner: id(), keys: vec![name(a[1])] })
        }
        "UpdateGuardRail" => C::UpdateGuardRail(gr::UpdateScp {
            id: id(),
            name: a.get(2).map(|name| (*name).to_owned()),
            description: a.get(3).map(|text| (*text).to_owned()),
            document: (a[1] != "-").then(|| document(a[1])),
        }),
        "DeleteGuardRail" => C::DeleteGuardRail(gr::OneScp { id: id() }),
        "AttachGuardRail" => C::AttachGuardRail(edge()),
        "DetachGuardRail" => C::DetachGuardRail(edge()),
        _ => return None,
    })
}

pub(crate) fn query(action: &str, a: &[&str], made: &[String]) -> Option<Query> {
    use Query as Q;
    Some(match action {
        "DescribeOrganization" => Q::DescribeOrganization(o::DescribeOrganization),
        "ListRoots" => Q::ListRoots(o::DescribeOrganization),
        "ListAccounts" => Q::ListAccounts(o::ListAccounts { page: page() }),
        "DescribeGuardRail" => Q::DescribeGuardRail(gr::OneScp { id: made_id(a[0], made) }),
        "ListGuardRails" => {
            let target = a.first().map(|text| (*text).to_owned());
            Q::ListGuardRails(gr::ListScps { target, page: page() })
        }
        "ListGuardRailTargets" => {
            let id = made_id(a[0], made);
            Q::ListGuardRailTargets(gr::ListScpTargets { id, page: page() })
        }
        "ListGuardRailTags" => {
            Q::ListGuardRailTags(t::ListTags { owner: made_id(a[0], made), page: page() })
        }
        "ListOrganizationsFeatures" => Q::ListOrganizationsFeatures(RootFeatures),
        "AssumeRoot" => Q::AssumeRoot(AssumeRoot {
            target: a[0].to_owned(),
            task: format!("arn:aws:iam::aws:policy/root-task/{}", a[1]),
            duration_secs: None,
            token_bytes_min: 0,
        }),
        _ => return None,
    })
}
