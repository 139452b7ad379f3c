{{/* The settings that the other objects rely on. */}}
{{- define "stead.ownSettings" -}}
STEAD_NODE_DATA: /data
STEAD_NODE_STOP_TIMEOUT: {{ int .Values.stopTimeoutSeconds }}s
STEAD_CLUSTER_HANDOVER_TIMEOUT: {{ int .Values.handoverTimeoutSeconds }}s
STEAD_INGRESS_LISTEN: "[::]:8080"
STEAD_ADMIN_LISTEN: "[::]:8081"
STEAD_MONITORING_LISTEN: "[::]:8083"
STEAD_CLUSTER_ENABLED: "true"
STEAD_CLUSTER_LISTEN: "[::]:8082"
STEAD_CLUSTER_SEEDS: {{ include "stead.name" . }}-peers:8082
{{- end }}

{{/* Those, and the user's. The number of replicas is left out, so that scaling causes no rollout. */}}
{{- define "stead.settings" -}}
{{- $own := include "stead.ownSettings" . -}}
{{- $ofPod := list "STEAD_CLUSTER_SECRET" "STEAD_CLUSTER_ADVERTISE" "STEAD_CLUSTER_MACHINE" "STEAD_CLUSTER_ZONE" "STEAD_CLUSTER_HANDOVER" "STEAD_CLUSTER_EXPECTED_NODES" "STEAD_NODE_WORKER_THREADS" "STEAD_MEMORY_TOTAL" -}}
{{ $own }}
{{- range $name, $value := .Values.settings }}
{{- if or (hasKey (fromYaml $own) $name) (has $name $ofPod) }}
{{- fail (printf "settings.%s: the chart sets this itself; values.yaml lists the values that it follows from" $name) }}
{{- end }}
{{ $name }}: {{ ternary (int64 $value) $value (kindIs "float64" $value) | quote }}
{{- end }}
{{- end }}
