# Nodes without persistent volumes. A pod's data is deleted with the pod, so its node hands its
# replicas over to other nodes before it exits.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: stead
  labels:
    app.kubernetes.io/name: stead
spec:
  # At least three. STEAD_CLUSTER_EXPECTED_NODES must be equal when the cluster is created.
  replicas: 3
  # The new pod starts first, so that it can take the replicas of the old one. It is ready only
  # when no replica is missing.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  progressDeadlineSeconds: 3600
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
        # One pod for each machine, so that a lost machine takes only one node with it. During a
        # rollout on three machines, the fourth pod shares one. With fewer machines pods wait.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a machine that takes no pods, such as that of the control plane, counts as
          # empty, and the fourth pod waits for it forever.
          nodeTaintsPolicy: Honor
          # Only pods of the same revision count. Otherwise two new pods can end on one machine.
          matchLabelKeys:
            - pod-template-hash
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: stead
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          matchLabelKeys:
            - pod-template-hash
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
            # Replicas are spread over machines, also while two pods share one.
            - name: STEAD_CLUSTER_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # The data is deleted with the pod, so the node gives its replicas to others first.
            - name: STEAD_CLUSTER_HANDOVER
              value: replicas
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
              ephemeral-storage: 10Gi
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
      volumes:
        - name: data
          # No size limit. All replicas grow equally, so all pods would reach the limit and be
          # evicted with their data at the same time. On a full disk a node refuses commands, but
          # keeps its data.
          emptyDir: {}
