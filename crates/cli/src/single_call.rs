//! The shared steps of the commands that need no permission beyond that of their one call.
//!
//! Without a context, they call the HTTP API at the URL of `writ login`. A context needs the
//! cluster's CA and a gRPC address, which only an operator has.

use clap::Args;
use cli_common::{
    context::Context,
    logins::{Cache, SavedLogin, refused},
};
use rpc::{codec::Encoded, json};
use tonic::client::Grpc;
use wire::Message;

use crate::{
    Common, Environment, Error, Exit, Output,
    api_key::{propagate_if_allowed, report_no_wait},
    login::endpoint::Endpoint,
    options::Format,
    session::{Prefer, Session, request},
};

/// Output and connection options.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) common: Common,
}

impl Options {
    /// Calls a method of a service. A read also goes to a writer, so that a caller that cannot wait
    /// sees its changes.
    pub(crate) async fn call<R: Message + Default>(
        &self,
        environment: &Environment,
        (service, name): (&str, &str),
        message: &impl Message,
    ) -> Result<R, Error> {
        let unreadable = || refused(format!("cannot read the reply to {name}: upgrade `writ`"));
        let bytes = if let Some(login) = self.login(environment)? {
            let request = json::to_value(message);
            let reply = Endpoint::of(&login)?.operate(&login.grant, name, &request).await?;
            let (_, kind) = json::messages_of(service, name).expect("the method is in `/proto`");
            json::to_protobuf(kind, reply.to_string().as_bytes()).map_err(|_| unreadable())?
        } else {
            let session = Session::new(environment)?;
            let mut client = Grpc::new(session.connect_any(&self.common, Prefer::Writers).await?);
            client.ready().await.map_err(|error| Error::Unreachable(error.to_string()))?;
            let path = format!("/writ.v1.{service}/{name}").parse().expect("both names are plain");
            let reply = client.unary(request(message.encode_to_vec()), path, Encoded).await;
            reply.map_err(Error::Refused)?.into_inner().to_vec()
        };
        R::decode(bytes.as_slice()).map_err(|_| unreadable())
    }

    /// Returns the login that takes the place of a missing context.
    fn login(&self, environment: &Environment) -> Result<Option<SavedLogin>, Error> {
        let is_chosen =
            self.common.endpoint.is_some() || environment.get("AWS_ACCESS_KEY_ID").is_some();
        if is_chosen || Context::path(environment)?.is_some() {
            return Ok(None);
        }
        let missing =
            "no context file and no login: run `writ login --url URL` or `writ context add`";
        let login = Cache::new(environment)?.select(None, environment)?;
        login.ok_or_else(|| Error::Usage(missing.to_owned()))?.unexpired().map(Some)
    }

    /// Waits until every node has the change, given a context and `writ:WaitForPropagation`.
    pub(crate) async fn propagate(
        self,
        token: &str,
        environment: &Environment,
        output: &mut Output<'_>,
    ) -> Result<Exit, Error> {
        if self.login(environment)?.is_some() {
            return report_no_wait(output);
        }
        propagate_if_allowed(token, self.common, environment, output).await
    }
}
