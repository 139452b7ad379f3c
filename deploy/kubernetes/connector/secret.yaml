# Keep the real password out of version control: remove this file from kustomization.yaml, and run
#
#     kubectl create secret generic stead-connect --from-file kafka-password
apiVersion: v1
kind: Secret
metadata:
  name: stead-connect
  labels:
    app.kubernetes.io/name: stead-connect
stringData:
  kafka-password: replace-me
