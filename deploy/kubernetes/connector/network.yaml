# Only Prometheus may reach the connector. The probes of the kubelet need no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stead-connect
  labels:
    app.kubernetes.io/name: stead-connect
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: stead-connect
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: monitoring
          protocol: TCP
