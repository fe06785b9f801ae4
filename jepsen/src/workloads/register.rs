//! Uses an account's alias, which Raft decides, as a register with write and compare-and-delete.
//!
//! The cost of a linearizability check is exponential in the number of indeterminate operations.
//! The workload therefore moves to a new account after a few of them.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use anyhow::Result;

use super::{Call, Workloads};
use crate::{
    client::{Request, sigv4::AccessKey},
    history::{Function, Status},
};

const ROUNDS_MAX: u32 = 30;
const INDETERMINATE_MAX: u32 = 3;

#[derive(Default)]
pub(super) struct Register {
    account: String,
    key: AccessKey,
    last_set: RefCell<String>,
    rounds: Cell<u32>,
    indeterminate: Cell<u32>,
}

impl Workloads<'_> {
    /// Runs two concurrent clients. Each sets an alias, then deletes one at a random writer.
    pub(super) async fn register_round(&self) -> Result<()> {
        let register = self.current_register().await?;
        register.rounds.update(|rounds| rounds + 1);
        let send = async |f, action, alias: &str| {
            let mut request = Request::iam(action, &[("AccountAlias", alias)]);
            request.key = Some(register.key.clone());
            let call = Call::new(f, &register.account, request).text(alias);
            call.send(self.run, self.any_writer()).await.inspect_err(|failure| {
                register
                    .indeterminate
                    .update(|count| count + u32::from(failure.status == Status::Info));
            })
        };
        let client = async || {
            let alias = self.run.unique("alias");
            send(Function::SetAlias, "CreateAccountAlias", &alias).await?;
            let previous = register.last_set.replace(alias.clone());
            let target =
                if previous.is_empty() || fastrand::u8(..4) > 0 { alias } else { previous };
            send(Function::DeleteAlias, "DeleteAccountAlias", &target).await
        };
        let (one, other) = tokio::join!(client(), client());
        one.and(other)?;
        Ok(())
    }

    async fn current_register(&self) -> Result<Rc<Register>> {
        let mut current = self.register.lock().await;
        if let Some(register) = &*current
            && register.rounds.get() < ROUNDS_MAX
            && register.indeterminate.get() < INDETERMINATE_MAX
        {
            return Ok(Rc::clone(register));
        }
        let account = format!("9{:011}", self.run.serial());
        let key = self.run.cluster.create_account(self.any_writer(), &account).await?;
        Ok(Rc::clone(current.insert(Rc::new(Register { account, key, ..Register::default() }))))
    }
}
