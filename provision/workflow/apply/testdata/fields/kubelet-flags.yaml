groups:
  - name: cloud
    kubeletArgs: [{name: cloud-provider, value: external}, {name: max-pods, value: "200"}, {name: root-dir, value: /data/kubelet}]
hosts:
  - {name: "lb-[1:2]", role: load-balancer, address: "198.51.100.[11:12]"}
  - {name: cp-1, role: control-plane, address: 198.51.100.21, kubeletArgs: [{name: node-ip, value: 192.0.2.21}]}
  - {name: cp-2, role: control-plane, address: 198.51.100.22, group: cloud}
  - name: cp-3
    role: control-plane
    address: 198.51.100.23
    kubeletArgs:
      - {name: system-reserved, value: "cpu=500m,memory=1Gi"}
      - {name: eviction-hard, value: "memory.available<5%,nodefs.available<10%"}
      - {name: node-labels, value: "example.com/rack=a,example.com/disk=fast"}
      - {name: provider-id, value: "hcloud://4711"}
      - {name: v, value: "2"}
  - {name: w-1, role: worker, address: 198.51.100.31, group: cloud, kubeletArgs: [{name: node-ip, value: 192.0.2.31}]}
  - {name: w-2, role: worker, address: 198.51.100.32, kubeletArgs: [{name: node-ip, value: 0.0.0.0}, {name: register-with-taints, value: "example.com/gpu=true:NoSchedule"}]}
