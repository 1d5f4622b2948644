apiServer:
  certSANs:
  - 198.51.100.100
  - cp-1
  - 198.51.100.21
  - cp-2
  - 198.51.100.22
  - cp-3
  - 198.51.100.23
  - localhost
  - 127.0.0.1
  extraArgs:
  - name: admission-control-config-file
    value: /etc/kubernetes/apiserver/admission.yaml
  - name: audit-log-maxage
    value: "30"
  - name: audit-log-maxbackup
    value: "10"
  - name: audit-log-maxsize
    value: "100"
  - name: audit-log-path
    value: /var/log/kubernetes/audit/audit.log
  - name: audit-policy-file
    value: /etc/kubernetes/apiserver/audit-policy.yaml
  - name: authentication-config
    value: /etc/kubernetes/apiserver/authentication.yaml
  - name: encryption-provider-config
    value: /etc/kubernetes/apiserver/encryption.yaml
  - name: goaway-chance
    value: "0.001"
  - name: profiling
    value: "false"
  - name: shutdown-delay-duration
    value: 5s
  - name: shutdown-watch-termination-grace-period
    value: 4s
  - name: kubelet-certificate-authority
    value: /etc/kubernetes/pki/ca.crt
  - name: enable-admission-plugins
    value: NodeRestriction,DenyServiceExternalIPs
  - name: default-unreachable-toleration-seconds
    value: "60"
  extraEnvs:
  - name: HA_INSTALL_DEFAULTS
    value: dead-nodes,evictions,external-ips,kubelet-tls,merging,resources,units
  extraVolumes:
  - hostPath: /etc/kubernetes/apiserver
    mountPath: /etc/kubernetes/apiserver
    name: ha-install-apiserver
    pathType: Directory
    readOnly: true
  - hostPath: /var/log/kubernetes/audit
    mountPath: /var/log/kubernetes/audit
    name: ha-install-audit
    pathType: DirectoryOrCreate
apiVersion: kubeadm.k8s.io/v1beta4
certificatesDir: /etc/kubernetes/pki
clusterName: prod
controlPlaneEndpoint: 198.51.100.100:6443
controllerManager:
  extraArgs:
  - name: profiling
    value: "false"
  - name: node-monitor-grace-period
    value: 28s
  - name: node-monitor-period
    value: 2s
etcd:
  local:
    dataDir: /var/lib/etcd
    extraArgs:
    - name: quota-backend-bytes
      value: "8589934592"
    - name: initial-cluster-state
      value: existing
kind: ClusterConfiguration
kubernetesVersion: v1.36.3
networking:
  dnsDomain: cluster.local
  podSubnet: 10.244.0.0/16
  serviceSubnet: 10.96.0.0/12
scheduler:
  extraArgs:
  - name: profiling
    value: "false"
