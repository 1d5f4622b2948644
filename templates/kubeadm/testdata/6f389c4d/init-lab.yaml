apiVersion: kubeadm.k8s.io/v1beta4
bootstrapTokens:
- description: made by kubeadm init and not used
  ttl: 1m0s
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: 198.51.100.21
  bindPort: 6443
nodeRegistration:
  criSocket: unix:///run/containerd/containerd.sock
  ignorePreflightErrors:
  - SystemVerification
  - Memory
  imagePullPolicy: Never
  imagePullSerial: false
  kubeletExtraArgs:
  - name: node-ip
    value: 198.51.100.21
  name: cp-1
  taints: []
patches:
  directory: /var/lib/ha-install/kubeadm/pod-patches
skipPhases:
- show-join-command
timeouts:
  kubernetesAPICall: 4m0s
---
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
  - api.example.org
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
  - name: profiling
    value: "false"
  - name: shutdown-delay-duration
    value: 5s
  - name: shutdown-watch-termination-grace-period
    value: 4s
  - name: goaway-chance
    value: "0"
  - name: v
    value: "2"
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
etcd:
  local:
    dataDir: /var/lib/etcd
    extraArgs:
    - name: quota-backend-bytes
      value: "8589934592"
imageRepository: registry.example.org/k8s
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
---
apiVersion: kubelet.config.k8s.io/v1beta1
cgroupDriver: cgroupfs
failCgroupV1: false
kind: KubeletConfiguration
rotateCertificates: true
shutdownGracePeriod: 30s
shutdownGracePeriodCriticalPods: 15s
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
conntrack:
  maxPerCore: 0
  min: 0
kind: KubeProxyConfiguration
