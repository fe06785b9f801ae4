//! Drives the Rust library. Argument: a port. `support/libraries.py` describes the commands.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, UNIX_EPOCH},
};

use axum::{Extension, Router, extract::Path, http::{Method, Response}, routing::post};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use writ_client::{
    AccessKey, Caller, Changes, Check, Client, ColumnType, Context, Dialect, Error, Fact,
    FieldType, InvalidSetting, Operation, PlanRequest, Relation, Resource, SignedRequest, Stage,
    Subject, Type, TypedCheck, TypedPlanRequest, Wait, WriteError,
    middleware::{Access, Refusal, Route, WritLayer},
};

static CLIENTS: Mutex<Vec<Client>> = Mutex::new(Vec::new());

#[tokio::main]
async fn main() {
    tracing_subscriber::fmt().with_env_filter("trace").init();
    let address = format!("127.0.0.1:{}", std::env::args().nth(1).unwrap());
    let commands = Router::new().route("/{command}", post(command));
    listen(TcpListener::bind(address).await.unwrap(), commands).await;
}

async fn listen(listener: TcpListener, router: Router) {
    while let Ok((stream, peer)) = listener.accept().await {
        let service = TowerToHyperService::new(router.clone().layer(Extension(peer)));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn command(Path(name): Path<String>, body: String) -> String {
    let fields: Value = serde_json::from_str(&body).unwrap();
    let invalid = |error| json!({"error": "invalid", "text": format!("{error} {error:?}")});
    let client = || CLIENTS.lock().unwrap()[get::<usize>(&fields, "client")].clone();
    let reply = match name.as_str() {
        "new" => create(&fields).unwrap_or_else(invalid),
        "serve" => serve(client(), &fields).await.unwrap_or_else(invalid),
        _ => {
            let name: String = get(&fields, "name");
            call(client(), &name, &fields["fields"]).await.unwrap_or_else(failure)
        }
    };
    reply.to_string()
}

fn create(fields: &Value) -> Result<Value, InvalidSetting> {
    let (endpoints, key): (Vec<String>, _) = (get(fields, "endpoints"), &fields["api_key"]);
    let builder = key.as_str().map(|key| Client::builder(&endpoints, key)).unwrap_or_else(|| {
        let signing = AccessKey::new(text(&key["access_key_id"]), text(&key["secret_access_key"]));
        let token = key["session_token"].as_str();
        Client::signing(&endpoints, token.into_iter().fold(signing, AccessKey::session_token))
    });
    let mut builder = builder
        .timeout(Duration::from_millis(get(fields, "timeout_ms")))
        .failback(Duration::from_millis(get(fields, "failback_ms")));
    if let Some(ca) = fields["ca"].as_str() {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca.as_bytes()).unwrap()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = rustls::ClientConfig::builder_with_provider(provider);
        let tls = tls.with_safe_default_protocol_versions().unwrap();
        builder = builder.tls(tls.with_root_certificates(roots).with_no_client_auth());
    }
    let (client, mut clients) = (builder.build()?, CLIENTS.lock().unwrap());
    let reply = json!({"client": clients.len(), "text": format!("{client:?}")});
    clients.push(client);
    Ok(reply)
}

async fn call(client: Client, name: &str, fields: &Value) -> Result<Value, Error> {
    let decision = match name {
        "batch" => {
            let mut checks: Vec<_> =
                get::<Vec<Value>>(fields, "checks").iter().map(check).collect();
            if let Some(last) = checks.last_mut() {
                last.consistency_token = get(fields, "consistency_token");
            }
            let decisions = client.batch(&checks).await?;
            return Ok(
                json!({"truthy": Value::from_iter(decisions.iter().map(|one| one.allowed))}),
            );
        }
        "rows" => return ask_about_rows(client, fields).await,
        "write" => return ask_about_write(client, fields).await,
        "natives" => {
            let typed = TypedCheck::from(check(fields))
                .with_fact("a:time", UNIX_EPOCH + Duration::from_millis(86_400_123))
                .with_fact("a:integer", (1_i64 << 62) + 1)
                .with_fact("a:number", 1e-7)
                .with_fact("a:none", None::<bool>)
                .with_fact("a:nan", f64::NAN)
                .with_fact("a:list", vec![1.0, f64::NAN]);
            client.check_typed(&typed).await?
        }
        "typed_check" => client.check_typed(&check(fields).into()).await?,
        "typed_plan" => {
            let request = TypedPlanRequest::from(plan(fields));
            return Ok(json!({"answer": client.plan_typed(&request).await?}));
        }
        "plan" => return Ok(json!({"answer": client.plan(&plan(fields)).await?})),
        "wait" => {
            let outcome = client.wait(&wait(fields)).await?;
            return Ok(json!({"truthy": outcome.propagated, "answer": outcome}));
        }
        "call" => {
            let mut operation = Operation::new(text(&fields["name"]), fields["fields"].clone());
            operation.consistency_token = get(fields, "consistency_token");
            return Ok(json!({"answer": client.call(&operation).await?}));
        }
        "cursor" => return Ok(json!({"answer": client.cursor().await?})),
        "changes" => {
            let wait = Duration::from_millis(get(fields, "wait_ms"));
            let after = text(&fields["after"]);
            let request = Changes { wait, limit: get(fields, "limit"), ..Changes::after(after) };
            return Ok(json!({"truthy": true, "answer": client.changes(&request).await?}));
        }
        "watch" => return watch(client, fields).await,
        "authorize" => client.authorize(&check(fields)).await?,
        _ => client.check(&check(fields)).await?,
    };
    Ok(json!({"truthy": decision.allowed, "answer": decision}))
}

async fn watch(client: Client, fields: &Value) -> Result<Value, Error> {
    let (mut watch, mut batches, mut count) = (client.watch(get(fields, "after")), Vec::new(), 0);
    while count < get::<usize>(fields, "events") {
        let batch = watch.next().await?;
        count += batch.events.len();
        batches.push(batch);
    }
    Ok(json!({"answer": batches}))
}

fn declare(fields: &Value) -> Result<Resource<Value>, InvalidSetting> {
    let members = |object: &Value| object.as_object().cloned().unwrap_or_default();
    let mut builder = Resource::builder(&text(&fields["arn"]));
    for (key, source) in
        members(&fields["variables"]).into_iter().chain(members(&fields["attributes"]))
    {
        let column = text(source.get("field").unwrap_or(&source["column"]));
        let field = column.rsplit('.').next().unwrap().to_owned();
        let read = move |row: &Value| row.get(&field).cloned().map_or(Fact::Unknown, Fact::from);
        builder = match (source.get("relation"), source["type"].as_str().map(field_type)) {
            (Some(it), _) => {
                let [table, column, own, other] =
                    ["table", "column", "key", "references"].map(|name| text(&it[name]));
                let relation = Relation::new(&table, &column, &own, &other);
                if let Some(keys) = get::<Option<[String; 2]>>(&source, "keys") {
                    let path = text(&source["field"]);
                    let keys = move |row: &Value| keys.each_ref().map(|key| follow(row, key));
                    builder.parent(&key, relation, keys, move |row| follow(row, &path))
                } else {
                    let level = text(&it["where"]["level"]);
                    builder.relation(&key, relation.only_where("level", &level), read)
                }
            }
            (_, Some(FieldType::One(kind))) if !key.contains(':') => {
                builder.variable(&key, kind, &column, read)
            }
            (_, kind) => builder.attribute(&key, kind.unwrap(), &column, read),
        };
    }
    let rows = fields["rows"].clone();
    let builder = builder.load(move |path, _| {
        std::future::ready(match rows.get(&path["id"]) {
            Some(row) if row == "fails" => Err("the database is down".into()),
            row => Ok(row.cloned()),
        })
    });
    builder.absent(get::<Vec<String>>(fields, "absent")).build()
}

fn follow(row: &Value, path: &str) -> Fact {
    let found = path.split('.').try_fold(row, |it, name| if it.is_null() { Some(it) } else { it.get(name) });
    found.cloned().map_or(Fact::Unknown, Fact::from)
}

fn field_type(name: &str) -> FieldType {
    use Type::*;
    let mut kinds = [Text, Char, Enum, Integer, Number, Boolean, Uuid, Time].into_iter();
    match kinds.find(|kind| name.starts_with(&format!("{kind:?}").to_lowercase())) {
        Some(kind) if name.ends_with("[]") => FieldType::Array(kind),
        Some(kind) => kind.into(),
        None if name == "json" => FieldType::Json,
        None => FieldType::JsonText,
    }
}

async fn ask_about_rows(client: Client, fields: &Value) -> Result<Value, Error> {
    let (resource, caller) = (declare(&fields["resource"]).unwrap(), Caller::new(subject(fields)));
    let (actions, rows): (Vec<String>, Vec<Value>) = (get(fields, "actions"), get(fields, "rows"));
    let actions: Vec<_> = actions.iter().map(String::as_str).collect();
    let allowed = resource.allowed_actions(&client, &caller, &actions, &rows).await?;
    let plan = client.plan_typed(&resource.to_plan(&caller, actions[0], Dialect::Sqlite)).await?;
    Ok(json!({"actions": allowed, "plan": plan}))
}

async fn ask_about_write(client: Client, fields: &Value) -> Result<Value, Error> {
    let (resource, caller) = (declare(&fields["resource"]).unwrap(), Caller::new(subject(fields)));
    let (action, rows): (String, Vec<Value>) = (get(fields, "action"), get(fields, "rows"));
    let mut rolled_back = false;
    let transaction = Transaction { row: rows[0].clone(), rolled_back: Some(&mut rolled_back) };
    let write = async |it: &mut Transaction| Ok(it.row.clone_from(&rows[rows.len() - 1]));
    let written = if rows.len() == 1 {
        let read = async |it: &mut Transaction, ()| Ok(it.row.clone());
        resource.check_create(&client, &caller, &action, transaction, write, read).await
    } else {
        let read = async |it: &mut Transaction| Ok(it.row.clone());
        resource.check_update(&client, &caller, &action, transaction, write, read).await
    };
    let committed = written.map(|mut written| {
        written.transaction.rolled_back = None;
        written.decision
    });
    let mut reply = match committed {
        Ok(decision) => json!({"truthy": decision.allowed, "claims": decision.claims}),
        Err(WriteError::Denied(decision)) => json!({"truthy": false, "claims": decision.claims}),
        Err(WriteError::Writ(error)) => failure(error),
        Err(error) => panic!("{error}"),
    };
    reply["rolled_back"] = rolled_back.into();
    Ok(reply)
}

/// Borrows, as the transactions of database drivers do.
struct Transaction<'a> {
    row: Value,
    rolled_back: Option<&'a mut bool>,
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if let Some(rolled_back) = self.rolled_back.take() {
            *rolled_back = true;
        }
    }
}

async fn serve(client: Client, fields: &Value) -> Result<Value, InvalidSetting> {
    let routes = get::<Vec<Value>>(fields, "routes").into_iter().map(|one| {
        let text = |name| get::<String>(&one, name);
        let methods = get::<Vec<String>>(&one, "methods").into_iter();
        let methods = methods.map(|method| method.parse::<Method>().unwrap());
        let route = match &one["resource"] {
            _ if one.get("authenticated").is_some() => {
                Route::authenticated(methods, &text("path"), &text("authenticated"))
            }
            Value::Null => Route::public(methods, &text("path")),
            Value::String(arn) => Route::new(methods, &text("path"), &text("action"), arn),
            other => Route::for_resource(methods, &text("path"), &text("action"), &declare(other)?),
        };
        Ok(get::<Option<Vec<String>>>(&one, "absent").into_iter().fold(route, Route::absent))
    });
    let routes = routes.collect::<Result<Vec<_>, InvalidSetting>>()?;
    let mut layer = WritLayer::new(client.clone(), &get::<String>(fields, "origin"), routes)?
        .body_bytes_max(get(fields, "body_bytes_max"));
    match fields["peer"].as_str() {
        Some("none") => layer = layer.source_ip(|_| None),
        Some("proxy") => {
            layer = layer.source_ip(|parts| {
                let hops = parts.headers["x-forwarded-for"].to_str().ok()?.rsplit(',');
                hops.map(str::trim).find(|hop| *hop != "10.0.0.2")?.parse().ok()
            });
        }
        _ => {}
    }
    if fields["visitors"] == true {
        layer = layer.visitors();
    }
    if fields["refusals"] == true {
        layer = layer.refuse(|refusal, _| {
            let Refusal { status, message, reason, action, .. } = refusal;
            let (status, reason) = (status.as_u16(), format!("{reason:?}"));
            let body = json!({"status": status, "message": message, "reason": reason, "action": action});
            Response::builder().status(418).body(body.to_string()).unwrap()
        });
    }
    if fields["cookies"] == true {
        layer = layer.subject(|parts| {
            let cookie =
                parts.headers.get("cookie").and_then(|it| it.to_str().ok()?.split_once('='));
            std::future::ready(Ok(cookie.map(|(name, value)| subject(&json!({name: value})))))
        });
    }
    type Given<T> = Option<Extension<T>>;
    let echo = |access: Given<Access>, row: Given<Value>, body: String| async move {
        let Some(Extension(access)) = access else { return json!({"body": body}).to_string() };
        let text = format!("{access:?}");
        let all = Resource::builder("*").absent(["*"]).build().unwrap();
        let check = all.to_check(&access.caller(), "shop:Again", &()).unwrap();
        let again = client.check_typed(&check).await.unwrap().allowed;
        let Access { principal, claims, .. } = access;
        let row = row.map(|row| row.0);
        json!({
            "body": body, "principal": principal, "row": row, "claims": claims, "again": again,
            "text": text,
        })
        .to_string()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(listen(listener, Router::new().fallback(echo).layer(layer)));
    Ok(json!({"port": port}))
}

fn failure(error: Error) -> Value {
    let text = format!("{error} {error:?}");
    match error {
        Error::Refused { status, .. } => {
            json!({"error": "refused", "status": status, "text": text})
        }
        Error::TokenRefused { .. } => json!({"error": "token_refused", "text": text}),
        Error::CursorExpired { .. } => json!({"error": "cursor_expired", "text": text}),
        Error::UnreadableRow { .. } => json!({"error": "invalid", "text": text}),
        _ => json!({"error": "unavailable", "text": text}),
    }
}

fn check(fields: &Value) -> Check {
    Check {
        context: lists(&fields["context"]),
        resource_policy: fields.get("resource_policy").map(Value::to_string),
        resource_account: get(fields, "resource_account"),
        explain: fields["explain"] == true,
        consistency_token: get(fields, "consistency_token"),
        ..Check::new(subject(fields), text(&fields["action"]), text(&fields["resource"]))
    }
}

fn plan(fields: &Value) -> PlanRequest {
    let integer = |(column, _)| (column, ColumnType::Integer);
    let dialect = |name| if name == "sqlite" { Dialect::Sqlite } else { Dialect::Postgres };
    PlanRequest {
        columns: get(fields, "columns"),
        types: lists(&fields["types"]).into_iter().map(integer).collect(),
        absent: get::<Option<_>>(fields, "absent").unwrap_or_default(),
        context: lists(&fields["context"]),
        dialect: fields["dialect"].as_str().map(dialect),
        first_parameter: get(fields, "first_parameter"),
        consistency_token: get(fields, "consistency_token"),
        ..PlanRequest::new(subject(fields), text(&fields["action"]), text(&fields["resource"]))
    }
}

fn wait(fields: &Value) -> Wait {
    let wait = Wait::new(text(&fields["consistency_token"]));
    Wait {
        scope: fields.get("scope").map_or(wait.scope.clone(), text),
        stage: if fields["stage"] == "durable" { Stage::Durable } else { wait.stage },
        timeout: Duration::from_millis(get(fields, "timeout_ms")),
        ..wait
    }
}

fn subject(fields: &Value) -> Subject {
    match (fields.get("request"), fields.get("bearer_token")) {
        (Some(request), _) => Subject::Request(SignedRequest {
            method: get(request, "method"),
            url: get(request, "url"),
            headers: lists(&request["headers"]),
            body_sha256: get(request, "body_sha256"),
        }),
        (None, Some(token)) => Subject::BearerToken(text(token)),
        (None, None) => Subject::Principal(get(fields, "principal")),
    }
}

/// Reads an object whose members are values or lists of values.
fn lists(object: &Value) -> Context {
    let values = |one: &Value| match one.as_array() {
        Some(all) => all.iter().map(text).collect(),
        None => vec![text(one)],
    };
    object.as_object().into_iter().flatten().map(|(key, one)| (key.clone(), values(one))).collect()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn get<T: DeserializeOwned>(fields: &Value, name: &str) -> T {
    serde_json::from_value(fields[name].clone()).unwrap()
}
