{{/*
An object in the release's namespace, as JSON. It is empty if the object is missing, and under `helm template`.
Takes a list of the root context, the API version, the kind and the name. An empty name gives a list.
*/}}
{{- define "writ.live" -}}
{{ lookup (index . 1) (index . 2) (first .).Release.Namespace (last .) | toJson }}
{{- end }}
