//! What policies would decide. AWS: `SimulateCustomPolicy`, `SimulatePrincipalPolicy`,
//! `GetContextKeysForCustomPolicy`, `GetContextKeysForPrincipalPolicy`.
//!
//! **Invariants.** One result for each action tells what holds for all resources that were asked
//! about, and then what holds for each that was named.
//!
//! **Must not know:** how a decision is made.

use std::{collections::BTreeSet, str::FromStr};

use identity::{
    Listing, Query,
    authz::simulate::{
        Across, CallerArn, Excluded, KeysOfPolicies, KeysOfPrincipal, SimulatePrincipal, Simulated,
        SimulatedStatement, Simulation,
    },
};
use model::{AccountId, Arn, Constraint, PolicyName};
use policy::{Position, SourceLabel, Verdict};

use crate::{
    ApiError,
    call::{Action, Call, page, page_end},
    iam::{policy::arn_text, tag::not_null},
    protocol::{
        form::{PARAMETERS_MAX, Params, Violation},
        shape::{ARN, POLICY_DOCUMENT, SERVICE_PRINCIPAL, Text},
        xml::Xml,
    },
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("SimulateCustomPolicy", |mut params| {
        let simulation = simulation(&mut params, Policies::Required);
        let guard_rails = params.list("OrderedOrganizationPolicyInputList", 7, |level| {
            documents(level, "ServiceControlPolicyInputList")
        });
        params.finish()?;
        let simulation = Simulation { guard_rails: guard_rails?, ..simulation? };
        Ok(Call::Query(Query::SimulateCustomPolicy(simulation)))
    })
    .but("`EvalResourceName` of a whole result is `*`"),
    Action::new("SimulatePrincipalPolicy", |mut params| {
        let source = arn_text(&mut params, "PolicySourceArn");
        let simulation = simulation(&mut params, Policies::Optional);
        let excluded = params.list("PolicyExclusionList", 256, exclusion);
        params.finish()?;
        let excluded = excluded?.into_iter().map(Exclusion::only).collect::<Result<_, _>>()?;
        let source = parse_source(&source?)?;
        let query = SimulatePrincipal { source, simulation: simulation?, excluded };
        Ok(Call::Query(Query::SimulatePrincipalPolicy(query)))
    })
    .but("`EvalResourceName` of a whole result is `*`"),
    Action::new("GetContextKeysForCustomPolicy", |mut params| {
        let policies = policies(&mut params, Policies::Required);
        params.finish()?;
        let query = KeysOfPolicies { policies: policies? };
        Ok(Call::Query(Query::GetContextKeysForCustomPolicy(query)))
    }),
    Action::new("GetContextKeysForPrincipalPolicy", |mut params| {
        let source = arn_text(&mut params, "PolicySourceArn");
        let policies = policies(&mut params, Policies::Optional);
        params.finish()?;
        let query = KeysOfPrincipal { source: parse_source(&source?)?, policies: policies? };
        Ok(Call::Query(Query::GetContextKeysForPrincipalPolicy(query)))
    }),
];

/// Whether a call must bring policies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Policies {
    Required,
    Optional,
}

/// AWS: `ActionNameType`.
type ActionName = Text<3, 128>;
/// AWS: `ResourceNameType`.
type ResourceName = Text<1, 2048>;
/// AWS: `ContextKeyNameType`.
type ContextKeyName = Text<5, 256>;
/// AWS: `ContextKeyValueType`, which has no limit.
type ContextKeyValue = Text<0, { usize::MAX }>;

/// AWS: `policyDocumentType`.
struct DocumentText(String);

impl FromStr for DocumentText {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        POLICY_DOCUMENT.check(text).map(|()| Self(text.to_owned()))
    }
}

/// AWS: `ContextKeyTypeEnum`. The operator of a condition says how a value is read.
struct ContextKeyType;

impl FromStr for ContextKeyType {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        const WORDS: &[&str] = &[
            "string",
            "stringList",
            "numeric",
            "numericList",
            "boolean",
            "booleanList",
            "ip",
            "ipList",
            "binary",
            "binaryList",
            "date",
            "dateList",
        ];
        WORDS.contains(&text).then_some(Self).ok_or(Constraint::Enum(WORDS))
    }
}

fn documents(params: &mut Params<'_>, name: &str) -> Result<Vec<String>, Violation> {
    let documents = params.string_list(name, PARAMETERS_MAX)?;
    Ok(documents.into_iter().map(|DocumentText(text)| text).collect())
}

fn policies(params: &mut Params<'_>, need: Policies) -> Result<Vec<String>, Violation> {
    let policies = documents(params, "PolicyInputList");
    if need == Policies::Required {
        not_null(params, "PolicyInputList", &policies);
    }
    policies
}

fn parse_source(text: &str) -> Result<Arn, ApiError> {
    let unclear = |_| {
        let message =
            format!("Invalid Entity Arn: {text} does not clearly define entity type and name.");
        ApiError::invalid_input(message)
    };
    text.parse().map_err(unclear)
}

fn parse_caller(text: &str) -> Result<CallerArn, ApiError> {
    text.parse().ok().and_then(CallerArn::of).ok_or_else(|| {
        ApiError::invalid_input(format!(
            "CallerArn is not the ARN of a user, group or role: {text}"
        ))
    })
}

/// Checks that the resources include each type that an EC2 scenario needs.
fn check_scenario(option: &str, resources: &[String]) -> Result<(), ApiError> {
    let further: &[&str] = match option {
        "EC2-VPC-InstanceStore" => &[],
        "EC2-VPC-InstanceStore-Subnet" => &["subnet"],
        "EC2-VPC-EBS" => &["volume"],
        "EC2-VPC-EBS-Subnet" => &["subnet", "volume"],
        _ => {
            return Err(ApiError::invalid_input(format!(
                "Invalid ResourceHandlingOption {option}: use EC2-VPC-InstanceStore or \
                 EC2-VPC-EBS, optionally followed by -Subnet"
            )));
        }
    };
    let arns: Vec<Arn> = resources.iter().filter_map(|text| text.parse().ok()).collect();
    for kind in ["instance", "image", "security-group", "network-interface"].iter().chain(further) {
        let is_of_kind =
            |arn: &Arn| arn.service() == "ec2" && arn.resource().split('/').next() == Some(kind);
        if !arns.iter().any(is_of_kind) {
            return Err(ApiError::invalid_input(format!(
                "ResourceHandlingOption {option} needs an EC2 {kind} in ResourceArns"
            )));
        }
    }
    Ok(())
}

/// AWS documents both an account id and `arn:aws:iam::ACCOUNT:root`.
fn parse_owner(text: &str) -> Result<AccountId, ApiError> {
    let account = text.parse().ok().and_then(|arn: Arn| {
        let account = arn.account().parse().ok()?;
        (arn == Arn::iam(account, "root")).then_some(account)
    });
    let refusal =
        || ApiError::invalid_input(format!("ResourceOwner is not an account id or ARN: {text}"));
    account.or_else(|| text.parse().ok()).ok_or_else(refusal)
}

/// AWS: `PolicyIdentifierPolicyType`.
struct PolicyType(Excluded);

impl FromStr for PolicyType {
    type Err = Constraint;

    fn from_str(word: &str) -> Result<Self, Constraint> {
        const WORDS: &[&str] =
            &["inline", "aws-managed", "user-managed", "permission-boundary", "scp", "rcp"];
        Ok(Self(match word {
            "inline" => Excluded::Inline,
            "aws-managed" => Excluded::AwsManaged,
            "user-managed" => Excluded::UserManaged,
            "permission-boundary" => Excluded::Boundary,
            "scp" => Excluded::GuardRails,
            "rcp" => Excluded::ResourceControl,
            _ => return Err(Constraint::Enum(WORDS)),
        }))
    }
}

/// AWS: `AttachmentType`.
struct OwnerKind(&'static str);

impl FromStr for OwnerKind {
    type Err = Constraint;

    fn from_str(word: &str) -> Result<Self, Constraint> {
        const WORDS: &[&str] = &["user", "group", "role"];
        let known = WORDS.iter().find(|known| **known == word);
        known.map(|word| Self(word)).ok_or(Constraint::Enum(WORDS))
    }
}

/// AWS: `PolicyIdentifier`, of whose members there is one.
struct Exclusion {
    kind: Option<PolicyType>,
    arn: Option<String>,
    inline: Option<Excluded>,
}

fn exclusion(params: &mut Params<'_>) -> Result<Exclusion, Violation> {
    let kind = params.optional("PolicyType");
    let arn = params.optional_shape("PolicyArn", &ARN);
    let inline = params.optional_structure("InlinePolicyIdentifier", |params| {
        let name = params.required::<PolicyName>("PolicyName");
        let kind = params.required::<OwnerKind>("AttachmentType");
        let owner = params.required_shape("AttachmentName", &SERVICE_PRINCIPAL);
        let OwnerKind(owner_kind) = kind?;
        Ok(Excluded::One { name: name?.to_string(), owner_kind, owner: owner? })
    });
    Ok(Exclusion { kind: kind?, arn: arn?, inline: inline? })
}

impl Exclusion {
    fn only(self) -> Result<Excluded, ApiError> {
        match self {
            Self { kind: Some(PolicyType(kind)), arn: None, inline: None } => Ok(kind),
            Self { kind: None, arn: Some(arn), inline: None } => {
                // Wildcards stand for parts of names alone.
                let (of, name) = arn.split_once(":policy/").unwrap_or_default();
                let is_plain = of.starts_with("arn:") && !of.contains(['*', '?']);
                let refusal = || format!("PolicyArn does not identify managed policies: {arn}");
                let is_good = is_plain && !name.is_empty() && name.matches('*').count() <= 1;
                is_good.then(|| Excluded::Arn(arn.clone())).ok_or_else(refusal)
            }
            Self { kind: None, arn: None, inline: Some(inline) } => Ok(inline),
            Self { .. } => Err("A policy identifier has exactly one member".to_owned()),
        }
        .map_err(ApiError::invalid_input)
    }
}

fn simulation(params: &mut Params<'_>, need: Policies) -> Result<Simulation, ApiError> {
    let policies = policies(params, need);
    let boundaries = documents(params, "PermissionsBoundaryPolicyInputList");
    let actions = params.string_list("ActionNames", PARAMETERS_MAX);
    not_null(params, "ActionNames", &actions);
    let resources = params.string_list("ResourceArns", PARAMETERS_MAX);
    let context = params.list("ContextEntries", PARAMETERS_MAX, |entry| {
        let key = entry.optional("ContextKeyName");
        let values = entry.string_list("ContextKeyValues", PARAMETERS_MAX);
        let kind = entry.optional("ContextKeyType");
        let _: Option<ContextKeyType> = kind?;
        let values = values?.into_iter().map(|Text(value): ContextKeyValue| value);
        Ok(key?.map(|Text(key): ContextKeyName| (key, values.collect())))
    });
    let caller = params.optional("CallerArn");
    let resource_policy = params.optional("ResourcePolicy");
    let owner = params.optional("ResourceOwner");
    let scenario = params.optional_text("ResourceHandlingOption", 1, 64);
    let page = page(params);
    let resources: Vec<_> = resources?.into_iter().map(|Text(text): ResourceName| text).collect();
    if let Some(option) = scenario? {
        check_scenario(&option, &resources)?;
    }
    Ok(Simulation {
        actions: actions?.into_iter().map(|Text(text): ActionName| text).collect(),
        resources,
        policies: policies?,
        boundaries: boundaries?,
        guard_rails: Vec::new(),
        context: context?.into_iter().flatten().collect(),
        caller: caller?.map(|Text(text): ResourceName| parse_caller(&text)).transpose()?,
        resource_policy: resource_policy?.map(|DocumentText(text)| text),
        resource_owner: owner?.map(|Text(text): ResourceName| parse_owner(&text)).transpose()?,
        page: page?,
    })
}

/// The answer to `SimulateCustomPolicy` and `SimulatePrincipalPolicy`.
pub(crate) fn write_simulated(xml: &mut Xml, results: &Listing<Simulated>) {
    let Listing { items, next } = results;
    let of_one_action = items.chunk_by(|one, other| one.action == other.action);
    xml.list("EvaluationResults", of_one_action, write_result);
    page_end(xml, next.as_deref());
}

/// The answer to `GetContextKeysForCustomPolicy` and `GetContextKeysForPrincipalPolicy`.
pub(crate) fn write_keys(xml: &mut Xml, keys: &[String]) {
    xml.texts("ContextKeyNames", keys);
}

/// What is decided on all resources together: the narrowest.
fn write_result(xml: &mut Xml, results: &[Simulated]) {
    let action = results.first().map(|result| &result.action);
    let verdict = narrowest(results.iter().map(|result| result.verdict));
    xml.optional("EvalActionName", action);
    // AWS: the form of the ARNs that the action is about, which nobody knows here.
    xml.text("EvalResourceName", "*");
    xml.text("EvalDecision", decision(verdict));
    let deciding = results.iter().filter(|one| decision(one.verdict) == decision(verdict));
    let mut seen = BTreeSet::new();
    let statements = deciding.flat_map(|result| &result.statements);
    xml.list("MatchedStatements", statements.filter(|one| seen.insert(*one)), write_statement);
    // They are the policies', and so the same for each resource.
    xml.texts("MissingContextValues", results.iter().take(1).flat_map(|one| &one.missing));
    let all = |allows: fn(&Simulated) -> Option<bool>| {
        results.iter().filter_map(allows).reduce(|one, other| one && other)
    };
    let organization_allows = all(|result| result.organization_allows);
    write_organization(xml, organization_allows);
    write_boundary(xml, all(|result| result.boundary_allows));
    let named = || results.iter().filter(|result| result.resource != "*");
    // AWS: within one account there is nothing to tell, and of a named resource an empty map; where
    // a guard rail is in the way nothing else is looked at.
    let across = results.iter().filter_map(|result| result.across).reduce(|one, other| Across {
        identity: narrowest([one.identity, other.identity]),
        boundary: one.boundary.zip(other.boundary).map(|(one, other)| narrowest([one, other])),
        resource: narrowest([one.resource, other.resource]),
    });
    let is_told = across.is_some() || named().next().is_some();
    if is_told && organization_allows != Some(false) {
        write_across(xml, across);
    }
    if named().next().is_some() {
        xml.list("ResourceSpecificResults", named(), write_specific);
    }
}

/// A verdict than which none is narrower.
fn narrowest(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
    let rank = |verdict: &Verdict| match verdict {
        Verdict::Allow => 0,
        Verdict::ImplicitDeny { layer: _ } => 1,
        Verdict::ExplicitDeny { layer: _ } => 2,
    };
    verdicts.into_iter().max_by_key(rank).unwrap_or(Verdict::Allow)
}

/// AWS: `ResourceSpecificResult`.
fn write_specific(xml: &mut Xml, result: &Simulated) {
    let Simulated { action: _, resource, verdict, statements, missing, across, .. } = result;
    xml.text("EvalResourceName", resource);
    xml.text("EvalResourceDecision", decision(*verdict));
    xml.list("MatchedStatements", statements, write_statement);
    xml.texts("MissingContextValues", missing);
    write_boundary(xml, result.boundary_allows);
    if across.is_some() {
        write_across(xml, *across);
    }
}

/// AWS: `EvalDecisionDetails`.
fn write_across(xml: &mut Xml, across: Option<Across>) {
    let all = across.map(|Across { identity, boundary, resource }| {
        [
            ("IAM Policy", Some(identity)),
            ("Permissions Boundary Policy", boundary),
            ("Resource Policy", Some(resource)),
        ]
    });
    let said = |(kind, verdict): (_, Option<Verdict>)| Some((kind, decision(verdict?)));
    xml.map("EvalDecisionDetails", all.into_iter().flatten().filter_map(said));
}

fn write_organization(xml: &mut Xml, allows: Option<bool>) {
    let Some(allows) = allows else { return };
    xml.element("OrganizationsDecisionDetail", |xml| xml.text("AllowedByOrganizations", allows));
}

fn write_boundary(xml: &mut Xml, allows: Option<bool>) {
    let Some(allows) = allows else { return };
    xml.element("PermissionsBoundaryDecisionDetail", |xml| {
        xml.text("AllowedByPermissionsBoundary", allows);
    });
}

fn decision(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Allow => "allowed",
        Verdict::ExplicitDeny { layer: _ } => "explicitDeny",
        Verdict::ImplicitDeny { layer: _ } => "implicitDeny",
    }
}

fn write_statement(xml: &mut Xml, SimulatedStatement { label, position }: &SimulatedStatement) {
    let last = |arn: &str| arn.rsplit('/').next().unwrap_or(arn).to_owned();
    let (id, kind) = match label {
        SourceLabel::Managed { arn } if arn.starts_with("arn:aws:iam::aws:") => {
            (last(arn), "aws-managed")
        }
        SourceLabel::Managed { arn } => (last(arn), "user-managed"),
        SourceLabel::Inline { owner_arn, name } => (name.clone(), owner_kind(owner_arn)),
        SourceLabel::Input { name } => (name.clone(), "none"),
        SourceLabel::Resource => ("ResourcePolicy".to_owned(), "resource"),
        SourceLabel::Session | SourceLabel::Trust => (String::new(), "none"),
    };
    xml.text("SourcePolicyId", id);
    xml.text("SourcePolicyType", kind);
    if let Some((start, end)) = position {
        write_position(xml, "StartPosition", *start);
        write_position(xml, "EndPosition", *end);
    }
}

/// AWS: `PolicySourceType` of an inline policy.
fn owner_kind(owner_arn: &str) -> &'static str {
    let resource = owner_arn.rsplit(':').next().unwrap_or_default();
    match resource.split('/').next() {
        Some("user") => "user",
        Some("group") => "group",
        Some("role") => "role",
        Some(_) | None => "none",
    }
}

fn write_position(xml: &mut Xml, name: &'static str, Position { line, column }: Position) {
    xml.element(name, |xml| {
        xml.text("Line", line);
        xml.text("Column", column);
    });
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;
    use policy::Layer;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const SOURCE: &str = "PolicySourceArn=arn:aws:iam::123456789012:user/bob";

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                "Action=SimulateCustomPolicy&PolicyInputList.member.1=%7B%7D\
           &ActionNames.member.1=s3:GetObject",
                &format!(
                    "Action=SimulatePrincipalPolicy&{SOURCE}&PolicyInputList.member.1=%7B%7D\
           &PermissionsBoundaryPolicyInputList.member.1=%7B%7D\
           &ActionNames.member.1=s3:GetObject&ActionNames.member.2=s3:PutObject\
           &ResourceArns.member.1=arn:aws:s3:::b&ContextEntries.member.1.ContextKeyName=aws:x\
           &ContextEntries.member.1.ContextKeyValues.member.1=a\
           &ContextEntries.member.1.ContextKeyValues.member.2=b\
           &ContextEntries.member.1.ContextKeyType=stringList&MaxItems=1\
           &ResourcePolicy=%7B%7D&CallerArn=arn:aws:iam::123456789012:user/x/eve\
           &ResourceOwner=arn:aws:iam::222222222222:root"
                ),
                "Action=SimulateCustomPolicy&PolicyInputList.member.1=%7B%7D\
           &ActionNames.member.1=s3:GetObject&OrderedOrganizationPolicyInputList.member.1.\
           ServiceControlPolicyInputList.member.1=%7B%7D",
                &format!(
                    "Action=SimulatePrincipalPolicy&{SOURCE}&ActionNames.member.1=s3:GetObject\
           &PolicyExclusionList.member.1.PolicyType=scp\
           &PolicyExclusionList.member.2.PolicyArn=arn:aws:iam::aws:policy/job/*Access\
           &PolicyExclusionList.member.3.InlinePolicyIdentifier.PolicyName=a\
           &PolicyExclusionList.member.3.InlinePolicyIdentifier.AttachmentType=group\
           &PolicyExclusionList.member.3.InlinePolicyIdentifier.AttachmentName=b"
                ),
                "Action=GetContextKeysForCustomPolicy&PolicyInputList.member.1=%7B%7D",
                &format!("Action=GetContextKeysForPrincipalPolicy&{SOURCE}"),
            ],
            expect_file!["../../testdata/simulate-calls.txt"],
        );
    }

    #[test]
    fn what_fails_its_constraint_is_refused() {
        let with = |rest: &str| {
            format!("Action=SimulatePrincipalPolicy&{SOURCE}&ActionNames.member.1=s3:Get{rest}")
        };
        check_calls(
            &[
                "Action=SimulateCustomPolicy",
                "Action=SimulatePrincipalPolicy&ActionNames.member.1=ab",
                "Action=GetContextKeysForCustomPolicy&PolicyInputList.member.1=%C4%80",
                "Action=GetContextKeysForPrincipalPolicy&PolicySourceArn=a-user-of-mine-called-bob",
                &with("&ContextEntries.member.1.ContextKeyType=text"),
                &with("&ContextEntries.member.1.ContextKeyName=a:bc"),
                &with("&ResourceArns.member.1="),
                &with("&ResourcePolicy="),
                &with("&CallerArn=arn:aws:sts::123456789012:assumed-role/ops/eve"),
                &with("&CallerArn=eve"),
                &with("&ResourceOwner=12345678901"),
                &with("&ResourceOwner=arn:aws:iam::123456789012:user/eve"),
                &with("&ResourceHandlingOption=EC2-VPC-EBS"),
                &with("&PolicyExclusionList.member.1.PolicyType=ssp"),
                &with("&PolicyExclusionList.member.1.PolicyArn=arn:aws:iam::*:policy/a"),
                &with("&PolicyExclusionList.member.1.PolicyArn=arn:aws:iam::aws:policy/a*b*"),
                &with("&PolicyExclusionList.member.1.InlinePolicyIdentifier.PolicyName=a"),
                &with(
                    "&PolicyExclusionList.member.1.PolicyType=scp\
                    &PolicyExclusionList.member.1.PolicyArn=arn:aws:iam::aws:policy/a",
                ),
            ],
            expect_file!["../../testdata/simulate-refusals.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let place = |column| Position { line: 1, column };
        let at = |label| SimulatedStatement { label, position: Some((place(37), place(90))) };
        let inline = |kind: &str| SourceLabel::Inline {
            owner_arn: format!("arn:aws:iam::123456789012:{kind}/x/bob"),
            name: "in".to_owned(),
        };
        let managed = |arn: &str| SourceLabel::Managed { arn: arn.to_owned() };
        let labels = vec![
            inline("user"),
            inline("group"),
            inline("role"),
            managed("arn:aws:iam::aws:policy/ReadOnlyAccess"),
            managed("arn:aws:iam::123456789012:policy/x/mine"),
            SourceLabel::Input { name: "PolicyInputList.1".to_owned() },
            SourceLabel::Resource,
        ];
        let allowed = Simulated {
            action: "s3:GetObject".to_owned(),
            resource: "*".to_owned(),
            verdict: Verdict::Allow,
            statements: labels.into_iter().map(at).collect(),
            missing: Vec::new(),
            organization_allows: Some(true),
            boundary_allows: Some(true),
            across: None,
        };
        let denied = |verdict, boundary_allows| Simulated {
            verdict,
            statements: Vec::new(),
            missing: vec!["aws:x".to_owned()],
            boundary_allows,
            ..allowed.clone()
        };
        let implicit = denied(Verdict::ImplicitDeny { layer: Layer::Boundary }, Some(false));
        let explicit = denied(Verdict::ExplicitDeny { layer: Layer::GuardRail }, None);
        let explicit = Simulated { organization_allows: Some(false), ..explicit };
        let named = Simulated { resource: "arn:aws:s3:::b".to_owned(), ..implicit.clone() };
        let across = Across {
            identity: Verdict::Allow,
            boundary: Some(Verdict::ImplicitDeny { layer: Layer::Boundary }),
            resource: Verdict::ExplicitDeny { layer: Layer::Resource },
        };
        let foreign = Simulated { across: Some(across), ..named.clone() };
        let other = |action: &str, result: &Simulated| Simulated {
            action: action.to_owned(),
            organization_allows: Some(true),
            ..result.clone()
        };
        // What is decided on one resource narrows what is told of all.
        let together = [&named, &allowed, &explicit].map(|result| Simulated {
            resource: format!("arn:aws:s3:::{}", result.statements.len()),
            ..other("s3:PutObject", result)
        });
        let results = vec![allowed, other("s3:GetBucket", &implicit)];
        let results = Listing { items: results, next: Some("1".to_owned()) };
        let mut one = vec![explicit, other("s3:A", &named), other("s3:B", &foreign)];
        one.extend(together);
        let one = Listing { items: one, next: None };
        let keys = vec!["aws:x".to_owned(), "aws:y".to_owned()];
        check_replies(
            [
                ("SimulatePrincipalPolicy", Reply::SimulatePrincipalPolicy(results)),
                ("SimulateCustomPolicy", Reply::SimulateCustomPolicy(one)),
                ("GetContextKeysForCustomPolicy", Reply::GetContextKeysForCustomPolicy(keys)),
                (
                    "GetContextKeysForPrincipalPolicy",
                    Reply::GetContextKeysForPrincipalPolicy(Vec::new()),
                ),
            ],
            expect_file!["../../testdata/simulate-replies.txt"],
        );
    }
}
