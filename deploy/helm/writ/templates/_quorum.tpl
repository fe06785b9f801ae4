{{/*
The number of this release's writers that may be cluster members. A lower count stops a pod but does not
remove its member, so the StatefulSet records the highest count until the operator confirms the removals.
*/}}
{{- define "writ.members" -}}
{{- $live := include "writ.live" (list . "apps/v1" "StatefulSet" (printf "%s-writer" (include "writ.name" .))) | fromJson -}}
{{- $members := max (dig "spec" "replicas" 0 $live) (dig "metadata" "annotations" "writ/members" 0 $live) -}}
{{- if not (kindIs "invalid" .Values.writers.removedDownTo) -}}
{{- $members = min $members .Values.writers.removedDownTo -}}
{{- end -}}
{{- max $members .Values.writers.count -}}
{{- end }}

{{- define "writ.checkQuorum" -}}
{{- $count := int .Values.writers.count -}}
{{- $confirmed := .Values.writers.removedDownTo -}}
{{- if and (not $count) (not (and .Values.seeds (include "writ.hasReplicas" .))) -}}
{{- fail "writers.count=0 needs replicas, and seeds that name the writers of other releases" -}}
{{- end -}}
{{- if and (not (kindIs "invalid" $confirmed)) (lt (int $confirmed) $count) -}}
{{- fail (printf "writers.removedDownTo is below writers.count, and would approve a later mistake: raise it to %d" $count) -}}
{{- end -}}

{{- /* At most five writers vote, and each stopped writer may be one of them. */ -}}
{{- $members := int (include "writ.members" .) -}}
{{- $spare := div (sub (min $members 5) 1) 2 -}}
{{- if include "writ.hasDeadlineForAll" . -}}
{{- if and (eq $count 2) (not .Values.seeds) -}}
{{- fail "with profile.deadline=all, a restart of either of two writers stops every node: run three" -}}
{{- end -}}
{{- /* A new count restarts each remaining writer, and checks need a majority meanwhile. */ -}}
{{- $spare = max 0 (sub $spare 1) -}}
{{- end -}}
{{- if gt (sub $members $count) $spare -}}
{{- fail (printf "writers.count=%d could lose the quorum of %d writers: first run `writ node remove` for each pod numbered %d or higher, then set writers.removedDownTo=%d" $count $members $count $count) -}}
{{- end -}}

{{- if .Release.IsUpgrade -}}
{{- $selector := set (include "writ.selector" . | fromYaml) "app.kubernetes.io/component" "writer" -}}
{{- $names := list -}}
{{- range (include "writ.live" (list . "apps/v1" "StatefulSet" "") | fromJson).items -}}
{{- if deepEqual .spec.selector.matchLabels $selector }}{{ $names = append $names .metadata.name }}{{ end -}}
{{- end -}}
{{- if and $names (not (has (printf "%s-writer" (include "writ.name" .)) $names)) -}}
{{- fail (printf "a new name would replace all writers with empty ones: set fullnameOverride=%s" (first $names | trimSuffix "-writer")) -}}
{{- end -}}
{{- end -}}
{{- end }}
