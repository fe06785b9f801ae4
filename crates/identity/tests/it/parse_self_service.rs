//! Calls on sign-in links, the MFA requirement, access requests and API keys, as words.

use identity::{
    Command,
    console::link::{CreateSignInLink, UseSignInLink},
    iam::{
        access_request::{Decision, RequestAccess},
        timed::GrantDuration,
    },
};
use model::Secret;

use crate::{
    console::password,
    parse::{made_id, name},
};

pub(crate) fn command(action: &str, words: &[&str], made: &[String]) -> Option<Command> {
    let duration = || words.get(1).map(|secs| GrantDuration::new(name(secs)).unwrap());
    let decision = || {
        let mut decision = Decision::new(words[0].to_owned());
        decision.duration = duration();
        decision
    };
    Some(match action {
        // USER [SECONDS] [mfa]
        "CreateSignInLink" => {
            let mut link = CreateSignInLink::new(name(words[0]));
            link.valid_secs = words.iter().find_map(|it| it.parse().ok()).unwrap_or(3_600);
            link.reset_mfa = words.contains(&"mfa");
            Command::CreateSignInLink(link)
        }
        "UseSignInLink" => {
            let token = Secret::new(words[0].to_owned());
            Command::UseSignInLink(UseSignInLink::new(token, password(words[1])))
        }
        "RevokeApiKey" => Command::RevokeApiKey(name(&made_id(words[0], made))),
        "UnlockUser" => Command::UnlockUser(name(words[0])),
        "SetMfaRequirement" => Command::SetMfaRequirement(name(words[0])),
        // GROUP SECONDS [-], where `-` omits the reason
        "RequestAccess" => {
            let reason = name(if words.contains(&"-") { " " } else { "a test" });
            Command::RequestAccess(RequestAccess::new(name(words[0]), duration()?, reason))
        }
        "ApproveAccessRequest" => Command::ApproveAccessRequest(decision()),
        "DenyAccessRequest" => Command::DenyAccessRequest(decision()),
        "CancelAccessRequest" => Command::CancelAccessRequest(decision()),
        _ => return None,
    })
}
