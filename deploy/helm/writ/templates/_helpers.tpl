{{/*
INVARIANT: every template renders with the values of chart 0.1.0, because `helm upgrade --reuse-values`
does not add this chart's defaults. Read a newer table as `(.Values.table).key`, which allows its absence.
*/}}

{{/* At most 45 characters: "-writer" follows, and a StatefulSet's name may have 52. */}}
{{- define "writ.name" -}}
{{- $name := ternary .Release.Name (printf "%s-writ" .Release.Name) (contains "writ" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "writ.selector" -}}
app.kubernetes.io/name: writ
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "writ.labels" -}}
{{ include "writ.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Takes a list of the root context and the suffix of the object's name. */}}
{{- define "writ.metadata" -}}
{{- $root := first . -}}
name: {{ include "writ.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "writ.labels" $root | nindent 2 }}
{{- end }}

{{- define "writ.image" -}}
{{- $image := .Values.image -}}
image: "{{ $image.repository }}{{ with $image.digest }}@{{ . }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* The DNS domain of the writers' pods. */}}
{{- define "writ.peers" -}}
{{ include "writ.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "writ.seeds" -}}
{{- $own := list -}}
{{- range until (int .Values.writers.count) -}}
{{- $own = append $own (printf "%s-writer-%d.%s:7401" (include "writ.name" $) . (include "writ.peers" $)) -}}
{{- end -}}
{{- .Values.seeds | default $own | join "," -}}
{{- end }}

{{- define "writ.hasReplicas" -}}
{{- if or .Values.replicas.autoscaling.enabled (int .Values.replicas.count) }}true{{ end -}}
{{- end }}

{{- define "writ.hasDeadlineForAll" -}}
{{- if eq (toString (.Values.profile).deadline) "all" }}true{{ end -}}
{{- end }}

{{/* The DNS domain of the replicas' pods. */}}
{{- define "writ.replicaPeers" -}}
{{ include "writ.name" . }}-replica-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS names of a Service. Takes a list of the root context and the suffix of its name. */}}
{{- define "writ.serviceNames" -}}
{{- $root := first . -}}
{{- $name := print (include "writ.name" $root) (last .) -}}
{{- $scoped := printf "%s.%s" $name $root.Release.Namespace -}}
{{ $name }},{{ $scoped }},{{ $scoped }}.svc,{{ $scoped }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* The names in a replica's certificate. INVARIANT: none of them is for the writers alone. */}}
{{- define "writ.replicaNames" -}}
{{- $own := list (include "writ.serviceNames" (list . "-read")) (printf "*.%s" (include "writ.replicaPeers" .)) -}}
{{ concat $own (.Values.tls.replicaNames | default list) | join "," }}
{{- end }}

{{/* The names in a writer's certificate. Without replicas, the read Service selects the writers. */}}
{{- define "writ.writerNames" -}}
{{- $own := list (include "writ.serviceNames" (list . "")) (include "writ.serviceNames" (list . "-read")) -}}
{{- if (.Values.ingress).enabled }}{{ $own = append $own .Values.ingress.host }}{{ end -}}
{{ concat $own (.Values.tls.names | default list) | join "," }}
{{- end }}

{{/* The roles that have a workload in this release, separated by spaces. */}}
{{- define "writ.roles" -}}
{{ if int .Values.writers.count }}writer {{ end }}replica
{{- end }}

{{/* Takes a role's `storage`. INVARIANT: the result never changes, because the field is immutable. */}}
{{- define "writ.claims" -}}
volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ .size | default "20Gi" | quote }}}
{{- end }}
