{apiVersion: v1, kind: Namespace, metadata: {name: shop, uid: u0, resourceVersion: "7", labels: {team: a}}, status: {phase: Active}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: other}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: prices, namespace: shop, managedFields: [{manager: kubectl}]}, data: {tea: "no"}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: prices, namespace: other}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: kube-root-ca.crt, namespace: shop}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: leaving, namespace: shop, deletionTimestamp: "2000-01-01T00:00:00Z"}}
---
{apiVersion: v1, kind: Event, metadata: {name: pulled, namespace: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop}}
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: all, namespace: shop}, spec: {hard: {pods: "9"}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop, generation: 3, annotations: {deployment.kubernetes.io/revision: "3"}}, spec: {replicas: 2}, status: {replicas: 2}}
---
{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web-1, namespace: shop, ownerReferences: [{apiVersion: apps/v1, kind: Deployment, name: web, uid: u1, controller: true}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web-1-a, namespace: shop, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-1, uid: u1, controller: true}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: alone, namespace: shop}, spec: {nodeName: w-1, priority: 0, restartPolicy: Always}, status: {phase: Running}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate, namespace: shop}, status: {conditions: [{type: Complete, status: "True"}]}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: export, namespace: shop}, spec: {selector: {matchLabels: {controller-uid: u2}}, template: {metadata: {labels: {controller-uid: u2, app: export}}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9], ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: headless, namespace: shop}, spec: {clusterIP: None, clusterIPs: [None]}}
---
{apiVersion: v1, kind: Secret, metadata: {name: orders, namespace: shop, ownerReferences: [{apiVersion: example.com/v1, kind: Database, name: orders, uid: u1, controller: true}]}, data: {password: eA==}}
---
{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: token, namespace: shop, annotations: {kubernetes.io/service-account.name: ci, kubernetes.io/service-account.uid: u3}}, data: {token: eA==}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: kept, namespace: shop, finalizers: [kubernetes.io/pvc-protection], annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {volumeName: kept}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: scratch, namespace: shop}, spec: {volumeName: gone, storageClassName: fast}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: kept}, spec: {persistentVolumeReclaimPolicy: Retain, claimRef: {namespace: shop, name: kept, uid: u4, resourceVersion: "8"}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: gone}, spec: {persistentVolumeReclaimPolicy: Delete}}
---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: databases.example.com}}
---
{apiVersion: example.com/v1, kind: Database, metadata: {name: orders, namespace: shop}, spec: {bytes: 9007199254740993}}
