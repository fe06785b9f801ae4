//! Connects the commands that change the cluster, with an access key or as a node.

use http::{Request, Response};
use tonic::body::Body;
use tower::{ServiceExt as _, util::BoxCloneService};

use crate::{
    Admin, Environment, Error, node,
    session::{Prefer, Session},
};

type BoxError = Box<dyn std::error::Error + Send + Sync>;
/// A connection that authenticates with a signature or with a node's certificate.
pub type Caller = BoxCloneService<Request<Body>, Response<Body>, BoxError>;

/// Connects to any writer. It chooses `rather_not` only if there is no other.
pub async fn caller(
    admin: &Admin,
    environment: &Environment,
    rather_not: Option<u32>,
) -> Result<Caller, Error> {
    let Admin { common, as_node } = admin;
    let caller = match (as_node, &common.endpoint) {
        (Some(directory), Some(endpoint)) => {
            BoxCloneService::new(node::connect(directory, endpoint).await?.map_err(Into::into))
        }
        (Some(_), None) => return Err(Error::Usage("--as-node needs --endpoint".to_owned())),
        (None, _) => {
            let session = Session::new(environment)?;
            let session = match rather_not {
                Some(node) => session.without(node),
                None => session,
            };
            BoxCloneService::new(session.connect_any(common, Prefer::Writers).await?)
        }
    };
    Ok(caller)
}
