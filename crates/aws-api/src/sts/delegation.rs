//! Delegation requests. AWS: `CreateDelegationRequest`, `AssociateDelegationRequest`,
//! `GetDelegationRequest`, `ListDelegationRequests`, `UpdateDelegationRequest`,
//! `AcceptDelegationRequest`, `RejectDelegationRequest`, `SendDelegationToken`,
//! `GetHumanReadableSummary`; STS's `GetDelegatedAccessToken`.
//!
//! **Invariants.** Elements come in the order of AWS's service model.
//!
//! **Must not know:** what a request delegates.

use std::str::FromStr;

use identity::{
    Command, Query,
    sts::delegation::{
        AnswerDelegationRequest, CreateDelegationRequest, DelegatedAccess, DelegationRequest,
        GetDelegatedAccessToken, GetDelegationRequest, GetSummary, GotDelegationRequest,
        ListDelegationRequests, OneDelegationRequest, Parameter, ParameterKind, PermissionCheck,
        Permissions, Summary,
    },
};
use model::{AccountId, Constraint, UniqueId};

use crate::{
    ApiError,
    call::{Action, Call, page},
    protocol::{
        form::{PARAMETERS_MAX, Params, Violation},
        pagination::Marker,
        shape::{
            ARN, DELEGATION_DESCRIPTION, DELEGATION_ID, DELEGATION_MESSAGE, DELEGATION_NOTES,
            DELEGATION_WORKFLOW_ID, LOCALE, NOTIFICATION_CHANNEL, OWNER_ID, PARAMETER_NAME,
            PARAMETER_VALUE, TRADE_IN_TOKEN,
        },
        xml::Xml,
    },
    sts::write_credentials,
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("CreateDelegationRequest", create)
        .but("any account may create a request; the template is a managed policy"),
    Action::new("AssociateDelegationRequest", |p| {
        one(p).map(Command::AssociateDelegationRequest).map(Call::Command)
    }),
    Action::new("GetDelegationRequest", get),
    Action::new("ListDelegationRequests", list),
    Action::new("UpdateDelegationRequest", |p| {
        answer(p).map(Command::UpdateDelegationRequest).map(Call::Command)
    }),
    Action::new("AcceptDelegationRequest", |p| {
        one(p).map(Command::AcceptDelegationRequest).map(Call::Command)
    }),
    Action::new("RejectDelegationRequest", |p| {
        answer(p).map(Command::RejectDelegationRequest).map(Call::Command)
    })
    .but("also ends the sessions already issued for the request"),
    Action::new("SendDelegationToken", |p| {
        one(p).map(Command::SendDelegationToken).map(Call::Command)
    })
    .but("the token is the request's id; nothing is sent to the notification channel"),
    Action::new("GetHumanReadableSummary", summary).but("in English only"),
];

pub(crate) const STS_ACTIONS: &[Action] =
    &[Action::new("GetDelegatedAccessToken", |mut params| {
        let token = params.required_secret("TradeInToken", &TRADE_IN_TOKEN);
        params.finish()?;
        Ok(Call::Query(Query::GetDelegatedAccessToken(GetDelegatedAccessToken { token: token? })))
    })];

/// AWS: `accountIdType`, whose pattern has no anchors.
struct OwnerAccount(AccountId);

impl FromStr for OwnerAccount {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        text.parse().map(Self).map_err(|_| Constraint::Pattern(r"\d{12}"))
    }
}

/// AWS: `redirectUrlType`.
struct RedirectUrl(String);

impl FromStr for RedirectUrl {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        if text.is_empty() {
            return Err(Constraint::MinLength(1));
        }
        if text.chars().count() > 255 {
            return Err(Constraint::MaxLength(255));
        }
        let is_url = || {
            let rest = text.strip_prefix("http")?;
            let rest = rest.strip_prefix('s').unwrap_or(rest).strip_prefix("://")?;
            let (rest, fragment) = rest.split_once('#').unwrap_or((rest, ""));
            let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
            let all = |text: &str, others: &str| {
                text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
            };
            (all(path, "._/-") && all(query, "._=&-") && all(fragment, "._/-")).then_some(())
        };
        is_url().map(|()| Self(text.to_owned())).ok_or(Constraint::Pattern(
            r"^http(s?)://[a-zA-Z0-9._/-]*(\?[a-zA-Z0-9._=&-]*)?(#[a-zA-Z0-9._/-]*)?$",
        ))
    }
}

/// AWS: `policyParameterValueType`.
struct Value(String);

impl FromStr for Value {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        PARAMETER_VALUE.check(text).map(|()| Self(text.to_owned()))
    }
}

/// AWS: `PolicyParameterTypeEnum`.
struct KindWord(ParameterKind);

impl FromStr for KindWord {
    type Err = Constraint;

    fn from_str(word: &str) -> Result<Self, Constraint> {
        let kind = ParameterKind::from_word(word).map(Self);
        kind.ok_or(Constraint::Enum(&["string", "stringList"]))
    }
}

fn create(mut params: Params<'_>) -> Result<Call, ApiError> {
    let owner_account = params.optional::<OwnerAccount>("OwnerAccountId");
    let description = params.required_shape("Description", &DELEGATION_DESCRIPTION);
    let permissions = params.structure("Permissions", permissions);
    let message = params.optional_shape("RequestMessage", &DELEGATION_MESSAGE);
    let workflow_id = params.required_shape("RequestorWorkflowId", &DELEGATION_WORKFLOW_ID);
    let redirect_url = params.optional::<RedirectUrl>("RedirectUrl");
    let notification_channel = params.required_shape("NotificationChannel", &NOTIFICATION_CHANNEL);
    let session_secs = params.required_integer("SessionDuration", 300, 43_200);
    let only_send_by_owner = params.boolean("OnlySendByOwner");
    params.finish()?;
    let command = CreateDelegationRequest {
        owner_account: owner_account?.map(|OwnerAccount(account)| account),
        description: description?,
        permissions: permissions?,
        message: message?,
        workflow_id: workflow_id?,
        redirect_url: redirect_url?.map(|RedirectUrl(url)| url),
        notification_channel: notification_channel?,
        session_secs: u32::try_from(session_secs?).expect("at most 43200"),
        only_send_by_owner: only_send_by_owner?.unwrap_or_default(),
    };
    Ok(Call::Command(Command::CreateDelegationRequest(Box::new(command))))
}

fn permissions(params: &mut Params<'_>) -> Result<Permissions, Violation> {
    let template = params.optional_shape("PolicyTemplateArn", &ARN);
    let parameters = params.list("Parameters", 50, |params| {
        let name = params.optional_shape("Name", &PARAMETER_NAME);
        let values = params.string_list::<Value>("Values", PARAMETERS_MAX);
        let kind = params.optional::<KindWord>("Type");
        Ok(Parameter {
            name: name?.unwrap_or_default(),
            values: values?.into_iter().map(|Value(text)| text).collect(),
            kind: kind?.map(|KindWord(kind)| kind),
        })
    });
    Ok(Permissions { template: template?, parameters: parameters? })
}

fn one(mut params: Params<'_>) -> Result<OneDelegationRequest, ApiError> {
    let id = params.required_shape("DelegationRequestId", &DELEGATION_ID);
    params.finish()?;
    Ok(OneDelegationRequest { id: id? })
}

fn answer(mut params: Params<'_>) -> Result<AnswerDelegationRequest, ApiError> {
    let id = params.required_shape("DelegationRequestId", &DELEGATION_ID);
    let notes = params.optional_shape("Notes", &DELEGATION_NOTES);
    params.finish()?;
    Ok(AnswerDelegationRequest { id: id?, notes: notes? })
}

fn get(mut params: Params<'_>) -> Result<Call, ApiError> {
    let id = params.required_shape("DelegationRequestId", &DELEGATION_ID);
    let check = params.boolean("DelegationPermissionCheck");
    params.finish()?;
    let query = GetDelegationRequest { id: id?, check: check?.unwrap_or_default() };
    Ok(Call::Query(Query::GetDelegationRequest(query)))
}

fn list(mut params: Params<'_>) -> Result<Call, ApiError> {
    let owner = params.optional_shape("OwnerId", &OWNER_ID);
    let page = page(&mut params);
    params.finish()?;
    let query = ListDelegationRequests { owner: owner?, page: page? };
    Ok(Call::Query(Query::ListDelegationRequests(query)))
}

fn summary(mut params: Params<'_>) -> Result<Call, ApiError> {
    let entity = params.required_shape("EntityArn", &ARN);
    let locale = params.optional_shape("Locale", &LOCALE);
    params.finish()?;
    let query = GetSummary { entity: entity?, locale: locale? };
    Ok(Call::Query(Query::GetHumanReadableSummary(query)))
}

/// The answer to `CreateDelegationRequest`. There is no console to link to.
pub(crate) fn write_created(xml: &mut Xml, id: &UniqueId) {
    xml.text("DelegationRequestId", id);
}

/// The answer to `GetDelegationRequest`.
pub(crate) fn write_got(xml: &mut Xml, got: &GotDelegationRequest) {
    let GotDelegationRequest { request, check } = got;
    xml.element("DelegationRequest", |xml| write(xml, request));
    if let Some(check) = check {
        xml.text("PermissionCheckStatus", "COMPLETE");
        let result = match check {
            PermissionCheck::Allowed => "ALLOWED",
            PermissionCheck::Denied => "DENIED",
            PermissionCheck::Unsure => "UNSURE",
        };
        xml.text("PermissionCheckResult", result);
    }
}

/// The answer to `ListDelegationRequests`, which has AWS's only `isTruncated`.
pub(crate) fn write_listed(xml: &mut Xml, listed: &identity::Listing<DelegationRequest>) {
    xml.list("DelegationRequests", &listed.items, write);
    xml.optional("Marker", listed.next.as_deref().map(Marker::after));
    xml.text("isTruncated", listed.next.is_some());
}

fn write(xml: &mut Xml, request: &DelegationRequest) {
    let DelegationRequest {
        id,
        owner_account,
        description,
        message,
        permissions,
        policy,
        boundaries,
        owner,
        approver,
        state,
        expires,
        requestor,
        requestor_name,
        created,
        session_secs,
        redirect_url,
        notes,
        rejection_reason,
        only_send_by_owner,
        updated,
    } = request;
    xml.text("DelegationRequestId", id);
    xml.optional("OwnerAccountId", owner_account.as_ref());
    xml.text("Description", description);
    xml.optional("RequestMessage", message.as_ref());
    xml.element("Permissions", |xml| write_permissions(xml, permissions));
    xml.text("PermissionPolicy", policy);
    xml.texts("RolePermissionRestrictionArns", boundaries);
    xml.optional("OwnerId", owner.as_ref());
    xml.optional("ApproverId", approver.as_ref());
    xml.text("State", state);
    xml.text("ExpirationTime", expires);
    xml.text("RequestorId", requestor);
    // AWS: `requestorNameType`.
    xml.text("RequestorName", requestor_name.chars().take(30).collect::<String>());
    xml.text("CreateDate", created);
    xml.text("SessionDuration", session_secs);
    xml.optional("RedirectUrl", redirect_url.as_ref());
    xml.optional("Notes", notes.as_ref());
    xml.optional("RejectionReason", rejection_reason.as_ref());
    xml.text("OnlySendByOwner", only_send_by_owner);
    xml.text("UpdatedTime", updated);
}

fn write_permissions(xml: &mut Xml, Permissions { template, parameters }: &Permissions) {
    xml.optional("PolicyTemplateArn", template.as_ref());
    xml.list("Parameters", parameters, |xml, Parameter { name, values, kind }| {
        xml.text("Name", name);
        xml.texts("Values", values);
        xml.optional("Type", kind.map(ParameterKind::word));
    });
}

/// The answer to `GetHumanReadableSummary`.
pub(crate) fn write_summary(xml: &mut Xml, Summary { text, locale }: &Summary) {
    xml.optional("SummaryContent", text.as_ref());
    xml.text("Locale", locale);
    xml.text("SummaryState", if text.is_some() { "AVAILABLE" } else { "NOT_SUPPORTED" });
}

/// The answer to `GetDelegatedAccessToken`.
pub(crate) fn write_access(xml: &mut Xml, access: &DelegatedAccess) {
    let DelegatedAccess { credentials, arn, packed_policy_size } = access;
    write_credentials(xml, credentials);
    xml.text("PackedPolicySize", packed_policy_size);
    xml.text("AssumedPrincipal", arn);
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::{
        Listing, Reply,
        sts::{Credentials, delegation::State},
    };
    use model::{Arn, Secret, Timestamp};

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const CREATE: &str = "Action=CreateDelegationRequest&Description=backups\
      &RequestorWorkflowId=setup-1&NotificationChannel=none&SessionDuration=3600\
      &Permissions.PolicyTemplateArn=arn:aws:iam::123456789012:policy/Backup";
    const ID: &str = "DelegationRequestId=ADRQ3EGRIM6LD2W5YX7AB";

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                CREATE,
                &format!(
                    "{CREATE}&OwnerAccountId=012345678901&RequestMessage=again&OnlySendByOwner=true\
                   &RedirectUrl=https://backup.example.com/done?id=1%23top\
                   &Permissions.Parameters.member.1.Name=bucket\
                   &Permissions.Parameters.member.1.Values.member.1=a\
                   &Permissions.Parameters.member.1.Values.member.2=b\
                   &Permissions.Parameters.member.1.Type=stringList"
                ),
                &format!("Action=AssociateDelegationRequest&{ID}"),
                &format!("Action=GetDelegationRequest&{ID}"),
                &format!("Action=GetDelegationRequest&{ID}&DelegationPermissionCheck=true"),
                "Action=ListDelegationRequests",
                "Action=ListDelegationRequests&OwnerId=arn:aws:iam::123456789012:user/bob&MaxItems=1",
                &format!("Action=UpdateDelegationRequest&{ID}&Notes=please"),
                &format!("Action=AcceptDelegationRequest&{ID}"),
                &format!("Action=RejectDelegationRequest&{ID}&Notes=no"),
                &format!("Action=SendDelegationToken&{ID}"),
                "Action=GetHumanReadableSummary&Locale=en_US\
               &EntityArn=arn:aws:iam::123456789012:delegation-request/ADRQ3EGRIM6LD2W5YX7AB",
                "Action=GetDelegatedAccessToken&TradeInToken=ADRQ3EGRIM6LD2W5YX7AB",
            ],
            expect_file!["../../testdata/delegation-calls.txt"],
        );
    }

    #[test]
    fn what_fails_its_constraint_is_refused() {
        check_calls(
            &[
                "Action=CreateDelegationRequest",
                &format!("{CREATE}&OwnerAccountId=1&RedirectUrl=ftp://example.com"),
                &format!("{CREATE}&RedirectUrl=http://example.com/%3Fa/b"),
                &format!(
                    "{CREATE}&Permissions.Parameters.member.1.Name=four\
                   &Permissions.Parameters.member.1.Values.member.1=%09\
                   &Permissions.Parameters.member.1.Type=number"
                ),
                "Action=GetDelegationRequest&DelegationRequestId=short",
                "Action=GetDelegatedAccessToken",
            ],
            expect_file!["../../testdata/delegation-refusals.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let (full, text) = (full(), |text: &str| text.to_owned());
        let (id, at) = (full.id, full.created);
        let bare = DelegationRequest {
            owner_account: None,
            message: None,
            permissions: Permissions::default(),
            boundaries: Vec::new(),
            owner: None,
            approver: None,
            state: State::Unassigned,
            redirect_url: None,
            notes: None,
            rejection_reason: None,
            only_send_by_owner: false,
            ..full.clone()
        };
        let got = |request: &DelegationRequest, check| {
            let request = request.clone();
            Reply::GetDelegationRequest(Box::new(GotDelegationRequest { request, check }))
        };
        let credentials = Credentials {
            access_key_id: "ASIAIOSFODNN7EXAMPLE".parse().unwrap(),
            secret_access_key: Secret::new(text("wJalr/+EXAMPLE")),
            session_token: Secret::new(text("token==")),
            expires: at,
        };
        let arn: Arn = "arn:aws:iam::012345678901:root".parse().unwrap();
        let summary = |text| Summary { text, locale: "fr".to_owned() };
        let listed = Listing { items: vec![bare.clone()], next: Some(id.to_string()) };
        check_replies(
            [
                ("CreateDelegationRequest", Reply::CreateDelegationRequest(id)),
                ("GetDelegationRequest", got(&full, Some(PermissionCheck::Unsure))),
                ("GetDelegationRequest", got(&bare, None)),
                ("ListDelegationRequests", Reply::ListDelegationRequests(listed)),
                ("GetHumanReadableSummary", Reply::GetHumanReadableSummary(summary(None))),
                (
                    "GetHumanReadableSummary",
                    Reply::GetHumanReadableSummary(summary(Some(text("It could:")))),
                ),
                (
                    "GetDelegatedAccessToken",
                    Reply::GetDelegatedAccessToken(DelegatedAccess {
                        credentials,
                        arn,
                        packed_policy_size: 7,
                    }),
                ),
            ],
            expect_file!["../../testdata/delegation-replies.txt"],
        );
    }

    /// A request that has everything.
    fn full() -> DelegationRequest {
        let id: UniqueId = "ADRQ3EGRIM6LD2W5YX7AB".parse().unwrap();
        let at = Timestamp::from_secs(1_700_000_000);
        let text = |text: &str| text.to_owned();
        let parameter = Parameter {
            name: text("bucket"),
            values: vec![text("a"), text("b")],
            kind: Some(ParameterKind::List),
        };
        DelegationRequest {
            id,
            owner_account: "012345678901".parse().ok(),
            description: text("backups"),
            message: Some(text("again")),
            permissions: Permissions {
                template: Some(text("arn:aws:iam::123456789012:policy/Backup")),
                parameters: vec![parameter],
            },
            policy: text("{}"),
            boundaries: vec![text("arn:aws:iam::123456789012:policy/Limit")],
            owner: Some(text("arn:aws:iam::012345678901:user/bob")),
            approver: Some(text("arn:aws:iam::012345678901:root")),
            state: State::Finalized,
            expires: at,
            requestor: "123456789012".parse().unwrap(),
            requestor_name: text("backup"),
            created: at,
            session_secs: 3600,
            redirect_url: Some(text("https://example.com")),
            notes: Some(text("please")),
            rejection_reason: Some(text("no")),
            only_send_by_owner: true,
            updated: at,
        }
    }
}
