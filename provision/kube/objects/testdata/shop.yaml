# left out ConfigMap shop/leaving: it was being deleted; name it to get it
# left out Job shop/migrate: it had finished, and would run again; name it to get it
# PersistentVolumeClaim shop/scratch: its volume gone was not set to Retain; if that is gone, the claim gets an empty one
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databases.example.com
---
apiVersion: v1
kind: Namespace
metadata:
  labels:
    team: a
  name: shop
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: kept
spec:
  claimRef:
    name: kept
    namespace: shop
    resourceVersion: ""
    uid: ""
  persistentVolumeReclaimPolicy: Retain
---
apiVersion: v1
data:
  password: eA==
kind: Secret
metadata:
  name: orders
  namespace: shop
---
apiVersion: v1
kind: Secret
metadata:
  annotations:
    kubernetes.io/service-account.name: ci
  name: token
  namespace: shop
type: kubernetes.io/service-account-token
---
apiVersion: v1
data:
  tea: "no"
kind: ConfigMap
metadata:
  name: prices
  namespace: shop
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kept
  namespace: shop
spec:
  volumeName: kept
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: scratch
  namespace: shop
spec:
  storageClassName: fast
---
apiVersion: v1
kind: Service
metadata:
  name: headless
  namespace: shop
spec:
  clusterIP: None
  clusterIPs:
  - None
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: shop
spec:
  ports:
  - nodePort: 30080
    port: 80
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  replicas: 2
---
apiVersion: batch/v1
kind: Job
metadata:
  name: export
  namespace: shop
spec:
  template:
    metadata:
      labels:
        app: export
---
apiVersion: v1
kind: Pod
metadata:
  name: alone
  namespace: shop
spec:
  restartPolicy: Always
---
apiVersion: example.com/v1
kind: Database
metadata:
  name: orders
  namespace: shop
spec:
  bytes: 9007199254740993
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: all
  namespace: shop
spec:
  hard:
    pods: "9"
