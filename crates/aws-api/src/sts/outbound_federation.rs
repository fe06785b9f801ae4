//! Tokens by which services outside trust an account's principals. AWS:
//! `EnableOutboundWebIdentityFederation`, `DisableOutboundWebIdentityFederation`,
//! `GetOutboundWebIdentityFederationInfo`; STS: `GetWebIdentityToken`.
//!
//! **Invariants.** A token is written in the answer that hands it out, and nowhere else.
//!
//! **Must not know:** what a token says, who signs it.

use std::{collections::BTreeSet, str::FromStr};

use identity::{
    Command, Query,
    sts::outbound_federation::{
        DisableOutboundFederation, EnableOutboundFederation, GetOutboundFederation,
        GetWebIdentityToken, SigningAlgorithm, SubjectMode, WebIdentityToken,
    },
};
use model::Constraint;

use crate::{
    ApiError,
    call::{Action, Call},
    iam::tag,
    protocol::{form::Params, shape::Shape, xml::Xml},
    sts::distinct,
    unsupported::WORKLOAD_IDENTITY,
};

/// AWS: `webIdentityTokenAudienceListType`.
const AUDIENCES_MAX: usize = 10;

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("EnableOutboundWebIdentityFederation", |params| {
        params.finish()?;
        let enable = EnableOutboundFederation::default();
        Ok(Call::Command(Command::EnableOutboundWebIdentityFederation(enable)))
    })
    .but("tokens use the cluster's own issuer URL"),
    Action::new("DisableOutboundWebIdentityFederation", |params| {
        params.finish()?;
        let disable = DisableOutboundFederation;
        Ok(Call::Command(Command::DisableOutboundWebIdentityFederation(disable)))
    }),
    Action::new("GetOutboundWebIdentityFederationInfo", |params| {
        params.finish()?;
        Ok(Call::Query(Query::GetOutboundWebIdentityFederationInfo(GetOutboundFederation)))
    }),
];

/// Those of STS.
pub(crate) const STS_ACTIONS: &[Action] = &[Action::new("GetWebIdentityToken", token)];

fn token(mut params: Params<'_>) -> Result<Call, ApiError> {
    let audience = params.string_list("Audience", AUDIENCES_MAX);
    tag::not_null(&mut params, "Audience", &audience);
    tag::not_empty(&mut params, "Audience", &audience);
    let algorithm = params.required_text("SigningAlgorithm", 5, 5);
    let duration = params.optional_integer("DurationSeconds", 60, 3600);
    let tags = tag::read(&mut params);
    let subject = subject_mode(&mut params);
    params.finish()?;
    let algorithm = SigningAlgorithm::of(&algorithm?).ok_or_else(|| {
        ApiError::validation(
            "Requested SigningAlgorithm is not supported. See the GetWebIdentityToken \
             documentation for supported algorithms",
        )
    })?;
    let secs = duration?.map(|secs| u32::try_from(secs).expect("its bounds were checked"));
    let (audience, subject) = (audience?, subject?);
    if matches!(&subject, SubjectMode::OriginIdentity { scope } if !scope.is_empty())
        && audience.len() > 1
    {
        return Err(ApiError::validation("Scope needs exactly one Audience."));
    }
    Ok(Call::Query(Query::GetWebIdentityToken(GetWebIdentityToken {
        audience,
        subject,
        algorithm,
        duration_secs: secs,
        tags: distinct(tags?)?,
    })))
}

/// Reads `TokenType`, `SubjectMode` and `Scope`.
fn subject_mode(params: &mut Params<'_>) -> Result<SubjectMode, ApiError> {
    let token_type = params.optional::<TokenType>("TokenType");
    let mode = params.optional::<Mode>("SubjectMode");
    let scope = params.optional_shape("Scope", &SCOPE);
    let (token_type, mode, scope) = (token_type?, mode?, scope?);
    if token_type.is_some() && (mode.is_some() || scope.is_some()) {
        return Err(ApiError::validation("TokenType excludes SubjectMode and Scope."));
    }
    WORKLOAD_IDENTITY.refuse(token_type.filter(|kind| matches!(kind, TokenType::JwtSvid)))?;
    let scope: Vec<_> = scope.iter().flat_map(|text| text.split(' ')).map(str::to_owned).collect();
    if scope.iter().filter(|value| !value.is_empty()).collect::<BTreeSet<_>>().len() < scope.len() {
        return Err(ApiError::validation("Scope needs distinct values between single spaces."));
    }
    match mode {
        Some(Mode::Origin) => Ok(SubjectMode::OriginIdentity { scope }),
        Some(Mode::Aws) | None if scope.is_empty() => Ok(SubjectMode::AwsIdentity),
        Some(Mode::Aws) | None => {
            Err(ApiError::validation("Scope needs SubjectMode OriginIdentity."))
        }
    }
}

/// AWS: `webIdentityTokenScopeType`.
const SCOPE: Shape = Shape {
    min: 1,
    max: 256,
    pattern: r"[\x21\x23-\x2B\x2D-\x5B\x5D-\x7E]+( [\x21\x23-\x2B\x2D-\x5B\x5D-\x7E]+)*",
    accepts: |c| matches!(c, ' '..='~') && !matches!(c, '"' | ',' | '\\'),
};

/// AWS: `webIdentityTokenTypeType`.
enum TokenType {
    AwsIdentity,
    JwtSvid,
}

impl FromStr for TokenType {
    type Err = Constraint;

    fn from_str(word: &str) -> Result<Self, Constraint> {
        match word {
            "AWSIdentity" => Ok(Self::AwsIdentity),
            "JWT_SVID" => Ok(Self::JwtSvid),
            _ => Err(Constraint::Enum(&["AWSIdentity", "JWT_SVID"])),
        }
    }
}

/// AWS: `webIdentityTokenSubjectModeType`.
enum Mode {
    Aws,
    Origin,
}

impl FromStr for Mode {
    type Err = Constraint;

    fn from_str(word: &str) -> Result<Self, Constraint> {
        match word {
            "AWSIdentity" => Ok(Self::Aws),
            "OriginIdentity" => Ok(Self::Origin),
            _ => Err(Constraint::Enum(&["AWSIdentity", "OriginIdentity"])),
        }
    }
}

/// The answer to `GetOutboundWebIdentityFederationInfo`, which there is only while it is enabled.
pub(crate) fn write_info(xml: &mut Xml, issuer: &str) {
    xml.text("IssuerIdentifier", issuer);
    xml.text("JwtVendingEnabled", true);
}

/// The answer to `GetWebIdentityToken`.
pub(crate) fn write_token(xml: &mut Xml, token: &WebIdentityToken) {
    let WebIdentityToken::Signed { text, expires } = token else { return };
    xml.text("WebIdentityToken", text.expose());
    xml.text("Expiration", expires);
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;
    use model::{Secret, Timestamp};

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    const ASKED: &str = "Action=GetWebIdentityToken&Audience.member.1=api";

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                "Action=EnableOutboundWebIdentityFederation",
                "Action=DisableOutboundWebIdentityFederation",
                "Action=GetOutboundWebIdentityFederationInfo",
                &format!("{ASKED}&SigningAlgorithm=ES384"),
                &format!(
                    "{ASKED}&Audience.member.2=b&SigningAlgorithm=RS256&DurationSeconds=3600\
                    &Tags.member.1.Key=a&Tags.member.1.Value=b"
                ),
            ],
            expect_file!["../../testdata/outbound_federation-calls.txt"],
        );
    }

    #[test]
    fn what_fails_its_constraint_is_refused() {
        check_calls(
            &[
                "Action=EnableOutboundWebIdentityFederation&Issuer=a",
                "Action=GetWebIdentityToken",
                "Action=GetWebIdentityToken&Audience=&SigningAlgorithm=RS384&DurationSeconds=59",
                &format!("{ASKED}&SigningAlgorithm=none&DurationSeconds=3601"),
                &format!(
                    "{ASKED}&SigningAlgorithm=ES384&Tags.member.1.Key=a&Tags.member.1.Value=b\
                    &Tags.member.2.Key=A&Tags.member.2.Value=b"
                ),
            ],
            expect_file!["../../testdata/outbound_federation-refusals.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let issuer = || "https://id.example.com/012345678901".to_owned();
        let token = WebIdentityToken::Signed {
            text: Secret::new("header.payload.signature".to_owned()),
            expires: Timestamp::from_secs(1_700_000_000),
        };
        let (enable, get) =
            ("EnableOutboundWebIdentityFederation", "GetOutboundWebIdentityFederationInfo");
        check_replies(
            [
                (enable, Reply::EnableOutboundWebIdentityFederation(issuer())),
                (get, Reply::GetOutboundWebIdentityFederationInfo(issuer())),
                ("GetWebIdentityToken", Reply::GetWebIdentityToken(token)),
            ],
            expect_file!["../../testdata/outbound_federation-replies.txt"],
        );
    }
}
