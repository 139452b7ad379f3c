# The cluster of a standby pair that begins as the standby. It mirrors ../primary, whose comments give
# the reasons.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../primary
patches:
  - target:
      kind: ConfigMap
      name: stead
    patch: |
      - op: replace
        path: /data/STEAD_STANDBY_FOLLOW
        value: "true"
      - op: replace
        path: /data/STEAD_STANDBY_PEER
        value: https://stead-admin.eu.example.com:8081
      - op: replace
        path: /data/STEAD_STANDBY_INGRESS_URL
        value: https://stead.us.example.com
  - target:
      kind: Service
      name: stead-admin
    patch: |
      - op: replace
        path: /spec/loadBalancerSourceRanges/0
        value: 192.0.2.0/24
  - target:
      kind: NetworkPolicy
      name: stead
    patch: |
      - op: replace
        path: /spec/ingress/3/from/0/ipBlock/cidr
        value: 192.0.2.0/24
