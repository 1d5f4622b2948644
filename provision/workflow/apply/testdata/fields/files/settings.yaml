---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: kube-system}}
