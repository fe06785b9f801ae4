//! Settings of an account as a whole. AWS: `GetAccountProperties`, `PutAccountProperties`.
//!
//! **Must not know:** which properties there are.

use std::str::FromStr;

use identity::{
    Command, Query,
    iam::account_property::{GetProperties, PropertyFault, PutProperties},
};
use model::Constraint;

use crate::{
    ApiError,
    call::{Action, Call},
    iam::tag::not_null,
    protocol::{
        form::{PARAMETERS_MAX, Params},
        xml::Xml,
    },
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("GetAccountProperties", |params| {
        params.finish()?;
        Ok(Call::Query(Query::GetAccountProperties(GetProperties)))
    }),
    Action::new("PutAccountProperties", put)
        .but("`RoleManager/Enabled` does not create a service-linked role"),
];

/// AWS: `accountPropertyKeyType`.
struct Key(String);

impl FromStr for Key {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        let ok = |c: char| c.is_ascii_alphanumeric() || "/_-".contains(c);
        match text.chars().count() {
            0 => Err(Constraint::MinLength(1)),
            51.. => Err(Constraint::MaxLength(50)),
            _ if text.starts_with(|c: char| c.is_ascii_alphabetic()) && text.chars().all(ok) => {
                Ok(Self(text.to_owned()))
            }
            _ => Err(Constraint::Pattern("^[A-Za-z][A-Za-z0-9/_-]*$")),
        }
    }
}

fn put(mut params: Params<'_>) -> Result<Call, ApiError> {
    let value = |params: &mut Params<'_>| params.required_text("value", 1, 1024);
    let properties = params.map("Properties", PARAMETERS_MAX, value);
    not_null(&mut params, "Properties", &properties);
    params.finish()?;
    let properties = properties?.into_iter().map(|(Key(key), value)| (key, value)).collect();
    Ok(Call::Command(Command::PutAccountProperties(PutProperties { properties })))
}

/// Why a property is not set.
pub(crate) fn refusal(fault: &PropertyFault) -> ApiError {
    ApiError::invalid_input(match fault {
        PropertyFault::Form { key } => {
            format!("Property key must be in format Namespace/PropertyName: {key}")
        }
        PropertyFault::Namespace { name } => format!("Unsupported namespace: {name}"),
        PropertyFault::Property => "RoleManager namespace requires Enabled property".to_owned(),
        PropertyFault::Namespaces => "All properties must belong to the same namespace".to_owned(),
        PropertyFault::Value => "Enabled must be 'true' or 'false'".to_owned(),
    })
}

/// The answer to `GetAccountProperties`.
pub(crate) fn write(xml: &mut Xml, properties: &[(String, String)]) {
    xml.map("Properties", properties.iter().map(|(key, value)| (key, value)));
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;

    use crate::call::testing::{check_calls, check_replies};

    #[test]
    fn calls_are_read() {
        const PUT: &str = "Action=PutAccountProperties&Properties.entry.1.key=";
        check_calls(
            &[
                "Action=GetAccountProperties",
                &format!("{PUT}RoleManager/Enabled&Properties.entry.1.value=true"),
                "Action=PutAccountProperties",
                &format!("{PUT}a"),
                &format!("{PUT}1&Properties.entry.1.value="),
                &format!("{PUT}a&Properties.entry.1.value=b&Properties.entry.3.key=c"),
            ],
            expect_file!["../../testdata/account_property-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let properties = vec![("RoleManager/Enabled".to_owned(), "false".to_owned())];
        check_replies(
            [
                ("GetAccountProperties", Reply::GetAccountProperties(properties)),
                ("PutAccountProperties", Reply::Done),
            ],
            expect_file!["../../testdata/account_property-replies.txt"],
        );
    }
}
