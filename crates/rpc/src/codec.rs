//! The protobuf codec of all services. It applies the [`limits`] of a request before it decodes it.

use std::{any::type_name, marker::PhantomData};

use bytes::{Buf as _, BufMut as _, Bytes};
use prost::Message;
use tonic::{
    Status,
    codec::{self, BufferSettings, DecodeBuf, EncodeBuf},
};
use tonic_prost::{ProstDecoder, ProstEncoder};

use crate::limits;

/// A shorter message takes little memory, and its handler applies the limits.
const UNCOUNTED_BYTES_MAX: usize = 2048;
/// A refusal here would end a stream of checks, so the handler gets a check of up to this many
/// times the limits, and denies it.
const CHECK_SLACK: usize = 10;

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
        // Replies and replication's frames have no such limits.
        if bytes.remaining() > UNCOUNTED_BYTES_MAX && type_name::<U>().ends_with("Request") {
            let message = type_name::<U>().rsplit("::").next().unwrap_or_default();
            let slack = if message == "CheckRequest" { CHECK_SLACK } else { 1 };
            limits::check_with_slack(message, bytes.chunk(), slack)
                .map_err(|refused| Status::invalid_argument(refused.to_string()))?;
        }
        self.0.decode(bytes)
    }
}
