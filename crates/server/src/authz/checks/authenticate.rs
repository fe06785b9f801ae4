//! Verifies a subject without an action, for a route that needs only a valid caller.
//!
//! **Invariants.** It takes the steps of [`Checks::decide`]. It never admits a visitor, a principal
//! of another account, or a principal that is denied every action of the service.

use identity::sts::web_identity::bearer::ANONYMOUS;
use policy::{Layer, Verdict};

use super::{Answer, CHECK, Check, Checks, Decided, Detail, Ready, Refusal, Requester, Served};
use crate::authz::{
    checker::{Asked, Call, Identified, LACKED_KEYS_MAX},
    limits,
};

impl Checks {
    /// The check's action names the application's service.
    pub(crate) async fn authenticate(
        &self,
        requester: &Requester,
        check: &Check,
    ) -> Result<Served<Answer>, Refusal> {
        // With this detail, the answer has a JWT's claims, and counts as no use of the service.
        let checks = &[Check { detail: Detail::Explanation, ..check.clone() }];
        limits::check_all(checks)?;
        self.admit(requester, 1)?;
        self.reach(checks).await?;
        let ready = self.prepare_one(requester, CHECK, &checks[0], None).await?;
        let (served, lsn) = self.look(requester, &[CHECK], |call| self.admission(call, ready))?;
        self.release(served, lsn).await
    }

    fn admission(&self, call: Call<'_>, Ready { check, subject, .. }: Ready<'_>) -> Answer {
        let token = subject.token_reading(call, check);
        let decide = |Asked { question, profile, is_own }: Asked<'_>| {
            if !is_own || check.subject.name() == Some(ANONYMOUS) {
                return Answer::new(Decided::Verdict(Verdict::ImplicitDeny {
                    layer: Layer::Identity,
                }));
            }
            let identity = call.node.identity();
            let mut answer = Answer::new(Decided::Verdict(question.admission(identity, profile)));
            if !answer.is_allowed() {
                let keys = question.keys_lacked_for_admission(identity, profile);
                answer.lacked_keys.extend(keys.into_iter().take(LACKED_KEYS_MAX));
            }
            answer
        };
        let ask = |subject: Identified<'_>| self.checker.ask(call, subject, check, None, decide);
        match subject.identify(call, check, ask).flatten() {
            Ok((answer, principal)) => Answer { principal, token, ..answer },
            Err(error) => Answer::unidentified(error),
        }
    }
}
