apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.name" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "stead.labels" . | nindent 4 }}
  ports:
    - name: http
      port: 8080
      targetPort: ingress
