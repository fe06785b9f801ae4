//! The tokens of a user whose name passes on while another node disables the user.

use identity::{
    resolution::cause::Decision,
    sts::web_identity::{
        TokenClaims, VerifiedToken,
        bearer::{Bearer, Mapping, Presentation},
    },
};
use model::Timestamp;

use crate::{
    derived::{causes::decide, must},
    history::{ACCOUNT, History},
    parse::name,
    race::sessions::id_token,
};

#[test]
fn a_leavers_token_does_not_pass_to_the_next_holder_of_its_name() {
    let races = [
        "a: root UpdateUser bob left\nb: root DisableUser bob",
        "b: root DisableUser bob\na: root UpdateUser bob left",
    ];
    for race in races {
        for heir in ["a: root CreateUser bob", "a: root UpdateUser ann bob"] {
            let mut history = History::new();
            let thumbprint = "1".repeat(40);
            must(&mut history, &format!("root CreateOpenIDConnectProvider idp web {thumbprint}"));
            must(&mut history, "root CreateUser ann\nroot CreateUser bob\nsync");
            let issued = history.now();
            assert_eq!(accepts(&history, issued), [true; 2]);
            must(&mut history, &format!("{race}\n{heir}"));
            assert_eq!(accepts(&history, issued), [false; 2], "{race}\n{heir}");
            for merge in ["sync", "collect"] {
                must(&mut history, merge);
                // The disabling also means the heir's name.
                assert_eq!(decide(&mut history, "root", Decision::Keep), []);
                must(&mut history, "root EnableUser bob\nsync");
                history.skip(600);
                assert_eq!(accepts(&history, issued), [false; 2], "{race}\n{heir}\n{merge}");
                assert_eq!(accepts(&history, history.now()), [true; 2], "{race}\n{heir}\n{merge}");
            }
        }
    }
}

/// Returns for each node whether it accepts a token for the name `bob`.
fn accepts(history: &History, issued: Timestamp) -> [bool; 2] {
    let claims = serde_json::json!({
        "iss": "https://idp", "sub": "bob", "aud": "web",
        "exp": 1_800_000_000, "iat": issued.ms() / 1_000,
    });
    let claims = TokenClaims::parse(claims.to_string().as_bytes()).unwrap();
    let token = &VerifiedToken { claims, ..id_token() };
    history.replicas.each_ref().map(|replica| {
        let presentation = Presentation {
            token,
            account: name(ACCOUNT),
            audience: "web",
            mapping: &Mapping::UserName("sub".to_owned()),
            request: &history.request,
            now: history.now(),
        };
        Bearer::new(&replica.identity, &history.accounts, presentation).is_ok()
    })
}
