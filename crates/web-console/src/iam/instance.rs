//! Instances: the machines that get role credentials through `writ agent`.

use super::{NAME_HINT, PAGE_ROWS};
use crate::{
    Page, Request, Response, Result,
    credentials::reveal,
    form::{Control, Form, Options},
    request::{items, text},
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("instances", list),
        Form::new("Register instance", "RegisterInstance", "")
            .lead("You get a token for the machine's agent. It works once, within 24 hours.")
            .input("InstanceName", "Name", Control::Text)
            .hint(NAME_HINT)
            .input("InstanceProfileName", "Instance profile", Control::Select(profiles))
            .hint("The machine gets this profile's role. Creating a role for instances adds one.")
            .submit(register)
            .at("instances/new"),
        Form::new("Revoke instance", "RevokeInstance", "Instance revoked.")
            .about(&["InstanceName"])
            .destructive("The machine's credentials will stop working. You cannot undo this.")
            .at("instances/revoke"),
    ]
}

fn list(request: &mut Request<'_>) -> Result {
    let rows = PAGE_ROWS.to_string();
    let mut parameters = request.parameters(&["Marker"]);
    parameters.push(("MaxItems", &rows));
    Ok(Response::page("iam/instances.html", request.iam("ListInstances", &parameters)?))
}

fn profiles(request: &Request<'_>) -> Result<Options> {
    let reply = request.iam("ListInstanceProfiles", &[("MaxItems", "1000")])?;
    let with_role =
        items(&reply["InstanceProfiles"]).iter().filter(|it| it["Roles"][0].is_object());
    let names = with_role.map(|profile| text(&profile["InstanceProfileName"]));
    Ok(names.map(|name| (name.to_owned(), name.to_owned())).collect())
}

fn register(form: &Form, request: &mut Request<'_>) -> Result {
    let reply = form.call(request).map_err(|mut failure| {
        if ["NoSuchEntity", "InvalidInput"].contains(&failure.code.as_str()) {
            failure = crate::Failure::in_field("InstanceProfileName", failure.message);
        }
        failure
    })?;
    let columns = [
        ("Instance", text(&reply["Instance"]["InstanceName"])),
        ("Enrolment token", text(&reply["EnrolmentToken"])),
    ];
    Ok(reveal("Instance registered", &columns, &form.back(request)))
}
