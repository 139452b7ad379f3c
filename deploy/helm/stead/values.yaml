# With these defaults, the chart equals the manifests in deploy/kubernetes, whose comments give the
# reasons. docs/operating/kubernetes.md has the steps.

# deployment: pods without volumes, which hand their replicas over before they exit.
# statefulset: pods with persistent volumes. It can't be changed for a release.
variant: deployment

# At least three.
replicas: 3

image:
  repository: stead
  # Empty means the chart's appVersion.
  tag: ""
  # Names of Secrets for the registry.
  pullSecrets: []

# An existing Secret with the key `cluster-secret`. The chart creates none: a new one at each
# upgrade would split the cluster.
secretName: stead

# How long a pod may take to hand over its replicas, and then to complete its requests. The pods'
# terminationGracePeriodSeconds follows from these.
handoverTimeoutSeconds: 300
stopTimeoutSeconds: 15

# Settings of the nodes, as environment variables. `stead config` lists all. A change causes a
# rollout.
settings:
  STEAD_LOG_FORMAT: json

resources:
  # Requested, but not limited. The node starts a worker thread for each core.
  cpu: "1"
  # Requested, and the limit. The node derives its own limits from it.
  memory: 3Gi

storage:
  # The Deployment requests this much of its machine's disk.
  ephemeralSize: 10Gi
  # The volumes of the StatefulSet. An empty class means the cluster's default.
  volumeSize: 20Gi
  className: ""

networkPolicy:
  enabled: true
  # The namespace whose pods may reach the monitoring port.
  monitoringNamespace: monitoring

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
