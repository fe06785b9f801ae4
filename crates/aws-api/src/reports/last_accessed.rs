//! Which services somebody may use, and when they last did. AWS:
//! `GenerateServiceLastAccessedDetails`, `GetServiceLastAccessedDetails`,
//! `GetServiceLastAccessedDetailsWithEntities`, `ListPoliciesGrantingServiceAccess`.
//!
//! **Invariants.** A job is complete in the first answer about it.
//!
//! **Must not know:** what a job's id holds, how uses are known.

use identity::{
    Listing, Query,
    usage::last_accessed::{
        AccessedService, AccessingEntity, Generate, GetDetails, GetEntities, GrantingPolicies,
        GrantingPolicy, Granularity, LastAccess, ListGranting, Report,
    },
};
use model::{Constraint, UniqueIdKind};

use crate::{
    ApiError,
    call::{Action, Call, listing, page},
    iam::tag::{not_empty, not_null},
    protocol::{
        form::{Params, Violation},
        pagination::PageRequest,
        shape::{ARN, JOB_ID, SERVICE_NAMESPACE},
        xml::Xml,
    },
};

/// Services that one call may ask about.
const NAMESPACES_MAX: usize = 200;

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("GenerateServiceLastAccessedDetails", generate),
    Action::new("GetServiceLastAccessedDetails", details)
        .but("the report is computed when it is read, so every job is already complete"),
    Action::new("GetServiceLastAccessedDetailsWithEntities", entities),
    Action::new("ListPoliciesGrantingServiceAccess", granting),
];

struct Level(Granularity);

impl std::str::FromStr for Level {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        match text {
            "SERVICE_LEVEL" => Ok(Self(Granularity::Services)),
            "ACTION_LEVEL" => Ok(Self(Granularity::Actions)),
            _ => Err(Constraint::Enum(&["SERVICE_LEVEL", "ACTION_LEVEL"])),
        }
    }
}

/// The word for a service in what is asked, as AWS writes it.
struct Namespace(String);

impl std::str::FromStr for Namespace {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        SERVICE_NAMESPACE.check(text).map(|()| Self(text.to_owned()))
    }
}

fn generate(mut params: Params<'_>) -> Result<Call, ApiError> {
    let arn = params.required_shape("Arn", &ARN);
    let level = params.optional("Granularity");
    params.finish()?;
    let granularity = level?.map_or(Granularity::Services, |Level(granularity)| granularity);
    let query = Generate { arn: arn?, granularity };
    Ok(Call::Query(Query::GenerateServiceLastAccessedDetails(query)))
}

fn job(params: &mut Params<'_>) -> Result<String, Violation> {
    params.required_shape("JobId", &JOB_ID)
}

fn details(mut params: Params<'_>) -> Result<Call, ApiError> {
    let job = job(&mut params);
    let page = page(&mut params);
    params.finish()?;
    let query = GetDetails { job: job?, page: page? };
    Ok(Call::Query(Query::GetServiceLastAccessedDetails(query)))
}

fn entities(mut params: Params<'_>) -> Result<Call, ApiError> {
    let job = job(&mut params);
    let namespace = params.required_shape("ServiceNamespace", &SERVICE_NAMESPACE);
    let page = page(&mut params);
    params.finish()?;
    let query = GetEntities { job: job?, namespace: namespace?, page: page? };
    Ok(Call::Query(Query::GetServiceLastAccessedDetailsWithEntities(query)))
}

fn granting(mut params: Params<'_>) -> Result<Call, ApiError> {
    let page = PageRequest::read_marker(&mut params);
    let arn = params.required_shape("Arn", &ARN);
    let namespaces = params.string_list("ServiceNamespaces", NAMESPACES_MAX);
    not_null(&mut params, "ServiceNamespaces", &namespaces);
    not_empty(&mut params, "ServiceNamespaces", &namespaces);
    params.finish()?;
    let query = ListGranting {
        arn: arn?,
        namespaces: namespaces?.into_iter().map(|Namespace(text)| text).collect(),
        page: page?.into_page(),
    };
    Ok(Call::Query(Query::ListPoliciesGrantingServiceAccess(query)))
}

/// What is said of a job: it is done when it is asked about.
fn write_job<T>(xml: &mut Xml, report: &Report<T>) {
    xml.text("JobStatus", "COMPLETED");
    xml.text("JobCreationDate", report.created);
    xml.text("JobCompletionDate", report.created);
}

/// The answer to `GetServiceLastAccessedDetails`.
pub(crate) fn write_details(xml: &mut Xml, report: &Report<AccessedService>) {
    write_job(xml, report);
    let level = match report.granularity {
        Granularity::Services => "SERVICE_LEVEL",
        Granularity::Actions => "ACTION_LEVEL",
    };
    xml.text("JobType", level);
    listing(xml, "ServicesLastAccessed", &report.listing, |xml, service| {
        let AccessedService { name, namespace, last, entities, actions } = service;
        xml.text("ServiceName", name);
        if let Some(LastAccess { last, entity }) = last {
            xml.text("LastAuthenticated", last.at);
            xml.text("ServiceNamespace", namespace);
            xml.text("LastAuthenticatedEntity", entity);
            write_region(xml, "LastAuthenticatedRegion", &last.region);
        } else {
            xml.text("ServiceNamespace", namespace);
        }
        xml.text("TotalAuthenticatedEntities", entities);
        if !actions.is_empty() {
            xml.list("TrackedActionsLastAccessed", actions, |xml, (name, access)| {
                let LastAccess { last, entity } = access;
                xml.text("ActionName", name);
                xml.text("LastAccessedEntity", entity);
                xml.text("LastAccessedTime", last.at);
                write_region(xml, "LastAccessedRegion", &last.region);
            });
        }
    });
}

fn write_region(xml: &mut Xml, name: &'static str, region: &str) {
    xml.optional(name, Some(region).filter(|region| !region.is_empty()));
}

/// What AWS calls a kind of entity here.
fn word(kind: UniqueIdKind) -> &'static str {
    match kind {
        UniqueIdKind::Group => "GROUP",
        UniqueIdKind::Role => "ROLE",
        UniqueIdKind::User
        | UniqueIdKind::Root
        | UniqueIdKind::Policy
        | UniqueIdKind::InstanceProfile
        | UniqueIdKind::Instance
        | UniqueIdKind::ServerCertificate
        | UniqueIdKind::OidcProvider
        | UniqueIdKind::SamlProvider
        | UniqueIdKind::MfaDevice
        | UniqueIdKind::DelegationRequest
        | UniqueIdKind::AccessKey
        | UniqueIdKind::SessionKey => "USER",
    }
}

/// The answer to `GetServiceLastAccessedDetailsWithEntities`.
pub(crate) fn write_entities(xml: &mut Xml, report: &Report<AccessingEntity>) {
    write_job(xml, report);
    listing(xml, "EntityDetailsList", &report.listing, |xml, entity| {
        let AccessingEntity { arn, name, kind, id, path, last } = entity;
        xml.element("EntityInfo", |xml| {
            xml.text("Arn", arn);
            xml.text("Name", name);
            xml.text("Type", word(*kind));
            xml.text("Id", id);
            xml.text("Path", path);
        });
        xml.optional("LastAuthenticated", last.as_ref());
    });
}

/// The answer to `ListPoliciesGrantingServiceAccess`.
pub(crate) fn write_granting(xml: &mut Xml, all: &Listing<GrantingPolicies>) {
    listing(xml, "PoliciesGrantingServiceAccess", all, |xml, granting| {
        xml.text("ServiceNamespace", &granting.namespace);
        xml.list("Policies", &granting.policies, |xml, policy| match policy {
            GrantingPolicy::Managed { name, arn } => {
                xml.text("PolicyName", name);
                xml.text("PolicyType", "MANAGED");
                xml.text("PolicyArn", arn);
            }
            GrantingPolicy::Inline { name, kind, owner } => {
                xml.text("PolicyName", name);
                xml.text("PolicyType", "INLINE");
                xml.text("EntityType", word(*kind));
                xml.text("EntityName", owner);
            }
        });
    });
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::{Reply, usage::service_access::LastUse};
    use model::Timestamp;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const ARN: &str = "Arn=arn:aws:iam::123456789012:user/bob";
    const JOB: &str = "JobId=01234567-89ab-cdef-0123-456789abcdef";
    const LIST: &str = "Action=ListPoliciesGrantingServiceAccess";

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                &format!("Action=GenerateServiceLastAccessedDetails&{ARN}"),
                &format!(
                    "Action=GenerateServiceLastAccessedDetails&{ARN}&Granularity=ACTION_LEVEL"
                ),
                &format!("Action=GenerateServiceLastAccessedDetails&{ARN}&Granularity=ALL"),
                &format!("Action=GetServiceLastAccessedDetails&{JOB}&MaxItems=1"),
                "Action=GetServiceLastAccessedDetails&JobId=1",
                &format!(
                    "Action=GetServiceLastAccessedDetailsWithEntities&{JOB}&ServiceNamespace=s3"
                ),
                &format!(
                    "{LIST}&{ARN}&ServiceNamespaces.member.1=s3&ServiceNamespaces.member.2=iam"
                ),
                &format!("{LIST}&{ARN}&ServiceNamespaces.member.1=a:b"),
                &format!("{LIST}&{ARN}"),
            ],
            expect_file!["../../testdata/last_accessed-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let at = Timestamp::from_secs(1_700_000_000);
        let entity: model::Arn = "arn:aws:iam::123456789012:user/bob".parse().unwrap();
        let access = |region: &str| LastAccess {
            last: LastUse { at, region: region.to_owned() },
            entity: entity.clone(),
        };
        let used = AccessedService {
            name: "Amazon S3".to_owned(),
            namespace: "s3".to_owned(),
            last: Some(access("us-east-1")),
            entities: 1,
            actions: vec![("GetObject".to_owned(), access(""))],
        };
        let idle = AccessedService { last: None, entities: 0, actions: Vec::new(), ..used.clone() };
        let user = AccessingEntity {
            arn: entity.clone(),
            name: "bob".to_owned(),
            kind: UniqueIdKind::User,
            id: "AIDAQ3EGRIM6LD2W5YX7A".parse().unwrap(),
            path: "/".to_owned(),
            last: Some(at),
        };
        let policies = GrantingPolicies {
            namespace: "s3".to_owned(),
            policies: vec![
                GrantingPolicy::Managed {
                    name: "ReadOnlyAccess".to_owned(),
                    arn: "arn:aws:iam::aws:policy/ReadOnlyAccess".to_owned(),
                },
                GrantingPolicy::Inline {
                    name: "in".to_owned(),
                    kind: UniqueIdKind::Group,
                    owner: "staff".to_owned(),
                },
            ],
        };
        let granularity = Granularity::Actions;
        let details = Listing { items: vec![used, idle], next: None };
        let details = Report { granularity, created: at, listing: details };
        let entities = Listing { items: vec![user], next: Some("a".to_owned()) };
        let entities = Report { granularity, created: at, listing: entities };
        let granting = Listing { items: vec![policies], next: None };
        let job = "01234567-89ab-cdef-0123-456789abcdef".to_owned();
        check_replies(
            [
                (
                    "GenerateServiceLastAccessedDetails",
                    Reply::GenerateServiceLastAccessedDetails(job),
                ),
                ("GetServiceLastAccessedDetails", Reply::GetServiceLastAccessedDetails(details)),
                (
                    "GetServiceLastAccessedDetailsWithEntities",
                    Reply::GetServiceLastAccessedDetailsWithEntities(entities),
                ),
                (
                    "ListPoliciesGrantingServiceAccess",
                    Reply::ListPoliciesGrantingServiceAccess(granting),
                ),
            ],
            expect_file!["../../testdata/last_accessed-replies.txt"],
        );
    }
}
