# Turns on every optional part of the chart.
image: {repository: localhost/other, tag: "1", pullSecrets: [{name: pull}]}
region: east
seeds: ["a.example:7401", "b.example:7401", "c.example:7401"]
kek: {existingSecret: own-kek, key: value}
bootstrap: {existingSecret: own-bootstrap, key: value}
tls: {existingSecret: own-tls}
trustedProxies: [10.0.0.0/24, "fd00::/64"]
extraEnv: [{name: WRIT_LOG, value: warn}]
writers:
  count: 5
  storage: {size: 50Gi, className: fast}
  spread: {zones: DoNotSchedule}
  service: {type: LoadBalancer, annotations: {team: identity}}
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
  autoscaling: {enabled: true}
networkPolicy:
  clients: [{ipBlock: {cidr: 10.0.0.0/8}}]
  monitoring: []
podMonitor: {enabled: true, labels: {release: prometheus}}
