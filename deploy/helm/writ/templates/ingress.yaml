{{- if (.Values.ingress).enabled -}}
{{- $ingress := .Values.ingress -}}
{{- $host := required "ingress.enabled needs ingress.host" $ingress.host -}}
{{- if not (or $ingress.tlsSecret .Values.tls.allowPlaintext) -}}
{{- fail "the Ingress would expose secrets over plain HTTP: set ingress.tlsSecret, or tls.allowPlaintext if the controller has its own certificate" -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "writ.metadata" (list . "") | nindent 2 }}
  {{- with $ingress.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls: [{hosts: [{{ quote $host }}], secretName: {{ quote . }}}]
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                {{- /* Replicas take no writes, and serve no console. */}}
                name: {{ include "writ.name" . }}{{ if not (int .Values.writers.count) }}-read{{ end }}
                port: {name: aws}
{{- end }}
