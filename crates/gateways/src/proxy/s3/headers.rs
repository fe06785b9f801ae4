//! Reads the headers of an S3 request as the typed values of its operation.
//!
//! **Invariants.** A header that a presigned URL carries in its query counts as that header. A
//! header of S3 that the operation does not declare is refused, and so is any header of a store's
//! own API. The other headers belong to HTTP, browsers and proxies, and no store routes by them.

use super::{
    S3Refusal, StoreKind,
    inputs::{
        CRC32, CUSTOMER_ALGORITHM, IF_MATCH, IF_NONE_MATCH, KMS_KEY, NEUTRAL, Names, OWNER,
        SOURCE_OWNER, SSE,
    },
    operations::Row,
    values::{Place, Type, Value, Values},
};
use crate::proxy::{ProxiedRequest, Refusal, normal_name, uri::Query};

/// The headers that only concern Writ. The proxy removes them from a request that the node signs.
pub(in crate::proxy) const REMOVED: [&str; 3] = ["x-amz-security-token", OWNER, SOURCE_OWNER];
/// The starts of names with which some stores act on other keys than the request's.
const REFUSED: Names = &["x-amz-meta-snowball-", "x-amz-rename-", "x-minio-"];
/// The starts of the names of stores' own headers, which they trust beside the store's key.
const VENDORS: Names = &[
    "s3-account-",
    "s3-identity-",
    "seaweed-",
    "x-cos-",
    "x-emc-",
    "x-goog-",
    "x-obs-",
    "x-oss-",
    "x-rgw-",
    "x-rustfs-",
    "x-seaweedfs-",
];

/// The headers of a request, and those in its query, before its operation is known.
pub(super) struct Headers<'a> {
    request: &'a ProxiedRequest,
    from_query: Vec<(String, String)>,
}

impl<'a> Headers<'a> {
    /// Takes the headers that a presigned URL carries out of its query.
    pub(super) fn read(request: &'a ProxiedRequest, query: &mut Query) -> Result<Self, Refusal> {
        let is_presigned = query.get("X-Amz-Signature").is_some();
        // A name with an escape stays in the query, where no rule lists it. So does a copy source:
        // a store that ignores it would take the body, which a policy for copies does not allow.
        // SDKs presign the checksum of an empty body for any upload.
        let has_checksum = query.get(CRC32).is_some_and(|value| value != "AAAAAA==");
        let is_neutral = |name: &str| NEUTRAL.iter().any(|it| it.name.eq_ignore_ascii_case(name));
        let is_header = |name: &str| {
            is_presigned
                && name.to_ascii_lowercase().starts_with("x-amz-")
                && !name.to_ascii_lowercase().starts_with("x-amz-copy")
                && (!is_neutral(name) || (name == CRC32 && has_checksum))
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        let mut headers = Self { request, from_query: Vec::new() };
        for (name, value) in query.extract(is_header) {
            let name = name.to_ascii_lowercase();
            match headers.get(&name)? {
                None => headers.from_query.push((name, value)),
                Some(same) if same == value => {}
                Some(_) => return Err(Refusal::Header(name, "is repeated")),
            }
        }
        headers.all().try_for_each(|(_, (name, _))| check_name(name))?;
        Ok(headers)
    }

    pub(super) fn get(&self, name: &str) -> Result<Option<&str>, Refusal> {
        let in_query = self.from_query.iter().find(|(own, _)| own == name);
        Ok(self.request.header(name)?.or(in_query.map(|(_, value)| value.as_str())))
    }

    /// Returns the values of the headers that the operation declares.
    pub(super) fn parse(&self, row: &Row, store: StoreKind) -> Result<Values, S3Refusal> {
        let mut values = Values::default();
        for (place, (name, text)) in self.all() {
            match row.header(name) {
                Some(input) if input.kind != Type::Line && values.has(name) => {
                    return Err(Refusal::Header(name.clone(), "is repeated").into());
                }
                Some(input) => values.0.push(Value::parse(input, place, (name, text), store)?),
                None if name.starts_with("x-amz-") || name == IF_MATCH || name == IF_NONE_MATCH => {
                    let (name, operation) = (format!("{name:.64}"), row.name());
                    return Err(S3Refusal::OtherHeader { name, operation });
                }
                None => {}
            }
        }
        check_encryption(&values)?;
        Ok(values)
    }

    fn all(&self) -> impl Iterator<Item = (Place, &(String, String))> {
        let own = self.request.headers.iter().map(|header| (Place::Header, header));
        own.chain(self.from_query.iter().map(|header| (Place::HeaderInQuery, header)))
    }
}

fn check_name(name: &str) -> Result<(), Refusal> {
    let normal = normal_name(name);
    if let Some(start) = REFUSED.iter().chain(VENDORS).find(|start| normal.starts_with(*start)) {
        return Err(Refusal::Header(format!("{start}*"), "is not allowed"));
    }
    // A store may read `x-amz-grant_read` as the header that needs a permission.
    if normal != name && normal.starts_with("x-amz") && !name.starts_with("x-amz-meta-") {
        return Err(Refusal::Header(normal, "has another spelling"));
    }
    Ok(())
}

/// AWS refuses these combinations. SeaweedFS encrypts nothing, or with another key.
fn check_encryption(headers: &Values) -> Result<(), Refusal> {
    let is_kms = headers.get(SSE).is_some_and(|method| method.starts_with("aws:kms"));
    if headers.has(CUSTOMER_ALGORITHM) && headers.has(SSE) {
        Err(Refusal::Header(SSE.to_owned(), "cannot stand beside a customer's key"))
    } else if headers.get(KMS_KEY).is_some_and(|id| !id.is_empty()) && !is_kms {
        Err(Refusal::Header(KMS_KEY.to_owned(), "needs the encryption `aws:kms`"))
    } else {
        Ok(())
    }
}
