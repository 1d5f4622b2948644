packages: [open-iscsi]
groups:
  - name: gpu
    zone: rack-c
    labels: {example.com/gpu: a100}
    taints: [{key: example.com/gpu, value: "true", effect: NoSchedule}]
    kubeletConfiguration: {maxPods: 50, cpuManagerPolicy: static, reservedSystemCPUs: "0"}
    containerd:
      plugins:
        io.containerd.cri.v1.runtime:
          containerd:
            default_runtime_name: nvidia
            runtimes: {nvidia: {runtime_type: io.containerd.runc.v2, options: {BinaryName: /usr/bin/nvidia-container-runtime, SystemdCgroup: true}}}
    packages: [nvme-cli]
hosts:
  - {name: lb-1, role: load-balancer, address: 198.51.100.11, zone: rack-a}
  - {name: lb-2, role: load-balancer, address: 198.51.100.12, zone: rack-b}
  - {name: cp-1.east.example.com, role: master, address: 198.51.100.21, zone: rack-a, taints: []}
  - {name: cp-2, role: master, address: 198.51.100.22, zone: rack-b, kubeletConfiguration: {systemReserved: {memory: 1Gi}}}
  - {name: cp-3, role: master, address: 198.51.100.23, zone: rack-c, taints: [{key: example.com/etcd, value: only, effect: NoExecute}]}
  - {name: w-1, role: worker, address: w-1.example.com, internalAddress: 198.51.100.31, group: gpu}
  - name: w-2
    role: worker
    address: 198.51.100.32
    labels: {node-role.kubernetes.io/ingress: ""}
    containerd: {root: /data/containerd}
    packages: [nfs-common]
