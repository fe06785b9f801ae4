//! The organization and its guard rails, as AWS Organizations (2016-11-28) has them: requests and
//! answers are JSON, and the action stands in a header.
//!
//! **Invariants.** A request is read as the same form as a query's, so that constraints are told,
//! and parameters that the action does not have refused, in the same way.
//!
//! **Must not know:** what a guard rail does.

use std::collections::BTreeMap;

use identity::{
    Command, Listing, Organization, OrganizationRefusal, Page, Query, Reply,
    iam::tag::{ListTags, Tag},
    organizations::{
        organization::{DescribeOrganization, ListAccounts, Member},
        scp::{CreateScp, ListScpTargets, ListScps, OneScp, Scp, ScpEdge, ScpTarget, UpdateScp},
    },
};
use serde_json::{Value, json};

use crate::{
    ApiError, Service,
    call::{Action, Call},
    iam::tag,
    protocol::{
        form::{Form, PARAMETERS_MAX, Params},
        pagination::{Marker, PageRequest},
        shape::Shape,
    },
};

/// What the header `x-amz-target` begins with.
const TARGET_PREFIX: &str = "AWSOrganizationsV20161128.";
/// The longest body: it is read before anybody has proven who sends it.
const BODY_BYTES_MAX: usize = 1 << 17;
/// The longest name that is put together of what a value stands in.
const NAME_BYTES_MAX: usize = 100;
/// The only kind of policy that there is.
const KIND: &str = "SERVICE_CONTROL_POLICY";
/// AWS: `PolicyId`, as far as each character tells.
const POLICY_ID: Shape = Shape {
    min: 10,
    max: 130,
    pattern: "^p-[0-9a-zA-Z_]{8,128}$",
    accepts: |c| c.is_ascii_alphanumeric() || "-_".contains(c),
};
/// AWS: `TaggableResourceId`, as far as each character tells.
const RESOURCE_ID: Shape = Shape {
    min: 1,
    pattern: concat!(
        r"^(r-[0-9a-z]{4,32})|(\d{12})|(ou-[0-9a-z]{4,32}-[a-z0-9]{8,32})|",
        r"(^p-[0-9a-zA-Z_]{8,128})|(^rp-[0-9a-zA-Z_]{4,128})$",
    ),
    ..POLICY_ID
};
/// AWS: `PolicyTargetId`, as far as each character tells.
const TARGET_ID: Shape = Shape {
    min: 1,
    max: 100,
    pattern: r"^(r-[0-9a-z]{4,32})|(\d{12})|(ou-[0-9a-z]{4,32}-[a-z0-9]{8,32})$",
    accepts: |c| c.is_ascii_digit() || c.is_ascii_lowercase() || c == '-',
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("DescribeOrganization", |params| {
        params.finish()?;
        Ok(Call::Query(Query::DescribeOrganization(DescribeOrganization)))
    }),
    Action::new("ListRoots", |mut params| {
        let page = page(&mut params);
        params.finish()?;
        page.map(|_| Call::Query(Query::ListRoots(DescribeOrganization)))
    }),
    Action::new("ListAccounts", |mut params| {
        let page = page(&mut params);
        params.finish()?;
        Ok(Call::Query(Query::ListAccounts(ListAccounts { page: page? })))
    }),
    Action::new("CreatePolicy", create),
    Action::new("UpdatePolicy", update),
    Action::new("DescribePolicy", |params| {
        one(params).map(|one| Call::Query(Query::DescribeGuardRail(one)))
    }),
    Action::new("DeletePolicy", |params| {
        one(params).map(|one| Call::Command(Command::DeleteGuardRail(one)))
    }),
    Action::new("AttachPolicy", |params| {
        edge(params).map(|edge| Call::Command(Command::AttachGuardRail(edge)))
    }),
    Action::new("DetachPolicy", |params| {
        edge(params).map(|edge| Call::Command(Command::DetachGuardRail(edge)))
    }),
    Action::new("ListPolicies", |params| list(params, None)),
    Action::new("ListPoliciesForTarget", |mut params| {
        // Without one the violation is told at the end.
        let target = params.required_shape("TargetId", &TARGET_ID).ok();
        list(params, target)
    }),
    Action::new("ListTargetsForPolicy", |mut params| {
        let (id, page) = (params.required_shape("PolicyId", &POLICY_ID), page(&mut params));
        params.finish()?;
        let query = ListScpTargets { id: id?, page: page? };
        Ok(Call::Query(Query::ListGuardRailTargets(query)))
    }),
    Action::new("TagResource", |params| {
        tag::add(params, resource).map(Command::TagGuardRail).map(Call::Command)
    }),
    Action::new("UntagResource", |params| {
        tag::remove(params, resource).map(Command::UntagGuardRail).map(Call::Command)
    }),
    Action::new("ListTagsForResource", |mut params| {
        let owner = resource(&mut params);
        let page = PageRequest::read_next(&mut params).map(PageRequest::into_page);
        params.finish()?;
        Ok(Call::Query(Query::ListGuardRailTags(ListTags { owner: owner?, page: page? })))
    }),
];

impl Form {
    /// Reads a request whose action stands in the header `x-amz-target`, and whose body is a JSON
    /// object. What stands in lists and objects is named as query protocols do it.
    ///
    /// # Errors
    /// When the action is of another service, or the body too long or something else.
    pub fn parse_json(target: &str, body: &[u8]) -> Result<Self, ApiError> {
        let action = target.strip_prefix(TARGET_PREFIX);
        let action = action.ok_or_else(|| malformed("The target names an unsupported service"))?;
        if body.len() > BODY_BYTES_MAX {
            return Err(malformed(&format!(
                "The body is over the limit of {BODY_BYTES_MAX} bytes"
            )));
        }
        let body = crate::protocol::json::parse_body(body).map_err(|cause| malformed(&cause))?;
        let Value::Object(object) = body else {
            return Err(malformed("The body is no JSON object"));
        };
        let mut parameters = BTreeMap::from([
            ("Action".to_owned(), action.to_owned()),
            ("Version".to_owned(), Service::Organizations.version().to_owned()),
        ]);
        for (name, value) in object {
            insert(&mut parameters, name, value)?;
        }
        Ok(Self::of(parameters))
    }
}

fn malformed(what: &str) -> ApiError {
    ApiError::malformed_query_string(what.to_owned())
}

/// Names what stands in a value: of a list `NAME.member.1`, of an object `NAME.MEMBER`.
fn insert(
    parameters: &mut BTreeMap<String, String>,
    name: String,
    value: Value,
) -> Result<(), ApiError> {
    if name.len() > NAME_BYTES_MAX || parameters.len() >= PARAMETERS_MAX {
        return Err(malformed(&format!(
            "The limits are {PARAMETERS_MAX} parameters and {NAME_BYTES_MAX} bytes per nested name"
        )));
    }
    let text = match value {
        Value::Null => return Ok(()),
        Value::Array(items) if items.is_empty() => String::new(),
        Value::Array(items) => {
            let mut items = (1..).zip(items);
            return items.try_for_each(|(at, item)| {
                insert(parameters, format!("{name}.member.{at}"), item)
            });
        }
        Value::Object(members) => {
            let mut members = members.into_iter();
            return members.try_for_each(|(member, value)| {
                insert(parameters, format!("{name}.{member}"), value)
            });
        }
        Value::String(text) => text,
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    };
    match parameters.insert(name, text) {
        None => Ok(()),
        Some(_) => Err(malformed("A parameter is there twice")),
    }
}

fn page(params: &mut Params<'_>) -> Result<Page, ApiError> {
    PageRequest::read_token(params).map(PageRequest::into_page)
}

fn one(mut params: Params<'_>) -> Result<OneScp, ApiError> {
    let id = params.required_shape("PolicyId", &POLICY_ID);
    params.finish()?;
    Ok(OneScp { id: id? })
}

fn edge(mut params: Params<'_>) -> Result<ScpEdge, ApiError> {
    let id = params.required_shape("PolicyId", &POLICY_ID);
    let target = params.required_shape("TargetId", &TARGET_ID);
    params.finish()?;
    Ok(ScpEdge { id: id?, target: target? })
}

/// Of all that AWS lets people tag policies alone have tags.
fn resource(params: &mut Params<'_>) -> Result<String, ApiError> {
    params.required_shape("ResourceId", &RESOURCE_ID).map_err(ApiError::from)
}

/// Refuses kinds of policies that there are none of.
fn check_kind(kind: &str) -> Result<(), ApiError> {
    let message = || format!("Of policies there are those of the type {KIND}");
    if kind == KIND { Ok(()) } else { Err(ApiError::validation(message())) }
}

fn create(mut params: Params<'_>) -> Result<Call, ApiError> {
    let document = params.required_text("Content", 1, usize::MAX);
    let description = params.required_text("Description", 0, 512);
    let name = params.required_text("Name", 1, 128);
    let kind = params.required_text("Type", 1, 128);
    let tags = tag::read(&mut params);
    params.finish()?;
    check_kind(&kind?)?;
    let (name, description, document, tags) = (name?, description?, document?, tags?);
    let create = CreateScp { name, description, document, tags };
    Ok(Call::Command(Command::CreateGuardRail(create)))
}

fn update(mut params: Params<'_>) -> Result<Call, ApiError> {
    let id = params.required_shape("PolicyId", &POLICY_ID);
    let document = params.optional_text("Content", 1, usize::MAX);
    let description = params.optional_text("Description", 0, 512);
    let name = params.optional_text("Name", 1, 128);
    params.finish()?;
    let (name, description, document) = (name?, description?, document?);
    let update = UpdateScp { id: id?, name, description, document };
    Ok(Call::Command(Command::UpdateGuardRail(update)))
}

fn list(mut params: Params<'_>, target: Option<String>) -> Result<Call, ApiError> {
    let kind = params.required_text("Filter", 1, 128);
    let page = page(&mut params);
    params.finish()?;
    check_kind(&kind?)?;
    Ok(Call::Query(Query::ListGuardRails(ListScps { target, page: page? })))
}

/// The answer to an action that succeeded.
pub(crate) fn render(reply: &Reply) -> String {
    let answer = if let Reply::DescribeOrganization(organization) = reply {
        json!({ "Organization": whole(organization) })
    } else if let Reply::ListRoots(organization) = reply {
        json!({ "Roots": [root(organization)] })
    } else if let Reply::ListAccounts(accounts) = reply {
        listing("Accounts", accounts, account)
    } else if let Reply::DescribeGuardRail(policy) = reply {
        json!({ "Policy": { "PolicySummary": summary(policy), "Content": policy.document } })
    } else if let Reply::ListGuardRails(policies) = reply {
        listing("Policies", policies, summary)
    } else if let Reply::ListGuardRailTargets(targets) = reply {
        listing("Targets", targets, target)
    } else if let Reply::ListGuardRailTags(tags) = reply {
        listing(
            "Tags",
            tags,
            |Tag { key, value }| json!({ "Key": key.to_string(), "Value": value.to_string() }),
        )
    } else {
        json!({})
    };
    answer.to_string()
}

fn listing<T>(name: &str, Listing { items, next }: &Listing<T>, item: fn(&T) -> Value) -> Value {
    let items: Vec<Value> = items.iter().map(item).collect();
    match next {
        Some(next) => json!({ name: items, "NextToken": Marker::after(next).to_string() }),
        None => json!({ name: items }),
    }
}

fn arn(organization: &Organization, resource: &str) -> String {
    format!("arn:aws:organizations::{}:{resource}", organization.management())
}

fn whole(organization: &Organization) -> Value {
    let (id, management) = (organization.id(), organization.management().to_string());
    json!({
        "Id": id,
        "Arn": arn(organization, &format!("organization/{id}")),
        "FeatureSet": "ALL",
        "MasterAccountArn": arn(organization, &format!("account/{id}/{management}")),
        "MasterAccountId": management,
        "AvailablePolicyTypes": [{ "Type": KIND, "Status": "ENABLED" }],
    })
}

fn root(organization: &Organization) -> Value {
    let root = organization.root_id();
    json!({
        "Id": root,
        "Arn": arn(organization, &format!("root/{}/{root}", organization.id())),
        "Name": "Root",
        "PolicyTypes": [{ "Type": KIND, "Status": "ENABLED" }],
    })
}

fn account(Member { id, arn, alias, created }: &Member) -> Value {
    let id = id.to_string();
    let name = alias.as_ref().map_or_else(|| id.clone(), ToString::to_string);
    json!({
        "Id": id,
        "Arn": arn,
        "Name": name,
        "Status": "ACTIVE",
        "JoinedMethod": "CREATED",
        "JoinedTimestamp": created.secs(),
    })
}

fn summary(policy: &Scp) -> Value {
    let Scp { id, arn, name, description, document: _, managed } = policy;
    json!({
        "Id": id,
        "Arn": arn,
        "Name": name,
        "Description": description,
        "Type": KIND,
        "AwsManaged": managed,
    })
}

fn target(ScpTarget { id, arn, root }: &ScpTarget) -> Value {
    let (name, kind) = if *root { ("Root", "ROOT") } else { (id.as_str(), "ACCOUNT") };
    json!({ "TargetId": id, "Arn": arn, "Name": name, "Type": kind })
}

/// The body of a refusal.
pub(crate) fn error(error: &ApiError) -> String {
    let code = match error.code {
        "AccessDenied" | "AccountNotManagementOrDelegatedAdministratorException" => {
            "AccessDeniedException"
        }
        "OrganizationNotFoundException" => "AWSOrganizationsNotInUseException",
        "ValidationError" | "UnknownParameter" | "MalformedQueryString" => "InvalidInputException",
        "LimitExceeded" => "ConstraintViolationException",
        "MalformedPolicyDocument" => "MalformedPolicyDocumentException",
        "ConcurrentModification" => "ConcurrentModificationException",
        "InvalidAction" => "UnknownOperationException",
        "ServiceFailure" | "ServiceUnavailable" => "ServiceException",
        other => other,
    };
    let ApiError { message, encoded_message, .. } = error;
    match encoded_message {
        Some(encoded) => {
            json!({ "__type": code, "Message": message, "EncodedMessage": encoded }).to_string()
        }
        None => json!({ "__type": code, "Message": message }).to_string(),
    }
}

/// What an organization refuses, in AWS's words.
pub(crate) fn refusal(refusal: OrganizationRefusal) -> ApiError {
    match refusal {
        OrganizationRefusal::NotFound => ApiError::organization_not_found(
            "The request was rejected because no organization is associated with your account.",
        ),
        OrganizationRefusal::NotManagement => ApiError::not_management_account(
            "The request was rejected because the account making the request is not the management \
             account of the organization.",
        ),
        OrganizationRefusal::RootPassword => ApiError::validation(
            "A password cannot be specified for the root user of a member account",
        ),
        OrganizationRefusal::NoPolicy => ApiError::policy_not_found(
            "We can't find a policy with the PolicyId that you specified.",
        ),
        OrganizationRefusal::NoTarget => ApiError::target_not_found(
            "We can't find a root or account with the TargetId that you specified.",
        ),
        OrganizationRefusal::DuplicatePolicy => {
            ApiError::duplicate_policy("A policy with the same name already exists.")
        }
        OrganizationRefusal::PolicyInUse => {
            ApiError::policy_in_use("The policy is attached. Detach it from all targets first.")
        }
        OrganizationRefusal::Attached => ApiError::duplicate_policy_attachment(
            "The selected policy is already attached to the specified target.",
        ),
        OrganizationRefusal::NotAttached => {
            ApiError::policy_not_attached("The policy isn't attached to the specified target.")
        }
        OrganizationRefusal::LastPolicy => ApiError::constraint_violation(
            "You must have at least one policy of this type attached to the specified target.",
        ),
        OrganizationRefusal::ManagedPolicy => {
            ApiError::validation("You can't change a policy that is managed by AWS.")
        }
        OrganizationRefusal::TargetPrincipal => {
            ApiError::validation("Request must contain a valid target principal")
        }
        OrganizationRefusal::TaskPolicy => {
            ApiError::validation("Request must contain valid AWS managed task policy ARN")
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn read(action: &str, body: &str) -> String {
        let target = format!("{TARGET_PREFIX}{action}");
        let form = Form::parse_json(&target, body.as_bytes());
        match form.and_then(|form| crate::parse(form.service()?, &form)) {
            Ok(call) => format!("{call:?}\n"),
            Err(error) => format!("{}\n", super::error(&error)),
        }
    }

    #[test]
    fn calls_are_read() {
        let all: String = [
            ("ListRoots", "{}"),
            ("ListAccounts", r#"{"MaxResults":21}"#),
            (
                "CreatePolicy",
                r#"{"Content":"{}","Description":"","Name":"n","Type":"SERVICE_CONTROL_POLICY",
                    "Tags":[{"Key":"k","Value":"v"}]}"#,
            ),
            ("CreatePolicy", r#"{"Content":"{}","Description":"","Name":"n","Type":"TAG_POLICY"}"#),
            ("AttachPolicy", r#"{"PolicyId":"p-abcdefgh","TargetId":"222222222222"}"#),
            ("AttachPolicy", r#"{"PolicyId":"p-abcdefgh"}"#),
            ("DeletePolicy", r#"{"PolicyId":"p-abcdefgh","Force":true}"#),
            ("UntagResource", r#"{"ResourceId":"p-abcdefgh","TagKeys":["k","l"]}"#),
            ("TagResource", r#"{"ResourceId":"p-abcdefgh","Tags":[]}"#),
            ("ListTagsForResource", r#"{"ResourceId":"p-abcdefgh"}"#),
            ("ListTagsForResource", r#"{"ResourceId":{"a":{"b":null,"c":1}}}"#),
            ("DeletePolicy", r#"{"PolicyId":"p-abcdefgh","Action":"x"}"#),
            ("CloseAccount", "{}"),
            ("ListRoots", "[]"),
        ]
        .iter()
        .map(|(action, body)| read(action, body))
        .collect();
        expect![[r#"
            Query(ListRoots(DescribeOrganization))
            {"Message":"1 validation error detected: Value '21' at 'maxResults' failed to satisfy constraint: Member must have value less than or equal to 20","__type":"InvalidInputException"}
            Command(CreateGuardRail(CreateScp { name: "n", description: "", document: "{}", tags: [Tag { key: TagKey("k"), value: TagValue("v") }] }))
            {"Message":"Of policies there are those of the type SERVICE_CONTROL_POLICY","__type":"InvalidInputException"}
            Command(AttachGuardRail(ScpEdge { id: "p-abcdefgh", target: "222222222222" }))
            {"Message":"1 validation error detected: Value null at 'targetId' failed to satisfy constraint: Member must not be null","__type":"InvalidInputException"}
            {"Message":"The parameter Force is not recognized","__type":"InvalidInputException"}
            Command(UntagGuardRail(RemoveTags { owner: "p-abcdefgh", keys: [TagKey("k"), TagKey("l")] }))
            Command(TagGuardRail(AddTags { owner: "p-abcdefgh", tags: [] }))
            Query(ListGuardRailTags(ListTags { owner: "p-abcdefgh", page: Page { marker: None, max_items: 100 } }))
            {"Message":"1 validation error detected: Value null at 'resourceId' failed to satisfy constraint: Member must not be null","__type":"InvalidInputException"}
            {"Message":"A parameter is there twice","__type":"InvalidInputException"}
            {"Message":"Could not find operation CloseAccount for version 2016-11-28","__type":"UnknownOperationException"}
            {"Message":"The body is no JSON object","__type":"InvalidInputException"}
        "#]].assert_eq(&all);
    }

    #[test]
    fn a_body_is_bounded_in_length_names_and_parameters() {
        let read = |body: String| {
            let form = Form::parse_json(&format!("{TARGET_PREFIX}ListRoots"), body.as_bytes());
            form.map(|form| form.parameters().count()).map_err(|error| error.message)
        };
        let fill = |body: &str, length: usize| format!("{body}{}", " ".repeat(length - body.len()));
        let list = |items: usize| format!(r#"{{"a":[{}]}}"#, vec!["1"; items].join(","));
        let name = |length: usize| format!(r#"{{"{}":1}}"#, "a".repeat(length));
        assert_eq!(read(fill("{}", BODY_BYTES_MAX)), Ok(0));
        assert!(read(fill("{}", BODY_BYTES_MAX + 1)).is_err());
        assert_eq!(read(list(PARAMETERS_MAX - 2)), Ok(PARAMETERS_MAX - 2));
        assert!(read(list(PARAMETERS_MAX - 1)).is_err());
        assert_eq!(read(name(NAME_BYTES_MAX)), Ok(1));
        assert!(read(name(NAME_BYTES_MAX + 1)).is_err());
    }

    #[test]
    fn replies_are_written() {
        let policy = Scp {
            id: "p-abcdefgh".to_owned(),
            arn: "arn:p".to_owned(),
            name: "n".to_owned(),
            description: "d".to_owned(),
            document: "{}".to_owned(),
            managed: false,
        };
        let policies = Listing { items: vec![policy.clone()], next: Some("p".to_owned()) };
        let target = ScpTarget { id: "r-abcd".to_owned(), arn: "arn:r".to_owned(), root: true };
        let targets = Listing { items: vec![target], next: None };
        let tag = Tag { key: "k".parse().unwrap(), value: "v".parse().unwrap() };
        let all: String = [
            Reply::Done,
            Reply::DescribeGuardRail(policy),
            Reply::ListGuardRails(policies),
            Reply::ListGuardRailTargets(targets),
            Reply::ListGuardRailTags(Listing { items: vec![tag], next: None }),
        ]
        .iter()
        .map(|reply| format!("{}\n", super::render(reply)))
        .collect();
        expect![[r#"
            {}
            {"Policy":{"Content":"{}","PolicySummary":{"Arn":"arn:p","AwsManaged":false,"Description":"d","Id":"p-abcdefgh","Name":"n","Type":"SERVICE_CONTROL_POLICY"}}}
            {"NextToken":"AXA","Policies":[{"Arn":"arn:p","AwsManaged":false,"Description":"d","Id":"p-abcdefgh","Name":"n","Type":"SERVICE_CONTROL_POLICY"}]}
            {"Targets":[{"Arn":"arn:r","Name":"Root","TargetId":"r-abcd","Type":"ROOT"}]}
            {"Tags":[{"Key":"k","Value":"v"}]}
        "#]].assert_eq(&all);
    }
}
