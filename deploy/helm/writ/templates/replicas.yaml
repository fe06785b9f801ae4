{{- $autoscaling := .Values.replicas.autoscaling -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "writ.metadata" (list . "-replica") | nindent 2 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ int .Values.replicas.count }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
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
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "writ.name" . }}-replica}
  minReplicas: {{ int $autoscaling.min }}
  maxReplicas: {{ int $autoscaling.max }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ int $autoscaling.cpuPercent }}}
{{- end }}
