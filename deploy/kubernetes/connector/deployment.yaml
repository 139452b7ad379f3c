# The connector's position is stored in Stead and in the other system, so the pod needs no volume.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: stead-connect
  labels:
    app.kubernetes.io/name: stead-connect
spec:
  # Two instances are safe, so pods may overlap in a rollout.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: stead-connect
  template:
    metadata:
      labels:
        # Not `stead`: the Services and the network policy of the nodes select that name.
        app.kubernetes.io/name: stead-connect
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      # Time to finish the records in flight. A kill loses none either.
      terminationGracePeriodSeconds: 75
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: connector
          image: stead:0.1.0
          command:
            - /usr/local/bin/stead-connect
            - /settings/connector.toml
          ports:
            - name: monitoring
              containerPort: 9464
          # The process responds. A server that is down passes, because a restart would not help.
          livenessProbe:
            httpGet:
              path: /healthz
              port: monitoring
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A rollout stops at a new pod that can't connect.
          readinessProbe:
            httpGet:
              path: /readyz
              port: monitoring
            periodSeconds: 5
            timeoutSeconds: 2
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: settings
              mountPath: /settings
              readOnly: true
            # The connector reads a secret's file for each connection, so a new password needs no restart.
            - name: secrets
              mountPath: /secrets
              readOnly: true
      volumes:
        - name: settings
          configMap:
            name: stead-connect
        - name: secrets
          secret:
            secretName: stead-connect
            defaultMode: 0440
