{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "writ.metadata" (list . "") | nindent 2 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "writ.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: ops
      relabelings:
        # The alert rules expect one job per cluster, with a name that starts with "writ".
        - {targetLabel: job, replacement: "writ/{{ .Release.Namespace }}/{{ .Release.Name }}"}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
