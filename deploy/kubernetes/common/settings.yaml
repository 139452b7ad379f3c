# The settings of the nodes. A node reads them when it starts. `stead config` lists all.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stead
  labels:
    app.kubernetes.io/name: stead
data:
  STEAD_NODE_DATA: /data
  # The pods' terminationGracePeriodSeconds must be more than twice as long.
  STEAD_NODE_STOP_TIMEOUT: 15s
  STEAD_INGRESS_LISTEN: 0.0.0.0:8080
  # Other pods need a token, and a rule in network.yaml.
  STEAD_ADMIN_LISTEN: 0.0.0.0:8081
  # For the probes of the kubelet, and for Prometheus.
  STEAD_MONITORING_LISTEN: 0.0.0.0:8083
  STEAD_CLUSTER_ENABLED: "true"
  STEAD_CLUSTER_LISTEN: 0.0.0.0:8082
  # The headless Service, whose name resolves to all pods.
  STEAD_CLUSTER_SEEDS: stead-peers:8082
  # The number of nodes that create the cluster: the replicas at that time.
  STEAD_CLUSTER_EXPECTED_NODES: "3"
  # The sum of these fits the pods' memory limit, with 640 MiB for the node itself and for uploaded
  # components.
  STEAD_MEMORY_GUESTS_MAX: 1GiB
  STEAD_MEMORY_COMPILER_MAX: 768MiB
  STEAD_MEMORY_REQUEST_HEADS_MAX: 128MiB
  STEAD_MEMORY_STORE_CACHES: 256MiB
  STEAD_INGRESS_BODIES_SIZE_MAX: 256MiB
  STEAD_LOG_FORMAT: json
