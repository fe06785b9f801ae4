//! Turns the planned calls of a preview into commands, with the parsers of the AWS API.

use aws_api::Service;
use identity::{
    Command, EntityType,
    analysis::Edit,
    directory::{Kind, Subject},
    iam::user,
};
use wire::v1;

use super::COMPARE_ACCESS;
use crate::service::{Call, Error, call::Permission, iam, undelete};

/// The most calls of one preview.
const CALLS_MAX: usize = rpc::limits::PLANNED_CALLS_MAX;

pub(crate) async fn edit(
    call: &Call,
    calls: &[v1::PlannedCall],
    token: &str,
) -> Result<Edit, Error> {
    if !(1..=CALLS_MAX).contains(&calls.len()) {
        return Err(Error::invalid(format!("a preview takes 1 to {CALLS_MAX} calls")));
    }
    call.authorize(&Permission::Account(COMPARE_ACCESS), token).await?;
    let mut commands = Vec::new();
    for planned in calls {
        commands.push(command(call, planned).await?);
    }
    Ok(Edit::Commands(commands))
}

async fn command(
    call: &Call,
    v1::PlannedCall { action, parameters }: &v1::PlannedCall,
) -> Result<Command, Error> {
    let pairs: Option<Vec<_>> = parameters.iter().map(|text| text.split_once('=')).collect();
    let pairs = pairs.ok_or_else(|| Error::invalid("a parameter has the form NAME=VALUE"))?;
    let user = || match pairs.as_slice() {
        [("UserName", name)] => {
            name.parse().map_err(|_| Error::invalid("the user name is not valid"))
        }
        _ => Err(Error::invalid(format!("{action} takes only UserName"))),
    };
    let refusal = || {
        Error::invalid(format!(
            "`{action:.80}` has no preview; a preview covers policies, memberships, boundaries, \
             tags, names, and the creation or deletion of users, groups and roles"
        ))
    };
    let (service, name) = match action.split_once(':').unwrap_or(("iam", action)) {
        ("iam", name) => (Service::Iam, name),
        ("organizations", name) => (Service::Organizations, name),
        ("writ", "DisableUser") => return user().map(Command::DisableUser),
        ("writ", "EnableUser") => return user().map(Command::EnableUser),
        ("writ", "Undelete") => return undelete::planned(&pairs),
        ("writ", "DeleteUser") => {
            let name = user()?;
            let find = call.query(|node, ctx| {
                let missing = identity::Error::NoSuchEntity {
                    noun: EntityType::User,
                    name: format!("{name}"),
                };
                user::id_of(node.identity(), ctx.caller.account, &name).ok_or(missing)
            });
            return Ok(Command::Deprovision(Subject { kind: Kind::User, id: find.await?.0 }));
        }
        _ => return Err(refusal()),
    };
    match aws_api::parse(service, &iam::form(service, name, &pairs)?)? {
        aws_api::Call::Command(command) if command.has_preview() => Ok(command),
        aws_api::Call::Command(_)
        | aws_api::Call::Query(_)
        | aws_api::Call::Federated(_)
        | aws_api::Call::Instance(_) => Err(refusal()),
    }
}
