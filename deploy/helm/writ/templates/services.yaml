{{- $writers := int .Values.writers.count -}}
{{- $peers := dict -}}
{{- $services := dict "-read" .Values.replicas.service -}}
{{- if $writers -}}
{{- $_ := set $peers "-peers" "writer" -}}
{{- $_ := set $services "" .Values.writers.service -}}
{{- end -}}
{{- if or (.Values.replicas.storage).enabled (not $writers) -}}
{{- $_ := set $peers "-replica-peers" "replica" -}}
{{- end -}}
{{- range $suffix, $role := $peers }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "writ.metadata" (list $ $suffix) | nindent 2 }}
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "writ.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
  ports:
    - {name: grpc, port: 7401, targetPort: grpc, appProtocol: tls}
{{- end }}
{{- range $suffix, $service := $services }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "writ.metadata" (list $ $suffix) | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  # Preserves the client's address for aws:SourceIp and the audit trail.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $service.sessionAffinity | default (ternary "ClientIP" "" (not $suffix)) }}
  sessionAffinity: {{ . }}
  {{- end }}
  selector:
    {{- include "writ.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ if and $suffix (include "writ.hasReplicas" $) }}replica{{ else }}writer{{ end }}
  ports:
    - {name: aws, port: 7400, targetPort: aws}
    - {name: grpc, port: 7401, targetPort: grpc, appProtocol: tls}
{{- end }}
