//! The operations of S3 that have no rule, with the reason for each.

use super::S3Refusal;

/// A reason, and the operations that it refuses, under the parameter that selects them.
pub(super) type Refused = (&'static str, &'static [(&'static str, &'static str)]);

pub(super) const REFUSED: &[Refused] = &[
    (
        "Writ's policies alone decide on access, and the store must grant none",
        &[
            ("policy", "PutBucketPolicy DeleteBucketPolicy"),
            ("policyStatus", "GetBucketPolicyStatus"),
            ("publicAccessBlock", "GetPublicAccessBlock PutPublicAccessBlock"),
            ("publicAccessBlock", "DeletePublicAccessBlock"),
            ("ownershipControls", "GetBucketOwnershipControls PutBucketOwnershipControls"),
            ("ownershipControls", "DeleteBucketOwnershipControls"),
            ("abac", "GetBucketAbac PutBucketAbac"),
            ("website", "GetBucketWebsite PutBucketWebsite DeleteBucketWebsite"),
            ("session", "CreateSession"),
            ("torrent", "GetObjectTorrent"),
        ],
    ),
    (
        "the store would send objects or their names to a place that Writ has not checked",
        &[
            ("replication", "GetBucketReplication PutBucketReplication DeleteBucketReplication"),
            ("notification", "GetBucketNotification GetBucketNotificationConfiguration"),
            ("notification", "PutBucketNotification PutBucketNotificationConfiguration"),
            ("logging", "GetBucketLogging PutBucketLogging"),
            ("analytics", "GetBucketAnalyticsConfiguration ListBucketAnalyticsConfigurations"),
            ("analytics", "PutBucketAnalyticsConfiguration DeleteBucketAnalyticsConfiguration"),
            ("inventory", "GetBucketInventoryConfiguration ListBucketInventoryConfigurations"),
            ("inventory", "PutBucketInventoryConfiguration DeleteBucketInventoryConfiguration"),
            ("metadataConfiguration", "CreateBucketMetadataConfiguration"),
            ("metadataConfiguration", "GetBucketMetadataConfiguration"),
            ("metadataConfiguration", "DeleteBucketMetadataConfiguration"),
            ("metadataTable", "CreateBucketMetadataTableConfiguration"),
            ("metadataTable", "GetBucketMetadataTableConfiguration"),
            ("metadataTable", "DeleteBucketMetadataTableConfiguration"),
            ("metadataAnnotationTable", "UpdateBucketMetadataAnnotationTableConfiguration"),
            ("metadataInventoryTable", "UpdateBucketMetadataInventoryTableConfiguration"),
            ("metadataJournalTable", "UpdateBucketMetadataJournalTableConfiguration"),
            ("restore", "RestoreObject"),
            ("renameObject", "RenameObject"),
        ],
    ),
    (
        AWS_ONLY,
        &[
            ("accelerate", "GetBucketAccelerateConfiguration PutBucketAccelerateConfiguration"),
            ("requestPayment", "GetBucketRequestPayment PutBucketRequestPayment"),
            ("metrics", "GetBucketMetricsConfiguration ListBucketMetricsConfigurations"),
            ("metrics", "PutBucketMetricsConfiguration DeleteBucketMetricsConfiguration"),
            ("intelligent-tiering", "GetBucketIntelligentTieringConfiguration"),
            ("intelligent-tiering", "ListBucketIntelligentTieringConfigurations"),
            ("intelligent-tiering", "PutBucketIntelligentTieringConfiguration"),
            ("intelligent-tiering", "DeleteBucketIntelligentTieringConfiguration"),
            ("default-storage-class", "GetBucketDefaultStorageClass PutBucketDefaultStorageClass"),
            ("annotation", "GetObjectAnnotation ListObjectAnnotations"),
            ("annotation", "PutObjectAnnotation DeleteObjectAnnotation"),
            ("encryption", "UpdateObjectEncryption"),
            ("part", "GetPart"),
            ("max-directory-buckets", "ListDirectoryBuckets"),
            (OBJECT_LAMBDA, OBJECT_LAMBDA),
        ],
    ),
];
const AWS_ONLY: &str = "it is a feature of AWS, and another store could take it for another call";
/// This operation has a path in place of a parameter.
const OBJECT_LAMBDA: &str = "WriteGetObjectResponse";

/// Refuses the one operation whose path names no bucket.
pub(super) fn check_path(path: &str) -> Result<(), S3Refusal> {
    if path != OBJECT_LAMBDA {
        return Ok(());
    }
    Err(S3Refusal::Operation { call: format!("/{path}"), reason: AWS_ONLY })
}

/// Returns the reason, if this parameter selects a refused operation.
pub(super) fn reason(parameter: &str) -> Option<&'static str> {
    let lists = |(_, calls): &&Refused| calls.iter().any(|(name, _)| *name == parameter);
    REFUSED.iter().find(lists).map(|(reason, _)| *reason)
}
