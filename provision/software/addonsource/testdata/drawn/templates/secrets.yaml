{{- $live := lookup "v1" "Secret" .Release.Namespace "login" }}
{{- $password := dig "data" "password" (randAlphaNum 16 | b64enc) $live | b64dec }}
apiVersion: v1
kind: Secret
metadata: {name: login}
data:
  password: {{ $password | b64enc | quote }}
stringData:
  url: "postgres://app:{{ $password }}@{{ .Values.host }}"
---
apiVersion: v1
kind: Secret
metadata:
  name: key
  annotations: {helm.sh/hook: "pre-install,pre-upgrade"}
stringData:
  key: {{ randAlphaNum 16 | quote }}
