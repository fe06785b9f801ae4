//! `Instances`: manages instances over gRPC, for `writ instance`.

use model::Timestamp;
use rpc::v1::instances_server::Instances;
use serde_json::Value;
use tonic::Request;
use wire::v1;

use super::{
    Reply,
    iam_calls::{IamCalls, text},
    serve,
};

#[tonic::async_trait]
impl Instances for IamCalls {
    async fn register_instance(
        &self,
        request: Request<v1::RegisterInstanceRequest>,
    ) -> Reply<v1::RegisterInstanceReply> {
        serve(&self.guard, "RegisterInstance", request, |call, message| async move {
            let v1::RegisterInstanceRequest { name, instance_profile, token_valid_s } = &message;
            let secs = token_valid_s.map(|secs| secs.to_string());
            let mut parameters =
                vec![("InstanceName", name.as_str()), ("InstanceProfileName", instance_profile)];
            parameters.extend(secs.as_deref().map(|secs| ("DurationSeconds", secs)));
            let (result, consistency_token) =
                self.run(call, "RegisterInstance", parameters).await?;
            Ok(v1::RegisterInstanceReply {
                instance: Some(instance(&result["Instance"])),
                enrolment_token: text(&result["EnrolmentToken"]),
                consistency_token,
            })
        })
        .await
    }

    async fn list_instances(
        &self,
        request: Request<v1::ListInstancesRequest>,
    ) -> Reply<v1::ListInstancesReply> {
        serve(&self.guard, "ListInstances", request, |call, message| async move {
            let mut parameters = vec![("MaxItems", "1000")];
            parameters.extend(message.marker.as_deref().map(|marker| ("Marker", marker)));
            let (result, _token) = self.run(call, "ListInstances", parameters).await?;
            let instances = result["Instances"].as_array().into_iter().flatten();
            let marker = result["Marker"].as_str().map(str::to_owned);
            Ok(v1::ListInstancesReply { instances: instances.map(instance).collect(), marker })
        })
        .await
    }

    async fn revoke_instance(
        &self,
        request: Request<v1::RevokeInstanceRequest>,
    ) -> Reply<v1::RevokeInstanceReply> {
        serve(&self.guard, "RevokeInstance", request, |call, message| async move {
            let parameters = vec![("InstanceName", message.name.as_str())];
            let (_, consistency_token) = self.run(call, "RevokeInstance", parameters).await?;
            Ok(v1::RevokeInstanceReply { consistency_token })
        })
        .await
    }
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
