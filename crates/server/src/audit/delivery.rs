//! The task that uploads the outbox's files to the bucket.
//!
//! **Invariants.** No call waits for delivery. A failed upload is retried while its file exists,
//! and holds up no other.

use std::{
    fs, io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use futures_util::{StreamExt as _, stream};
use model::Timestamp;
use wire::v1;

use super::{
    bucket::{Bucket, DeliveryError},
    outbox::Outbox,
    trail::{PUBLIC_KEYS, fingerprint},
};
use crate::runtime::clock;

const BATCH_MAX: usize = 256;
const UPLOADS_MAX: usize = 4;
const RETRY_MAX: Duration = Duration::from_secs(30);
const RETRIES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(500))
    .with_max_delay(RETRY_MAX)
    .without_max_times();
/// The number of uploads after which the ledger drops its deleted files.
const COMPACT_EVERY: usize = 50_000;
/// The time that a stopping node spends on its last uploads.
const FLUSH_WITHIN: Duration = Duration::from_secs(5);

pub(crate) struct Delivery {
    bucket: Bucket,
    outbox: Arc<Outbox>,
    /// The cause of the last failure. Empty after a success.
    error: Mutex<String>,
    public_key: Vec<u8>,
    public_key_sent: tokio::sync::OnceCell<()>,
}

impl Delivery {
    pub(super) fn new(bucket: Bucket, outbox: Arc<Outbox>, public_key: Vec<u8>) -> Self {
        let error = Mutex::new("the first upload has not finished".to_owned());
        Self { bucket, outbox, error, public_key, public_key_sent: Default::default() }
    }

    /// Uploads files until the caller drops the future.
    pub(super) async fn run(self: Arc<Self>) {
        let (mut pauses, mut uploads) = (RETRIES.build(), 0);
        loop {
            let oldest = self.outbox.oldest().map_or(0, Timestamp::secs);
            self.outbox.metrics.audit_delivery_oldest.set(oldest);
            let Some(count) = self.note(self.upload_batch().await) else {
                tokio::time::sleep(pauses.next().unwrap_or(RETRY_MAX)).await;
                continue;
            };
            (pauses, uploads) = (RETRIES.build(), uploads + count);
            if uploads >= COMPACT_EVERY {
                uploads = 0;
                self.note(self.blocking(|this| Ok(this.outbox.compact()?)).await);
            }
            if count == 0 {
                self.outbox.added.notified().await;
            }
        }
    }

    /// Makes one last attempt at shutdown, because the node may never return.
    pub(super) async fn flush(self: &Arc<Self>) {
        let all = async { while let Some(1..) = self.note(self.upload_batch().await) {} };
        let _late = tokio::time::timeout(FLUSH_WITHIN, all).await;
        let files = self.outbox.metrics.audit_delivery_pending.get();
        if files > 0 {
            tracing::warn!(files, "the node stops with undelivered audit files");
        }
    }

    /// Uploads all pending files, and stops at the first failure.
    pub(super) async fn finish(self: &Arc<Self>) -> Result<(), DeliveryError> {
        while self.outbox.oldest().is_some() {
            self.upload_batch().await?;
        }
        Ok(())
    }

    pub(crate) async fn status(self: &Arc<Self>) -> v1::AuditDeliveryStatus {
        let lost = self.blocking(|this| Ok(this.outbox.lost()?)).await;
        let error = self.error.lock().unwrap_or_else(PoisonError::into_inner).clone();
        v1::AuditDeliveryStatus {
            error: lost.as_ref().err().map_or(error, ToString::to_string),
            lost_files: lost.unwrap_or_default(),
            lag_ms: self.outbox.oldest().map_or(0, |oldest| clock::wall().since_ms(oldest)),
            plaintext: self.bucket.is_plaintext(),
        }
    }

    /// Records a result for [`Self::status`], and logs each new cause of failure once.
    fn note<T>(&self, result: Result<T, DeliveryError>) -> Option<T> {
        let error = result.as_ref().err().map(ToString::to_string).unwrap_or_default();
        let mut last = self.error.lock().unwrap_or_else(PoisonError::into_inner);
        self.outbox.metrics.audit_delivery_failures.inc_by(u64::from(result.is_err()));
        if result.is_err() && *last != error {
            tracing::warn!(error, "cannot deliver audit files; retrying");
        }
        *last = error;
        result.ok()
    }

    /// Returns the number of files in the batch.
    async fn upload_batch(self: &Arc<Self>) -> Result<usize, DeliveryError> {
        let public_key =
            match self.public_key_sent.get_or_try_init(|| self.upload_public_key()).await {
                Err(error) if !error.is_final() => return Err(error),
                sent => sent.map(drop),
            };
        let keys = self.blocking(|this| Ok(this.outbox.next(BATCH_MAX))).await?;
        let count = keys.len();
        let uploads: Vec<_> = keys.into_iter().map(|key| self.upload(key)).collect();
        // Results arrive in order, so a failure cancels only the uploads behind it.
        let mut uploads = stream::iter(uploads).buffered(UPLOADS_MAX);
        while let Some((key, result)) = uploads.next().await {
            result.inspect_err(|_| self.outbox.failed(&key))?;
        }
        public_key.map(|()| count)
    }

    /// The key lets an auditor verify the digests after the node is gone.
    async fn upload_public_key(self: &Arc<Self>) -> Result<(), DeliveryError> {
        let key = format!("{PUBLIC_KEYS}/{}.der", fingerprint(&self.public_key));
        if self.outbox.delivered_keys.contains(&key) {
            return Ok(());
        }
        match self.bucket.put_again(&key, self.public_key.clone().into()).await {
            // An earlier release uploaded the key before any file, and kept no record of that.
            Err(error) if error.is_final() && self.outbox.has_delivered => {
                tracing::warn!(key, %error, "cannot upload the audit trail's public key again");
                Ok(())
            }
            Err(error) => Err(error),
            Ok(()) => self.blocking(move |this| Ok(this.outbox.delivered_public_key(&key)?)).await,
        }
    }

    async fn upload(self: &Arc<Self>, key: String) -> (String, Result<(), DeliveryError>) {
        let (read_key, sent_key) = (key.clone(), key.clone());
        let sent = async {
            if let Some(body) = self.blocking(move |this| this.read(&read_key)).await? {
                self.bucket.put_again(&key, body.into()).await?;
                self.blocking(move |this| Ok(this.outbox.delivered(&sent_key)?)).await?;
            }
            Ok(())
        };
        let sent = sent.await;
        (key, sent)
    }

    /// Returns the content of a file, or `None` if the file was deleted.
    fn read(&self, key: &str) -> Result<Option<Vec<u8>>, DeliveryError> {
        match fs::read(self.outbox.directory.join(key)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.outbox.discard(key);
                Ok(None)
            }
            body => Ok(Some(body?)),
        }
    }

    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, DeliveryError> + Send + 'static,
    ) -> Result<T, DeliveryError> {
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&this)).await.map_err(io::Error::other)?
    }
}
