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
{{- if (.Values.regions).names }}
STEAD_CLUSTER_ROUND_TRIP: {{ int .Values.regions.roundTripMs }}ms
STEAD_CLUSTER_REGION_GRACE: {{ int .Values.regions.graceSeconds }}s
{{- end }}
{{- if (.Values.standby).peer }}
STEAD_STANDBY_FOLLOW: {{ quote .Values.standby.follow }}
STEAD_STANDBY_PEER: {{ quote .Values.standby.peer }}
STEAD_STANDBY_INGRESS_URL: {{ quote .Values.standby.ingressUrl }}
STEAD_ADMIN_TLS_CERTIFICATE: /tls/tls.crt
STEAD_ADMIN_TLS_KEY: /tls/tls.key
STEAD_CLIENT_ADMIN: https://localhost:8081
SSL_CERT_FILE: /tls/ca.crt
{{- end }}
{{- end }}

{{/* Refuses values that don't fit together. */}}
{{- define "stead.checkValues" -}}
{{- with .Values.regions }}
{{- if and .names (lt (len .names) 3) }}
{{- fail "regions.names: a cluster needs three regions to survive the loss of one; for two regions, use a standby pair" }}
{{- else if gt (len .names) (int $.Values.replicas) }}
{{- fail "replicas: each of regions.names needs a pod" }}
{{- else if ne (empty .names) (eq (int .roundTripMs) 0) }}
{{- fail "set regions.names and regions.roundTripMs together" }}
{{- end }}
{{- end }}
{{- with .Values.standby }}
{{- if and .follow (not .peer) }}
{{- fail "standby.follow needs standby.peer, the URL of the primary's admin API" }}
{{- else if and .peer (ne $.Values.variant "statefulset") }}
{{- fail "standby.peer needs the variant statefulset, because the volumes have the cluster's role" }}
{{- else if and .peer (not .peerAddressRanges) }}
{{- fail "standby.peer needs standby.peerAddressRanges, so that only the other cluster reaches the admin API" }}
{{- end }}
{{- end }}
{{- end }}

{{/* Those, and the user's. The number of replicas is left out, so that scaling causes no rollout. */}}
{{- define "stead.settings" -}}
{{- $own := include "stead.ownSettings" . -}}
{{- $ofPod := list "STEAD_CLUSTER_SECRET" "STEAD_CLUSTER_ADVERTISE" "STEAD_CLUSTER_MACHINE" "STEAD_CLUSTER_ZONE" "STEAD_CLUSTER_HANDOVER" "STEAD_CLUSTER_EXPECTED_NODES" "STEAD_NODE_WORKER_THREADS" "STEAD_MEMORY_TOTAL" "STEAD_STANDBY_TOKEN" -}}
{{- if (.Values.regions).names }}{{ $ofPod = append $ofPod "STEAD_CLUSTER_REGION" }}{{ end -}}
{{ $own }}
{{- range $name, $value := .Values.settings }}
{{- if or (hasKey (fromYaml $own) $name) (has $name $ofPod) }}
{{- fail (printf "settings.%s: the chart sets this itself; values.yaml lists the values that it follows from" $name) }}
{{- end }}
{{ $name }}: {{ ternary (int64 $value) $value (kindIs "float64" $value) | quote }}
{{- end }}
{{- end }}
