# The cluster of a standby pair that begins as the standby. It equals deploy/kubernetes/standby.
variant: statefulset
standby:
  follow: true
  peer: https://stead-admin.eu.example.com:8081
  peerAddressRanges: [192.0.2.0/24]
  ingressUrl: https://stead.us.example.com
