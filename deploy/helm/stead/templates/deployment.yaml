{{- if eq .Values.variant "deployment" }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "stead.name" .) }}
{{- fail "variant: this release is a statefulset, and can't become a deployment; restore a backup into a new release" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "stead.name" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  progressDeadlineSeconds: {{ max 3600 (mul 2 (add .Values.handoverTimeoutSeconds .Values.stopTimeoutSeconds)) }}
  selector:
    matchLabels:
      {{- include "stead.labels" . | nindent 6 }}
  template:
    {{- include "stead.pod" . | nindent 4 }}
{{- end }}
