//! Generates `proto/openapi.json` and the reference page from the table and the protos'
//! descriptors, and checks the table against those descriptors.

use expect_test::expect_file;
use prost_reflect::{FileDescriptor, MethodDescriptor};
use serde_json::{Map, Value, json};

use super::{
    Accepts, Effect, OPERATIONS, Row, Serve,
    schemas::{self, Messages},
};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// The paths and schemas of the operations whose JSON has tuned parsers.
const CHECKS: &str = include_str!("../../../../../proto/checks.openapi.json");
/// The services and methods that only nodes call.
const OF_NODES: &str = "AuditTrail Discovery Fleet Join Member Peer Raft Renewal Replication \
    Downloads Sequencer Sts Compliance.GetNodeControls";
const PAGE_HEAD: &str = "\
# Operations

[Operations over HTTP](../integrate/operations-api.md) shows how to call these. The fields of each
request and reply are in [`openapi.json`](../../proto/openapi.json), which every node serves at
`/v1/openapi.json`. A test generates both files.

Each operation accepts a SigV4 signature, except `StreamCheck`. \"API key\" names the
[keys](../integrate/api-keys.md) that it also accepts. \"Actions\" lists the actions that it may
demand, apart from those of the IAM calls that it makes for the caller.
";

/// The parts of a row that only the generated files need.
pub(super) struct Description {
    pub(super) messages: [&'static str; 2],
    pub(super) actions: &'static str,
    pub(super) route: Route,
}

pub(super) enum Route {
    Named,
    Own(&'static str),
    /// With the reason.
    Exempt(&'static str),
}

macro_rules! route {
    (grpc_only($kind:ident, $reason:literal)) => {
        super::reference::Route::Exempt($reason)
    };
    (check($route:literal)) => {
        super::reference::Route::Own($route)
    };
    (stream($route:literal)) => {
        super::reference::Route::Own($route)
    };
    ($form:ident($body:expr)) => {
        super::reference::Route::Named
    };
}

pub(super) use route;

#[test]
fn every_client_method_has_one_row_with_its_messages() {
    let is_of_nodes = |name: &str| OF_NODES.split(' ').any(|it| it == name);
    let mut methods = Vec::new();
    for service in rpc::json::descriptors().services().filter(|it| !is_of_nodes(it.name())) {
        for method in service.methods() {
            let name = format!("{}.{}", service.name(), method.name());
            let messages = [method.input(), method.output()].map(|it| it.name().to_owned());
            methods.extend((!is_of_nodes(&name)).then_some((name, messages)));
        }
    }
    let row = |row: &Row| {
        (format!("{}.{}", row.service, row.name), row.description.messages.map(str::to_owned))
    };
    let mut rows: Vec<_> = OPERATIONS.iter().map(row).collect();
    rows.sort();
    methods.sort();
    assert_eq!(rows, methods);
    for row in OPERATIONS {
        assert_eq!(Row::named(row.name).unwrap().service, row.service, "a name must be unique");
    }
}

#[test]
fn only_a_stream_lacks_an_http_route_and_an_openapi_entry() {
    let paths = &openapi()["paths"];
    for row in OPERATIONS {
        let is_stream = method(row).is_server_streaming();
        match http_route(row) {
            Ok(route) => {
                let (verb, path) = route.split_once(' ').unwrap();
                assert!(paths[path][verb.to_lowercase()].is_object(), "{route}");
            }
            Err(reason) => assert!(is_stream && !reason.is_empty(), "{}", row.name),
        }
        match row.serve {
            Serve::Unary(_) => assert!(!is_stream, "{}", row.name),
            Serve::Parts(_) | Serve::Stream => assert!(is_stream, "{}", row.name),
            Serve::Check => {}
        }
    }
}

#[test]
fn no_operation_that_returns_a_secret_accepts_an_api_key() {
    // `wire` omits the `Debug` of each message with a secret.
    let build = std::fs::read_to_string(format!("{ROOT}/crates/wire/build.rs")).unwrap();
    let has_secret = |row: &&Row| {
        build.contains(&format!("\".writ.v1.{}\",", row.description.messages[1]))
            || row.name == "CreateBackup"
    };
    let accepted: Vec<_> = OPERATIONS.iter().filter(has_secret).map(|row| row.accepts).collect();
    assert!(accepted == [Accepts::NoKey; 7]);
}

#[test]
fn every_list_of_a_request_has_a_limit() {
    let mut requests = Messages::new();
    OPERATIONS.iter().for_each(|row| schemas::collect(method(row).input(), &mut requests));
    for field in requests.values().flat_map(|kind| kind.fields()) {
        let has_limit = rpc::limits::items_max(&field).is_some();
        assert_eq!(has_limit, field.is_list() || field.is_map(), "{}", field.full_name());
    }
}

#[test]
fn each_enum_of_the_checks_has_the_values_of_its_proto_enum() {
    let api = openapi();
    for (name, place) in [
        ("Stage", "Wait/properties/stage"),
        ("Verdict", "Result/properties/verdict"),
        ("LayerOutcome", "Explanation/properties/chain/items/properties/outcome"),
        ("PlanKind", "PlanReply/properties/kind"),
        ("WaitOutcome.Result", "WaitReply/properties/result"),
        ("Survival.Fate.State", "WaitReply/properties/not_in_effect/items/properties/state"),
    ] {
        let kind = rpc::json::descriptors().get_enum_by_name(&format!("writ.v1.{name}")).unwrap();
        let prefix = kind.default_value().name().trim_end_matches("UNSPECIFIED").to_owned();
        let words = kind.values().skip(1).map(|it| it.name().replace(&prefix, "").to_lowercase());
        let described = api.pointer(&format!("/components/schemas/{place}/enum"));
        assert_eq!(described, Some(&words.collect()), "{name}");
    }
}

#[test]
fn every_proto_file_names_a_go_package() {
    for file in rpc::json::descriptors().files() {
        let options = file.file_descriptor_proto().options.as_ref();
        assert_eq!(options.map(|it| it.go_package()), Some("writ/v1;writv1"), "{}", file.name());
    }
}

#[test]
fn the_openapi_file_is_current() {
    expect_file![format!("{ROOT}/proto/openapi.json")].assert_eq(&(indented(&openapi(), 0) + "\n"));
}

#[test]
fn the_reference_page_is_current() {
    let (mut page, mut service) = (PAGE_HEAD.to_owned(), "");
    for row in OPERATIONS {
        if service != row.service {
            service = row.service;
            page += &format!("\n## {service}\n\n");
            page += "| Operation | HTTP | Kind | API key | Actions | Description |\n";
            page += "|---|---|---|---|---|---|\n";
        }
        let route =
            http_route(row).map_or_else(|why| format!("None. {why}"), |it| format!("`{it}`"));
        let actions = row.description.actions.split_whitespace().map(|it| format!("`{it}`"));
        let actions = actions.collect::<Vec<_>>().join(", ");
        let text = summary(row).replace('*', "\\*");
        let (name, effect, key) = (row.name, effect(row), api_key(row));
        page += &format!("| `{name}` | {route} | {effect} | {key} | {actions} | {text} |\n");
    }
    expect_file![format!("{ROOT}/docs/reference/operations.md")].assert_eq(&page);
}

fn openapi() -> Value {
    let mut api: Value = serde_json::from_str(CHECKS).unwrap();
    let (mut requests, mut replies) = (Messages::new(), Messages::new());
    for row in OPERATIONS {
        let Ok(route) = http_route(row) else { continue };
        let (verb, path) = route.split_once(' ').unwrap();
        let entry = &mut api["paths"][path][verb.to_lowercase()];
        if matches!(row.description.route, Route::Named) {
            let method = method(row);
            schemas::collect(method.input(), &mut requests);
            schemas::collect(method.output(), &mut replies);
            let body =
                |kind| json!({ "application/json": { "schema": schemas::reference(&kind) } });
            *entry = json!({
                "operationId": row.name,
                "tags": [row.service],
                "description": summary(row),
                "parameters": [{ "$ref": "#/components/parameters/ConsistencyToken" }],
                "requestBody": { "required": true, "content": body(method.input()) },
                "responses": {
                    "200": { "description": "The reply.", "content": body(method.output()) },
                    "default": { "$ref": "#/components/responses/Refusal" },
                },
            });
        }
        assert!(entry.is_object(), "add {route} to proto/checks.openapi.json");
        if row.accepts == Accepts::NoKey {
            entry["security"] = json!([{ "sigv4": [] }]);
        }
        entry["x-writ-method"] = format!("writ.v1.{}/{}", row.service, row.name).into();
        entry["x-writ-effect"] = effect(row).into();
        entry["x-writ-api-key"] = api_key(row).into();
        entry["x-writ-actions"] = row.description.actions.split_whitespace().collect();
    }
    api["components"]["schemas"].as_object_mut().unwrap().extend(schemas::of(&requests, &replies));
    api
}

/// Returns the comment before an item of a proto file, on one line.
pub(super) fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut places =
        file.file_descriptor_proto().source_code_info.iter().flat_map(|it| &it.location);
    let text = places.find(|place| place.path == path).map_or("", |place| place.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn method(row: &Row) -> MethodDescriptor {
    let service = rpc::json::descriptors().get_service_by_name(&format!("writ.v1.{}", row.service));
    service.unwrap().methods().find(|method| method.name() == row.name).unwrap()
}

fn summary(row: &Row) -> String {
    let text = comment(&method(row).parent_file(), method(row).path());
    assert!(!text.is_empty(), "describe {} in its proto file", row.name);
    text
}

fn http_route(row: &Row) -> Result<String, &'static str> {
    match row.description.route {
        Route::Named => Ok(format!("POST /v1/{}", row.name)),
        Route::Own(route) => Ok(route.to_owned()),
        Route::Exempt(reason) => Err(reason),
    }
}

fn effect(row: &Row) -> &'static str {
    match row.effect {
        Effect::Read => "read",
        Effect::Change => "change",
    }
}

fn api_key(row: &Row) -> &'static str {
    match row.accepts {
        Accepts::AnyKey => "any",
        Accepts::OperationsKey => "operations",
        Accepts::NoKey => "none",
    }
}

/// Writes JSON with one line for each path and each schema.
fn indented(value: &Value, depth: usize) -> String {
    let is_leaf = |members: &&Map<_, _>| depth > 2 || members.contains_key("post");
    let Some(members) = value.as_object().filter(|members| !is_leaf(members)) else {
        return value.to_string();
    };
    let indent = "  ".repeat(depth);
    let member =
        |(name, value)| format!("{indent}  {}: {}", json!(name), indented(value, depth + 1));
    format!("{{\n{}\n{indent}}}", members.iter().map(member).collect::<Vec<_>>().join(",\n"))
}
