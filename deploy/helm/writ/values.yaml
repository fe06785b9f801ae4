# For a parent chart's `condition: writ.enabled`. This chart does not read it.
enabled: true

image:
  # No image is published. Name your own registry here; the default finds an image that was loaded
  # into the Kubernetes nodes.
  repository: localhost/writ
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:HEX. It takes the place of the tag.
  digest: ""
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

# The profile of a new cluster. For an existing cluster, run `writ profile set` first.
# See docs/operate/profile.md.
profile:
  # A cut-off replica stops serving after this time: 500 to 60000.
  leaseMs: 5000
  # replicas, or all: then every node stops one lease after it loses the majority of the writers.
  # See docs/operate/outages.md.
  deadline: replicas
  # How long replicas with `static` serve their last state, such as 12h, or unlimited.
  staticFor: ""
  # Replicas verify signatures for these services, such as s3, and ask a writer about all others.
  services: []
  # The SigV4 regions of those signatures. Defaults to us-east-1.
  regions: []
  # The quoted ids of the accounts whose signatures replicas verify. Defaults to all.
  accounts: []

# The chart generates each of these two secrets unless existingSecret names a Secret.
# The key-encryption key: 32 bytes as hex or base64. Only writers mount it.
kek:
  existingSecret: ""
  key: kek
  # A command that prints the key, in place of a Secret. The image has no shell or other program, so
  # add yours with writers.initContainers and writers.extraVolumes.
  command: ""
# The secret that admits a node to the cluster: at least 32 characters.
bootstrap:
  existingSecret: ""
  key: secret

# Port 7400 serves TLS, by default with a certificate from the cluster's CA. See docs/operate/network.md.
tls:
  # More names by which clients reach the writers, besides those of the Services and the Ingress.
  names: []
  # The same for the replicas of all releases. Give every release that has writers the same list.
  replicaNames: []
  # A kubernetes.io/tls Secret, in place of that certificate. Nodes reload it when it changes.
  existingSecret: ""
  # Without existingSecret, the pods serve plain HTTP. It also permits an Ingress without tlsSecret.
  allowPlaintext: false
# CIDRs of the proxies whose X-Forwarded-For and X-Forwarded-Proto headers the nodes accept.
trustedProxies: []

# Routes IAM, STS, HTTP checks and the console to the writers. List the controller's pods in
# networkPolicy.clients and trustedProxies.
ingress:
  enabled: false
  className: ""
  annotations: {}
  host: ""
  # A kubernetes.io/tls Secret for the host.
  tlsSecret: ""

# The writers archive their logs and base backups continuously. Set url or existingClaim.
# See docs/operate/archive.md.
archive:
  # An S3-compatible bucket: https://HOST/BUCKET/PREFIX
  url: ""
  region: us-east-1
  # A Secret that holds an AWS credentials file under `key`. Only writers mount it. Leave it
  # empty if their service account has a role for the bucket.
  existingSecret: ""
  key: credentials
  # For a private CA: the key in that Secret with its PEM certificates.
  caKey: ""
  # A ReadWriteMany claim, in place of a bucket.
  existingClaim: ""

# Uploads every node's audit trail to an S3-compatible bucket. See docs/administer/audit.md.
auditDelivery:
  # https://HOST/BUCKET/PREFIX
  url: ""
  region: us-east-1
  # A Secret that holds an AWS credentials file under `key`, unless the service accounts have a role.
  existingSecret: ""
  key: credentials

# Writ does not call the Kubernetes API. kek.command and extra containers may need an identity.
serviceAccount:
  # Creates an account for each role, NAME-writer and NAME-replica, so that you can grant the
  # key-encryption key to the writers alone. serviceAccountName in a role selects your own instead.
  create: false
  annotations: {}
  automountToken: false

# Environment variables for all nodes, as in a pod spec. See docs/reference/configuration.md.
extraEnv: []
# How long a terminating pod keeps serving, so that Services and load balancers can drop it first.
drainSeconds: 5
# How long the node then asks the clients of its open connections to reconnect: `health.drain_ms`.
reconnectSeconds: 5
# A stalled node reports that after 10 s. With this timing, it leaves its Service 3 s later.
readinessProbe: {periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 3}

writers:
  # 0, with seeds, gives a release of replicas only.
  count: 3
  # Confirms that `writ node remove` has removed all but this many of the release's writers. Without
  # it, `helm upgrade` refuses a lower count that could lose the quorum.
  removedDownTo: null
  storage:
    # The audit trail alone may grow to 10 GiB.
    size: 20Gi
    # Defaults to the cluster's default StorageClass.
    className: ""
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  # ScheduleAnyway prefers an even spread. DoNotSchedule requires it.
  # With DoNotSchedule, pods wait until there are minZones zones and minHosts machines. `auto` means
  # 3 for writers and 2 for replicas, at most `count`. It adds no minimum to a workload that already
  # has DoNotSchedule without one.
  spread: {zones: ScheduleAnyway, hosts: ScheduleAnyway, minZones: auto, minHosts: auto}
  # ClientIP keeps a client on one writer, so that it reads its own writes. A LoadBalancer of AWS's
  # cloud provider needs None.
  service: {type: ClusterIP, sessionAffinity: ClientIP, annotations: {}, loadBalancerSourceRanges: []}
  # With IfHealthyBudget, two pods that are not ready block the drain of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  serviceAccountName: ""
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  initContainers: []
  extraContainers: []
  extraVolumes: []
  extraVolumeMounts: []

replicas:
  # With 0 and no autoscaling, the read Service selects the writers.
  count: 2
  # Gives each replica a volume, in a StatefulSet. It then restarts as the same member, with its data.
  storage: {enabled: false, size: 20Gi, className: ""}
  # The machine's disk space for a replica without a volume. The audit trail alone may grow to 10 GiB.
  # On a full disk, Kubernetes first evicts the pods that exceed their request. It always evicts a pod
  # that exceeds sizeLimit.
  emptyDir: {request: 12Gi, sizeLimit: ""}
  autoscaling: {enabled: false, min: 2, max: 10, cpuPercent: 70}
  # The writers remove a replica that has been silent this long: at least 10, or 0 for never.
  # They keep a static replica until profile.staticFor has passed too.
  evictAfterSeconds: 60
  # The replicas' own serving lease: 500 to 60000, or 0 for the profile's, which it can only shorten.
  # See docs/integrate/consistency.md.
  leaseMs: 0
  # Without writers, the replicas serve their last state for profile.staticFor. Needs storage.enabled.
  static: false
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  spread: {zones: ScheduleAnyway, hosts: ScheduleAnyway, minZones: auto, minHosts: auto}
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  unhealthyPodEvictionPolicy: AlwaysAllow
  serviceAccountName: ""
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  initContainers: []
  extraContainers: []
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
