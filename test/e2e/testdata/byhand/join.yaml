apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  bootstrapToken: {apiServerEndpoint: "ADDRESS", token: abcdef.0123456789abcdef, unsafeSkipCAVerification: true}
nodeRegistration: {ignorePreflightErrors: [SystemVerification], kubeletExtraArgs: KUBELET}
controlPlane:
  certificateKey: "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
  localAPIEndpoint: {advertiseAddress: "OWN"}
