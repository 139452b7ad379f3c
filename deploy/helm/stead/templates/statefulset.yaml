{{- if eq .Values.variant "statefulset" }}
{{- if lookup "apps/v1" "Deployment" .Release.Namespace (include "stead.name" .) }}
{{- fail "variant: this release is a deployment, and can't become a statefulset; restore a backup into a new release" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "stead.name" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ include "stead.name" . }}-peers
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "stead.labels" . | nindent 6 }}
  template:
    {{- include "stead.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          {{- include "stead.labels" . | nindent 10 }}
      spec:
        accessModes:
          - ReadWriteOnce
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.volumeSize }}
{{- end }}
