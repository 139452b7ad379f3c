{{- range (.Values.regions).names }}
{{- $name := printf "%s-%s" (include "stead.name" $) . }}
{{- if gt (len $name) 63 }}{{ fail (printf "the name %s has more than 63 characters; choose a shorter release name" $name) }}{{ end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "stead.labels" $ | nindent 4 }}
spec:
  selector:
    {{- include "stead.labels" $ | nindent 4 }}
    topology.kubernetes.io/region: {{ quote . }}
  ports:
    - name: http
      port: 8080
      targetPort: ingress
{{- end }}
