//! Pins the encodings that the model shares with the product. Released nodes read them.

use model::{AccountId, UniqueId};
use twox_hash::XxHash3_128;

use super::{
    compare::entity,
    fact::Fact,
    marker::{self, Marker},
};

#[test]
fn each_fact_keeps_its_text() {
    use Fact::*;
    let (account, id) = example();
    for (fact, text) in [
        (Whole, "all"),
        (Succeeds, "succeeds"),
        (Exists, "exists"),
        (Password, "password"),
        (PasswordPolicy, "password-policy"),
        (Cleared, "cleared"),
        (MembersKept, "members"),
        (ScpText("a b"), "says a b"),
        (ScpExists("a b"), "there a b"),
        (ScpAttached("a b"), "stays a b"),
        (ScpTags("a b"), "tags of a b"),
        (Made("a b"), "made a b"),
        (NameFree("a b"), "free a b"),
        (RightsOf(account, id), "rights in 123456789012 @"),
        (RoleIn(id), "role in @"),
        (PasswordOf(id), "password of @"),
        (NoMfaOf(id), "no mfa of @"),
        (SignedIn(id, "a b"), "signed in @ a b"),
        (IssuedAs("a b"), "issued as a b"),
        (BriefIssue, "brief issue"),
        (NoChange, "no change"),
        (NameVacated("a b"), "vacated a b"),
        (Claims("a b"), "claims a b"),
        (Releases("a b"), "releases a b"),
        (Follows("a b"), "follows a b"),
        (Overrules("a b"), "overrules a b"),
        (Misses("a b"), "misses a b"),
        (UnlessMissed("a b"), "unless missed a b"),
        (Spares(id), "spares @"),
        (Lists("a b"), "lists a b"),
        (Timed, "timed"),
        (Clears, "clears"),
        (Replaces, "replaces"),
        (AddsMfa, "adds mfa"),
        (NoNewMfaOf(id), "no new mfa of @"),
        (Restates, "restates"),
        (Sends(7), "sends 7"),
        (Keeps(1, 2), "keeps 1 2"),
        (Forgives(1), "forgives 1"),
        (Untrusted, "untrusted"),
        (Restricted("a b"), "restricted a b"),
        (Restricted(""), "restricted "),
        (WhileValid, "while valid"),
        (Copies(1, 2), "copies 1 2"),
        (Authorized("a b"), "authorized a b"),
        (Description, ""),
        (ScpAttached(""), "stays "),
        (ScpUnused("p-1"), "p-1"),
    ] {
        let text = text.replace('@', id.as_str());
        assert_eq!((fact.to_string(), Fact::parse(&text)), (text.clone(), fact));
    }
}

#[test]
fn each_marker_keeps_its_letters() {
    use Marker::*;
    let (account, id) = example();
    let stored = |marker: Marker| marker.id().unwrap().to_string();
    let of_entity = [
        Existence,
        Description,
        Standing,
        Cleared,
        Gains,
        Import,
        ProfileRole,
        Password,
        PasswordSessions,
        PasswordPolicy,
    ];
    for (marker, letter) in of_entity.into_iter().zip("EXDCYZRPLQ".chars()) {
        assert_eq!(stored(marker(id)), format!("{letter}IDAEXAMPLE234567ABCD"));
    }
    let of_scp = [
        (ScpUses as fn(_) -> _, "RAIL"),
        (ScpText, "SAYS"),
        (ScpExistence, "HERE"),
        (ScpTags, "TAGS"),
    ];
    for (marker, letters) in of_scp {
        assert_eq!(stored(marker("p-example234567")), format!("{letters}EXAMPLE234567"));
    }
    for (marker, letter, text) in [
        (Name(account, id, "Bob"), 'N', "# AIDA bob"),
        (FreedName(account, id, "Bob"), 'G', "# AIDA bob"),
        (Made(account, id, "a"), 'M', "# @ a"),
        (ScpAttachment(account, id, "a"), 'S', "# @ a"),
        (SignOut(id, "a"), 'O', "@ a"),
        (Issue("a"), 'I', "a"),
        (Revocation("a"), 'V', "a"),
        (Missed("a"), 'J', "a"),
        (Exclusive(id, "a"), 'U', "@ a"),
        (Members(id), 'K', "members of @"),
        (NewMfa(id), 'K', "new mfa of @"),
        (NewRoles(account), 'K', "roles of #"),
        (OptionalMfa(account), 'K', "optional mfa in #"),
        (Bin(account, "holder", "a"), 'W', "# holder a"),
    ] {
        let text = text.replace('@', id.as_str()).replace('#', &account.to_string());
        let hash = XxHash3_128::oneshot(text.as_bytes()) >> 48;
        assert_eq!(stored(marker), format!("{letter}{hash:020X}"), "{marker:?}");
    }
    assert_eq!(stored(RootAccess(account)), "FOOTAAAAA123456789012");
    assert_eq!(stored(Kept(1, 2)), "WAAAAAAABAAAAAAAAAAAC");
    assert_eq!(stored(Forgiven(1)), "WAAAAAAABAAAAAAAAAAAA");
    assert_eq!(marker::anything().as_str(), "K".repeat(21));
    assert_eq!(marker::shard(0x1f).as_str(), "WWWWWAAAAAAAAAAAAAABP");
}

fn example() -> (AccountId, UniqueId) {
    entity(123_456_789_012, "AIDAEXAMPLE234567ABCD")
}
