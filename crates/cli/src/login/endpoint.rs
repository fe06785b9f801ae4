//! The HTTP calls of a login: redeeming its code, revoking it, assuming roles and operations.
//!
//! **Invariants.** The client follows no redirect, because the requests hold secrets.

use std::path::Path;

use aws_api::{
    protocol::encode_form,
    sigv4::{HttpRequest, Scope, SigningCredentials, sign},
};
use cli_common::logins::{Grant, SavedLogin, now, refused};
use model::{RoleName, Secret};
use reqwest::RequestBuilder;
use serde_json::Value;

use crate::{Error, http_client};

const REDEEM: &str = "/console/cli/token";
const OPERATIONS: &str = "/v1/";
const REPLY_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Endpoint {
    url: String,
    client: reqwest::Client,
}

impl Endpoint {
    pub(super) fn new(url: &str, ca_file: Option<&Path>) -> Result<Self, Error> {
        Ok(Self { url: url.to_owned(), client: http_client::for_url(url, ca_file)? })
    }

    pub(crate) fn of(saved: &SavedLogin) -> Result<Self, Error> {
        Self::new(&saved.url, saved.ca_file.as_deref())
    }

    /// Fails before the user signs in if the URL is wrong or its certificate is not trusted.
    pub(super) async fn probe(&self) -> Result<(), Error> {
        let routes = self.send(self.client.get(format!("{}/console/routes.json", self.url))).await;
        match routes {
            Ok(Value::Array(routes)) if routes.iter().any(|it| it["path"] == REDEEM) => Ok(()),
            Err(error @ Error::Unreachable(_)) => Err(error),
            Err(Error::Refused(why)) if why.message().ends_with("403 Forbidden") => Err(refused(
                format!("{}: a read replica has no login, so use a writer's URL", why.message()),
            )),
            Ok(_) | Err(_) => Err(self.not_writ()),
        }
    }

    pub(super) async fn redeem(&self, code: &str, verifier: &str) -> Result<Grant, Error> {
        let form = encode_form([("code", code), ("verifier", verifier)]);
        serde_json::from_value(self.send(self.post(REDEEM, form)).await?)
            .map_err(|_| self.not_writ())
    }

    pub(super) async fn revoke(&self, grant: &Grant) -> Result<(), Error> {
        let form = encode_form([
            ("access_key_id", grant.access_key_id.as_str()),
            ("secret_access_key", &grant.secret_access_key),
            ("session_token", &grant.session_token),
        ]);
        self.send(self.post("/console/cli/revoke", form)).await.map(drop)
    }

    /// Tries the path `/` first, which needs no other permission. An account has only one role of
    /// a name, so that ARN cannot be another role's.
    pub(super) async fn assume_named(
        &self,
        grant: &Grant,
        name: &RoleName,
    ) -> Result<Grant, Error> {
        let account = grant.arn.split(':').nth(4).unwrap_or_default();
        let guess = format!("arn:aws:iam::{account}:role/{name}");
        let refusal = match self.assume_role(grant, &guess).await {
            Err(refusal @ Error::Refused(_)) => refusal,
            result => return result,
        };
        let name = name.to_string();
        let form =
            encode_form([("Action", "GetRole"), ("Version", "2010-05-08"), ("RoleName", &name)]);
        let reply = self.send(self.signed(grant, ("iam", "/"), form)).await.unwrap_or_default();
        match reply["GetRoleResponse"]["GetRoleResult"]["Role"]["Arn"].as_str() {
            Some(arn) if arn != guess => self.assume_role(grant, arn).await,
            Some(_) => Err(refusal),
            None => Err(refused(format!("{refusal}; if the role has a path, give its ARN"))),
        }
    }

    pub(super) async fn assume_role(&self, grant: &Grant, arn: &str) -> Result<Grant, Error> {
        // A session name has at least two characters.
        let name = format!("{:_<2}", grant.arn.rsplit(['/', ':']).next().unwrap_or_default());
        let form = encode_form([
            ("Action", "AssumeRole"),
            ("Version", "2011-06-15"),
            ("RoleArn", arn),
            ("RoleSessionName", &name),
        ]);
        let reply = self.send(self.signed(grant, ("sts", "/"), form)).await?;
        let result = &reply["AssumeRoleResponse"]["AssumeRoleResult"];
        let text = |name: &str| result["Credentials"][name].as_str().map(str::to_owned);
        let read = || {
            Some(Grant {
                arn: result["AssumedRoleUser"]["Arn"].as_str()?.to_owned(),
                access_key_id: text("AccessKeyId")?,
                secret_access_key: text("SecretAccessKey")?,
                session_token: text("SessionToken")?,
                expires: result["Credentials"]["Expiration"].as_u64()?.try_into().ok()?,
                cluster_ca: grant.cluster_ca.clone(),
            })
        };
        read().ok_or_else(|| self.not_writ())
    }

    /// Calls one of Writ's own operations.
    pub(crate) async fn operate(
        &self,
        grant: &Grant,
        name: &str,
        request: &Value,
    ) -> Result<Value, Error> {
        self.send(self.signed(grant, ("writ", &format!("{OPERATIONS}{name}")), request.to_string()))
            .await
    }

    fn signed(&self, grant: &Grant, (service, path): (&str, &str), form: String) -> RequestBuilder {
        let host = self.url.rsplit('/').next().unwrap_or_default();
        let headers = &[("host".to_owned(), host.as_bytes().to_vec())];
        let request =
            HttpRequest { method: "POST", path, query: "", headers, body: form.as_bytes() };
        let [secret, token] =
            [&grant.secret_access_key, &grant.session_token].map(|it| Secret::new(it.clone()));
        let credentials = SigningCredentials {
            access_key_id: &grant.access_key_id,
            secret_access_key: &secret,
            session_token: Some(&token),
        };
        let headers = sign(&request, credentials, Scope { region: "us-east-1", service }, now());
        let headers = headers.expect("only a query string can fail to sign").into_iter();
        headers.fold(self.post(path, form), |request, (name, value)| request.header(name, value))
    }

    fn post(&self, path: &str, form: String) -> RequestBuilder {
        let request = self.client.post(format!("{}{path}", self.url)).body(form);
        let format = if path.starts_with(OPERATIONS) { "json" } else { "x-www-form-urlencoded" };
        request.header("content-type", format!("application/{format}"))
    }

    async fn send(&self, request: RequestBuilder) -> Result<Value, Error> {
        let unreachable = |error: reqwest::Error| {
            Error::Unreachable(format!("{}: {}", self.url, https::root_cause(&error)))
        };
        let mut response =
            request.header("accept", "application/json").send().await.map_err(unreachable)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
            body.extend_from_slice(&chunk);
            if body.len() > REPLY_BYTES_MAX {
                return Err(self.not_writ());
            }
        }
        let (status, body) =
            (response.status(), serde_json::from_slice(&body).unwrap_or(Value::Null));
        let message = body["Error"]["Message"].as_str().or(body["error"]["message"].as_str());
        let message =
            message.map_or_else(|| format!("{} answered {status}", self.url), str::to_owned);
        match body["Error"]["Code"].as_str().or(body["error"]["code"].as_str()) {
            _ if status.is_success() && body.is_null() => Err(self.not_writ()),
            _ if status.is_success() => Ok(body),
            _ if status.is_server_error() => Err(Error::Unreachable(message)),
            Some("InvalidClientTokenId" | "ExpiredToken") => {
                Err(refused(format!("the login has ended: run `writ login --url {}`", self.url)))
            }
            _ => Err(refused(message)),
        }
    }

    fn not_writ(&self) -> Error {
        refused(format!("{} is not a Writ console that supports `writ login`", self.url))
    }
}
