//! `writ context`: adds, selects, lists and removes named contexts.
//!
//! **Invariants.** Only `--save-credentials` stores a new key, and no command prints one.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cli_common::context::{
    Context, ContextCredentials, ContextNode, ca_certificates, parse_address,
    store::{Store, failed},
};
use serde_json::json;
use wire::v1::{NodeState, Role};

use crate::{
    Common, Credentials, Environment, Exit, Output,
    exit::Error,
    options::Format,
    session::{self, Prefer, Session},
    table, text_file,
};

/// `writ context`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Save a cluster's addresses and CA certificate under a name, or update its addresses. The
    /// first context becomes the current one.
    Add(Add),
    /// Make a context the current one. WRIT_CONTEXT and WRIT_CONTEXT_FILE override it.
    Use {
        /// The context's name.
        name: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// List the saved contexts.
    List {
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
    /// Delete a context and the credentials saved in it.
    Remove {
        /// The context's name.
        name: String,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
    },
}

/// `writ context add`.
#[derive(Clone, Debug, Args)]
pub struct Add {
    /// The context's name.
    pub name: String,
    /// The gRPC address of a node or load balancer (repeatable).
    #[arg(long, required = true, value_name = "HOST:PORT", value_parser = parse_address)]
    pub endpoint: Vec<String>,
    /// The file with the cluster's CA certificate, from `writ node ca`.
    #[arg(long, value_name = "FILE")]
    pub ca_file: PathBuf,
    /// Save only the given endpoints, without asking the cluster for its members. Use it behind a
    /// port-forward or load balancer.
    #[arg(long)]
    pub no_discover: bool,
    /// Also save the access key from the environment or AWS profile, readable only by you.
    #[arg(long)]
    pub save_credentials: bool,
    /// The output format.
    #[arg(short, long, default_value = "table")]
    pub output: Format,
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let store = Store::new(environment)?;
    match command {
        Command::Add(arguments) => add(arguments, &store, environment, output).await?,
        Command::Use { name, output: format } => {
            let text = select(&name, &store, output)?;
            output.show(format, text, || json!({ "name": name, "current": true }))?;
        }
        Command::List { output: format } => output.result(&list(&store, format)?)?,
        Command::Remove { name, output: format } => {
            store.remove(&name)?;
            let text = format!("removed context `{name}`\n");
            output.show(format, text, || json!({ "name": name, "status": "removed" }))?;
        }
    }
    let mut variables = ["WRIT_CONTEXT_FILE", "WRIT_CONTEXT"].into_iter();
    if let Some(variable) = variables.find(|name| environment.get(name).is_some()) {
        output.progress(&format!("{variable} is set and overrides the current context\n"))?;
    }
    Ok(Exit::Ok)
}

async fn add(
    arguments: Add,
    store: &Store,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let Add { name, endpoint: endpoints, ca_file, no_discover, save_credentials, output: format } =
        arguments;
    let path = store.path(&name)?;
    let ca_pem = text_file::read(&ca_file).map_err(failed("read", &ca_file))?;
    let ca_pem = ca_certificates(&ca_pem)
        .map_err(|cause| Error::Usage(format!("`{}` {cause}", ca_file.display())))?;
    let mut context = Context { ca_pem, endpoints, nodes: Vec::new(), credentials: None };
    if path.exists() {
        let saved = Context::read(&path)?;
        if !is_same_cluster(&saved, &context).await {
            return Err(Error::Usage(format!(
                "context `{name}` has another cluster's CA; run `writ context remove {name}` first"
            )));
        }
        context.credentials = saved.credentials;
    }
    if save_credentials {
        context.credentials = Some(long_term(Credentials::find(environment, &context)?)?);
    }
    if !no_discover {
        context.nodes = discover(&context, environment, output).await?;
    }
    let is_first = store.names()?.is_empty();
    store.save(&name, &context.to_toml())?;
    let endpoints = addresses(&context);
    let mut text = format!("saved context `{name}`: {}\n", endpoints.join(", "));
    if is_first {
        text += &select(&name, store, output)?;
    }
    let is_current = store.current()?.as_ref() == Some(&name);
    output.show(
        format,
        text,
        || json!({ "name": name, "current": is_current, "endpoints": endpoints }),
    )
}

/// Returns true if the new context has the saved CA, or a successor after a rotation. In that case
/// one of its endpoints passes verification under each of the two.
async fn is_same_cluster(saved: &Context, new: &Context) -> bool {
    use rpc::client::{ServerName, Target, Trust, connect};
    if rpc::node_tls::share_a_certificate(&saved.ca_pem, &new.ca_pem) {
        return true;
    }
    for address in &new.endpoints {
        let target = |context: &Context| Target {
            address: address.clone(),
            trust: Trust::Ca(context.ca_pem.clone()),
            name: ServerName::AnyNode,
            identity: None,
        };
        if connect(&target(saved)).await.is_ok() && connect(&target(new)).await.is_ok() {
            return true;
        }
    }
    false
}

fn long_term(credentials: Credentials) -> Result<ContextCredentials, Error> {
    let Credentials { access_key_id, secret_access_key, session_token: None } = credentials else {
        let message = "--save-credentials needs a long-term access key, not a session's";
        return Err(Error::Usage(message.to_owned()));
    };
    Ok(ContextCredentials { access_key_id, secret_access_key })
}

/// Asks the cluster for its members, if credentials are available.
async fn discover(
    context: &Context,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Vec<ContextNode>, Error> {
    if Credentials::find_optional(environment, context)?.is_none() {
        output
            .progress("no credentials are set, so the context gets only the given endpoints\n")?;
        return Ok(Vec::new());
    }
    let session = Session::with_context(context.clone(), environment)?;
    let status = match session.connect_any(&Common::default(), Prefer::Replicas).await {
        Ok(connection) => session::get_status(connection).await.map_err(Error::Refused),
        Err(error) => Err(error),
    };
    if status.is_err() {
        output.progress(
            "cannot list the members, so nothing was saved; --no-discover skips this\n",
        )?;
    }
    let entries = status?.nodes.into_iter().filter_map(|node| node.entry);
    let members = entries.filter(|entry| entry.state() != NodeState::Removed);
    let nodes = members.filter_map(|entry| {
        Some(ContextNode {
            id: entry.node,
            role: if entry.role() == Role::Writer { "writer" } else { "replica" }.to_owned(),
            grpc: parse_address(&entry.grpc_address).ok()?,
            region: entry.region,
        })
    });
    Ok(nodes.collect())
}

/// Makes a context the current one, and returns the text that says so.
fn select(name: &str, store: &Store, output: &mut Output<'_>) -> Result<String, Error> {
    store.set_current(name)?;
    if let Some(path) = Context::unnamed(Some(store)) {
        let path = path.display();
        output.progress(&format!("to use `{path}` instead, name it in WRIT_CONTEXT_FILE\n"))?;
    }
    Ok(format!("the current context is `{name}`\n"))
}

fn list(store: &Store, format: Format) -> Result<String, Error> {
    let current = store.current()?;
    let mut rows = vec![["CURRENT", "NAME", "CREDENTIALS", "ENDPOINTS"].map(str::to_owned)];
    let mut values = Vec::new();
    for name in store.names()? {
        // One damaged file must not hide the other contexts.
        let context = Context::read(&store.path(&name)?).map_err(|error| error.to_string());
        let is_current = current.as_ref() == Some(&name);
        let has_credentials = context.as_ref().is_ok_and(|context| context.credentials.is_some());
        let endpoints = context.as_ref().map(addresses).unwrap_or_default();
        let error = context.err();
        values.push(json!({
            "name": name,
            "current": is_current,
            "has_credentials": has_credentials,
            "endpoints": endpoints,
            "error": error,
        }));
        rows.push([
            if is_current { "*" } else { "" }.to_owned(),
            name,
            if has_credentials { "saved" } else { "-" }.to_owned(),
            error.unwrap_or_else(|| endpoints.join(", ")),
        ]);
    }
    Ok(format.render(table::render(&rows), || json!({ "contexts": values })))
}

fn addresses(context: &Context) -> Vec<String> {
    session::unique(context.endpoints.iter().chain(context.nodes.iter().map(|node| &node.grpc)))
}
