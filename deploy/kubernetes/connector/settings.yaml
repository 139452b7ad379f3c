# The connector reads its file when it starts. After a change: kubectl rollout restart deployment/stead-connect
apiVersion: v1
kind: ConfigMap
metadata:
  name: stead-connect
  labels:
    app.kubernetes.io/name: stead-connect
data:
  connector.toml: |
    name = "deposits"
    dead-letter-topic = "unusable"
    # For the probes of the kubelet, and for Prometheus. [::] accepts IPv6 and IPv4.
    listen = "[::]:9464"

    [stead]
    url = "http://stead:8080"

    [from.kafka]
    brokers = "kafka:9093"
    topic = "deposits"
    tls = {}
    sasl = { mechanism = "SCRAM-SHA-512", username = "stead", password = { file = "/secrets/kafka-password" } }

    [to.stead]
    type = "account"
    id = "{account}"
    command = "deposit"
    fields = { amount = "{amount}" }
