//! The service types that releases export, with the unary methods that those releases had. A node
//! serves these methods from the table of operations, so a new method does not belong here.

use std::sync::Arc;

use rpc::v1::{cluster_server::Cluster, reads_server::Reads};
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::{
    crypto::server_certificate::ServerCertificate,
    service::{
        admin::{accounts, members},
        dispatch::Dispatcher,
        reads, status,
    },
};

/// Declares a service type, its constructor and its released unary methods. Other items follow.
macro_rules! released {
    (
        |$this:ident, $call:ident, $request:ident|
        $type:ident($guard:ident: $guard_type:ty $(, $field:ident: $field_type:ty)?):
        $service:ident {
            $($method:ident: $name:ident($input:ident) -> $output:ident = $body:expr;)*
        }
        $($other:tt)*
    ) => {
        /// A gRPC service.
        pub struct $type {
            $guard: $guard_type,
            $($field: $field_type,)?
        }

        impl $type {
            /// Returns the service.
            pub fn new($guard: $guard_type $(, $field: $field_type)?) -> Self {
                Self { $guard $(, $field)? }
            }
        }

        #[tonic::async_trait]
        impl $service for $type {
            $(async fn $method(&self, request: Request<v1::$input>) -> Reply<v1::$output> {
                let $this = self;
                serve(&$this.$guard, stringify!($name), request, |$call, $request| {
                    let _unused_by_some_methods = &$request;
                    $body
                })
                .await
            })*

            $($other)*
        }
    };
}

pub(super) use released;

released! { |this, call, request|
    Clusters(guard: Arc<Guard>, tls: Option<Arc<ServerCertificate>>): Cluster {
        get_status: GetStatus(GetStatusRequest) -> GetStatusReply = status::cluster(call);
        get_node_report: GetNodeReport(GetNodeReportRequest) -> GetNodeReportReply =
            status::node(call, this.tls.as_deref());
        create_join_token: CreateJoinToken(CreateJoinTokenRequest) -> CreateJoinTokenReply =
            members::create_join_token(call, request);
        create_account: CreateAccount(CreateAccountRequest) -> CreateAccountReply =
            accounts::create(call, request);
        remove_node: RemoveNode(RemoveNodeRequest) -> RemoveNodeReply =
            members::remove_node(call, request);
    }
}

released! { |this, call, request|
    ReadCalls(guard: Arc<Guard>, dispatcher: Arc<Dispatcher>): Reads {
        query: Query(QueryRequest) -> QueryReply = reads::query(call, &this.dispatcher, request);
    }
}
