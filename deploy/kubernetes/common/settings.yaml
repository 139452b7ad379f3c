# The settings of the nodes. A node reads them when it starts. `stead config` lists all.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stead
  labels:
    app.kubernetes.io/name: stead
data:
  STEAD_NODE_DATA: /data
  # The pods' terminationGracePeriodSeconds must cover both timeouts.
  STEAD_NODE_STOP_TIMEOUT: 15s
  STEAD_CLUSTER_HANDOVER_TIMEOUT: 300s
  # [::] accepts IPv6 and IPv4.
  STEAD_INGRESS_LISTEN: "[::]:8080"
  # Other pods need a token, and a rule in network.yaml.
  STEAD_ADMIN_LISTEN: "[::]:8081"
  # For the probes of the kubelet, and for Prometheus.
  STEAD_MONITORING_LISTEN: "[::]:8083"
  STEAD_CLUSTER_ENABLED: "true"
  STEAD_CLUSTER_LISTEN: "[::]:8082"
  # The headless Service, whose name resolves to all pods.
  STEAD_CLUSTER_SEEDS: stead-peers:8082
  # The number of nodes that create the cluster: the replicas at that time.
  STEAD_CLUSTER_EXPECTED_NODES: "3"
  STEAD_LOG_FORMAT: json
