{{- include "stead.checkValues" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stead.name" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
data:
  STEAD_CLUSTER_EXPECTED_NODES: {{ int .Values.replicas | quote }}
  {{- include "stead.settings" . | nindent 2 }}
