//! The protobuf codec of all services. It counts a batch's checks before it decodes them, because
//! an empty check takes two bytes on the wire and hundreds in memory.

use std::{any::TypeId, marker::PhantomData};

use bytes::{Buf as _, BufMut as _, Bytes};
use prost::Message;
use tonic::{
    Status,
    codec::{self, BufferSettings, DecodeBuf, EncodeBuf},
};
use tonic_prost::{ProstDecoder, ProstEncoder};
use wire::v1::BatchCheckRequest;

use crate::CHECKS_MAX;

/// A codec that leaves messages encoded, so that one handler serves methods of every type.
#[derive(Clone, Copy, Debug)]
pub struct Encoded;

impl codec::Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl codec::Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, bytes: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes.put_slice(&message);
        Ok(())
    }
}

impl codec::Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(bytes.copy_to_bytes(bytes.remaining())))
    }
}

pub(crate) struct Codec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for Codec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: Message + Default + 'static> codec::Codec for Codec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = Decoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::default())
    }

    fn decoder(&mut self) -> Self::Decoder {
        Decoder(ProstDecoder::new(BufferSettings::default()))
    }
}

pub(crate) struct Decoder<U>(ProstDecoder<U>);

impl<U: Message + Default + 'static> codec::Decoder for Decoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        if TypeId::of::<U>() == TypeId::of::<BatchCheckRequest>() {
            count_checks(bytes.chunk())?;
        }
        self.0.decode(bytes)
    }
}

/// A `BatchCheckRequest` whose checks take no memory.
#[derive(Message)]
struct Outline {
    #[prost(message, repeated, tag = "1")]
    checks: Vec<()>,
}

fn count_checks(bytes: &[u8]) -> Result<(), Status> {
    let outline =
        Outline::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))?;
    if outline.checks.len() > CHECKS_MAX {
        return Err(Status::invalid_argument(format!(
            "`checks` is over its limit of {CHECKS_MAX} checks"
        )));
    }
    Ok(())
}
