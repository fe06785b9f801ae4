//! `writ instance`: registers, lists and revokes the machines that run `writ agent`.
//!
//! **Invariants.** `register` prints only the enrolment token, or the JSON that holds it, on
//! standard output.

use clap::Subcommand;
use model::Timestamp;
use rpc::json::to_value;
use rpc::v1::instances_client::InstancesClient;
use wire::v1;

use crate::{
    Common, Environment, Error, Exit, Output,
    api_key::propagate,
    duration,
    options::Format,
    session::{Connection, Prefer, Session, request},
    table,
};

/// `writ instance`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Register a machine and print its single-use enrolment token. Requires iam:RegisterInstance,
    /// and iam:PassRole on the profile's role.
    Register {
        /// The instance's name, which also names its role sessions.
        name: String,
        /// The instance profile whose role the machine gets.
        #[arg(long, value_name = "PROFILE")]
        instance_profile: String,
        /// The time until an unused token expires, such as 30m or 7d. The maximum is 30d.
        #[arg(long = "for", value_name = "DURATION", default_value = "24h")]
        #[arg(value_parser = duration::parse_secs, allow_hyphen_values = true)]
        lifetime_secs: u64,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// List instances. Requires iam:ListInstances.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Delete an instance and end its sessions. Exits with 3 if a node may still accept them.
    /// Requires iam:RevokeInstance.
    Revoke {
        /// The instance's name or id.
        name: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (Command::Register { common, .. }
    | Command::List { common, .. }
    | Command::Revoke { common, .. }) = &command;
    let session = Session::new(environment)?;
    let mut client = InstancesClient::new(session.connect_any(common, Prefer::Writers).await?);
    match command {
        Command::Register { name, instance_profile, lifetime_secs, output: format, common: _ } => {
            let token_valid_s = Some(lifetime_secs.try_into().unwrap_or(u32::MAX));
            let message = v1::RegisterInstanceRequest { name, instance_profile, token_valid_s };
            let reply = client.register_instance(request(message)).await.map_err(Error::Refused)?;
            let reply = reply.into_inner();
            output.show(format, format!("{}\n", reply.enrolment_token), || to_value(&reply))?;
            Ok(Exit::Ok)
        }
        Command::List { output: format, common: _ } => {
            let instances = list(&mut client).await?;
            output.show(format, to_table(&instances), || {
                to_value(&v1::ListInstancesReply { instances, marker: None })
            })?;
            Ok(Exit::Ok)
        }
        Command::Revoke { name, output: format, common } => {
            let message = request(v1::RevokeInstanceRequest { name: name.clone() });
            let reply = client.revoke_instance(message).await.map_err(Error::Refused)?.into_inner();
            output.show(format, format!("revoked {name}\n"), || to_value(&reply))?;
            propagate(reply.consistency_token, common, environment, output).await
        }
    }
}

async fn list(client: &mut InstancesClient<Connection>) -> Result<Vec<v1::Instance>, Error> {
    let (mut instances, mut marker) = (Vec::new(), None);
    loop {
        let message = request(v1::ListInstancesRequest { marker });
        let page = client.list_instances(message).await.map_err(Error::Refused)?.into_inner();
        instances.extend(page.instances);
        marker = page.marker;
        if marker.is_none() {
            return Ok(instances);
        }
    }
}

fn to_table(instances: &[v1::Instance]) -> String {
    let mut rows = vec![["NAME", "ID", "STATUS", "PROFILE", "ROLE", "CREATED"].map(str::to_owned)];
    for instance in instances {
        let v1::Instance { name, id, status, instance_profile, role, created_ms, .. } =
            instance.clone();
        let [profile, role] = [instance_profile, role].map(|it| it.unwrap_or_else(|| "-".into()));
        rows.push([name, id, status, profile, role, Timestamp::from_ms(created_ms).to_string()]);
    }
    table::render(&rows)
}
