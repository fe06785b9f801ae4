//! Notices the bytes of a message that has not arrived in full. On a narrow link, one message can
//! take longer than any limit on silence.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use http_body_util::BodyExt as _;
use tonic::body::Body;

/// A flag that each piece of a body sets.
#[derive(Clone, Debug, Default)]
pub struct Arrivals(Arc<AtomicBool>);

impl Arrivals {
    /// Returns the same body, whose pieces set this flag as its reader takes them.
    pub fn watch(&self, body: Body) -> Body {
        let flag = Arc::clone(&self.0);
        Body::new(body.map_frame(move |frame| {
            flag.store(true, Ordering::Relaxed);
            frame
        }))
    }

    /// Returns true if bytes have arrived since the last call.
    pub fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}
