# Traefik on every worker, behind the cluster's balancers and virtual IP.
# This example was only rendered, and has never run.
spec:
  loadBalancer:
    frontends:
      - {name: http, port: 80, targetPort: 30080}
      - {name: https, port: 443, targetPort: 30443}
  addons:
    - name: traefik
      chart: https://traefik.github.io/charts/traefik/traefik-41.3.0.tgz
      namespace: traefik
      values:
        deployment: {kind: DaemonSet}
        service: {spec: {type: NodePort}}
        ports:
          web: {nodePort: 30080}
          websecure: {nodePort: 30443}
