apiVersion: v1
kind: Service
metadata:
  {{- include "writ.metadata" (list . "-peers") | nindent 2 }}
spec:
  clusterIP: None
  # The writers must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "writ.selector" . | nindent 4 }}
    app.kubernetes.io/component: writer
  ports:
    - {name: grpc, port: 7401, targetPort: grpc, appProtocol: tls}
{{- range $suffix, $service := dict "" .Values.writers.service "-read" .Values.replicas.service }}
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
  {{- if not $suffix }}
  # A client stays on one writer while that writer is ready, and so reads its own writes.
  sessionAffinity: ClientIP
  {{- end }}
  selector:
    {{- include "writ.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ if and $suffix (include "writ.hasReplicas" $) }}replica{{ else }}writer{{ end }}
  ports:
    - {name: aws, port: 7400, targetPort: aws}
    - {name: grpc, port: 7401, targetPort: grpc, appProtocol: tls}
{{- end }}
