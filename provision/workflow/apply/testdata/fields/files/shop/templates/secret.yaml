apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {greeting: {{ quote .Values.greeting }}, password: {{ quote .Values.auth.password }}}
