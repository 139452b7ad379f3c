# The cluster of a standby pair that begins as the primary. ../standby is the other one, in another
# Kubernetes cluster. Replace the URLs and address ranges. docs/operating/kubernetes.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../statefulset
  - service-admin.yaml
patches:
  - target:
      kind: ConfigMap
      name: stead
    patch: |
      # It matters only when the cluster is created. Afterwards the volumes have the role.
      - op: add
        path: /data/STEAD_STANDBY_FOLLOW
        value: "false"
      # The Service stead-admin of the other cluster.
      - op: add
        path: /data/STEAD_STANDBY_PEER
        value: https://stead-admin.us.example.com:8081
      # While this cluster is the primary, the other one redirects callers here.
      - op: add
        path: /data/STEAD_STANDBY_INGRESS_URL
        value: https://stead.eu.example.com
      # Nodes send their token only with TLS.
      - op: add
        path: /data/STEAD_ADMIN_TLS_CERTIFICATE
        value: /tls/tls.crt
      - op: add
        path: /data/STEAD_ADMIN_TLS_KEY
        value: /tls/tls.key
      # For `kubectl exec … -- stead`. The certificate must also have the name localhost.
      - op: add
        path: /data/STEAD_CLIENT_ADMIN
        value: https://localhost:8081
      # These authorities replace the public ones, also for the requests of entities and for backups.
      - op: add
        path: /data/SSL_CERT_FILE
        value: /tls/ca.crt
  - target:
      kind: StatefulSet
      name: stead
    patch: |
      # A token with the role `standby`, signed with the secret of the other cluster.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: STEAD_STANDBY_TOKEN
          valueFrom:
            secretKeyRef:
              name: stead
              key: standby-token
      # Without subPath, so that a renewed certificate reaches the running node.
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value:
          name: tls
          mountPath: /tls
          readOnly: true
      - op: add
        path: /spec/template/spec/volumes
        value:
          - name: tls
            secret:
              secretName: stead-admin-tls
  - target:
      kind: NetworkPolicy
      name: stead
    patch: |
      # The addresses from which the other cluster's pods connect.
      - op: add
        path: /spec/ingress/-
        value:
          from:
            - ipBlock:
                cidr: 198.51.100.0/24
          ports:
            - port: admin
              protocol: TCP
