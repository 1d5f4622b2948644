# Three masters that hold the virtual IP, and five workers with labels and taints.
# SSH goes through a bastion, people log in with the company's OpenID Connect
# issuer, and the masters send a backup to S3 every night.
apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata:
  name: prod
spec:
  kubernetes:
    version: v1.38.0
  endpoint:
    host: 10.0.0.10 # the virtual IP; clients connect to port 8443
  loadBalancer:
    mode: masters
  ssh:
    user: admin
    identityFiles: [~/.ssh/cluster]
    bastion:
      address: jump.example.com
      user: jump
      identityFiles: [~/.ssh/jump]
  etcd:
    defragmentWindow: "Sun 03:00-05:00" # UTC
  hosts:
    - {name: cp-1, address: 10.0.0.11, role: control-plane}
    - {name: cp-2, address: 10.0.0.12, role: control-plane}
    - {name: cp-3, address: 10.0.0.13, role: control-plane}
    - {name: w-1, address: 10.0.0.21, role: worker, labels: {topology.kubernetes.io/zone: rack-1}}
    - {name: w-2, address: 10.0.0.22, role: worker, labels: {topology.kubernetes.io/zone: rack-2}}
    - {name: w-3, address: 10.0.0.23, role: worker, labels: {topology.kubernetes.io/zone: rack-3}}
    - name: w-4
      address: 10.0.0.24
      role: worker
      labels: {example.com/gpu: "true", node-role.kubernetes.io/gpu: ""}
      taints:
        - {key: example.com/gpu, value: "true", effect: NoSchedule}
    - name: w-5
      address: 10.0.0.25
      role: worker
      labels: {example.com/disk: fast}
      taints:
        - {key: example.com/database, effect: PreferNoSchedule}
  authentication:
    jwt:
      - issuer: {url: "https://login.example.com", audiences: [kubernetes]}
        claimMappings:
          username: {claim: email, prefix: ""}
          groups: {claim: groups, prefix: "oidc:"}
  backup:
    schedule: "0 2 * * *" # UTC
    keepDays: 14
    copies:
      - to: s3://example-backups/clusters
        region: eu-central-1
        credentialsFile: s3-credentials
