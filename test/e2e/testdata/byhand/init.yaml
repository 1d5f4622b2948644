apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{token: abcdef.0123456789abcdef}]
certificateKey: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
localAPIEndpoint: {advertiseAddress: "OWN"}
nodeRegistration: {ignorePreflightErrors: [SystemVerification], kubeletExtraArgs: KUBELET}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: VERSION
controlPlaneEndpoint: "ENDPOINT"
networking: {podSubnet: "PODS", serviceSubnet: "SERVICES"}
# As in the lab's inventory.
scheduler: {extraEnvs: &frugal [{name: GOMAXPROCS, value: "1"}, {name: GOGC, value: "200"}]}
CLUSTER
---
# What the lab's containers need.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
failSwapOn: false
cgroupDriver: cgroupfs
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
evictionHard: {memory.available: 100Mi, nodefs.available: 1%, imagefs.available: 1%, nodefs.inodesFree: 1%}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0, min: 0}
