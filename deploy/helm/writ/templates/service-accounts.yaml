{{- range include "writ.roles" . | splitList " " }}
{{- if and ($.Values.serviceAccount).create (not (index $.Values (print . "s")).serviceAccountName) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "writ.metadata" (list $ (printf "-%s" .)) | nindent 2 }}
  {{- with $.Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
