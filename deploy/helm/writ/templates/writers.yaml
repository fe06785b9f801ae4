{{- if int .Values.writers.count -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "writ.metadata" (list . "-writer") | nindent 2 }}
  annotations:
    writ/members: {{ include "writ.members" . | quote }}
spec:
  replicas: {{ int .Values.writers.count }}
  serviceName: {{ include "writ.name" . }}-peers
  # The cluster forms only when all writers are up. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "writ.selector" . | nindent 6 }}
      app.kubernetes.io/component: writer
  template:
    {{- include "writ.pod" (list . "writer") | nindent 4 }}
  {{- include "writ.claims" .Values.writers.storage | nindent 2 }}
{{- end }}
