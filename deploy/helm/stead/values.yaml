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

# One cluster over several regions; see ../examples/regions.yaml.
regions:
  # At least three values of the Nodes' label topology.kubernetes.io/region. The pods are spread over
  # them, and each gets a Service. Empty means one data centre.
  names: []
  # The longest round trip between two pods, with its jitter. `stead cluster status` measures it.
  roundTripMs: 0
  # The replicas of a region that is lost as a whole are not replaced before.
  graceSeconds: 3600

# This cluster is one of a standby pair; see ../examples/primary.yaml and standby.yaml. It needs the
# variant statefulset, and the key `standby-token` in the Secret `secretName`.
standby:
  # The URL of the other cluster's admin API. Empty means that there is no pair.
  peer: ""
  # The address ranges from which the other cluster's pods connect.
  peerAddressRanges: []
  # Whether the cluster begins as the standby. It matters only when the cluster is created.
  follow: false
  # The URL at which callers reach this cluster.
  ingressUrl: ""
  # An existing Secret with tls.crt and tls.key for the admin API, and ca.crt with all authorities
  # that the nodes trust.
  tlsSecretName: stead-admin-tls
  # For the load balancer in front of the admin API.
  serviceAnnotations: {}

networkPolicy:
  enabled: true
  # The namespace whose pods may reach the monitoring port.
  monitoringNamespace: monitoring

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
