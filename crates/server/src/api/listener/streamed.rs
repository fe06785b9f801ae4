//! Lets a [`Handler`](super::Handler) answer with a body that it produces over time.

use std::{
    io,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream::BoxStream};
use http::{HeaderValue, Response, header};
use http_body_util::{Either, Full, StreamBody};
use hyper::body::Frame;

type Frames = BoxStream<'static, io::Result<Frame<Bytes>>>;

/// The body that a connection sends.
pub(super) type Body = Either<Full<Bytes>, StreamBody<Frames>>;

/// An extension of a response that replaces its body.
#[derive(Clone)]
pub struct StreamedBody(Arc<Mutex<Frames>>);

impl StreamedBody {
    /// Makes `pieces` the body. The connection closes after the last piece.
    pub(crate) fn attach(
        response: &mut Response<Full<Bytes>>,
        pieces: impl Stream<Item = Bytes> + Send + 'static,
    ) {
        Self::attach_fallible(response, pieces.map(Ok));
    }

    /// Makes `pieces` the body. An error closes the connection without the body's end.
    pub fn attach_fallible(
        response: &mut Response<Full<Bytes>>,
        pieces: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) {
        let frames = pieces.map(|piece| piece.map(Frame::data)).boxed();
        response.extensions_mut().insert(Self(Arc::new(Mutex::new(frames))));
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }

    /// Returns the response with the body to send.
    pub(super) fn resolve(mut response: Response<Full<Bytes>>) -> Response<Body> {
        let attached = response.extensions_mut().remove::<Self>();
        match attached.and_then(|Self(frames)| Arc::into_inner(frames)?.into_inner().ok()) {
            Some(frames) => response.map(|_| Either::Right(StreamBody::new(frames))),
            None => response.map(Either::Left),
        }
    }
}
