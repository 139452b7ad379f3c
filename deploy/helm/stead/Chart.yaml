apiVersion: v2
name: stead
description: A clustered host for event-sourced entities in WebAssembly
type: application
version: 0.1.0
appVersion: 0.1.0
# The first version with preStop.sleep by default.
kubeVersion: ">=1.30.0-0"
