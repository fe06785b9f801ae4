{{- range include "writ.roles" . | splitList " " }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "writ.metadata" (list $ (printf "-%s" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  {{- with (get $.Values (printf "%ss" .)).unhealthyPodEvictionPolicy }}
  unhealthyPodEvictionPolicy: {{ . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "writ.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ . }}
{{- end }}
