//! Central access to member accounts' root users. AWS:
//! `EnableOrganizationsRootCredentialsManagement`, `EnableOrganizationsRootSessions` and their kin.
//!
//! **Must not know:** what a feature means.

use identity::{
    Command, Query,
    organizations::root_access::{EnabledFeatures, RootFeature, RootFeatures},
};

use crate::{
    ApiError,
    call::{Action, Call},
    protocol::{form::Params, xml::Xml},
};

pub(crate) const ACTIONS: &[Action] = &[
    Action::new("EnableOrganizationsRootCredentialsManagement", |params| {
        switch(params, Command::EnableOrganizationsRootCredentialsManagement)
    }),
    Action::new("DisableOrganizationsRootCredentialsManagement", |params| {
        switch(params, Command::DisableOrganizationsRootCredentialsManagement)
    }),
    Action::new("EnableOrganizationsRootSessions", |params| {
        switch(params, Command::EnableOrganizationsRootSessions)
    }),
    Action::new("DisableOrganizationsRootSessions", |params| {
        switch(params, Command::DisableOrganizationsRootSessions)
    }),
    Action::new("ListOrganizationsFeatures", |params| {
        params.finish()?;
        Ok(Call::Query(Query::ListOrganizationsFeatures(RootFeatures)))
    }),
];

fn switch(params: Params<'_>, command: fn(RootFeatures) -> Command) -> Result<Call, ApiError> {
    params.finish()?;
    Ok(Call::Command(command(RootFeatures)))
}

/// The answer to each of them.
pub(crate) fn write(xml: &mut Xml, enabled: &EnabledFeatures) {
    let EnabledFeatures { organization, features } = enabled;
    xml.text("OrganizationId", organization);
    let words: Vec<&str> = features.iter().map(|feature: &RootFeature| feature.word()).collect();
    xml.texts("EnabledFeatures", &words);
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;
    use identity::Reply;

    use super::*;
    use crate::call::testing::{check_calls, check_replies};

    #[test]
    fn calls_are_read() {
        check_calls(
            &[
                "Action=EnableOrganizationsRootCredentialsManagement",
                "Action=DisableOrganizationsRootCredentialsManagement",
                "Action=EnableOrganizationsRootSessions",
                "Action=DisableOrganizationsRootSessions",
                "Action=ListOrganizationsFeatures",
                "Action=ListOrganizationsFeatures&MaxItems=1",
            ],
            expect_file!["../../testdata/root_access-calls.txt"],
        );
    }

    #[test]
    fn replies_are_written() {
        let of = |features: &[RootFeature]| {
            let organization = "o-exampleorg".to_owned();
            let enabled = EnabledFeatures { organization, features: features.to_vec() };
            Reply::ListOrganizationsFeatures(enabled)
        };
        let both = [RootFeature::CredentialsManagement, RootFeature::Sessions];
        check_replies(
            [
                ("EnableOrganizationsRootSessions", of(&both)),
                ("DisableOrganizationsRootSessions", of(&both[..1])),
                ("ListOrganizationsFeatures", of(&[])),
            ],
            expect_file!["../../testdata/root_access-replies.txt"],
        );
    }
}
