{{- with .Values.invalid }}{{ fail . }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata: {name: cilium-config}
data:
  ipam: {{ .Values.ipam.mode }}
  routing-mode: tunnel
  tunnel-protocol: vxlan
  write-cni-conf-when-ready: /host/etc/cni/net.d/05-cilium.conflist
  tunnel-port: {{ quote .Values.tunnelPort }}
  kube-proxy-replacement: {{ quote .Values.kubeProxyReplacement }}
  enable-policy: {{ .Values.policyEnforcementMode | default "default" }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      hostNetwork: true
      # The simulated API server drops no field, so an empty value stands for none.
      nodeSelector: {ha-install.io/cilium: "{{ get (.Values.nodeSelector | default dict) "ha-install.io/cilium" }}"}
      containers: [{name: cilium-agent, image: "cilium:v{{ .Chart.Version }}"}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cilium-operator}
spec: {replicas: {{ .Values.operator.replicas }}}
