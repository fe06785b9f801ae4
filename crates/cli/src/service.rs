//! `writ service`: stores, lists, prints and deletes the descriptions of an account's services.

use std::path::PathBuf;

use clap::Subcommand;
use rpc::json::to_value;
use rpc::v1::service_catalog_client::ServiceCatalogClient;
use serde_json::Value;
use wire::v1;

use crate::{
    Common, Environment, Error, Exit, Output,
    api_key::propagate,
    catalog,
    options::Format,
    session::{Prefer, Session, request},
    table,
};

/// `writ service`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Add or replace a service's actions, resource types and condition keys. Requires
    /// writ:PutService.
    Put {
        /// A JSON file in the shape of AWS's service reference.
        file: PathBuf,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// List the account's services, without the built-in ones. Requires writ:ListServices.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Print a service as a file for `put` and `--catalog`. Requires writ:GetService.
    Get {
        /// The service's prefix.
        name: String,
        /// Connection options.
        #[command(flatten)]
        common: Common,
    },
    /// Delete a service's description. No access changes. Requires writ:DeleteService.
    Delete {
        /// The service's prefix.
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
    let connect = async |common: &Common| {
        let connection = Session::new(environment)?.connect_any(common, Prefer::Writers).await?;
        Ok::<_, Error>(ServiceCatalogClient::new(connection))
    };
    let (reply, done, format, common) = match command {
        Command::Put { file, output: format, common } => {
            let service = catalog::read(&file)?;
            let message = request(v1::PutServiceRequest { document: service.to_json() });
            let done = format!("saved service {}\n", service.name());
            (connect(&common).await?.put_service(message).await, done, format, common)
        }
        Command::Delete { name, output: format, common } => {
            let done = format!("deleted service {name}\n");
            let message = request(v1::ServiceRequest { name });
            (connect(&common).await?.delete_service(message).await, done, format, common)
        }
        Command::Get { name, common } => {
            let message = request(v1::ServiceRequest { name });
            let reply = connect(&common).await?.get_service(message).await;
            let document = reply.map_err(Error::Refused)?.into_inner().document;
            let document: Value = serde_json::from_str(&document)
                .map_err(|_| Error::Refused(tonic::Status::internal("the reply is not JSON")))?;
            return output.result(&format!("{document:#}\n")).map(|()| Exit::Ok);
        }
        Command::List { output: format, common } => {
            let message = request(v1::ListServicesRequest {});
            let reply = connect(&common).await?.list_services(message).await;
            let reply = reply.map_err(Error::Refused)?.into_inner();
            return output.result(&render(&reply, format)).map(|()| Exit::Ok);
        }
    };
    let reply = reply.map_err(Error::Refused)?.into_inner();
    output.show(format, done, || to_value(&reply))?;
    propagate(reply.consistency_token, common, environment, output).await
}

fn render(reply: &v1::ListServicesReply, format: Format) -> String {
    let mut rows =
        vec![["SERVICE", "ACTIONS", "RESOURCE TYPES", "CONDITION KEYS"].map(str::to_owned)];
    for v1::ServiceSummary { name, actions, resource_types, condition_keys } in
        reply.services.clone()
    {
        let counts = [actions, resource_types, condition_keys].map(|count| count.to_string());
        let [actions, resource_types, condition_keys] = counts;
        rows.push([name, actions, resource_types, condition_keys]);
    }
    format.render(table::render(&rows), || to_value(reply))
}
