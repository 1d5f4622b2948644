# A cluster that kubeadm made, as it was found.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: prod
spec:
  adopted:
    packages: true # whether upgrades use the hosts' apt or dnf
    patches:
      kube-apiserver:
        spec:
          containers:
          - name: kube-apiserver
            resources:
              requests:
                memory: 2Gi
  kubernetes:
    version: v1.35.4
  endpoint:
    host: 198.51.100.100
    port: 6443
  hosts:
    - name: cp-1
      address: 198.51.100.21
      role: control-plane
      taints: []
    - name: cp-2
      address: 198.51.100.22
      role: control-plane
      taints: []
    - name: cp-3
      address: 198.51.100.23
      role: control-plane
      taints: []
      kubeletArgs:
      - name: cloud-provider
        value: external
    - name: w-1
      address: 198.51.100.31
      role: worker
  network:
    dnsDomain: cluster.local
    podCIDR: 10.244.0.0/16
    serviceCIDR: 10.96.0.0/12
  kubeadm:
    clusterConfiguration:
      apiServer:
        certSANs:
        - 127.0.0.1
        - localhost
        extraArgs:
        - name: admission-control-config-file
          value: /enc/admission.yaml
        - name: encryption-provider-config
          value: /enc/enc.yaml
        - name: oidc-client-id
          value: kubernetes
        - name: oidc-issuer-url
          value: https://login.example.com
        - name: event-ttl
          value: 2h
        - name: oidc-username-claim
          value: email
        extraVolumes:
        - hostPath: /etc/kubernetes/enc
          mountPath: /enc
          name: enc
          readOnly: true
      clusterName: prod
    kubeletConfiguration:
      maxPods: 200
# the masters also run kube-vip.yaml: ha-install leaves that alone, and a new or replaced master does not get it
# new masters, and backups with keys, get /etc/kubernetes/enc/admission.yaml, /etc/kubernetes/enc/enc.yaml, /etc/kubernetes/enc/limits.yaml
