image:
  # No image is published. Name your own registry here; the default finds an image that was loaded
  # into the Kubernetes nodes.
  repository: localhost/writ
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # A list of {name: SECRET}.
  pullSecrets: []

# The prefix of all object names. Defaults to the release name, with "-writ" unless it contains "writ".
fullnameOverride: ""
clusterDomain: cluster.local
# The region of this release's nodes. It is fixed at a node's first start.
region: local
# The gRPC HOST:PORT of all writers. Set it only if the cluster spans several releases.
seeds: []

# The chart generates each of these two secrets unless existingSecret names a Secret.
# The key-encryption key: 32 bytes as hex or base64. Only writers mount it.
kek:
  existingSecret: ""
  key: kek
# The secret that admits a node to the cluster: at least 32 characters.
bootstrap:
  existingSecret: ""
  key: secret

tls:
  # A kubernetes.io/tls Secret for the IAM and STS port. Nodes reload it when it changes.
  existingSecret: ""
# CIDRs of the proxies whose X-Forwarded-For and X-Forwarded-Proto headers the nodes accept.
trustedProxies: []

# Environment variables for all nodes, as in a pod spec. See docs/reference/configuration.md.
extraEnv: []
# How long a terminating pod keeps serving, so that Services and load balancers can drop it first.
drainSeconds: 5

writers:
  count: 3
  storage:
    # The audit trail alone may grow to 10 GiB.
    size: 20Gi
    # Defaults to the cluster's default StorageClass.
    className: ""
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  # ScheduleAnyway prefers an even spread. DoNotSchedule requires it.
  spread: {zones: ScheduleAnyway, hosts: ScheduleAnyway}
  service: {type: ClusterIP, annotations: {}}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

replicas:
  # With 0 and no autoscaling, the read Service selects the writers.
  count: 1
  autoscaling: {enabled: false, min: 2, max: 10, cpuPercent: 70}
  # The writers remove a replica that has been silent this long: at least 10, or 0 for never.
  evictAfterSeconds: 60
  # A cut-off replica stops serving after this time, and waits report it as fenced: 500 to 60000,
  # or 0 to keep serving. See docs/integrate/consistency.md.
  leaseMs: 0
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  spread: {zones: ScheduleAnyway, hosts: ScheduleAnyway}
  service: {type: ClusterIP, annotations: {}}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# Each list holds NetworkPolicy peers, and defaults to the pods in the release's namespace.
# An empty list admits only the release's own pods.
networkPolicy:
  enabled: true
  # Sources allowed on ports 7400 (IAM and STS) and 7401 (gRPC).
  clients: [{podSelector: {}}]
  # Sources allowed on port 7402 (health and metrics).
  monitoring: [{podSelector: {}}]

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
