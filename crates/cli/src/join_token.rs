//! `writ token list` and `writ token revoke`.
//!
//! **Invariants.** Only a token's id leaves this process. No error repeats a token.

use data_encoding::HEXLOWER;
use model::Timestamp;
use rpc::json::to_value;
use rpc::v1::offboarding_client::OffboardingClient;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use wire::v1;

use crate::{
    Admin, Environment, Error, Exit, Output, admin, options::Format, session::request, table,
};

pub(crate) async fn list(
    format: Format,
    admin: &Admin,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut client = OffboardingClient::new(admin::caller(admin, environment, None).await?);
    let reply = client.list_join_tokens(request(v1::ListJoinTokensRequest {})).await;
    let reply = reply.map_err(Error::Refused)?.into_inner();
    output.show(format, to_table(&reply.tokens), || to_value(&reply))?;
    Ok(Exit::Ok)
}

pub(crate) async fn revoke(
    token_or_id: &str,
    format: Format,
    admin: &Admin,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let id = parse_id(token_or_id)?;
    let mut client = OffboardingClient::new(admin::caller(admin, environment, None).await?);
    let message = request(v1::RevokeJoinTokenRequest { id: id.clone() });
    client.revoke_join_token(message).await.map_err(Error::Refused)?;
    output.result(&match format {
        Format::Table => format!("revoked {id}\n"),
        Format::Json => format!("{:#}\n", json!({ "id": id, "status": "revoked" })),
    })?;
    Ok(Exit::Ok)
}

fn parse_id(text: &str) -> Result<String, Error> {
    let text = text.trim();
    if let Some(rest) = text.strip_prefix("writ-join-") {
        let secret = rest.split('.').next().unwrap_or_default();
        return Ok(HEXLOWER.encode(&Sha256::digest(secret)[..8]));
    }
    if text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(text.to_ascii_lowercase());
    }
    Err(Error::Usage(
        "expected a join token, or an id from `writ token list`; for an enrolment token, run \
         `writ instance revoke`"
            .to_owned(),
    ))
}

fn to_table(tokens: &[v1::JoinTokenSummary]) -> String {
    let mut rows = vec![["ID", "ROLE", "STATUS", "EXPIRES", "ISSUER"].map(str::to_owned)];
    rows.extend(tokens.iter().map(|token| {
        [
            token.id.clone(),
            token.role().as_str_name().trim_start_matches("ROLE_").to_lowercase(),
            if token.withheld { "withheld" } else { "valid" }.to_owned(),
            Timestamp::from_ms(token.expires_ms).to_string(),
            token.issuer.clone().unwrap_or_else(|| "-".to_owned()),
        ]
    }));
    table::render(&rows)
}
