//! Roles that are made from a template. AWS: `GetRoleTemplateVersion`, `AcquireRole`.
//!
//! **Must not know:** which templates there are.

use identity::{
    Command, Query,
    iam::role_template::{
        AcquireRole, GetTemplate, RoleSource, RoleTemplate, TemplateParameter, TemplateRefusal,
    },
    sts::delegation::ParameterKind,
};

use crate::{
    ApiError,
    call::{Action, Call},
    iam::{
        policy::arn_text,
        tag::{not_empty, not_null},
    },
    protocol::{
        form::{Params, Violation},
        shape::Text,
        xml::Xml,
    },
};

/// AWS: `mapStringReplacementValueEntry`.
const PARAMETERS_MAX: usize = 30;
/// AWS: `replacementValueListType`.
const VALUES_MAX: usize = 20;

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("GetRoleTemplateVersion", |mut params| {
        let template = template(&mut params, "MinorVersion");
        params.finish()?;
        Ok(Call::Query(Query::GetRoleTemplateVersion(template?)))
    }),
    Action::new("AcquireRole", |mut params| {
        let template = template(&mut params, "TemplateMinorVersion");
        let values = params.map("ReplacementValues", PARAMETERS_MAX, |params| {
            params.fields("value", |params| {
                let values = params.string_list("Values", VALUES_MAX);
                not_null(params, "Values", &values);
                not_empty(params, "Values", &values);
                values
            })
        });
        params.finish()?;
        let plain = |(Text(name), values): (AnyText, Vec<AnyText>)| {
            (name, values.into_iter().map(|Text(value)| value).collect())
        };
        let values = values?.into_iter().map(plain).collect();
        Ok(Call::Command(Command::AcquireRole(AcquireRole { template: template?, values })))
    })
    .but("one template is AWS's, the others Writ's; values allow no wildcards or variables"),
];

/// AWS: `stringType`.
type AnyText = Text<0, { usize::MAX }>;

fn template(params: &mut Params<'_>, version: &str) -> Result<GetTemplate, Violation> {
    let arn = arn_text(params, "TemplateArn");
    let (least, greatest) = (i32::MIN.into(), i32::MAX.into());
    let minor_version = params.optional_integer(version, least, greatest);
    Ok(GetTemplate { arn: arn?, minor_version: minor_version? })
}

/// Of a role that was made from a template. AWS: `SourceRoleTemplate`.
pub(crate) fn write_source(xml: &mut Xml, source: Option<&RoleSource>) {
    let Some(RoleSource { template, minor_version }) = source else { return };
    xml.element("SourceRoleTemplate", |xml| {
        xml.text("TemplateArn", template);
        xml.text("TemplateMinorVersion", minor_version);
    });
}

/// Why a template gives no role.
pub(crate) fn refusal(refusal: &TemplateRefusal) -> ApiError {
    match refusal {
        TemplateRefusal::Account => ApiError::validation(
            "The specified role template ARN is not valid. The ARN must use 'aws' as the account \
             field (e.g., arn:aws:iam::aws:role-template/...).",
        ),
        TemplateRefusal::Unknown { name } => ApiError::invalid_input(format!(
            "Failed to render template: Unrecognized parameter: {name}"
        )),
        TemplateRefusal::Missing { name } => ApiError::invalid_input(format!(
            "Failed to render template: Parameter '{name}' not found."
        )),
        TemplateRefusal::Count { name, count } => ApiError::validation(format!(
            "{name} replacement value must contain exactly one value, got {count}"
        )),
        TemplateRefusal::Value { name } => ApiError::invalid_input(format!(
            "{name} replacement values must not be empty, and have no wildcards and no variables."
        )),
        TemplateRefusal::Malformed { part } => ApiError::invalid_input(format!(
            "Failed to render template: the role's {part} is not valid."
        )),
        TemplateRefusal::OtherRole { name: _ } => ApiError::name_conflict(
            "A role with this name already exists in the account but was not created from this \
             template. Choose a different role name, or remove the existing role if it is no \
             longer needed.",
        ),
        TemplateRefusal::OtherValues { name: _ } => ApiError::name_conflict(
            "A role with this name exists but was created with different parameters. Pass a \
             unique roleName to create a new role.",
        ),
        TemplateRefusal::Modified { name } => ApiError::role_modified(format!(
            "Role {name} has been modified since it was created and is no longer managed."
        )),
    }
}

/// The answer to `GetRoleTemplateVersion`.
pub(crate) fn write(xml: &mut Xml, template: &RoleTemplate) {
    let RoleTemplate {
        service,
        name,
        description,
        role_name,
        role_path,
        role_description,
        trust_policy,
        inline_policies,
        managed_policies,
        boundary,
        parameters,
        tags,
        max_session_secs,
        created_secs: _,
    } = template;
    xml.element("RoleTemplateVersion", |xml| {
        xml.text("TemplateArn", template.arn());
        xml.text("TemplateName", name);
        xml.text("TemplateVersionId", template.version_id());
        xml.text("Description", description);
        xml.text("MajorVersion", template.major());
        xml.text("DefaultMinorVersion", template.minor());
        xml.text("ManagedByType", "Service");
        xml.text("ManagedByValue", service);
        xml.text("Enabled", true);
        xml.text("MinorVersion", template.minor());
        xml.text("RoleNamePattern", role_name);
        // AWS: what it matches has two slashes. Without it a role has the path `/`.
        xml.optional("RolePathPattern", Some(role_path).filter(|path| **path != "/"));
        xml.text("RoleDescriptionPattern", role_description);
        xml.policy_document("AssumeRolePolicyDocumentTemplate", trust_policy);
        xml.list("InlinePolicyTemplates", *inline_policies, |xml, (name, document)| {
            xml.text("PolicyName", name);
            xml.policy_document("PolicyDocument", document);
        });
        xml.texts("ManagedPolicyArns", *managed_policies);
        xml.optional("PermissionBoundaryArn", boundary.as_ref());
        xml.list("ParametersDefinition", *parameters, write_parameter);
        xml.list("RoleTagsTemplate", *tags, |xml, (key, value)| {
            xml.text("Key", key);
            xml.text("Value", value);
        });
        xml.text("MaxSessionDuration", max_session_secs);
        xml.text("VersionEnabled", true);
        xml.text("CreateTimestamp", template.created());
        xml.text("UpdateTimestamp", template.created());
    });
}

fn write_parameter(xml: &mut Xml, parameter: &TemplateParameter) {
    let TemplateParameter { name, kind, description, default } = parameter;
    let kind = match kind {
        ParameterKind::Text => "String",
        ParameterKind::List => "StringList",
    };
    xml.text("Name", name);
    xml.text("Type", kind);
    xml.text("Description", description);
    xml.text("IsRequired", default.is_none());
    xml.optional("DefaultValue", default.as_ref());
    xml.text("Immutable", false);
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use crate::call::testing::check_calls;

    #[test]
    fn calls_are_read() {
        const ARN: &str = "TemplateArn=arn:aws:iam::aws:role-template/a/b:1";
        const VALUE: &str = "ReplacementValues.entry.1.value.Values.member";
        let acquire = format!("Action=AcquireRole&{ARN}");
        let named = format!("{acquire}&ReplacementValues.entry.1.key=a");
        check_calls(
            &[
                &format!("Action=GetRoleTemplateVersion&{ARN}"),
                &format!("Action=GetRoleTemplateVersion&{ARN}&MinorVersion=2"),
                &acquire,
                &format!("{named}&{VALUE}.1=b&{VALUE}.2=&TemplateMinorVersion=0"),
                "Action=AcquireRole&TemplateArn=a",
                &named,
                &format!("{acquire}&{VALUE}.1=b"),
            ],
            expect_file!["../../testdata/role_template-calls.txt"],
        );
    }
}
