# An address for the callers in each region. The Service `stead` sends them to any region, so their
# local reads would take a round trip.
apiVersion: v1
kind: Service
metadata:
  name: stead-eu
  labels:
    app.kubernetes.io/name: stead
spec:
  selector:
    app.kubernetes.io/name: stead
    topology.kubernetes.io/region: eu
  ports:
    - name: http
      port: 8080
      targetPort: ingress
---
apiVersion: v1
kind: Service
metadata:
  name: stead-us
  labels:
    app.kubernetes.io/name: stead
spec:
  selector:
    app.kubernetes.io/name: stead
    topology.kubernetes.io/region: us
  ports:
    - name: http
      port: 8080
      targetPort: ingress
---
apiVersion: v1
kind: Service
metadata:
  name: stead-asia
  labels:
    app.kubernetes.io/name: stead
spec:
  selector:
    app.kubernetes.io/name: stead
    topology.kubernetes.io/region: asia
  ports:
    - name: http
      port: 8080
      targetPort: ingress
