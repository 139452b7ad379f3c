{{/* The name of the release's objects. It leaves room for the suffixes of Services and revisions. */}}
{{- define "stead.name" -}}
{{- $name := ternary .Release.Name (printf "%s-stead" .Release.Name) (contains "stead" .Release.Name) -}}
{{- if gt (len $name) 52 }}{{ fail (printf "the name %s has more than 52 characters; choose a shorter release name" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* The labels of all objects, which also select the pods. */}}
{{- define "stead.labels" -}}
app.kubernetes.io/name: stead
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
