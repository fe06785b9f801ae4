//! The methods of release 0.3.0, for programs that implement `Credentials` without `method`. A node
//! asks its table of operations instead, so a new service does not belong here.

use crate::sigv4::Method;

const SIGNED: &str = "Access ApiKeys Backup Certificates Cluster Compliance Conflicts Console \
    Grants Instances Keys Membership Offboarding Reads ServiceCatalog Transfer";

pub(crate) fn method(path: &str) -> Method {
    let service =
        path.strip_prefix('/').and_then(|path| path.split_once('/')).unwrap_or_default().0;
    match service.strip_prefix("writ.v1.") {
        Some("Authorization" | "Plans") => Method::Check,
        Some("ChangeFeed" | "Propagation") => Method::Call,
        Some(name) if SIGNED.split(' ').any(|signed| signed == name) => Method::SignedCall,
        None if service == "envoy.service.auth.v3.Authorization" => Method::GatewayCheck,
        Some(_) | None => Method::OfNodes,
    }
}
