{{- range $purpose, $secret := pick .Values "kek" "bootstrap" }}
{{- if not $secret.existingSecret }}
{{- if $.Values.seeds }}
{{- fail (printf "seeds needs %s.existingSecret: all releases of one cluster must share that secret" $purpose) }}
{{- end }}
{{- $stored := lookup "v1" "Secret" $.Release.Namespace (printf "%s-%s" (include "writ.name" $) $purpose) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "writ.metadata" (list $ (printf "-%s" $purpose)) | nindent 2 }}
  annotations:
    # The writers' volumes outlive the release, and need the same secrets after a reinstall.
    helm.sh/resource-policy: keep
# `helm template` cannot read the stored value and generates another. Applying that must fail.
immutable: true
data:
  {{ quote $secret.key }}: {{ dig "data" $secret.key (randBytes 32 | b64enc) $stored | quote }}
{{- end }}
{{- end }}
