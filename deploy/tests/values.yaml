# Turns on every optional part of the chart.
image: {repository: localhost/other, tag: "1", pullSecrets: [{name: pull}]}
region: east
seeds: ["a.example:7401", "b.example:7401", "c.example:7401"]
kek: {existingSecret: own-kek, key: value}
bootstrap: {existingSecret: own-bootstrap, key: value}
tls: {existingSecret: own-tls}
trustedProxies: [10.0.0.0/24, "fd00::/64"]
extraEnv: [{name: WRIT_LOG, value: warn}]
profile: {leaseMs: 3000, services: [s3, shop], regions: [eu-west-1], accounts: ["012345678901"]}
ingress: {enabled: true, className: edge, host: iam.example.com, tlsSecret: iam, annotations: {team: identity}}
archive: {url: "https://s3.example.com/archive", region: eu-west-1, existingSecret: archive, key: aws, caKey: ca}
auditDelivery: {url: "https://s3.example.com/audit", existingSecret: audit}
serviceAccount: {create: true, annotations: {team: identity}, automountToken: true}
writers:
  count: 5
  storage: {size: 50Gi, className: fast}
  spread: {zones: DoNotSchedule, minZones: 3}
  unhealthyPodEvictionPolicy: IfHealthyBudget
  service: {type: LoadBalancer, sessionAffinity: None, annotations: {team: identity}, loadBalancerSourceRanges: [10.0.0.0/8]}
  podLabels: {team: identity}
  initContainers: [{name: prepare, image: localhost/prepare}]
  extraContainers: [{name: logs, image: localhost/logs}]
  podAnnotations: {team: identity}
  nodeSelector: {disk: ssd}
  tolerations: [{key: dedicated, operator: Exists}]
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: rack, labelSelector: {matchLabels: {app: database}}}
  priorityClassName: high
  extraEnv: [{name: WRIT_BACKUP_DIR, value: /backups}]
  extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
  extraVolumeMounts: [{name: backups, mountPath: /backups}]
replicas:
  serviceAccountName: own
  emptyDir: {sizeLimit: 30Gi}
  autoscaling: {enabled: true}
networkPolicy:
  clients: [{ipBlock: {cidr: 10.0.0.0/8}}]
  monitoring: []
podMonitor: {enabled: true, labels: {release: prometheus}}
