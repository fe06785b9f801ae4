//! Which services the organization's accounts used. AWS: `GenerateOrganizationsAccessReport`,
//! `GetOrganizationsAccessReport`.
//!
//! **Invariants.** A job is complete in the first answer about it.
//!
//! **Must not know:** what a job's id holds, how uses are known.

use identity::{
    Query,
    usage::organization_access::{AccountsAccess, AccountsReport, Generate, Get, SortKey},
};
use model::Constraint;

use crate::{
    ApiError,
    call::{Action, Call, listing, page},
    protocol::{
        form::Params,
        shape::{JOB_ID, ORGANIZATIONS_PATH},
        xml::Xml,
    },
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("GenerateOrganizationsAccessReport", generate),
    Action::new("GetOrganizationsAccessReport", get)
        .but("the report is computed when it is read, so every job is already complete"),
];

struct Order(SortKey);

impl std::str::FromStr for Order {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        match text {
            "SERVICE_NAMESPACE_ASCENDING" => Ok(Self(SortKey::Namespace)),
            "SERVICE_NAMESPACE_DESCENDING" => Ok(Self(SortKey::NamespaceDescending)),
            "LAST_AUTHENTICATED_TIME_ASCENDING" => Ok(Self(SortKey::Time)),
            "LAST_AUTHENTICATED_TIME_DESCENDING" => Ok(Self(SortKey::TimeDescending)),
            _ => Err(Constraint::Enum(&[
                "SERVICE_NAMESPACE_ASCENDING",
                "SERVICE_NAMESPACE_DESCENDING",
                "LAST_AUTHENTICATED_TIME_ASCENDING",
                "LAST_AUTHENTICATED_TIME_DESCENDING",
            ])),
        }
    }
}

/// A path: an organization, its root, and what is below. AWS: `organizationsEntityPathType`.
struct EntityPath(String);

impl std::str::FromStr for EntityPath {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        ORGANIZATIONS_PATH.check(text)?;
        let word = |c: char| c.is_ascii_digit() || c.is_ascii_lowercase();
        let parts = text.strip_prefix("o-").and_then(|rest| rest.split_once("/r-"));
        let fits = parts.is_some_and(|(id, root)| {
            let root = root.chars().take_while(|c| word(*c)).count();
            (10..=32).contains(&id.len()) && id.chars().all(word) && root >= 4
        });
        fits.then(|| Self(text.to_owned())).ok_or(Constraint::Pattern(ORGANIZATIONS_PATH.pattern))
    }
}

/// The id of a service control policy. AWS: `organizationsPolicyIdType`.
struct PolicyId(String);

impl std::str::FromStr for PolicyId {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        let id = text.strip_prefix("p-");
        let fits = id.is_some_and(|id| (8..=128).contains(&id.len()) && id.bytes().all(word));
        fits.then(|| Self(text.to_owned())).ok_or(Constraint::Pattern("^p-[0-9a-zA-Z_]{8,128}$"))
    }
}

fn generate(mut params: Params<'_>) -> Result<Call, ApiError> {
    let path = params.required("EntityPath");
    let policy = params.optional("OrganizationsPolicyId");
    params.finish()?;
    let EntityPath(path) = path?;
    let query = Generate { path, policy: policy?.map(|PolicyId(id)| id) };
    Ok(Call::Query(Query::GenerateOrganizationsAccessReport(query)))
}

fn get(mut params: Params<'_>) -> Result<Call, ApiError> {
    let job = params.required_shape("JobId", &JOB_ID);
    let order = params.optional("SortKey");
    let page = page(&mut params);
    params.finish()?;
    let order = order?.map_or(SortKey::Namespace, |Order(order)| order);
    let query = Get { job: job?, order, page: page? };
    Ok(Call::Query(Query::GetOrganizationsAccessReport(query)))
}

/// The answer to `GetOrganizationsAccessReport`.
pub(crate) fn write(xml: &mut Xml, report: &AccountsReport) {
    xml.text("JobStatus", "COMPLETED");
    xml.text("JobCreationDate", report.created);
    xml.text("JobCompletionDate", report.created);
    xml.text("NumberOfServicesAccessible", report.accessible);
    xml.text("NumberOfServicesNotAccessed", report.not_accessed);
    listing(xml, "AccessDetails", &report.listing, |xml, service| {
        let AccountsAccess { name, namespace, last, accounts } = service;
        xml.text("ServiceName", name);
        xml.text("ServiceNamespace", namespace);
        if let Some((last, path)) = last {
            xml.optional("Region", Some(&last.region).filter(|region| !region.is_empty()));
            xml.text("EntityPath", path);
            xml.text("LastAuthenticatedTime", last.at);
        }
        xml.text("TotalAuthenticatedEntities", accounts);
    });
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::{Listing, Reply, usage::service_access::LastUse};
    use model::Timestamp;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const GENERATE: &str = "Action=GenerateOrganizationsAccessReport&EntityPath=";
    const GET: &str =
        "Action=GetOrganizationsAccessReport&JobId=01234567-89ab-cdef-0123-456789abcdef";

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                &format!("{GENERATE}o-a1b2c3d4e5/r-f6g7/123456789012"),
                &format!("{GENERATE}o-a1b2c3d4e5/r-f6g7&OrganizationsPolicyId=p-FullAWSAccess"),
                &format!("{GENERATE}o-a1b2c3d4/r-f6g7h8i9j0&OrganizationsPolicyId=p-1"),
                &format!("{GENERATE}o-a1b2c3d4e5/r-f6g/////////"),
                GET,
                &format!("{GET}&MaxItems=1&SortKey=LAST_AUTHENTICATED_TIME_DESCENDING"),
                &format!("{GET}&SortKey=NAME"),
            ],
            expect_file!["../../testdata/organization_access-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let at = Timestamp::from_secs(1_700_000_000);
        let last = LastUse { at, region: "us-east-1".to_owned() };
        let used = AccountsAccess {
            name: "Amazon S3".to_owned(),
            namespace: "s3".to_owned(),
            last: Some((last, "o-a1b2c3d4e5/r-f6g7/123456789012/".to_owned())),
            accounts: 1,
        };
        let idle = AccountsAccess { last: None, accounts: 0, ..used.clone() };
        let listing = Listing { items: vec![used, idle], next: None };
        let report = AccountsReport { created: at, accessible: 2, not_accessed: 1, listing };
        let reply = Reply::GetOrganizationsAccessReport(report);
        check_replies(
            [("GetOrganizationsAccessReport", reply)],
            expect_file!["../../testdata/organization_access-replies.txt"],
        );
    }
}
