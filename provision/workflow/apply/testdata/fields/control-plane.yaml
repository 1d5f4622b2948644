failover: fast
kubeadm:
  clusterConfiguration:
    certificateValidityPeriod: 17520h
    apiServer:
      certSANs: [api.example.com, 203.0.113.7]
      extraArgs:
        - {name: bind-address, value: "0.0.0.0"}
        - {name: service-node-port-range, value: 20000-32767}
        - {name: service-account-issuer, value: "https://oidc.example.com"}
        - {name: service-account-issuer, value: "https://kubernetes.default.svc.cluster.local"}
        - {name: kubelet-preferred-address-types, value: "Hostname,InternalIP"}
        - {name: enable-admission-plugins, value: "NodeRestriction,AlwaysPullImages"}
        - {name: audit-log-path, value: "-"}
      extraEnvs: [{name: GOGC, value: "200"}]
      extraVolumes: [{name: zone, hostPath: /usr/share/zoneinfo, mountPath: /usr/share/zoneinfo, readOnly: true, pathType: DirectoryOrCreate}]
    controllerManager:
      extraArgs: [{name: bind-address, value: "0.0.0.0"}, {name: node-cidr-mask-size, value: "23"}, {name: cloud-provider, value: external}]
    scheduler:
      extraArgs: [{name: bind-address, value: "0.0.0.0"}]
    etcd:
      local:
        extraArgs: [{name: listen-metrics-urls, value: "http://0.0.0.0:2381"}, {name: quota-backend-bytes, value: "8589934592"}]
  kubeletConfiguration:
    protectKernelDefaults: true
    failSwapOn: false
    serializeImagePulls: false
    imageMinimumGCAge: 300s
    resolvConf: /etc/resolv.kubelet.conf
    clusterDNS: [169.254.20.10]
    evictionHard: {memory.available: 500Mi}
    shutdownGracePeriod: 60s
    shutdownGracePeriodCriticalPods: 20s
  kubeProxyConfiguration:
    mode: ipvs
    ipvs: {strictARP: true}
    metricsBindAddress: "0.0.0.0:10249"
    conntrack: {maxPerCore: 0}
