{{- /* Refuses combinations of values that the schema cannot express. It renders no object. */ -}}
{{- include "writ.checkQuorum" . -}}

{{- /* Values that are reused from chart 0.1.0 have no profile, and must keep rendering. */ -}}
{{- with .Values.profile -}}
{{- $evictMs := mul $.Values.replicas.evictAfterSeconds 1000 -}}
{{- $leases := dict "replicas.leaseMs" $.Values.replicas.leaseMs "profile.leaseMs" .leaseMs -}}
{{- if ne (.name | default "production") "production" -}}
{{- fail "remove profile.name: every cluster has the profile production; for replicas that serve without a writer, see profile.staticFor" -}}
{{- end -}}
{{- range $name, $leaseMs := $leases -}}
{{- if and $evictMs (ge (int $leaseMs) $evictMs) -}}
{{- fail (printf "%s must be shorter than replicas.evictAfterSeconds, so that a cut-off replica stops before its eviction" $name) -}}
{{- end -}}
{{- end -}}
{{- range .services -}}
{{- if has . (list "iam" "sts" "organizations" "writ" "cloudtrail") -}}
{{- fail (printf "profile.services cannot list %s: its keys could change the cluster" .) -}}
{{- end -}}
{{- end -}}
{{- if gt (mul (len (.services | default list)) (len (.regions | default list))) 16 -}}
{{- fail "profile.services and profile.regions make more than 16 pairs" -}}
{{- end -}}
{{- end -}}

{{- $hasStaticFor := ne ((.Values.profile).staticFor | default "off") "off" -}}
{{- if .Values.replicas.static -}}
{{- if not (.Values.replicas.storage).enabled -}}
{{- fail "replicas.static needs replicas.storage.enabled, so that the last state outlasts the pod" -}}
{{- end -}}
{{- if .Values.replicas.leaseMs -}}
{{- fail "set only one of replicas.static and replicas.leaseMs" -}}
{{- end -}}
{{- if .Values.replicas.autoscaling.enabled -}}
{{- fail "set only one of replicas.static and replicas.autoscaling.enabled: after a scale-down, waits would time out until you remove the stopped replicas" -}}
{{- end -}}
{{- /* Only a release that may found the cluster sets its profile. */ -}}
{{- if and .Release.IsInstall (int .Values.writers.count) (not $hasStaticFor) -}}
{{- fail "replicas.static needs profile.staticFor, such as 12h" -}}
{{- end -}}
{{- end -}}

{{- if and .Values.kek.command .Values.kek.existingSecret -}}
{{- fail "set only one of kek.command and kek.existingSecret" -}}
{{- end -}}
{{- /* A service account can bring a role for a bucket, and a variable any other credentials. */ -}}
{{- $hasRole := or (.Values.serviceAccount).create .Values.extraEnv -}}
{{- with .Values.archive -}}
{{- if and .url .existingClaim -}}
{{- fail "set only one of archive.url and archive.existingClaim" -}}
{{- end -}}
{{- if and .url (not (or .existingSecret $hasRole $.Values.writers.serviceAccountName $.Values.writers.extraEnv)) (int $.Values.writers.count) -}}
{{- fail "archive.url needs archive.existingSecret, or a service account with a role for the bucket" -}}
{{- end -}}
{{- if and .url .caKey (not .existingSecret) (int $.Values.writers.count) -}}
{{- fail "archive.caKey needs archive.existingSecret" -}}
{{- end -}}
{{- end -}}
{{- if and (.Values.auditDelivery).url (not (or .Values.auditDelivery.existingSecret $hasRole .Values.writers.serviceAccountName .Values.replicas.serviceAccountName)) -}}
{{- fail "auditDelivery.url needs auditDelivery.existingSecret, or a service account with a role for the bucket" -}}
{{- end -}}

{{- $labels := set (include "writ.labels" . | fromYaml) "app.kubernetes.io/component" "" -}}
{{- range $name, $group := pick .Values "writers" "replicas" -}}
{{- range $label, $_ := $group.podLabels -}}
{{- if hasKey $labels $label -}}
{{- fail (printf "%s.podLabels cannot replace the chart's label %s" $name $label) -}}
{{- end -}}
{{- end -}}
{{- if and $group.service.loadBalancerSourceRanges (ne $group.service.type "LoadBalancer") -}}
{{- fail (printf "%s.service.loadBalancerSourceRanges needs the type LoadBalancer" $name) -}}
{{- end -}}
{{- end -}}

{{- /* Pods without either variable are from a chart that served plain HTTP by default. */ -}}
{{- $choices := list "WRIT_TLS_CERT" "WRIT_TLS_ALLOW_PLAINTEXT" -}}
{{- $hasChosen := or .Values.tls.existingSecret .Values.tls.allowPlaintext -}}
{{- range concat .Values.extraEnv .Values.writers.extraEnv .Values.replicas.extraEnv -}}
{{- $hasChosen = or $hasChosen (has .name $choices) -}}
{{- end -}}
{{- if and .Release.IsUpgrade (not $hasChosen) -}}
{{- range list (list "StatefulSet" "writer") (list "StatefulSet" "replica") (list "Deployment" "replica") -}}
{{- $live := include "writ.live" (list $ "apps/v1" (first .) (printf "%s-%s" (include "writ.name" $) (last .))) | fromJson -}}
{{- range dig "spec" "template" "spec" "containers" list $live -}}
{{- $isPlain := eq .name "writ" -}}
{{- range .env }}{{ $isPlain = and $isPlain (not (has .name $choices)) }}{{ end -}}
{{- if $isPlain -}}
{{- fail "port 7400 would change from plain HTTP to TLS, and its clients would fail: set tls.allowPlaintext=true for this upgrade, and turn it off when the clients change to https" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
