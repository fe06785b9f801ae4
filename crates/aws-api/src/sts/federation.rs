//! Calls that nobody signs, since an identity provider vouches for who makes them. AWS STS:
//! `AssumeRoleWithWebIdentity`, `AssumeRoleWithSAML`.
//!
//! **Invariants.** No error shows a token or an assertion. `ProviderId`, which is for access tokens
//! of providers that are not OpenID Connect's, is refused.
//!
//! **Must not know:** what a token or an assertion looks like.

use identity::sts::{
    federation::RoleRequest,
    origin::OriginContext,
    saml_assertion::{AssumeRoleWithSaml, SamlSession},
    web_identity::{AssumeRoleWithWebIdentity, WebIdentitySession},
};
use model::limits::ATTACHED_POLICIES_MAX;

use crate::{
    ApiError,
    call::{Action, Call, Federated},
    credentials::instance,
    iam::policy::{arn_text, parse_arn},
    protocol::{
        form::{Form, Params},
        shape::{SAML_ASSERTION, SESSION_POLICY, WEB_IDENTITY_TOKEN},
        xml::Xml,
    },
    sts::{duration, role, token_bytes_min, write_assumed},
    unsupported,
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("AssumeRoleWithWebIdentity", with_web_identity),
    Action::new("AssumeRoleWithSAML", with_saml),
];

/// Returns true if the action needs no SigV4 signature.
pub fn is_unsigned(form: &Form) -> bool {
    let mut unsigned = ACTIONS.iter().chain(instance::STS_ACTIONS);
    form.action().is_ok_and(|name| unsigned.any(|action| action.name == name))
}

fn with_web_identity(mut params: Params<'_>) -> Result<Call, ApiError> {
    let session_name = params.optional("RoleSessionName");
    let token = params.required_secret("WebIdentityToken", &WEB_IDENTITY_TOKEN);
    let supported = unsupported::provider_id(&mut params);
    let wanted = wanted(params)?;
    supported?;
    Ok(Call::Federated(Federated::WebIdentity(AssumeRoleWithWebIdentity {
        wanted,
        session_name: session_name?,
        token: token?,
    })))
}

fn with_saml(mut params: Params<'_>) -> Result<Call, ApiError> {
    let provider = arn_text(&mut params, "PrincipalArn");
    let response = params.required_secret("SAMLAssertion", &SAML_ASSERTION);
    let wanted = wanted(params)?;
    let wrong = |_| ApiError::validation("Request ARN is invalid");
    Ok(Call::Federated(Federated::Saml(AssumeRoleWithSaml {
        wanted,
        provider: provider?.parse().map_err(wrong)?,
        response: response?,
    })))
}

/// The session that is asked for, in the parameters that are left.
fn wanted(mut params: Params<'_>) -> Result<RoleRequest, ApiError> {
    let role_arn = arn_text(&mut params, "RoleArn");
    let policy_arns =
        params.list("PolicyArns", ATTACHED_POLICIES_MAX, |policy| arn_text(policy, "arn"));
    let policy = params.optional_shape("Policy", &SESSION_POLICY);
    let duration = duration(&mut params);
    let token_bytes_min = token_bytes_min(&mut params);
    params.finish()?;
    Ok(RoleRequest {
        role_arn: role(&role_arn?)?,
        duration: duration?,
        policy: policy?,
        policy_arns: policy_arns?.iter().map(|arn| parse_arn(arn)).collect::<Result<_, _>>()?,
        token_bytes_min: token_bytes_min?,
    })
}

/// The answer to `AssumeRoleWithWebIdentity`.
pub(crate) fn write_web_identity(xml: &mut Xml, session: &WebIdentitySession) {
    let WebIdentitySession { role, subject, provider, audience, origin } = session;
    write_assumed(xml, role);
    write_origin(xml, origin);
    xml.text("SubjectFromWebIdentityToken", subject);
    xml.text("Provider", provider);
    xml.text("Audience", audience);
}

/// The answer to `AssumeRoleWithSAML`.
pub(crate) fn write_saml(xml: &mut Xml, session: &SamlSession) {
    let SamlSession { role, subject, subject_type, issuer, audience, name_qualifier, origin } =
        session;
    write_assumed(xml, role);
    write_origin(xml, origin);
    xml.text("Subject", subject);
    xml.text("SubjectType", subject_type);
    xml.text("Issuer", issuer);
    xml.text("Audience", audience);
    xml.text("NameQualifier", name_qualifier);
}

fn write_origin(xml: &mut Xml, origin: &OriginContext) {
    if origin.is_empty() {
        return;
    }
    xml.element("TrustedIdentityPropagationContext", |xml| {
        xml.element("OriginIdentity", |xml| {
            for name in ["Subject", "SubjectType", "Issuer", "FederatedProviderArn"] {
                xml.optional(name, origin.identity(name));
            }
        });
        xml.element("TransactionContext", |xml| {
            xml.map("IdentityProvider", origin.mapped_claims())
        });
    });
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;

    use super::*;
    use crate::call::testing::{assumed_role, check_calls, check_replies, show_call};

    const WEB: &str = "Action=AssumeRoleWithWebIdentity\
        &RoleArn=arn:aws:iam::123456789012:role/deploy&RoleSessionName=ci&WebIdentityToken=";
    const SAML: &str = "Action=AssumeRoleWithSAML\
        &RoleArn=arn:aws:iam::123456789012:role/deploy\
        &PrincipalArn=arn:aws:iam::123456789012:saml-provider/corp&SAMLAssertion=";
    const MORE: &str = "&DurationSeconds=900&Policy=%7B%7D\
        &PolicyArns.member.1.arn=arn:aws:iam::aws:policy/Read";

    #[test]
    fn calls_are_read() {
        let calls = [WEB, SAML].map(|call| format!("{call}hunter2"));
        let [web, saml] = &calls;
        check_calls(
            &[web, &format!("{web}{MORE}"), saml, &format!("{saml}{MORE}")],
            expect_file!["../../testdata/federation-calls.txt"],
        );
    }

    #[test]
    fn what_fails_its_constraint_is_refused() {
        check_calls(
            &[
                "Action=AssumeRoleWithWebIdentity",
                &format!("{WEB}abc&DurationSeconds=43201"),
                &format!("{WEB}hunter2&ProviderId=www.amazon.com"),
                "Action=AssumeRoleWithSAML",
                &format!("{SAML}abc&DurationSeconds=43201"),
                &format!("{}hunter2", SAML.replace("saml-provider", "oidc-provider")),
                &format!("{SAML}hunter2&RoleSessionName=ci"),
            ],
            expect_file!["../../testdata/federation-refusals.txt"],
        );
    }

    #[test]
    fn what_vouches_has_a_limit() {
        for (call, chars_max) in [(WEB, 20_000), (SAML, 100_000)] {
            let given = |chars| show_call(&format!("{call}{}", "t".repeat(chars)));
            assert!(given(chars_max).starts_with("Federated"), "{call}");
            let refusal = format!("less than or equal to {chars_max}");
            assert!(given(chars_max + 1).contains(&refusal), "{call}");
        }
    }

    #[test]
    fn replies_are_written() {
        let web = WebIdentitySession {
            role: assumed_role(),
            origin: OriginContext::default(),
            subject: "repo:a/b".to_owned(),
            provider: "arn:aws:iam::123456789012:oidc-provider/idp.example.com".parse().unwrap(),
            audience: "sts.amazonaws.com".to_owned(),
        };
        let saml = SamlSession {
            role: assumed_role(),
            origin: OriginContext::default(),
            subject: "_cbb8".to_owned(),
            subject_type: "persistent".to_owned(),
            issuer: "https://idp.example.com/saml".to_owned(),
            audience: "https://signin.aws.amazon.com/saml".to_owned(),
            name_qualifier: "SbdGOnUkh1i4+EXAMPLExL/jEvs=".to_owned(),
        };
        check_replies(
            [
                ("AssumeRoleWithWebIdentity", Reply::AssumeRoleWithWebIdentity(Box::new(web))),
                ("AssumeRoleWithSAML", Reply::AssumeRoleWithSAML(Box::new(saml))),
            ],
            expect_file!["../../testdata/federation-replies.txt"],
        );
    }
}
