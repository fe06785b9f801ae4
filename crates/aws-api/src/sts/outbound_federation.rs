//! Tokens by which services outside trust an account's principals. AWS:
//! `EnableOutboundWebIdentityFederation`, `DisableOutboundWebIdentityFederation`,
//! `GetOutboundWebIdentityFederationInfo`; STS: `GetWebIdentityToken`.
//!
//! **Invariants.** A token is written in the answer that hands it out, and nowhere else.
//!
//! **Must not know:** what a token says, who signs it.

use identity::{
    Command, Query,
    sts::outbound_federation::{
        DisableOutboundFederation, EnableOutboundFederation, GetOutboundFederation,
        GetWebIdentityToken, SigningAlgorithm, WebIdentityToken,
    },
};

use crate::{
    ApiError,
    call::{Action, Call},
    iam::tag,
    protocol::{form::Params, xml::Xml},
    sts::distinct,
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
    if audience.as_ref().is_ok_and(Vec::is_empty) {
        let _violation = params.required_text("Audience", 1, 1);
    }
    let algorithm = params.required_text("SigningAlgorithm", 5, 5);
    let duration = params.optional_integer("DurationSeconds", 60, 3600);
    let tags = tag::read(&mut params);
    params.finish()?;
    let algorithm = SigningAlgorithm::of(&algorithm?).ok_or_else(|| {
        ApiError::validation(
            "Requested SigningAlgorithm is not supported. See the GetWebIdentityToken \
             documentation for supported algorithms",
        )
    })?;
    let secs = duration?.map(|secs| u32::try_from(secs).expect("its bounds were checked"));
    Ok(Call::Query(Query::GetWebIdentityToken(GetWebIdentityToken {
        audience: audience?,
        algorithm,
        duration_secs: secs,
        tags: distinct(tags?)?,
    })))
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
