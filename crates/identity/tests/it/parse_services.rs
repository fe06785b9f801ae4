//! Calls about services, what they are used for, and roles from templates, as words. A service's
//! principal is named by its first part: `rds`. A template is `SERVICE/NAME`, with the values of its
//! parameters as `NAME=a,b`.

use identity::{
    Command, Query,
    iam::{account_property as ap, role_template as rt, service_linked_role as sl},
    usage::{last_accessed as la, organization_access as oa},
};

use crate::{
    history::ACCOUNT,
    parse::{name, page},
};

pub(crate) fn command(action: &str, a: &[&str]) -> Option<Command> {
    use Command as C;
    Some(match action {
        "CreateServiceLinkedRole" => C::CreateServiceLinkedRole(sl::CreateServiceLinkedRole {
            service: format!("{}.amazonaws.com", a[0]),
            description: None,
            suffix: a.get(1).map(|text| name(text)),
        }),
        "DeleteServiceLinkedRole" => {
            C::DeleteServiceLinkedRole(sl::DeleteServiceLinkedRole { name: name(a[0]) })
        }
        "Load" | "ImportUser" => crate::import::command(action, a),
        "AcquireRole" => {
            let value = |text: &&str| {
                let (name, values) = text.split_once('=').unwrap();
                (name.to_owned(), values.split(',').map(str::to_owned).collect())
            };
            let values = a[1..].iter().map(value).collect();
            C::AcquireRole(rt::AcquireRole { template: template(a[0]), values })
        }
        "PutAccountProperties" => {
            let pair = |text: &&str| {
                let (key, value) = text.split_once('=').unwrap();
                (key.to_owned(), value.to_owned())
            };
            let properties = a.iter().map(pair).collect();
            C::PutAccountProperties(ap::PutProperties { properties })
        }
        _ => return None,
    })
}

fn template(text: &str) -> rt::GetTemplate {
    let arn = match text.contains(':') {
        true => text.to_owned(),
        false => format!("arn:aws:iam::aws:role-template/{text}:1"),
    };
    rt::GetTemplate { arn, minor_version: None }
}

fn arn(resource: &str) -> String {
    format!("arn:aws:iam::{ACCOUNT}:{resource}")
}

pub(crate) fn query(action: &str, a: &[&str]) -> Option<Query> {
    use Query as Q;
    Some(match action {
        "GetServiceLinkedRoleDeletionStatus" => {
            Q::GetServiceLinkedRoleDeletionStatus(sl::GetDeletionStatus { task: a[0].to_owned() })
        }
        "GetRoleTemplateVersion" => {
            let minor_version = a.get(1).map(|version| version.parse().unwrap());
            Q::GetRoleTemplateVersion(rt::GetTemplate { minor_version, ..template(a[0]) })
        }
        "GetAccountProperties" => Q::GetAccountProperties(ap::GetProperties),
        "GenerateServiceLastAccessedDetails" => {
            let granularity = la::Granularity::Services;
            Q::GenerateServiceLastAccessedDetails(la::Generate { arn: arn(a[0]), granularity })
        }
        "GetServiceLastAccessedDetails" => {
            Q::GetServiceLastAccessedDetails(la::GetDetails { job: a[0].to_owned(), page: page() })
        }
        "GetServiceLastAccessedDetailsWithEntities" => {
            let (job, namespace) = (a[0].to_owned(), a[1].to_owned());
            let get = la::GetEntities { job, namespace, page: page() };
            Q::GetServiceLastAccessedDetailsWithEntities(get)
        }
        "GenerateOrganizationsAccessReport" => {
            let policy = a.get(1).map(|id| (*id).to_owned());
            let generate = oa::Generate { path: a[0].to_owned(), policy };
            Q::GenerateOrganizationsAccessReport(generate)
        }
        "GetOrganizationsAccessReport" => Q::GetOrganizationsAccessReport(oa::Get {
            job: a[0].to_owned(),
            order: oa::SortKey::Namespace,
            page: page(),
        }),
        "ListPoliciesGrantingServiceAccess" => {
            let namespaces = vec![a[1].to_owned()];
            let list = la::ListGranting { arn: arn(a[0]), namespaces, page: page() };
            Q::ListPoliciesGrantingServiceAccess(list)
        }
        _ => return None,
    })
}
