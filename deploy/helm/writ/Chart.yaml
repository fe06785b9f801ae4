apiVersion: v2
name: writ
description: A distributed identity store with the AWS IAM and STS APIs
type: application
version: 0.5.0
appVersion: 0.5.0
# The image has no shell, so the pods need the built-in preStop sleep of Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [iam, identity, authorization]
