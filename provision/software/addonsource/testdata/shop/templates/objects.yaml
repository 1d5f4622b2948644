apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  greeting: {{ .Values.greeting | quote }}
  release: "revision {{ .Release.Revision }}, upgrade {{ .Release.IsUpgrade }}"
  rendered: {{ now | unixEpoch | quote }}
  {{- with .Values.apiToken }}
  more: "token={{ . }}"
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kept
  annotations: {helm.sh/resource-policy: keep}
{{- with .Values.image }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
      annotations: {restart: {{ randAlpha 8 | quote }} }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: shop, image: {{ quote . }} }]
{{- end }}
{{- if .Values.database }}
---
apiVersion: example.com/v1
kind: Database
metadata: {name: orders}
{{- end }}
