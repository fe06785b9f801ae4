//! Resolves the plain names that commands accept in place of ARNs, in the caller's account.
//!
//! **Invariants.** A name that fits several entities is an error that lists them. An ARN or a
//! unique id causes no call, so it needs no permission.

use aws_api::Service;
use model::{PolicyName, UniqueId, UserName};
use tonic::{Code, Status};

use crate::{
    Error, Output,
    lookup::{element, query},
    session::Connection,
};

/// A user or a role.
struct Principal {
    id: String,
    arn: String,
}

/// Replaces `NAME`, `user/NAME` or `role/NAME` with a unique id. Returns any other text, and an
/// unknown `NAME`, as it is, so the node reports an unknown principal.
pub(crate) async fn principal(
    connection: &Connection,
    text: String,
    token: &str,
    output: &mut Output<'_>,
) -> Result<String, Error> {
    let is_name = |name: &str| name.parse::<UserName>().is_ok();
    let get = async |kind: &str, name: &str| get_principal(connection, kind, name, token).await;
    for (prefix, kind) in [("user/", "User"), ("role/", "Role")] {
        if let Some(name) = text.strip_prefix(prefix).filter(|name| is_name(name)) {
            let found = get(kind, name).await.map_err(|error| needs_arn(&text, error))?;
            let missing = || not_found(&kind.to_lowercase(), name);
            return found.map(|found| found.id).ok_or_else(missing);
        }
    }
    if text.parse::<UniqueId>().is_ok_and(|id| id.kind().is_some()) || !is_name(&text) {
        return Ok(text);
    }
    match (get("User", &text).await, get("Role", &text).await) {
        (Ok(Some(user)), Ok(Some(role))) => Err(Error::Usage(format!(
            "`{text}` names both {} and {}; write `user/{text}` or `role/{text}`",
            user.arn, role.arn
        ))),
        (Ok(Some(found)), Ok(None)) | (Ok(None), Ok(Some(found))) => Ok(found.id),
        (Ok(None), Ok(None)) => Ok(text),
        // Released scripts name users with no other permission than `iam:GetUser`.
        (Ok(Some(user)), Err(error)) if is_denial(&error) => {
            output.progress(&format!(
                "taking `{text}` as the user; without iam:GetRole, a role of that name cannot be \
                 ruled out. Write `user/{text}` to skip this note\n"
            ))?;
            Ok(user.id)
        }
        (Err(error), Ok(Some(role))) if is_denial(&error) => Err(Error::Usage(format!(
            "`{text}` names {}, and without iam:GetUser a user of that name cannot be ruled out; \
             write `role/{text}`",
            role.arn
        ))),
        (Err(error), _) | (_, Err(error)) => Err(needs_arn(&text, error)),
    }
}

/// Replaces each name of a managed policy, the account's or AWS's, with its ARN.
pub(crate) async fn policies(
    connection: &Connection,
    mut texts: Vec<&mut String>,
) -> Result<(), Error> {
    texts.retain(|text| text.parse::<PolicyName>().is_ok());
    let Some(first) = texts.first() else { return Ok(()) };
    // Only the list shows a policy's path, which is part of its ARN.
    let arns = list_policies(connection).await.map_err(|error| needs_arn(first, error))?;
    for text in texts {
        *text = only_policy(&arns, text)?;
    }
    Ok(())
}

/// Returns the ARN that a policy would have at the root path of an entity's account. Returns `None`
/// if the caller cannot read that entity.
pub(crate) async fn guess_policy(
    connection: &Connection,
    (kind, holder): (&str, &str),
    name: &str,
) -> Option<String> {
    let holder = get_principal(connection, kind, holder, "").await.ok()??;
    Some(format!("arn:aws:iam::{}:policy/{name}", holder.arn.split(':').nth(4)?))
}

/// `kind` is `User`, `Role` or `Group`.
async fn get_principal(
    connection: &Connection,
    kind: &str,
    name: &str,
    token: &str,
) -> Result<Option<Principal>, Error> {
    let (action, parameter) = (format!("Get{kind}"), format!("{kind}Name"));
    let parameters = [("Action", action.as_str()), (parameter.as_str(), name)];
    let xml = match query(connection, Service::Iam, &parameters, token).await {
        Err(Error::Refused(status)) if status.code() == Code::NotFound => return Ok(None),
        xml => xml?,
    };
    let fields = element(&xml, &format!("{kind}Id")).zip(element(&xml, "Arn"));
    Ok(fields.map(|(id, arn)| Principal { id: id.to_owned(), arn: unescape(arn) }))
}

async fn list_policies(connection: &Connection) -> Result<Vec<String>, Error> {
    let (mut arns, mut marker) = (Vec::new(), None::<String>);
    loop {
        let mut parameters = vec![("Action", "ListPolicies"), ("MaxItems", "1000")];
        parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
        let page = query(connection, Service::Iam, &parameters, "").await?;
        arns.extend(page.split("<member>").filter_map(|it| element(it, "Arn")).map(unescape));
        marker = element(&page, "Marker").map(unescape);
        if marker.is_none() {
            return Ok(arns);
        }
    }
}

/// IAM's names ignore letter case.
fn only_policy(arns: &[String], name: &str) -> Result<String, Error> {
    let is_named =
        |arn: &&str| arn.rsplit('/').next().is_some_and(|it| it.eq_ignore_ascii_case(name));
    match arns.iter().map(String::as_str).filter(is_named).collect::<Vec<_>>().as_slice() {
        [] => Err(not_found("managed policy", name)),
        [arn] => Ok((*arn).to_owned()),
        several => Err(Error::Usage(format!(
            "`{name}` names several policies; give one of these ARNs: {}",
            several.join(", ")
        ))),
    }
}

fn unescape(text: &str) -> String {
    quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), Into::into)
}

pub(crate) fn is_denial(error: &Error) -> bool {
    matches!(error, Error::Refused(status) if status.code() == Code::PermissionDenied)
}

fn needs_arn(name: &str, error: Error) -> Error {
    if !is_denial(&error) {
        return error;
    }
    let message = format!("cannot look up `{name}`, so give its ARN instead: {error}");
    Error::Refused(Status::permission_denied(message))
}

fn not_found(kind: &str, name: &str) -> Error {
    Error::Refused(Status::not_found(format!("no {kind} is named `{name}`")))
}
