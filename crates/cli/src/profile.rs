//! `writ profile`: shows and changes the cluster's profile.

use std::time::Duration;

use clap::{Args, Subcommand};
use cli_common::{Deadline, StaticFor};
use model::AccountId;
use rpc::v1::{cluster_client::ClusterClient, membership_client::MembershipClient};
use serde_json::{Value, json};
use wire::v1::{self, Profile};

use crate::{
    Admin, Environment, Exit, Output,
    admin::{self, Caller},
    arguments::parse_account,
    duration,
    exit::Error,
    options::Format,
    session::{CALL_WITHIN, request},
};

/// `writ profile`.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Show the cluster's profile. Requires writ:GetClusterStatus.
    Show {
        /// The output format.
        #[arg(short, long, value_enum, default_value = "table")]
        output: Format,
        #[command(flatten)]
        admin: Admin,
    },
    /// Change the profile. Omitted options keep their values. Exits with 3 if a member has not
    /// applied it yet. Requires writ:SetClusterProfile and writ:GetClusterStatus.
    Set {
        /// The profile's name, `production`. It may be omitted.
        #[arg(value_parser = parse_name)]
        name: Option<String>,
        #[command(flatten)]
        terms: Terms,
        /// The output format.
        #[arg(short, long, default_value = "table")]
        output: Format,
        #[command(flatten)]
        admin: Admin,
    },
}

fn parse_name(name: &str) -> Result<String, &'static str> {
    (name == "production").then(|| name.to_owned()).ok_or(
        "every cluster has the profile `production`; for replicas that serve without a writer, \
         use --static-for and `checks.static`",
    )
}

#[derive(Clone, Debug, Args)]
pub struct Terms {
    /// The time after which a cut-off node stops serving. It is 5s at first.
    #[arg(long, value_parser = duration::parse)]
    lease: Option<Duration>,
    /// The nodes that the lease stops when they are cut off. It is `replicas` at first.
    #[arg(long)]
    deadline: Option<Deadline>,
    /// How long replicas with `checks.static` serve their last state: a duration such as 12h,
    /// `unlimited`, or `off`, as at first.
    #[arg(long, value_name = "LIMIT")]
    static_for: Option<StaticFor>,
    /// The services, such as `s3`, for which replicas get signing keys. No value means none.
    #[arg(long, value_delimiter = ',', num_args = 0..=1)]
    services: Option<Vec<String>>,
    /// The SigV4 regions for which replicas get those keys in advance.
    #[arg(long, value_delimiter = ',')]
    regions: Option<Vec<String>>,
    /// The accounts for which replicas get those keys. No value means all.
    #[arg(long, value_delimiter = ',', num_args = 0..=1, value_parser = parse_account)]
    accounts: Option<Vec<AccountId>>,
}

pub(crate) async fn run(
    command: Command,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (Command::Show { admin, .. } | Command::Set { admin, .. }) = &command;
    let caller = admin::caller(admin, environment, None).await?;
    let mut cluster = ClusterClient::new(caller.clone());
    let status = cluster.get_status(request(v1::GetStatusRequest {})).await;
    let current = status.map_err(Error::Refused)?.into_inner().profile;
    match command {
        Command::Show { output: format, .. } => {
            let why =
                "the cluster has no profile yet: upgrade every node, or run `writ profile set`";
            let lacking = || Error::Refused(tonic::Status::failed_precondition(why));
            let (text, json) = describe(&current.ok_or_else(lacking)?);
            output.show(format, text, || json).map(|()| Exit::Ok)
        }
        Command::Set { terms, output: format, .. } => {
            let profile = terms.over(current.unwrap_or_else(wire::default_profile));
            set(caller, profile, format, output).await
        }
    }
}

async fn set(
    caller: Caller,
    profile: Profile,
    format: Format,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let (text, mut json) = describe(&profile);
    let mut message = request(v1::SetProfile { profile: Some(profile) });
    message.set_timeout(3 * CALL_WITHIN);
    let reply = MembershipClient::new(caller).set_cluster_profile(message).await;
    let pending = reply.map_err(Error::Refused)?.into_inner().pending;
    json["pending"] = pending.as_slice().into();
    output.show(format, text, || json)?;
    for node in &pending {
        output.progress(&format!("node {node} has not applied the profile yet\n"))?;
    }
    Ok(if pending.is_empty() { Exit::Ok } else { Exit::NotPropagated })
}

impl Terms {
    fn over(self, current: Profile) -> Profile {
        let accounts = self.accounts.map(|ids| ids.into_iter().map(AccountId::number).collect());
        Profile {
            lease_ms: self.lease.map_or(current.lease_ms, |lease| duration::to_ms(lease).into()),
            services: self.services.unwrap_or(current.services),
            regions: self.regions.unwrap_or(current.regions),
            accounts: accounts.unwrap_or(current.accounts),
            epoch: 0,
            deadline_for_all: self
                .deadline
                .map_or(current.deadline_for_all, |it| it == Deadline::All),
            static_ms: self.static_for.map_or(current.static_ms, StaticFor::ms),
        }
    }
}

/// Returns the profile as text and as JSON.
fn describe(profile: &Profile) -> (String, Value) {
    let Profile { lease_ms, services, regions, accounts, deadline_for_all, static_ms, .. } =
        profile;
    let accounts: Vec<String> = accounts.iter().map(|id| format!("{id:012}")).collect();
    let list = |items: &[String], none: &str| {
        if items.is_empty() { none.to_owned() } else { items.join(",") }
    };
    let mut text = format!(
        "profile: production\nlease: {lease_ms} ms\nservices: {}\nregions: {}\naccounts: {}\n",
        list(services, "none"),
        regions.join(","),
        list(&accounts, "all"),
    );
    let static_for = StaticFor::from_ms(*static_ms);
    text.extend(deadline_for_all.then_some("deadline: all\n"));
    text.extend((*static_ms > 0).then(|| format!("static for: {static_for}\n")));
    let json = json!({
        "name": "production",
        "lease_ms": lease_ms,
        "deadline": if *deadline_for_all { Deadline::All } else { Deadline::Replicas },
        "static_for": static_for,
        "services": services,
        "regions": regions,
        "accounts": accounts,
    });
    (text, json)
}
