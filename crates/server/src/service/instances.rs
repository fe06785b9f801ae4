//! Registers, lists and revokes instances. Each call runs as an IAM action.

use std::sync::Arc;

use aws_api::Service;
use model::Timestamp;
use serde_json::Value;
use wire::v1;

use super::{
    Call, Error,
    dispatch::Dispatcher,
    iam::{self, Called, text},
};

pub(crate) async fn register(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::RegisterInstanceRequest,
) -> Result<v1::RegisterInstanceReply, Error> {
    let v1::RegisterInstanceRequest { name, instance_profile, token_valid_s } = &request;
    let secs = token_valid_s.map(|secs| secs.to_string());
    let mut parameters =
        vec![("InstanceName", name.as_str()), ("InstanceProfileName", instance_profile)];
    parameters.extend(secs.as_deref().map(|secs| ("DurationSeconds", secs)));
    let Called { result, token: consistency_token, .. } =
        iam::run(dispatcher, call, Service::Iam, "RegisterInstance", &parameters).await?;
    Ok(v1::RegisterInstanceReply {
        instance: Some(instance(&result["Instance"])),
        enrolment_token: text(&result["EnrolmentToken"]),
        consistency_token,
    })
}

pub(crate) async fn list(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::ListInstancesRequest,
) -> Result<v1::ListInstancesReply, Error> {
    let mut parameters = vec![("MaxItems", "1000")];
    parameters.extend(request.marker.as_deref().map(|marker| ("Marker", marker)));
    let Called { result, .. } =
        iam::run(dispatcher, call, Service::Iam, "ListInstances", &parameters).await?;
    let instances = result["Instances"].as_array().into_iter().flatten();
    let marker = result["Marker"].as_str().map(str::to_owned);
    Ok(v1::ListInstancesReply { instances: instances.map(instance).collect(), marker })
}

pub(crate) async fn revoke(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::RevokeInstanceRequest,
) -> Result<v1::RevokeInstanceReply, Error> {
    let parameters = [("InstanceName", request.name.as_str())];
    let Called { token: consistency_token, .. } =
        iam::run(dispatcher, call, Service::Iam, "RevokeInstance", &parameters).await?;
    Ok(v1::RevokeInstanceReply { consistency_token })
}

fn instance(members: &Value) -> v1::Instance {
    let optional = |name: &str| members[name].as_str().map(str::to_owned);
    v1::Instance {
        id: text(&members["InstanceId"]),
        name: text(&members["InstanceName"]),
        arn: text(&members["Arn"]),
        status: text(&members["Status"]),
        instance_profile: optional("InstanceProfileName"),
        role: optional("RoleName"),
        key_fingerprint: optional("Fingerprint"),
        created_ms: Timestamp::from_secs(members["CreateDate"].as_u64().unwrap_or_default()).ms(),
    }
}
