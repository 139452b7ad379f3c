# One cluster over the regions eu, us and asia, with two pods in each. Replace the names with those
# of your Nodes, here and in services.yaml. docs/operating/kubernetes.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../statefulset
  - services.yaml
patches:
  - target:
      kind: ConfigMap
      name: stead
    patch: |
      - op: replace
        path: /data/STEAD_CLUSTER_EXPECTED_NODES
        value: "6"
      # The longest round trip between two pods, with its jitter. `stead cluster status` measures it.
      - op: add
        path: /data/STEAD_CLUSTER_ROUND_TRIP
        value: 160ms
      # The replicas of a region that is lost as a whole are not replaced before.
      - op: add
        path: /data/STEAD_CLUSTER_REGION_GRACE
        value: 3600s
  - target:
      kind: StatefulSet
      name: stead
    patch: |
      - op: replace
        path: /spec/replicas
        value: 6
      # Kubernetes copies this label from the Node by default since 1.35, like that of the zone.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: STEAD_CLUSTER_REGION
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/region']
      - op: add
        path: /spec/template/spec/affinity
        value:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
                - matchExpressions:
                    - key: topology.kubernetes.io/region
                      operator: In
                      values: [eu, us, asia]
      # A pod waits for a machine in its region. Elsewhere, its volume would keep it there for good.
      - op: add
        path: /spec/template/spec/topologySpreadConstraints/-
        value:
          topologyKey: topology.kubernetes.io/region
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: stead
