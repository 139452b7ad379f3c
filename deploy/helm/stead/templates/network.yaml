{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "stead.name" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "stead.labels" . | nindent 6 }}
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: ingress
          protocol: TCP
    - from:
        - podSelector:
            matchLabels:
              {{- include "stead.labels" . | nindent 14 }}
      ports:
        - port: peers
          protocol: TCP
        - port: gossip
          protocol: UDP
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote .Values.networkPolicy.monitoringNamespace }}
      ports:
        - port: monitoring
          protocol: TCP
    {{- if (.Values.standby).peer }}
    - from:
        {{- range .Values.standby.peerAddressRanges }}
        - ipBlock:
            cidr: {{ quote . }}
        {{- end }}
      ports:
        - port: admin
          protocol: TCP
    {{- end }}
{{- end }}
