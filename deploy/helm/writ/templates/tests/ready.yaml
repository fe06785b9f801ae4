{{- $group := .Values.writers -}}
{{- $hosts := dict -}}
{{- range until (int $group.count) -}}
{{- $_ := set $hosts (printf "writer-%d" .) (printf "%s-writer-%d.%s" (include "writ.name" $) . (include "writ.peers" $)) -}}
{{- else -}}
{{- $group = .Values.replicas -}}
{{- $_ := set $hosts "replica" (include "writ.replicaPeers" .) -}}
{{- end -}}
# Passes if every writer is reachable by its DNS name and is a serving member of the cluster.
# A release without writers tests one of its replicas.
apiVersion: v1
kind: Pod
metadata:
  {{- include "writ.metadata" (list . "-test") | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  imagePullSecrets: {{- toYaml .Values.image.pullSecrets | nindent 4 }}
  nodeSelector: {{- toYaml $group.nodeSelector | nindent 4 }}
  tolerations: {{- toYaml $group.tolerations | nindent 4 }}
  containers:
    {{- range $name, $host := $hosts }}
    - name: {{ $name }}
      {{- include "writ.image" $ | nindent 6 }}
      args: [health, --address, "{{ $host }}:7402"]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
      securityContext: {{- toYaml $.Values.securityContext | nindent 8 }}
    {{- end }}
