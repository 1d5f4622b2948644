apiVersion: apps/v1
kind: Deployment
metadata: {name: "{{ .Release.Name }}"}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{name: host, hostPath: {path: /var/tmp}}] # needs a privileged namespace
      containers: [{name: web, image: {{ required "set image" .Values.image | quote }} }]
---
apiVersion: example.com/v1
kind: Toy
metadata: {name: ball}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  greeting: {{ .Values.greeting | quote }}
  drawn: {{ randAlpha 8 | quote }}
  budgets: {{ .Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget" | quote }}
{{- if .Values.extra }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: extra}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: greet
  annotations: {helm.sh/hook: "post-install, post-upgrade", helm.sh/hook-delete-policy: hook-succeeded}
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers: [{name: ask, image: {{ .Values.image | quote }}, args: [get, "http://{{ .Release.Name }}:8080"]}]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  annotations: {helm.sh/hook: pre-install}
spec: {selector: {app: web}, ports: [{port: 8080}]}
