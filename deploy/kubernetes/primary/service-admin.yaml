# The address at which the other cluster of the pair reaches the admin API.
apiVersion: v1
kind: Service
metadata:
  name: stead-admin
  labels:
    app.kubernetes.io/name: stead
spec:
  type: LoadBalancer
  # Connections keep their source address, which the network policy checks.
  externalTrafficPolicy: Local
  loadBalancerSourceRanges:
    - 198.51.100.0/24
  selector:
    app.kubernetes.io/name: stead
  ports:
    - name: admin
      port: 8081
      targetPort: admin
