{{- if (.Values.standby).peer }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.name" . }}-admin
  labels:
    {{- include "stead.labels" . | nindent 4 }}
  {{- with .Values.standby.serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  loadBalancerSourceRanges:
    {{- toYaml .Values.standby.peerAddressRanges | nindent 4 }}
  selector:
    {{- include "stead.labels" . | nindent 4 }}
  ports:
    - name: admin
      port: 8081
      targetPort: admin
{{- end }}
