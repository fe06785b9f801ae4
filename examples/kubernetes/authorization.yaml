# The file for `kube-apiserver --authorization-config`.
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
  - {type: Node, name: node}
  # Writ comes before RBAC, so that a Deny statement overrides a role binding.
  - type: Webhook
    name: writ
    webhook:
      connectionInfo:
        type: KubeConfigFile
        kubeConfigFile: /etc/kubernetes/writ/subject-access-review.yaml
      subjectAccessReviewVersion: v1
      timeout: 5s
      # A policy change takes up to this long to apply.
      authorizedTTL: 1s
      unauthorizedTTL: 1s
      # An outage of Writ locks out Writ's principals, and no other users.
      failurePolicy: Deny
      matchConditionSubjectAccessReviewVersion: v1
      matchConditions:
        - expression: request.user.startsWith('arn:')
  - {type: RBAC, name: rbac}
