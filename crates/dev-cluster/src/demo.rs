//! `writ dev --demo`: loads a made-up company through the public APIs.
//!
//! `demo/company.json` lists the calls. Its conflict is a real one, from a short partition.

use std::collections::{BTreeMap, BTreeSet};

use aws_api::{
    Service,
    protocol::encode_form,
    sigv4::{self, HttpRequest, Scope, SigningCredentials},
};
use model::Secret;
use serde::Deserialize;
use serde_json::{Value, json};
use server::{
    commands::dev_support::{
        Faults,
        orders::{self, Order},
    },
    config::Role,
    engine::data_dir,
    runtime::{clock, random},
};

use super::{
    Account, DevError, Place, cluster_calls,
    layout::{Layout, with_host_name},
    operator_commands,
};

const COMPANY: &str = include_str!("demo/company.json");
/// Holds the sign-in. It exists once the company is loaded.
const SIGN_IN_FILE: &str = "demo.json";
const SERVICE_FILE: &str = "demo-service.json";
const ALIAS: &str = "acme";
const ADMINISTRATOR: &str = "admin";
const DOING: &str = "cannot load the demo";

/// An action and its parameters. A parameter that is not a string is a policy document.
type Call = (String, BTreeMap<String, Value>);

#[derive(Deserialize)]
struct Company {
    /// The description of the company's own service.
    service: Value,
    /// The groups of each user.
    users: BTreeMap<String, Vec<String>>,
    /// Run before and after the users exist.
    before_users: Vec<Call>,
    after_users: Vec<Call>,
    commands: Vec<Vec<String>>,
    member_account: String,
    service_control_policy: Call,
    /// Calls that the named users make with new access keys. Some are denied.
    activity: Vec<(String, Call)>,
    /// A user, and the message with which it asks for a group.
    access_request: (String, Value),
    /// One call for each side of the partition.
    conflict: [Call; 2],
}

/// Returns false if the directory has the company already.
pub(super) fn is_needed(layout: &Layout) -> Result<bool, DevError> {
    match (layout.read_json(SIGN_IN_FILE)?, layout.account()?) {
        (Some(_), _) => Ok(false),
        (None, None) => Ok(true),
        (None, Some(_)) => {
            Err(failed("the directory has a cluster already; choose another --data-dir"))
        }
    }
}

pub(super) async fn load(layout: &Layout, root: &Account) -> Result<(), DevError> {
    let password = Secret::new(format!("Demo-{}", &random::uuid()[..13]));
    let text = COMPANY.replace("{account}", &root.account_id);
    let text = Secret::new(text.replace("{password}", password.expose()));
    let company: Company = serde_json::from_str(text.expose()).map_err(failed)?;
    let http = https::client(https::system_roots()).no_proxy().build().map_err(failed)?;
    let first = layout.places().first().ok_or_else(|| failed("there is no node"))?;
    let client = Client { http, address: layout.address(first, 0), key: root.clone() };

    data_dir::write(layout.directory(), SERVICE_FILE, company.service.to_string().as_bytes())?;
    let service = layout.directory().join(SERVICE_FILE).display().to_string();
    operator_commands::run(layout, &["service", "put", &service]).await?;
    let users = company.users.iter().flat_map(|(user, groups)| {
        let join = move |group| call("AddUserToGroup", &[("UserName", user), ("GroupName", group)]);
        let groups = groups.iter().map(String::as_str);
        [call("CreateUser", &[("UserName", user)])].into_iter().chain(groups.map(join))
    });
    for call in company.before_users.iter().cloned().chain(users).chain(company.after_users.clone())
    {
        client.send(Service::Iam, &call).await?;
    }
    for command in &company.commands {
        operator_commands::run(layout, &command.iter().map(String::as_str).collect::<Vec<_>>())
            .await?;
    }
    add_member_account(layout, &client, &company).await?;
    for (user, call) in &company.activity {
        // A denial is part of the story.
        drop(client.of(user).await?.send(Service::Iam, call).await);
    }
    let (user, request) = &company.access_request;
    let requester = client.of(user).await?;
    requester.post(("writ", "v1/RequestAccess"), "application/json", request.to_string()).await?;
    add_conflict(layout, &client, &company.conflict).await?;
    let url = with_host_name(&format!("http://{}/console/signin/{ALIAS}", client.address));
    let sign_in = json!({ "url": url, "user": ADMINISTRATOR, "password": password.expose() });
    Ok(data_dir::write(layout.directory(), SIGN_IN_FILE, format!("{sign_in:#}\n").as_bytes())?)
}

/// Returns the lines about the company's sign-in, if the directory has the company.
pub(super) fn greeting(layout: &Layout) -> Result<String, DevError> {
    let Some(sign_in) = layout.read_json(SIGN_IN_FILE)? else { return Ok(String::new()) };
    let [url, user, password] =
        ["url", "user", "password"].map(|name| sign_in[name].as_str().unwrap_or_default());
    Ok(format!("# Demo: sign in at {url}\n# as `{user}`, with the password {password}\n"))
}

async fn add_member_account(
    layout: &Layout,
    client: &Client,
    company: &Company,
) -> Result<(), DevError> {
    let member = company.member_account.as_str();
    if member == client.key.account_id {
        return Ok(());
    }
    cluster_calls::create_account(layout, &Place::FIRST, member.parse().map_err(failed)?).await?;
    let made = client.send(Service::Organizations, &company.service_control_policy).await?;
    let id = made["Policy"]["PolicySummary"]["Id"].as_str().unwrap_or_default();
    let attach = call("AttachPolicy", &[("PolicyId", id), ("TargetId", member)]);
    client.send(Service::Organizations, &attach).await.map(drop)
}

/// A cluster with one writer can have no conflict.
async fn add_conflict(layout: &Layout, client: &Client, sides: &[Call; 2]) -> Result<(), DevError> {
    let mut writers = layout.places().iter().filter(|place| place.role == Role::Writer);
    let Some(second) = writers.nth(1) else { return Ok(()) };
    cluster_calls::wait_for_everyone(layout).await?;
    cut(layout, [layout.home(second)?.node].into()).await?;
    let other = Client { address: layout.address(second, 0), ..client.clone() };
    client.send(Service::Iam, &sides[0]).await?;
    other.send(Service::Iam, &sides[1]).await?;
    cut(layout, BTreeSet::new()).await?;
    let everywhere = Client { address: format!("{}/~all", other.address), ..other };
    everywhere.send(Service::Iam, &call("GetAccountSummary", &[])).await?;
    cluster_calls::wait_for_everyone(layout).await
}

async fn cut(layout: &Layout, cut: BTreeSet<u32>) -> Result<(), DevError> {
    let order = Order::Apply(Faults { cut, ..Faults::default() });
    for place @ Place { number, .. } in layout.places() {
        let done = orders::ask::<()>(&layout.node_dir(place), &order).await.map_err(failed)?;
        done.ok_or_else(|| failed(format!("node {number} has stopped")))?;
    }
    Ok(())
}

#[derive(Clone)]
struct Client {
    http: reqwest::Client,
    /// The host and port, and an optional path.
    address: String,
    key: Account,
}

impl Client {
    /// Returns a client with a new access key of a user.
    async fn of(&self, user: &str) -> Result<Self, DevError> {
        let made = self.send(Service::Iam, &call("CreateAccessKey", &[("UserName", user)])).await?;
        let key = &made["CreateAccessKeyResponse"]["CreateAccessKeyResult"]["AccessKey"];
        let member = |name: &str| key[name].as_str().unwrap_or_default().to_owned();
        let (access_key_id, secret) = (member("AccessKeyId"), member("SecretAccessKey"));
        let key =
            Account { access_key_id, secret_access_key: Secret::new(secret), ..self.key.clone() };
        Ok(Self { key, ..self.clone() })
    }

    async fn send(&self, service: Service, (action, parameters): &Call) -> Result<Value, DevError> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let mut pairs: Vec<_> = parameters.iter().map(|(name, it)| (&**name, text(it))).collect();
        pairs.extend([("Action", action.clone()), ("Version", service.version().to_owned())]);
        let body = encode_form(pairs.iter().map(|(name, value)| (*name, value.as_str())));
        self.post((service.name(), ""), "application/x-www-form-urlencoded", body).await
    }

    async fn post(
        &self,
        (service, route): (&str, &str),
        content_type: &str,
        body: String,
    ) -> Result<Value, DevError> {
        let (host, path) =
            self.address.split_at(self.address.find('/').unwrap_or(self.address.len()));
        let headers =
            [("host", host), ("accept", "application/json"), ("content-type", content_type)];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec()));
        let path = &format!("{path}/{route}");
        let request = HttpRequest {
            method: "POST",
            path,
            query: "",
            headers: &headers,
            body: body.as_bytes(),
        };
        let Account { access_key_id, secret_access_key, .. } = &self.key;
        let key = SigningCredentials { access_key_id, secret_access_key, session_token: None };
        let scope = Scope { region: "us-east-1", service };
        let signature = sigv4::sign(&request, key, scope, clock::wall()).map_err(failed)?;
        let post = self.http.post(format!("http://{host}{path}")).body(body);
        let headers = headers.into_iter().chain(signature);
        let response = headers.fold(post, |post, (name, value)| post.header(name, value)).send();
        let response = response.await.map_err(failed)?;
        let (is_done, reply) = (response.status().is_success(), response.text().await);
        let reply = reply.map_err(failed)?;
        if !is_done {
            return Err(failed(format!("{service}: {reply}")));
        }
        Ok(serde_json::from_str(&reply).unwrap_or_default())
    }
}

fn call(action: &str, parameters: &[(&str, &str)]) -> Call {
    let parameters = parameters.iter().map(|&(name, value)| (name.to_owned(), value.into()));
    (action.to_owned(), parameters.collect())
}

fn failed(why: impl ToString) -> DevError {
    DevError::Refused { doing: DOING, why: why.to_string() }
}
