{{/* The pod template of a node. Takes a list of the root context and "writer" or "replica". */}}
{{- define "writ.pod" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $values := $root.Values -}}
{{- $name := include "writ.name" $root -}}
{{- $writer := eq $role "writer" -}}
{{- $group := ternary $values.writers $values.replicas $writer -}}
{{- $persistent := or $writer ($group.storage).enabled -}}
{{- $kekFile := and $writer (not $values.kek.command) -}}
{{- $archive := and $writer $values.archive | default dict -}}
{{- $emptyDir := and (not $persistent) $group.emptyDir | default dict -}}
{{- $resources := deepCopy ($group.resources | default dict) -}}
{{- /* Kubernetes takes a limit as the request, and refuses a request above it. */ -}}
{{- if and $emptyDir.request (not (hasKey ($resources.limits | default dict) "ephemeral-storage")) -}}
{{- $resources = merge $resources (dict "requests" (dict "ephemeral-storage" $emptyDir.request)) -}}
{{- end -}}
{{- $host := "$(POD_IP)" -}}
{{- if $persistent -}}
{{- $host = printf "$(POD_NAME).%s" (include (ternary "writ.peers" "writ.replicaPeers" $writer) $root) -}}
{{- end -}}
metadata:
  labels:
    {{- include "writ.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
    {{- with $group.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $group.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if or $group.serviceAccountName ($values.serviceAccount).create }}
  serviceAccountName: {{ $group.serviceAccountName | default (printf "%s-%s" $name $role) | quote }}
  {{- end }}
  automountServiceAccountToken: {{ ($values.serviceAccount).automountToken | default false }}
  # Service links would add WRIT_* variables, which Writ uses for settings.
  enableServiceLinks: false
  # After the drain, a node takes up to 15 s to finish its calls. A replica also leaves the cluster.
  terminationGracePeriodSeconds: {{ add $values.drainSeconds (int $values.reconnectSeconds) 40 }}
  securityContext: {{- toYaml $values.podSecurityContext | nindent 4 }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- range $key, $value := pick $group "nodeSelector" "tolerations" "affinity" "priorityClassName" "initContainers" }}
  {{- if $value }}
  {{ $key }}: {{- toYaml $value | nindent 4 }}
  {{- end }}
  {{- end }}
  topologySpreadConstraints:
    {{- include "writ.spread" . | trim | nindent 4 }}
  containers:
    - name: writ
      {{- include "writ.image" $root | nindent 6 }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: WRIT_NODE_ROLE, value: {{ $role | quote }}}
        - {name: WRIT_NODE_REGION, value: {{ $values.region | quote }}}
        - {name: WRIT_ADVERTISE_AWS, value: "{{ $host }}:7400"}
        - {name: WRIT_ADVERTISE_GRPC, value: "{{ $host }}:7401"}
        - {name: WRIT_BOOTSTRAP_SEEDS, value: {{ include "writ.seeds" $root | quote }}}
        - {name: WRIT_BOOTSTRAP_SECRET_FILE, value: /etc/writ/bootstrap/secret}
        {{- if $kekFile }}
        - {name: WRIT_KEK_FILE, value: /etc/writ/kek/kek}
        {{- end }}
        {{- if $writer }}
        - {name: WRIT_CLUSTER_EVICT_REPLICAS_AFTER_S, value: "{{ int $values.replicas.evictAfterSeconds }}"}
        {{- else }}
        {{- if not $persistent }}
        - {name: WRIT_CLUSTER_LEAVE_ON_STOP, value: "true"}
        {{- end }}
        {{- with $values.replicas.leaseMs }}
        - {name: WRIT_CHECKS_LEASE_MS, value: "{{ int . }}"}
        {{- end }}
        {{- end }}
        {{- if $values.tls.existingSecret }}
        - {name: WRIT_TLS_CERT, value: /etc/writ/tls/tls.crt}
        - {name: WRIT_TLS_KEY, value: /etc/writ/tls/tls.key}
        {{- end }}
        {{- with $values.trustedProxies }}
        - {name: WRIT_TRUSTED_PROXIES, value: {{ join "," . | quote }}}
        {{- end }}
        {{- $extraEnv := concat $values.extraEnv $group.extraEnv }}
        {{- $settings := include "writ.settings" . | fromYaml }}
        {{- range $extraEnv }}{{ $settings = omit $settings .name }}{{ end }}
        {{- range $variable, $value := $settings }}
        {{- if $value }}
        - {name: {{ $variable }}, value: {{ quote $value }}}
        {{- end }}
        {{- end }}
        {{- with $extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: aws, containerPort: 7400}
        - {name: grpc, containerPort: 7401}
        - {name: ops, containerPort: 7402}
      # /livez answers while the node loads, joins or waits for its disk. So a slow start needs no
      # startup probe, and a stall of shared storage does not restart all nodes.
      livenessProbe:
        httpGet: {path: /livez, port: ops}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: ops}
        {{- merge (dict) ($values.readinessProbe | default dict) (dict "periodSeconds" 2 "timeoutSeconds" 3) | toYaml | nindent 8 }}
      lifecycle:
        preStop:
          sleep: {seconds: {{ int $values.drainSeconds }}}
      terminationMessagePolicy: FallbackToLogsOnError
      resources: {{- toYaml $resources | nindent 8 }}
      securityContext: {{- toYaml $values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/writ}
        - {name: bootstrap, mountPath: /etc/writ/bootstrap, readOnly: true}
        {{- if $kekFile }}
        - {name: kek, mountPath: /etc/writ/kek, readOnly: true}
        {{- end }}
        {{- if $values.tls.existingSecret }}
        - {name: tls, mountPath: /etc/writ/tls, readOnly: true}
        {{- end }}
        {{- if and ($values.auditDelivery).url $values.auditDelivery.existingSecret }}
        - {name: audit-delivery, mountPath: /etc/writ/audit-delivery, readOnly: true}
        {{- end }}
        {{- if and $archive.url $archive.existingSecret }}
        - {name: archive, mountPath: /etc/writ/archive, readOnly: true}
        {{- else if $archive.existingClaim }}
        - {name: archive, mountPath: /var/backups/writ}
        {{- end }}
        {{- with $group.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $group.extraContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - name: bootstrap
      secret:
        secretName: {{ $values.bootstrap.existingSecret | default (printf "%s-bootstrap" $name) | quote }}
        items: [{key: {{ $values.bootstrap.key | quote }}, path: secret}]
        defaultMode: 0440
    {{- if $kekFile }}
    - name: kek
      secret:
        secretName: {{ $values.kek.existingSecret | default (printf "%s-kek" $name) | quote }}
        items: [{key: {{ $values.kek.key | quote }}, path: kek}]
        defaultMode: 0440
    {{- end }}
    {{- if not $persistent }}
    - name: data
      emptyDir: { {{- with $emptyDir.sizeLimit }}sizeLimit: {{ quote . }}{{ end -}} }
    {{- end }}
    {{- with $values.tls.existingSecret }}
    - name: tls
      secret: {secretName: {{ quote . }}, defaultMode: 0440}
    {{- end }}
    {{- if and ($values.auditDelivery).url $values.auditDelivery.existingSecret }}
    - name: audit-delivery
      secret:
        secretName: {{ $values.auditDelivery.existingSecret | quote }}
        items: [{key: {{ $values.auditDelivery.key | default "credentials" | quote }}, path: credentials}]
        defaultMode: 0440
    {{- end }}
    {{- if and $archive.url $archive.existingSecret }}
    - name: archive
      secret:
        secretName: {{ $archive.existingSecret | quote }}
        items:
          - {key: {{ $archive.key | default "credentials" | quote }}, path: credentials}
          {{- with $archive.caKey }}
          - {key: {{ quote . }}, path: ca.pem}
          {{- end }}
        defaultMode: 0440
    {{- else if $archive.existingClaim }}
    - {name: archive, persistentVolumeClaim: {claimName: {{ quote $archive.existingClaim }}}}
    {{- end }}
    {{- with $group.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Optional variables. "writ.pod" passes its arguments, and omits those that are empty or in extraEnv. */}}
{{- define "writ.settings" -}}
{{- $values := (first .).Values -}}
WRIT_TLS_ALLOW_PLAINTEXT: {{ $values.tls.allowPlaintext | default false | quote }}
{{- if eq (last .) "writer" }}
WRIT_TLS_NAMES: {{ include "writ.writerNames" (first .) | quote }}
WRIT_TLS_REPLICA_NAMES: {{ include "writ.replicaNames" (first .) | quote }}
WRIT_KEK_COMMAND: {{ quote $values.kek.command }}
{{- if $values.profile }}
WRIT_PROFILE_LEASE_MS: {{ quote $values.profile.leaseMs }}
{{- if include "writ.hasDeadlineForAll" (first .) }}
WRIT_PROFILE_DEADLINE: all
{{- end }}
WRIT_PROFILE_STATIC_FOR: {{ quote $values.profile.staticFor }}
WRIT_PROFILE_SERVICES: {{ join "," $values.profile.services | quote }}
WRIT_PROFILE_REGIONS: {{ join "," $values.profile.regions | quote }}
WRIT_PROFILE_ACCOUNTS: {{ join "," $values.profile.accounts | quote }}
{{- end }}
{{- if ($values.archive).url }}
WRIT_ARCHIVE_URL: {{ quote $values.archive.url }}
WRIT_ARCHIVE_REGION: {{ quote $values.archive.region }}
{{- if $values.archive.existingSecret }}
WRIT_ARCHIVE_CREDENTIALS_FILE: /etc/writ/archive/credentials
{{- end }}
{{- if $values.archive.caKey }}
WRIT_ARCHIVE_CA_FILE: /etc/writ/archive/ca.pem
{{- end }}
{{- else if ($values.archive).existingClaim }}
WRIT_ARCHIVE_URL: /var/backups/writ
{{- end }}
{{- if ($values.ingress).enabled }}
WRIT_CONSOLE_URL: "https://{{ $values.ingress.host }}"
{{- end }}
{{- else if $values.replicas.static }}
WRIT_CHECKS_STATIC: "true"
{{- end }}
{{- with $values.reconnectSeconds }}
WRIT_HEALTH_DRAIN_MS: "{{ mul . 1000 }}"
{{- end }}
{{- if ($values.auditDelivery).url }}
WRIT_AUDIT_DELIVERY_URL: {{ quote $values.auditDelivery.url }}
WRIT_AUDIT_DELIVERY_REGION: {{ quote $values.auditDelivery.region }}
{{- if $values.auditDelivery.existingSecret }}
WRIT_AUDIT_DELIVERY_CREDENTIALS_FILE: /etc/writ/audit-delivery/credentials
{{- end }}
{{- end }}
{{- end }}
