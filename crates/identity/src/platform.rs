//! The services that there are around Writ.
//!
//! A service is here if software that one runs oneself does its work: S3 is MinIO or Ceph, RDS is
//! PostgreSQL, EKS is Kubernetes. It has AWS's namespace, the word before the colon in actions. A
//! platform has services of its own besides: a namespace that no service has is its own name.
//!
//! **Invariants.** Sorted by namespace. Names are AWS's.
//!
//! **Must not know:** who uses a service.

/// A service.
#[derive(Debug)]
pub(crate) struct Service {
    /// What stands before the colon in its actions.
    pub(crate) namespace: &'static str,
    /// What people call it.
    pub(crate) name: &'static str,
}

const fn service(namespace: &'static str, name: &'static str) -> Service {
    Service { namespace, name }
}

/// All of them.
pub(crate) const SERVICES: &[Service] = &[
    service("autoscaling", "Amazon EC2 Auto Scaling"),
    service("backup", "AWS Backup"),
    service("batch", "AWS Batch"),
    service("bedrock", "Amazon Bedrock"),
    service("cassandra", "Amazon Keyspaces (for Apache Cassandra)"),
    service("codecommit", "AWS CodeCommit"),
    service("dynamodb", "Amazon DynamoDB"),
    service("ec2", "Amazon EC2"),
    service("ecr", "Amazon Elastic Container Registry"),
    service("ecs", "Amazon Elastic Container Service"),
    service("eks", "Amazon Elastic Kubernetes Service"),
    service("elasticache", "Amazon ElastiCache"),
    service("elasticbeanstalk", "AWS Elastic Beanstalk"),
    service("elasticfilesystem", "Amazon Elastic File System"),
    service("elasticloadbalancing", "Elastic Load Balancing"),
    service("es", "Amazon OpenSearch Service"),
    service("iam", "AWS Identity and Access Management"),
    service("kafka", "Amazon Managed Streaming for Apache Kafka"),
    service("kms", "AWS Key Management Service"),
    service("lambda", "AWS Lambda"),
    service("logs", "Amazon CloudWatch Logs"),
    service("mq", "Amazon MQ"),
    service("rds", "Amazon RDS"),
    service("route53", "Amazon Route 53"),
    service("s3", "Amazon S3"),
    service("secretsmanager", "AWS Secrets Manager"),
    service("ses", "Amazon SES"),
    service("sns", "Amazon SNS"),
    service("sqs", "Amazon SQS"),
    service("sts", "AWS Security Token Service"),
    service("writ", "Writ"),
];

/// What people call the service of a namespace.
pub(crate) fn name(namespace: &str) -> &str {
    let known = SERVICES.iter().find(|service| service.namespace == namespace);
    known.map_or(namespace, |service| service.name)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn services_are_sorted() {
        assert!(SERVICES.is_sorted_by(|one, other| one.namespace < other.namespace));
    }
}
