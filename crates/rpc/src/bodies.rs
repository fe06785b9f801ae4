//! Bodies of requests, read within a size, a time and a room that all share.
//!
//! **Invariants.** Room is taken as bytes arrive, so that who announces much and sends nothing
//! takes up none, and is given back with the body. Short bodies always have room, and no address
//! takes up all that there is for long ones.
//!
//! **Must not know:** what the bodies say.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use tonic::codegen::Body;

use crate::shares::{Share, Shares};

/// What bodies may take up.
#[derive(Clone, Copy, Debug)]
pub struct BodyLimits {
    /// Bytes of one.
    pub bytes_max: usize,
    /// How long a client may take to send it.
    pub within: Duration,
    /// Bytes of all that are held at a time.
    pub all_bytes_max: usize,
    /// Of these, bytes of one address.
    pub address_bytes_max: usize,
    /// The first bytes of each, which do not count there. Connections bound them, and so nobody
    /// who sends long bodies keeps others from sending short ones.
    pub bytes_free: usize,
}

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyError {
    /// More bytes than allowed.
    TooLarge,
    /// Not sent in time, or the connection broke.
    Incomplete,
    /// The bodies of others take up all the room there is.
    NoRoom,
}

/// A body, and the room that it takes up until this is dropped.
#[derive(Debug)]
pub struct Held {
    /// The body.
    pub bytes: Bytes,
    _room: Room,
}

/// Of all, and of what the address may have.
type Room = (Share<()>, Share);

/// Reads bodies, all within one size.
#[derive(Debug)]
pub struct Bodies {
    limits: BodyLimits,
    all: Arc<Shares<()>>,
    addresses: Arc<Shares>,
}

impl Bodies {
    /// None yet.
    pub fn new(limits: BodyLimits) -> Self {
        let all = Shares::new(limits.all_bytes_max);
        Self { limits, all, addresses: Shares::new(limits.address_bytes_max) }
    }

    /// Returns the limits, so that an error can name them.
    pub fn limits(&self) -> BodyLimits {
        self.limits
    }

    /// Refuses a body that says itself that it is too large, before any of it is read.
    ///
    /// # Errors
    /// [`BodyError::TooLarge`].
    pub fn check_length(&self, body: &impl Body) -> Result<(), BodyError> {
        let bytes_max = u64::try_from(self.limits.bytes_max).unwrap_or(u64::MAX);
        if body.size_hint().lower() > bytes_max { Err(BodyError::TooLarge) } else { Ok(()) }
    }

    /// Reads a whole body that an address sends.
    ///
    /// # Errors
    /// When it is too large, too slow, or there is no room.
    pub async fn read(
        &self,
        address: IpAddr,
        body: impl Body<Data = Bytes> + Unpin,
    ) -> Result<Held, BodyError> {
        self.check_length(&body)?;
        let room = (self.all.none_for(()), self.addresses.none(address));
        let read = tokio::time::timeout(self.limits.within, self.read_all(body, room));
        read.await.unwrap_or(Err(BodyError::Incomplete))
    }

    async fn read_all(
        &self,
        mut body: impl Body<Data = Bytes> + Unpin,
        mut room: Room,
    ) -> Result<Held, BodyError> {
        let mut bytes = BytesMut::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| BodyError::Incomplete)?;
            // Trailers say nothing to us.
            let Ok(data) = frame.into_data() else { continue };
            if bytes.len() + data.len() > self.limits.bytes_max {
                return Err(BodyError::TooLarge);
            }
            let counted = |length: usize| length.saturating_sub(self.limits.bytes_free);
            let more = counted(bytes.len() + data.len()) - counted(bytes.len());
            if !(room.1.grow(more) && room.0.grow(more)) {
                return Err(BodyError::NoRoom);
            }
            bytes.extend_from_slice(&data);
        }
        Ok(Held { bytes: bytes.freeze(), _room: room })
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;

    use super::*;

    #[tokio::test]
    async fn who_takes_all_the_room_it_may_leaves_some_to_others() {
        let bodies = Bodies::new(BodyLimits {
            bytes_max: 8,
            within: Duration::from_secs(60),
            all_bytes_max: 10,
            address_bytes_max: 6,
            bytes_free: 2,
        });
        let read = async |address: [u8; 4], body: &'static str| {
            bodies.read(address.into(), Full::from(body)).await
        };
        let (greedy, other) = ([192, 0, 2, 1], [192, 0, 2, 2]);
        let held = read(greedy, "12345678").await.unwrap();
        assert_eq!(read(greedy, "123").await.unwrap_err(), BodyError::NoRoom);
        assert!(read(greedy, "12").await.is_ok(), "short ones always have room");
        let others = read(other, "123456").await.unwrap();
        assert_eq!(read([192, 0, 2, 3], "123").await.unwrap_err(), BodyError::NoRoom);
        drop((held, others));
        assert!(read(greedy, "12345678").await.is_ok());
    }
}
