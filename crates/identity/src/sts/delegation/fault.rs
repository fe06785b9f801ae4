//! Why calls on delegation requests are refused.
//!
//! **Must not know:** AWS's words for it.

use model::AccountId;
use thiserror::Error as ThisError;

use super::State;

/// Why a call on a delegation request is refused. AWS: `InvalidInput`, unless it says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum DelegationFault {
    /// The account that is asked is none of this cluster's.
    #[error("there is no account {account}")]
    Account {
        /// Which.
        account: AccountId,
    },
    /// What is asked for is no managed policy of the account that asks.
    #[error("`{arn}` is no managed policy of the account")]
    Template {
        /// What was named.
        arn: String,
    },
    /// A parameter is missing, given for nothing or given twice, or its values are not of its kind.
    #[error("the parameter `{name}` does not fit the template")]
    Parameter {
        /// Its name.
        name: String,
    },
    /// The template and its parameters make no policy.
    #[error("with its parameters the template is malformed: {problem}")]
    Policy {
        /// What is wrong.
        problem: String,
    },
    /// The template and its parameters make more than a policy may say.
    #[error("the policy is too long")]
    TooLong,
    /// The request has an owner.
    #[error("the request has an owner already")]
    Owned,
    /// The request is not in a state for the call.
    #[error("the request is {state}")]
    State {
        /// Its state.
        state: State,
    },
    /// What is to be traded in is no token. AWS: `ValidationError`.
    #[error("no trade-in token looks like that")]
    Token,
    /// What is to be summarized is no delegation request. AWS: `ValidationError`.
    #[error("`{arn}` is no delegation request")]
    Entity {
        /// What was named.
        arn: String,
    },
}
