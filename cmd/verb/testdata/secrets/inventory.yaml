# Every field that can hold a secret has a marked one, here or in the file that it names.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: 198.51.100.100}
  ssh: {sudoPasswordFile: sudo.txt}
  proxy: {http: "http://proxy.example.com:3128", credentialsFile: proxy.txt}
  registries: [{name: docker.io, credentialsFile: registry.txt}]
  backup: {copies: [{to: "s3://bucket/prod", credentialsFile: s3.txt}]}
  alerts: {receivers: [{name: chat, format: slack, urlFile: receiver.txt}], heartbeat: {urlFile: heartbeat.txt}}
  network: {cni: {plugin: cilium, cilium: {values: {azure: {clientSecret: Zq7-Cilium.values-}}}}}
  containerd: {plugins: {io.containerd.cri.v1.images: {registry: {configs: {a.example.com: {auth: {password: Zq7-Spec.containerd-}}}}}}}
  kubeadm:
    clusterConfiguration: {apiServer: {extraEnvs: [{name: VAULT_TOKEN, value: Zq7-Kubeadm.clusterConfiguration-}]}}
    kubeletConfiguration: {staticPodURLHeader: {Authorization: [Zq7-Kubeadm.kubeletConfiguration-]}}
  groups:
    - name: edge
      containerd: {plugins: {io.containerd.cri.v1.images: {registry: {configs: {b.example.com: {auth: {identitytoken: Zq7-Group.containerd-}}}}}}}
      kubeletConfiguration: {staticPodURLHeader: {Authorization: [Zq7-Group.kubeletConfiguration-]}}
  hosts:
    - {name: lb-1, role: load-balancer, address: 198.51.100.11}
    - {name: lb-2, role: load-balancer, address: 198.51.100.12}
    - {name: cp-1, role: control-plane, address: 198.51.100.21}
    - {name: cp-2, role: control-plane, address: 198.51.100.22}
    - {name: cp-3, role: control-plane, address: 198.51.100.23}
    - {name: w-1, role: worker, address: 198.51.100.31, group: edge}
    - name: w-2
      role: worker
      address: 198.51.100.32
      containerd: {plugins: {io.containerd.cri.v1.images: {registry: {configs: {c.example.com: {auth: {auth: Zq7-Host.containerd-}}}}}}}
      kubeletConfiguration: {staticPodURLHeader: {Authorization: [Zq7-Host.kubeletConfiguration-]}}
      kubeletArgs: [{name: manifest-url-header, value: "Authorization:Zq7-Host.kubeletArgs-"}]
  addons:
    - {name: inline, chart: chart, values: {db: {password: Zq7-Addon.values-}}, valuesFile: values.yaml, valuesFromEnv: {anything: SHOP_PASSWORD}}
    - {name: encrypted, chart: chart, valuesFile: encrypted.yaml}
    - {name: encrypted-manifest, manifest: encrypted.yaml}
    - {name: secret, manifest: secret.yaml}
    - {name: manifest, manifest: "https://files.example.com/a.yaml?token=Zq7-Addon.manifest-"}
    - {name: archive, chart: "https://files.example.com/a.tgz?token=Zq7-Addon.chart-"}
    - name: repository
      repository: https://charts.example.com?token=Zq7-Addon.repository-
      login: {username: deploy, passwordFromEnv: CHARTS_TOKEN}
      chart: shop
      version: 1.0.0
