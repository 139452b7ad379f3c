# Nodes with persistent volumes. A replaced pod is the same node with the same data. This
# survives more failures, but ties each pod to the zone of its volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stead
  labels:
    app.kubernetes.io/name: stead
spec:
  # At least three. STEAD_CLUSTER_EXPECTED_NODES must be equal when the cluster is created.
  replicas: 3
  serviceName: stead-peers
  # No pod is ready before a majority runs, so they must start together. With this policy, a
  # rollout may delete a pod while another one is down (kubernetes/kubernetes#96218), and scaling
  # down deletes several at once. STEAD_CLUSTER_HANDOVER makes that safe.
  podManagementPolicy: Parallel
  # One pod at a time.
  updateStrategy:
    type: RollingUpdate
  # Only a person deletes data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: stead
  template:
    metadata:
      labels:
        app.kubernetes.io/name: stead
    spec:
      # The preStop delay, the handover timeout, twice the stop timeout (for requests, then for
      # accepted work), and time to transfer leaderships. A node exits as soon as it is done.
      terminationGracePeriodSeconds: 360
      automountServiceAccountToken: false
      # Kubernetes would set variables such as STEAD_PORT, which look like settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        # One pod for each machine, so that a lost machine takes only one node with it. With
        # fewer than three machines pods wait.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a machine that takes no pods, such as that of the control plane, counts as
          # empty, and a fourth pod waits for it forever.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: stead
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: stead
      containers:
        - name: stead
          image: stead:0.1.0
          envFrom:
            - configMapRef:
                name: stead
          env:
            - name: STEAD_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: stead
                  key: cluster-secret
            - name: STEAD_CLUSTER_ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # Kubernetes sets this label by default since 1.35. Without it the value is empty, and
            # replicas are not spread over zones.
            - name: STEAD_CLUSTER_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # Longer than it takes to restart a pod with its volume. Replicas are not replaced
            # before.
            - name: STEAD_CLUSTER_GRACE
              value: 5m
            # Replicas are spread over machines, also while two pods share one.
            - name: STEAD_CLUSTER_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # The node stays while a partition would have no majority without it.
            - name: STEAD_CLUSTER_HANDOVER
              value: as-needed
            # The requested cores. By default the node would use all cores of the machine.
            - name: STEAD_NODE_WORKER_THREADS
              valueFrom:
                resourceFieldRef:
                  containerName: stead
                  resource: requests.cpu
                  divisor: "1"
            # The node derives its limits from this, also where it can't read its cgroup.
            - name: STEAD_MEMORY_TOTAL
              valueFrom:
                resourceFieldRef:
                  containerName: stead
                  resource: limits.memory
                  divisor: "1"
          ports:
            - name: ingress
              containerPort: 8080
            - name: admin
              containerPort: 8081
            - name: monitoring
              containerPort: 8083
            - name: peers
              containerPort: 8082
            - name: gossip
              containerPort: 8082
              protocol: UDP
          # The process responds. It does so before it reads its journal, so a long recovery passes.
          startupProbe:
            httpGet:
              path: /healthz
              port: monitoring
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 60
          # The process still responds. A lost quorum or a full disk passes, because a restart would
          # not help.
          livenessProbe:
            httpGet:
              path: /healthz
              port: monitoring
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The node accepts requests: its stores are open, and it is in a cluster. A new node also
          # waits until no replica is missing.
          readinessProbe:
            httpGet:
              path: /readyz?replicated
              port: monitoring
            # A node that leaves reports that it isn't ready, and relies on the Service to drop it
            # within seconds.
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            preStop:
              # The node continues to serve until the Service no longer has it.
              sleep:
                seconds: 5
          resources:
            requests:
              cpu: "1"
              # Equal to the limit. Pods that use more than they requested are evicted first.
              memory: 3Gi
            # No CPU limit: a throttled node sends its heartbeats late, and the others suspect it.
            limits:
              memory: 3Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: stead
      spec:
        # With ReadWriteOncePod, Kubernetes before 1.32 skips fsGroup, so that the node can't write
        # (kubernetes/kubernetes#127170). The node locks its directory against a second process.
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 20Gi
