"""Runs a scenario against Stead on the Kubernetes of the fixture."""
