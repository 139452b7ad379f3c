# The cluster of a standby pair that begins as the primary. It equals deploy/kubernetes/primary.
variant: statefulset
standby:
  peer: https://stead-admin.us.example.com:8081
  peerAddressRanges: [198.51.100.0/24]
  ingressUrl: https://stead.eu.example.com
