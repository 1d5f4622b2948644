apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik}
rules:
  - {apiGroups: [""], resources: [namespaces, services, secrets, configmaps], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  - {apiGroups: [gateway.networking.k8s.io], resources: ["*"], verbs: [get, list, watch]}
  - {apiGroups: [gateway.networking.k8s.io], resources: ["*/status"], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects: [{kind: ServiceAccount, name: traefik, namespace: traefik}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik}
spec:
  replicas: 2
  selector: {matchLabels: {app: traefik}}
  template:
    metadata: {labels: {app: traefik}}
    spec:
      serviceAccountName: traefik
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: traefik}}}
      containers:
        - name: traefik
          image: docker.io/library/traefik:v3.7
          args:
            - --global.checkNewVersion=false
            - --providers.kubernetesGateway.statusAddress.service.namespace=traefik
            - --providers.kubernetesGateway.statusAddress.service.name=traefik
            - --entryPoints.https.address=:8443
            # A pod that is told to stop reports "not ready" at once, and serves until MetalLB has moved the address.
            - --ping=true
            - --entryPoints.https.transport.lifeCycle.requestAcceptGraceTimeout=10s
          readinessProbe: # /ping answers before the routes are loaded, hence the delay
            {httpGet: {path: /ping, port: 8080}, initialDelaySeconds: 8, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: traefik}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: traefik}}}
---
apiVersion: v1
kind: Service
metadata:
  name: traefik
  annotations: {metallb.io/loadBalancerIPs: 198.51.100.200}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local   # only a host with a pod holds the address, so a drain moves it away
  selector: {app: traefik}
  ports: [{name: https, port: 443, targetPort: 8443}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
