apiVersion: v1
kind: ConfigMap
metadata:
  name: migrate
  annotations: {helm.sh/hook: pre-upgrade}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: uninstall
  annotations: {helm.sh/hook: pre-delete}
---
apiVersion: v1
kind: Pod
metadata:
  generateName: test-
  annotations: {helm.sh/hook: test}
