# Everyone may reach the ingress. Only nodes may reach the ports between nodes. No pod
# may reach the admin API; `kubectl port-forward` still can. This is a second defence besides the secret.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stead
  labels:
    app.kubernetes.io/name: stead
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: stead
  policyTypes:
    - Ingress
  ingress:
    - ports:
        - port: ingress
          protocol: TCP
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: stead
      ports:
        - port: peers
          protocol: TCP
        - port: gossip
          protocol: UDP
    # Prometheus. Other pods could occupy all connections, so that the probes would fail.
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: monitoring
          protocol: TCP
