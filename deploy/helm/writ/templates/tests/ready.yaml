# Passes if every writer is reachable by its DNS name and is a serving member of the cluster.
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
  nodeSelector: {{- toYaml .Values.writers.nodeSelector | nindent 4 }}
  tolerations: {{- toYaml .Values.writers.tolerations | nindent 4 }}
  containers:
    {{- range until (int .Values.writers.count) }}
    - name: writer-{{ . }}
      {{- include "writ.image" $ | nindent 6 }}
      args: [health, --address, "{{ include "writ.name" $ }}-writer-{{ . }}.{{ include "writ.peers" $ }}:7402"]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
      securityContext: {{- toYaml $.Values.securityContext | nindent 8 }}
    {{- end }}
