{{- $name := include "writ.name" . }}
{{- range $purpose, $secret := pick .Values "kek" "bootstrap" }}
{{- $needed := or (eq $purpose "bootstrap") (int $.Values.writers.count) }}
{{- if and $needed (not $secret.existingSecret) (not $secret.command) }}
{{- if $.Values.seeds }}
{{- fail (printf "seeds needs %s.existingSecret: all releases of one cluster must share that secret" $purpose) }}
{{- end }}
{{- $stored := include "writ.live" (list $ "v1" "Secret" (printf "%s-%s" $name $purpose)) | fromJson | dig "data" $secret.key "" }}
{{- if and (eq $purpose "kek") (not $stored) }}
{{- range until (int $.Values.writers.count) }}
{{- $claim := printf "data-%s-writer-%d" $name . }}
{{- if include "writ.live" (list $ "v1" "PersistentVolumeClaim" $claim) | fromJson }}
{{- fail (printf "a new key-encryption key cannot open the data in the claim %s: put your copy of the key in a Secret, and set kek.existingSecret" $claim) }}
{{- end }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "writ.metadata" (list $ (printf "-%s" $purpose)) | nindent 2 }}
  annotations:
    # The writers' volumes outlive the release, and need the same secrets after a reinstall.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
# `helm template` cannot read the stored value and generates another. Applying that must fail.
immutable: true
data:
  {{ quote $secret.key }}: {{ $stored | default (randBytes 32 | b64enc) | quote }}
{{- end }}
{{- end }}
