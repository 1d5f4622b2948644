apiVersion: k0sctl.k0sproject.io/v1beta1
kind: Cluster
metadata:
  name: edge
spec:
  hosts:
    - role: controller
      hostname: cp-1
      ssh: &login
        address: 192.0.2.11
        user: ubuntu
        keyPath: ~/.ssh/edge
    - role: controller
      hostname: cp-2
      ssh: {<<: *login, address: 192.0.2.12}
    - role: controller+worker
      noTaints: true
      hostname: cp-3
      ssh: {<<: *login, address: 192.0.2.13}
    - role: worker
      privateAddress: 192.0.2.31
      installFlags:
        - --labels=disk=ssd,zone=1
        - --taints="dedicated=db:NoSchedule"
        - --token=s3cr3t!
      environment:
        HTTPS_PROXY: http://me:s3cr3t!@proxy
      ssh:
        address: 203.0.113.31
        port: 2222
        bastion: {address: 203.0.113.1, user: jump}
    - role: worker
      winRM: {address: 192.0.2.32, password: s3cr3t!}
    - role: worker
      reset: true
      ssh: {address: 192.0.2.33}
  k0s:
    version: v1.36.3+k0s.0
    config:
      apiVersion: k0s.k0sproject.io/v1beta1
      kind: ClusterConfig
      spec:
        network:
          provider: kuberouter
          podCIDR: 10.244.0.0/16
          controlPlaneLoadBalancing:
            enabled: true
            keepalived:
              vrrpInstances:
                - virtualIPs: [192.0.2.100/24]
                  authPass: s3cr3t!
