# What sops makes of encrypted.yaml, as values and as a manifest.
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {anything: Zq7-sops-}
