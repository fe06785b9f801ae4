//! The checker of an operator's decisions. They undo no valid revocation, and restore the rest.

use super::Verdict;
use crate::history::{Function::*, History, Status};

pub(super) fn decisions<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let (mut kept, mut rejected, mut restored) = (0, 0, 0);
    for equip in history.ok(Equip) {
        let (service, story) = (&equip.value.key, &equip.value.text);
        let decision = history.ok_on(Decide, service).find(|op| op.is_true());
        let revocations = || history.on(Retire, service).chain(history.on(Remove, service));
        let revocation = revocations().find(|op| op.is_ok());
        let may_be_revoked = revocations().any(|op| op.status != Status::Fail);
        for check in history.ok_on(Verify, service) {
            let ops = Vec::from_iter(
                [Some(equip), revocation, decision, Some(check)].into_iter().flatten(),
            );
            let is_decided = |word| usize::from(decision.is_some_and(|op| op.value.text == word));
            if revocation.is_some() {
                (kept, rejected) = (kept + is_decided("keep"), rejected + is_decided("reject"));
                verdict.require(
                    !check.is_true(),
                    &ops,
                    &format!("a revoked key works (`{story}`)"),
                );
            } else if decision.is_some() && !may_be_revoked {
                restored += 1;
                verdict.require(
                    check.is_true(),
                    &ops,
                    &format!("a key is withheld after the decision (`{story}`)"),
                );
            }
        }
    }
    verdict
        .evidence
        .push(format!("{kept} uses of a revoked key followed `keep`, and {rejected} `reject`"));
    if kept == 0 || rejected == 0 {
        verdict.gap = Some("`keep` and `reject` did not both meet a revocation".to_owned());
    } else if restored == 0 {
        verdict.gap = Some("no decision restored a key, so refusals prove nothing".to_owned());
    }
}
