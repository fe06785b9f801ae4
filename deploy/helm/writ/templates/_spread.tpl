{{/* The topology spread constraints. Takes a list of the root context and "writer" or "replica". */}}
{{- define "writ.spread" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $group := get $root.Values (printf "%ss" $role) -}}
{{- $spread := $group.spread -}}
{{- $count := ternary ($group.autoscaling).min $group.count (not (empty ($group.autoscaling).enabled)) -}}
{{- /* With this many domains, the loss of one leaves a majority of the writers, or one replica. */ -}}
{{- $enough := max 1 (min $count (ternary 3 2 (eq $role "writer"))) -}}

{{- /* Pods that run without a minimum may have too few domains, and a new one would strand them. */ -}}
{{- $kind := ternary "StatefulSet" "Deployment" (or (eq $role "writer") (not (empty ($group.storage).enabled))) -}}
{{- $live := include "writ.live" (list $root "apps/v1" $kind (printf "%s-%s" (include "writ.name" $root) $role)) | fromJson -}}
{{- $unbounded := list -}}
{{- range dig "spec" "template" "spec" "topologySpreadConstraints" list $live -}}
{{- if and (eq .whenUnsatisfiable "DoNotSchedule") (not .minDomains) -}}
{{- $unbounded = append $unbounded .topologyKey -}}
{{- end -}}
{{- end -}}

{{- range $key, $values := dict "topology.kubernetes.io/zone" (list $spread.zones $spread.minZones) "kubernetes.io/hostname" (list $spread.hosts $spread.minHosts) }}
{{- $min := last $values }}
{{- if eq (toString $min) "auto" }}{{ $min = ternary 0 $enough (has $key $unbounded) }}{{ end }}
- topologyKey: {{ $key }}
  maxSkew: 1
  whenUnsatisfiable: {{ first $values }}
  {{- if and $min (eq (first $values) "DoNotSchedule") }}
  # The skew counts only the domains that exist, so all pods could share the only one.
  minDomains: {{ int $min }}
  {{- end }}
  # A machine whose taints keep the pods away would count as an empty domain.
  nodeTaintsPolicy: Honor
  {{- if eq $kind "Deployment" }}
  # The pods that a rollout is about to end would count too.
  matchLabelKeys: [pod-template-hash]
  {{- end }}
  labelSelector:
    matchLabels:
      {{- include "writ.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
{{- end }}
{{- end }}
