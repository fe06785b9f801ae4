//! `writ access mine`: the caller's own groups, policies, roles and sign-ins.

use model::Timestamp;
use rpc::json::to_value;
use wire::v1;

use crate::{
    Environment, Error, Exit, Output,
    access_request::SERVICE,
    single_call::Options,
    table::{self, line, or_dash, plain, without_account},
};

pub(super) async fn run(
    options: Options,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let own: v1::OwnAccess =
        options.call(environment, (SERVICE, "GetOwnAccess"), &v1::GetOwnAccessRequest {}).await?;
    output.show(options.output, plain(&render(&own)), || to_value(&own))?;
    if own.has_more_roles {
        output.progress("the list of roles may be incomplete: there are too many to try\n")?;
        return Ok(Exit::Undecided);
    }
    Ok(Exit::Ok)
}

fn render(own: &v1::OwnAccess) -> String {
    let mut text = format!("{}\n", own.principal);
    if !own.boundary.is_empty() {
        line(&mut text, format_args!("permissions boundary: {}", own.boundary));
    }
    let sources = own.sources.iter().map(source);
    text += &section(["ACCESS", "HOLDER", "ENDS", "STATUS", "REASON"], sources);
    text += &section(["ROLES TO ASSUME"], own.roles.iter().map(|arn| [arn.clone()]));
    let groups = own.requestable_groups.iter().map(|name| [name.clone()]);
    text += &section(["GROUPS TO REQUEST"], groups);
    text + &section(["SIGN-IN", "FROM", "MFA", "FAILURES BEFORE"], own.sign_ins.iter().map(sign_in))
}

/// Returns a table after an empty line, or nothing if it has no rows.
fn section<const COLUMNS: usize>(
    header: [&str; COLUMNS],
    body: impl Iterator<Item = [String; COLUMNS]>,
) -> String {
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(body.map(|row| row.map(or_dash)));
    if rows.len() == 1 { String::new() } else { format!("\n{}", table::render(&rows)) }
}

fn source(grant: &v1::TimedGrant) -> [String; 5] {
    let v1::TimedGrant { holder, access, ends_ms, reason, status, granted_by: _ } = grant.clone();
    let access = if !access.starts_with("arn:") {
        format!("inline policy {access}")
    } else if access.contains(":policy/") {
        access
    } else {
        without_account(&access)
    };
    let holder = without_account(&holder);
    let ends = match ends_ms {
        0 if holder.starts_with("group/") => "with the group".to_owned(),
        0 => "permanent".to_owned(),
        ms => Timestamp::from_ms(ms).to_string(),
    };
    [access, holder, ends, status, reason]
}

fn sign_in(sign_in: &v1::RecentSignIn) -> [String; 4] {
    let v1::RecentSignIn { at_ms, source_ip, used_mfa, failures } = sign_in.clone();
    let mfa = if used_mfa { "yes" } else { "no" };
    [Timestamp::from_ms(at_ms).to_string(), source_ip, mfa.to_owned(), failures.to_string()]
}
