//! The queue of one stream's outgoing frames.

use tokio::sync::mpsc;
use wire::v1;

use super::FRAMES_BEFORE_HEARTBEAT_MAX;

/// Where a stream's frames go.
pub(super) struct Outlet {
    frames: mpsc::Sender<v1::Frame>,
    /// The newest, while too much is before it.
    heartbeat: Option<v1::Frame>,
}

impl Outlet {
    pub(super) fn new(frames: mpsc::Sender<v1::Frame>) -> Self {
        Self { frames, heartbeat: None }
    }

    /// Sends the heartbeat that waits, if there is room for it.
    pub(super) fn send_heartbeat(&mut self) {
        if let Some(heartbeat) = self.heartbeat.take() {
            // A stream that is gone is told so by whoever carries it.
            let _gone = self.send(heartbeat);
        }
    }

    /// Whether the stream takes the frame, or will.
    pub(super) fn send(&mut self, frame: v1::Frame) -> bool {
        let waiting = self.frames.max_capacity() - self.frames.capacity();
        let is_heartbeat = matches!(frame.frame, Some(v1::frame::Frame::Heartbeat(_)));
        if is_heartbeat && waiting >= FRAMES_BEFORE_HEARTBEAT_MAX {
            self.heartbeat = Some(frame);
            return true;
        }
        if is_heartbeat {
            self.heartbeat = None;
        }
        self.frames.try_send(frame).is_ok()
    }
}
