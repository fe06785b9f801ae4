//! Runs a row of the table of operations for a page, with the JSON messages of `/v1/`.

use rpc::json;
use serde_json::{Value, json};
use web_console::{Grant, GrantStep};

use super::Calls;
use crate::service::{
    Error,
    operations::{Effect, Resources, Row, Serve},
};

impl Calls<'_> {
    pub(super) async fn operation(&self, name: &str, request: &Value) -> Result<Value, Error> {
        let missing = || Error::internal(format!("the console has no operation `{name}`"));
        let row = Row::named(name).ok_or_else(missing)?;
        let (Serve::Unary(function) | Serve::Parts(function)) = row.serve else {
            return Err(missing());
        };
        let (input, output) = json::messages_of(row.service, row.name).ok_or_else(missing)?;
        let request =
            json::to_protobuf(input, request.to_string().as_bytes()).map_err(Error::invalid)?;
        // A sign-in link starts with the address that the browser used.
        let shared = Resources::clone(&self.visit.services.resources);
        let resources = Resources { console_origin: self.visit.origin(), ..shared };
        let call = self.visit.start(self.caller);
        row.admit(&self.visit.services.dispatcher.guard, self.caller)?;
        let reply = function(call, &request, &resources).await?;
        let reply = json::from_protobuf(output, &reply).map_err(Error::internal)?;
        if let (Effect::Change, Some(token)) = (row.effect, reply["consistency_token"].as_str()) {
            self.wrote(token.to_owned());
        }
        Ok(reply)
    }

    /// Runs an operation, and returns its consistency token.
    pub(super) async fn change(&self, name: &str, request: Value) -> Result<Value, Error> {
        Ok(self.operation(name, &request).await?["consistency_token"].take())
    }

    pub(super) async fn grant(&self, grant: Grant<'_>) -> Result<Value, Error> {
        let Grant { step, holder, access, seconds, reason } = grant;
        let holder_key = match holder.0 {
            "UserName" => "user",
            "GroupName" => "group",
            _ => "role",
        };
        let access_key = if access.0 == "GroupName" { "member_of" } else { "policy_arn" };
        let subject = json!({ holder_key: holder.1, access_key: access.1 });
        let timed = json!({ "subject": subject, "duration_seconds": seconds, "reason": reason });
        let (name, request) = match step {
            GrantStep::Create => ("CreateGrant", timed),
            GrantStep::Extend => ("ExtendGrant", timed),
            GrantStep::End => ("EndGrant", json!({ "subject": subject })),
        };
        let mut grant = self.operation(name, &request).await?["grant"].take();
        if let Some(ends_ms) = grant["ends_ms"].as_u64() {
            grant["ends"] = (ends_ms / 1000).into();
        }
        Ok(grant)
    }

    pub(super) async fn create_account(&self, id: &str) -> Result<Value, Error> {
        let reply = self.operation("CreateAccount", &json!({ "account_id": id })).await?;
        let (id, secret) = (&reply["access_key_id"], &reply["secret_access_key"]);
        Ok(json!({ "AccessKey": { "AccessKeyId": id, "SecretAccessKey": secret } }))
    }
}
