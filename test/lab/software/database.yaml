# The lab's database: one PostgreSQL on each of two workers, with its files on that worker's disk.
# Replication is asynchronous, so a primary that is stopped without a switchover loses rows.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: ledger, namespace: ledger}
spec:
  instances: 2
  imageName: POSTGRES_IMAGE
  primaryUpdateMethod: switchover
  affinity: {podAntiAffinityType: required}
  # Without a request, any busy neighbour on the lab's two cores starves it.
  resources: {requests: {cpu: 300m}}
  storage: {storageClass: local-path, size: 1Gi}
  postgresql:
    parameters: {jit: "off", shared_buffers: 32MB}
  # Its client keeps no connection open, so a shutdown need not wait for one.
  smartShutdownTimeout: 5
---
apiVersion: v1
kind: Service
metadata: {name: ledger-primary, namespace: ledger}
spec:
  type: NodePort
  selector: {cnpg.io/cluster: ledger, cnpg.io/instanceRole: primary}
  ports: [{port: 5432, nodePort: 30432}]
