certificates: {autoRenew: true, window: "Sat,Sun 22:00-04:00"}
etcd: {defragmentWindow: "Sun 03:00-05:00"}
backup:
  schedule: "0 2 * * *"
  keep: 14
  keepDays: 14
  log: true
  recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
  copies:
    - {to: "s3://bucket/prefix", endpoint: "https://s3.example.com", region: eu-west-1, credentialsFile: s3-keys, caFile: pki/ca.crt}
    - {to: "masters:///var/backups/ha-install"}
masterFiles: [{source: egress-selector.yaml, name: egress.yaml}]
kubeadm:
  clusterConfiguration:
    apiServer:
      extraArgs: [{name: egress-selector-config-file, value: /etc/kubernetes/master-files/egress.yaml}]
      extraVolumes: [{name: egress, hostPath: /etc/kubernetes/egress, mountPath: /etc/kubernetes/egress, readOnly: true, pathType: DirectoryOrCreate}]
authentication:
  jwt:
    - issuer:
        url: https://login.example.com
        discoveryURL: https://dex.example.com/.well-known/openid-configuration
        certificateAuthority: THE-CA
        audiences: [kubernetes, dashboard]
        audienceMatchPolicy: MatchAny
      claimValidationRules: [{claim: hd, requiredValue: example.com}, {expression: "claims.exp - claims.nbf <= 86400", message: lives too long}]
      claimMappings:
        username: {claim: sub, prefix: "oidc:"}
        groups: {claim: groups, prefix: "oidc:"}
        uid: {claim: sub}
        extra: [{key: example.com/tenant, valueExpression: claims.tenant}]
      userValidationRules: [{expression: "!user.username.startsWith('system:')", message: reserved}]
    - issuer: {url: "https://ci.example.com", audiences: [kubernetes], egressSelectorType: controlplane}
      claimMappings: {username: {expression: "'ci:' + claims.sub"}, groups: {expression: "['ci']"}, uid: {expression: claims.sub}}
addons:
  - {name: settings, manifest: settings.yaml, images: ["registry.example.com/tool:1"]}
  - name: shop
    chart: shop
    namespace: shop
    privileged: true
    timeout: 10m
    values: {greeting: hello}
    valuesFile: values.yaml
    valuesFromEnv: {auth.password: SHOP_PASSWORD}
    skipDefinitions: true
    skipSchema: true
alerts:
  receivers: [{name: on-call, format: alertmanager, urlFile: alerts-url, caFile: pki/ca.crt}]
  heartbeat: {urlFile: alerts-url, caFile: pki/ca.crt}
  metricsPort: 2377
