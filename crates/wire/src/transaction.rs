//! Transactions and version vectors: domain types ⇄ bytes.
//!
//! **Invariants.** What decodes is well formed: ids parse, keys are keys, `deps` covers the
//! origin's previous transaction and not this one.

use std::sync::Arc;

use crdt::{Dot, Hlc, NodeId, VersionVector};
use model::{Author, Credential, KeyRef, SessionHolder, Timestamp};
use prost::Message;
use thiserror::Error;

use crate::{Call, v1};

/// What the state keeps of a transaction besides its writes: there are as many as users, and more.
/// The rest stands in the log, as [`request_id`] has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The origin's hybrid logical clock, for display.
    pub hlc: Hlc,
    /// The API call.
    pub call: Arc<Call>,
}

impl Meta {
    /// Of one call.
    pub fn new(hlc: Hlc, author: Author, action: &str) -> Self {
        Self { hlc, call: Arc::new(Call { author, action: action.into() }) }
    }
}

/// A transaction of the identity store.
pub type Transaction = crdt::Transaction<Meta>;

/// The greatest encoded transaction that is accepted, in bytes.
pub const TRANSACTION_BYTES_MAX: usize = 1 << 20;
/// The greatest number of writes in a transaction that is accepted.
pub const WRITES_MAX: usize = 10_000;

/// Bytes that are not a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// Not the protobuf message.
    #[error("not a transaction message: {0}")]
    Protobuf(prost::DecodeError),
    /// Longer than [`TRANSACTION_BYTES_MAX`] or with more than [`WRITES_MAX`] writes.
    #[error("a transaction over the limit of {TRANSACTION_BYTES_MAX} bytes or {WRITES_MAX} writes")]
    TooLarge,
    /// A required field is missing or malformed.
    #[error("a transaction whose `{0}` is missing or malformed")]
    Field(&'static str),
}

/// Encodes a new transaction. Only its origin does, once.
pub fn encode(transaction: &Transaction, request_id: &str) -> Arc<[u8]> {
    encode_traced(transaction, request_id, None)
}

/// Like [`encode`], with the trace context of the API call. Omits the context if it would push the
/// transaction over [`TRANSACTION_BYTES_MAX`], so that tracing never makes a write fail.
pub fn encode_traced(
    transaction: &Transaction,
    request_id: &str,
    traceparent: Option<&str>,
) -> Arc<[u8]> {
    let Meta { hlc, call } = &*transaction.meta;
    let Call { author, action } = &**call;
    let mut message = v1::Transaction {
        dot: Some(encode_dot(transaction.dot)),
        deps: Some(encode_vector(&transaction.deps)),
        hlc: hlc.to_bits(),
        author: Some(encode_author(author)),
        request_id: request_id.to_owned(),
        action: action.to_string(),
        writes: transaction
            .writes
            .iter()
            .map(|write| v1::Write {
                key: write.key.to_vec(),
                value: write.value.as_ref().map(|value| value.to_vec()),
            })
            .collect(),
        traceparent: traceparent.unwrap_or_default().to_owned(),
    };
    if traceparent.is_some() && message.encoded_len() > TRANSACTION_BYTES_MAX {
        message.traceparent.clear();
    }
    message.encode_to_vec().into()
}

/// Decodes a transaction from a peer or from disk.
pub fn decode(bytes: &[u8]) -> Result<Transaction, DecodeError> {
    if bytes.len() > TRANSACTION_BYTES_MAX {
        return Err(DecodeError::TooLarge);
    }
    let message = v1::Transaction::decode(bytes).map_err(DecodeError::Protobuf)?;
    if message.writes.len() > WRITES_MAX {
        return Err(DecodeError::TooLarge);
    }
    let dot = message.dot.as_ref().and_then(decode_dot).ok_or(DecodeError::Field("dot"))?;
    let deps = decode_vector(message.deps.as_ref().ok_or(DecodeError::Field("deps"))?);
    if deps.get(&dot.actor).checked_add(1) != Some(dot.counter) {
        return Err(DecodeError::Field("deps"));
    }
    let author = message.author.and_then(decode_author).ok_or(DecodeError::Field("author"))?;
    let writes = message.writes.into_iter().map(decode_write).collect::<Result<_, _>>()?;
    let meta = Meta::new(Hlc::from_bits(message.hlc), author, &message.action);
    Ok(Transaction { dot, deps, meta: Arc::new(meta), writes })
}

/// The name of an encoded transaction that was decoded before, and its time: a part of the work.
///
/// # Errors
/// When the bytes are no transaction.
pub fn start(bytes: &[u8]) -> Result<(Dot, Hlc), DecodeError> {
    let message = v1::TransactionStart::decode(bytes).map_err(DecodeError::Protobuf)?;
    let dot = message.dot.as_ref().and_then(decode_dot).ok_or(DecodeError::Field("dot"))?;
    Ok((dot, Hlc::from_bits(message.hlc)))
}

/// The id of the API call that an encoded transaction is of.
///
/// # Errors
/// When the bytes are no transaction.
pub fn request_id(bytes: &[u8]) -> Result<String, DecodeError> {
    let message = v1::Transaction::decode(bytes).map_err(DecodeError::Protobuf)?;
    Ok(message.request_id)
}

/// The trace context of a log record, or `None` unless the record is a traced transaction.
pub fn trace(record: &[u8]) -> Option<v1::TransactionTrace> {
    v1::TransactionTrace::decode(record).ok().filter(|trace| !trace.traceparent.is_empty())
}

fn decode_write(write: v1::Write) -> Result<crdt::Write, DecodeError> {
    KeyRef::from_bytes(&write.key).map_err(|_| DecodeError::Field("key"))?;
    Ok(crdt::Write { key: write.key.into(), value: write.value.map(Into::into) })
}

/// A dot as a message.
pub fn encode_dot(dot: Dot) -> v1::Dot {
    v1::Dot { node: dot.actor.0, seq: dot.counter }
}

pub(crate) fn decode_dot(dot: &v1::Dot) -> Option<Dot> {
    (dot.seq > 0).then(|| Dot::new(NodeId(dot.node), dot.seq))
}

/// A version vector as a message, nodes ascending.
pub fn encode_vector(vector: &VersionVector) -> v1::VersionVector {
    v1::VersionVector {
        dots: vector.iter().map(|dot| v1::Dot { node: dot.actor.0, seq: dot.counter }).collect(),
    }
}

/// A version vector from a message; of a node named twice the greater seq counts.
pub fn decode_vector(message: &v1::VersionVector) -> VersionVector {
    let mut vector = VersionVector::new();
    for dot in message.dots.iter().filter_map(decode_dot) {
        crdt::advance(&mut vector, dot);
    }
    vector
}

pub(crate) fn encode_author(author: &Author) -> v1::Author {
    use v1::author::{Credential as C, Session};
    let credential = match &author.credential {
        Credential::AccessKey(key) => C::AccessKey(key.to_string()),
        Credential::ApiKey { key, version } => {
            C::ApiKey(v1::author::ApiKey { key: key.to_string(), version: *version })
        }
        Credential::Session { key, issued, holder } => {
            let mut session =
                Session { key: key.to_string(), issued_ms: issued.ms(), ..Session::default() };
            if let Some(SessionHolder { name, assumed_by }) = holder.as_deref() {
                session.name = name.to_string();
                session.assumed_by = assumed_by.map(|id| id.to_string()).unwrap_or_default();
            }
            C::Session(session)
        }
        Credential::Certificate(fingerprint) => C::Certificate(fingerprint.clone()),
        Credential::Node(node) => C::Node(*node),
    };
    v1::Author { principal: author.principal.to_string(), credential: Some(credential) }
}

pub(crate) fn decode_author(author: v1::Author) -> Option<Author> {
    use v1::author::Credential as C;
    let credential = match author.credential? {
        C::AccessKey(key) => Credential::AccessKey(key.parse().ok()?),
        C::ApiKey(v1::author::ApiKey { key, version }) => {
            Credential::ApiKey { key: key.parse().ok()?, version }
        }
        C::Session(session) => Credential::Session {
            key: session.key.parse().ok()?,
            issued: Timestamp::from_ms(session.issued_ms),
            holder: SessionHolder::new(&session.name, session.assumed_by.parse().ok()),
        },
        C::Certificate(fingerprint) => Credential::Certificate(fingerprint),
        C::Node(node) => Credential::Node(node),
    };
    Some(Author { principal: author.principal.parse().ok()?, credential })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Key, UniqueId};

    fn sample() -> Transaction {
        let account = "123456789012".parse().unwrap();
        let root = UniqueId::root(account);
        let key = Key::new(account, root, 3, "x").to_bytes();
        let deps = [Dot::new(NodeId(1), 4), Dot::new(NodeId(2), 9)].into_iter().collect();
        let author = Author { principal: root, credential: Credential::Node(2) };
        let meta = Meta::new(Hlc::from_bits(77), author, "A");
        let writes = vec![
            crdt::Write { key: key.clone(), value: Some((*b"v").into()) },
            crdt::Write { key, value: None },
        ];
        Transaction { dot: Dot::new(NodeId(1), 5), deps, meta: Arc::new(meta), writes }
    }

    #[test]
    fn a_transaction_decodes_to_itself() {
        let transaction = sample();
        let bytes = encode(&transaction, "r");
        assert_eq!(start(&bytes), Ok((transaction.dot, transaction.meta.hlc)));
        assert_eq!(decode(&bytes), Ok(transaction));
        assert_eq!(request_id(&bytes).as_deref(), Ok("r"));
    }

    #[test]
    fn a_session_decodes_with_and_without_its_holder() {
        let principal = sample().meta.call.author.principal;
        for holder in
            [None, SessionHolder::new("job", None), SessionHolder::new("", Some(principal))]
        {
            let issued = Timestamp::from_ms(1);
            let credential = Credential::Session { key: principal, issued, holder };
            let author = Author { principal, credential };
            assert_eq!(decode_author(encode_author(&author)), Some(author));
        }
    }

    #[test]
    fn trace_context_does_not_change_the_decoded_transaction() {
        let bytes = encode_traced(&sample(), "r", Some("parent"));
        assert_eq!(decode(&bytes), Ok(sample()));
        assert_eq!(trace(&bytes).unwrap().traceparent, "parent");
        assert_eq!(trace(&encode(&sample(), "r")), None);
        assert_eq!(trace(&crate::snapshot::encode_join(&[1; 32])), None);
    }

    #[test]
    fn trace_context_is_omitted_past_the_size_limit() {
        let traced = |padding: usize| encode_traced(&sample(), &"r".repeat(padding), Some("p"));
        let padding = TRANSACTION_BYTES_MAX - (traced(100_000).len() - 100_000);
        assert!(trace(&traced(padding)).is_some());
        assert_eq!(trace(&traced(padding + 1)), None);
        assert_eq!(decode(&traced(padding + 1)), Ok(sample()));
    }

    #[test]
    fn malformed_bytes_are_refused() {
        let good = encode(&sample(), "r");
        for cut in 0..good.len() {
            // Cutting off whole trailing writes leaves a shorter, well-formed message.
            let _ = decode(good.get(..cut).unwrap_or_default());
        }
        let mut gap = sample();
        gap.dot = Dot::new(NodeId(1), 6);
        assert_eq!(decode(&encode(&gap, "r")), Err(DecodeError::Field("deps")));
        let mut short = sample();
        short.writes = vec![crdt::Write { key: (*b"short").into(), value: None }];
        assert_eq!(decode(&encode(&short, "r")), Err(DecodeError::Field("key")));
        assert_eq!(decode(&vec![0; TRANSACTION_BYTES_MAX + 1]), Err(DecodeError::TooLarge));
    }
}
