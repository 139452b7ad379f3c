# A connector from Kafka to the cluster in the same namespace. Copy this directory for each connector, and change the names.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - settings.yaml
  - secret.yaml
  - deployment.yaml
  - network.yaml
