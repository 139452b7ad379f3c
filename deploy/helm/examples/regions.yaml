# One cluster over three regions, with two pods in each. It equals deploy/kubernetes/regions.
variant: statefulset
replicas: 6
regions:
  names: [eu, us, asia]
  roundTripMs: 160
