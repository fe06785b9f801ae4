{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "writ.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "writ.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7401}, {port: 7402}]
      from:
        - podSelector:
            matchLabels: {{- include "writ.selector" . | nindent 14 }}
    {{- /* A rule with an empty `from` would admit every source, so an empty list omits the rule. */}}
    {{- with .Values.networkPolicy.clients }}
    - ports: [{port: 7400}, {port: 7401}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 7402}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
