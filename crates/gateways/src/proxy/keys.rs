//! The condition keys whose absence a proxied request shows. Every other omitted key is unknown.

use crate::is_of_other_service;

/// The headers that are condition keys.
pub const HEADER_KEYS: [(&str, &str); 2] =
    [("user-agent", "aws:UserAgent"), ("referer", "aws:Referer")];

/// The starts of the keys that AWS's own network and services add. The proxy has the client's
/// request itself, which came through neither.
const OF_AWS: [&str; 13] = [
    "aws:calledvia",
    "aws:chatbotsourcearn",
    "aws:ec2instancesource",
    "aws:ismcpserviceaction",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceorg",
    "aws:sourceowner",
    "aws:sourcevpc",
    "aws:viaawsmcpservice",
    "aws:viaawsservice",
    "aws:vpce",
    "aws:vpcsourceip",
];

/// Returns true if a request for a route shows that an omitted key, in lower case, is absent.
pub fn route_shows_absence(key: &str) -> bool {
    HEADER_KEYS.iter().any(|(_, own)| own.eq_ignore_ascii_case(key))
        || OF_AWS.iter().any(|start| key.starts_with(start))
}

/// As [`route_shows_absence`], for S3, whose rules read the whole request.
pub fn store_shows_absence(key: &str) -> bool {
    route_shows_absence(key)
        || is_of_other_service(key, super::S3)
        || super::s3::shows_absence(key)
        || key.starts_with("aws:requesttag/")
        || key == "aws:tagkeys"
}
