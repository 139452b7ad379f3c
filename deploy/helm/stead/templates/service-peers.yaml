apiVersion: v1
kind: Service
metadata:
  name: {{ include "stead.name" . }}-peers
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "stead.labels" . | nindent 4 }}
  ports:
    - name: peers
      protocol: TCP
      port: 8082
      targetPort: peers
    - name: gossip
      protocol: UDP
      port: 8082
      targetPort: gossip
