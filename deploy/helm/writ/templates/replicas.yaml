{{- $autoscaling := .Values.replicas.autoscaling -}}
{{- $persistent := (.Values.replicas.storage).enabled -}}
{{- $kind := "Deployment" -}}
{{- $name := include "writ.name" . -}}
{{- if $persistent -}}
{{- $kind = "StatefulSet" -}}
{{- /* A StatefulSet's name may have 52 characters. */ -}}
{{- $name = trunc 44 $name -}}
{{- end -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}-replica
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "writ.labels" . | nindent 4 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ int .Values.replicas.count }}
  {{- end }}
  {{- if $persistent }}
  serviceName: {{ include "writ.name" . }}-replica-peers
  podManagementPolicy: Parallel
  minReadySeconds: 5
  {{- include "writ.claims" .Values.replicas.storage | nindent 2 }}
  {{- else }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- include "writ.selector" . | nindent 6 }}
      app.kubernetes.io/component: replica
  template:
    {{- include "writ.pod" (list . "replica") | nindent 4 }}
{{- if $autoscaling.enabled }}
{{- if gt (int $autoscaling.min) (int $autoscaling.max) }}
{{- fail "replicas.autoscaling.min is greater than replicas.autoscaling.max" }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "writ.metadata" (list . "-replica") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ $kind }}, name: {{ $name }}-replica}
  minReplicas: {{ int $autoscaling.min }}
  maxReplicas: {{ int $autoscaling.max }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ int $autoscaling.cpuPercent }}}
{{- end }}
