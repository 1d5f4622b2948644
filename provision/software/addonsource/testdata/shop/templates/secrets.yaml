{{- $live := lookup "v1" "Secret" .Release.Namespace "found" }}
apiVersion: v1
kind: Secret
metadata: {name: found}
data:
  password: {{ dig "data" "password" (randAlphaNum 16 | b64enc) $live | quote }}
---
apiVersion: v1
kind: Secret
metadata: {name: drawn}
stringData:
  password: {{ randAlphaNum 16 | quote }}
  given: {{ .Values.given | default "none" | quote }}
{{- if not (lookup "v1" "Secret" .Release.Namespace "once") }}
---
apiVersion: v1
kind: Secret
metadata: {name: once}
stringData:
  password: {{ randAlphaNum 16 | quote }}
{{- end }}
